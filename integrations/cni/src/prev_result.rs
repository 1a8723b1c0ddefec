//! Parses the `prevResult` of CHECK, and compares it with the gateways and routes that ADD returned.
//!
//! `prevResult` is the result of the whole plugin chain. `bridge` adds a gateway and a default route, and plugins of
//! older CNI versions drop a route's other attributes. So additions pass, and only destinations and next hops are
//! compared.

use api::network_config::Route;
use ipam_types::prefix::Address;
use serde::Deserialize;

use crate::result::subnet_of;

/// The parts of a result that an IPAM plugin has provided.
#[derive(Debug, Deserialize)]
pub(crate) struct PrevResult {
    #[serde(default)]
    ips: Vec<PrevResultIp>,
    routes: Option<Vec<PrevResultRoute>>,
}

#[derive(Debug, Deserialize)]
struct PrevResultIp {
    address: String,
    gateway: Option<String>,
}

#[derive(Debug, Deserialize)]
struct PrevResultRoute {
    dst: String,
    gw: Option<String>,
}

impl PrevResult {
    /// Whether `prevResult` has this address. Prefix lengths are ignored, because the result has that of the configured
    /// range, which may differ from the pool's.
    pub(crate) fn has_address(&self, address: Option<Address>) -> bool {
        self.find(address).is_some()
    }

    /// Describes the first gateway or route that `prevResult` lacks, or returns `None` if it has them all. `gateways`
    /// yields (address, gateway) pairs.
    pub(crate) fn first_missing(
        &self,
        mut gateways: impl Iterator<Item = (Address, Address)>,
        routes: &[Route],
    ) -> Option<String> {
        let gateway = gateways.find_map(|(address, gateway)| {
            let ip = self.find(Some(address))?;
            (parse_address(ip.gateway.as_deref()) != Some(gateway))
                .then(|| format!("the gateway {gateway} for {}", ip.address))
        });
        gateway.or_else(|| {
            let route = routes.iter().find(|it| !self.has_route(it))?;
            let via = route.gw.as_ref().map(|it| format!(" via {it}"));
            Some(format!(
                "the route to {}{}",
                route.dst,
                via.unwrap_or_default()
            ))
        })
    }

    fn find(&self, address: Option<Address>) -> Option<&PrevResultIp> {
        let mut ips = self.ips.iter();
        ips.find(|it| parse_address(it.address.split('/').next()) == address)
    }

    fn has_route(&self, route: &Route) -> bool {
        let is_gateway = |hop| {
            self.ips
                .iter()
                .any(|it| parse_address(it.gateway.as_deref()) == hop)
        };
        let expected = parse_address(route.gw.as_deref());
        self.routes.iter().flatten().any(|it| {
            let hop = parse_address(it.gw.as_deref());
            // If ADD returned the route without a next hop, also accept a gateway as its next hop, because such a route
            // uses the gateway.
            subnet_of(&it.dst) == subnet_of(&route.dst)
                && (hop == expected || (expected.is_none() && is_gateway(hop)))
        })
    }
}

fn parse_address(text: Option<&str>) -> Option<Address> {
    text?.parse().ok()
}
