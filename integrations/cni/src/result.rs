//! The result of ADD, and its format in each CNI version (CNI specification, section "ADD Success").

use api::network_config::{Dns, Route};
use ipam_types::prefix::{Address, Family, Prefix, is_link_local};
use serde::Serialize;
use serde_json::{Value, json};

use crate::version::CniVersion;

/// An address to configure on the interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InterfaceAddress {
    /// The address in CIDR notation, with the prefix length of its subnet, such as `10.0.0.5/24`.
    pub(crate) address: String,
    pub(crate) family: Family,
    pub(crate) gateway: Option<Address>,
}

/// The result of an ADD.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct AddResult {
    pub(crate) ips: Vec<InterfaceAddress>,
    pub(crate) routes: Vec<Route>,
    pub(crate) dns: Dns,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CniResultJson<'a> {
    cni_version: String,
    ips: Vec<CniResultIpJson<'a>>,
    #[serde(skip_serializing_if = "<[Route]>::is_empty")]
    routes: &'a [Route],
    dns: &'a Dns,
}

#[derive(Serialize)]
struct CniResultIpJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<&'static str>,
    address: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<Address>,
}

impl AddResult {
    /// Serializes the result for a CNI version.
    pub(crate) fn to_json(&self, version: CniVersion) -> String {
        if version < CniVersion::V0_3_0 {
            return self.to_legacy_json(version).to_string();
        }
        let ips = self.ips.iter().map(|ip| CniResultIpJson {
            version: (version < CniVersion::V1_0_0).then_some(match ip.family {
                Family::IPv4 => "4",
                Family::IPv6 => "6",
            }),
            address: &ip.address,
            gateway: ip.gateway,
        });
        let document = CniResultJson {
            cni_version: version.to_string(),
            ips: ips.collect(),
            routes: &self.routes,
            dns: &self.dns,
        };
        serde_json::to_string(&document).expect("a result is JSON")
    }

    /// Returns a warning for each gateway and next hop that is outside the interface's subnets. These are not errors,
    /// because `ptp` or a route of link scope can still reach such an address.
    pub(crate) fn off_link_warnings(&self) -> Vec<String> {
        let is_on_link = |hop: Address, ip: &InterfaceAddress| {
            is_link_local(hop)
                || hop.is_unspecified()
                || subnet_of(&ip.address).is_some_and(|it| it.contains_address(hop))
        };
        let gateways = self.ips.iter().filter_map(|ip| {
            let gateway = ip.gateway.filter(|it| !is_on_link(*it, ip))?;
            Some(format!(
                "the gateway {gateway} is outside the subnet of {}",
                ip.address
            ))
        });
        let next_hops = self.routes.iter().filter_map(|route| {
            let (hop, dst) = (route.gw.as_ref()?.parse().ok()?, &route.dst);
            (!self.ips.iter().any(|ip| is_on_link(hop, ip))).then(|| {
                format!(
                    "the next hop {hop} of the route to {dst} is outside the interface's subnets"
                )
            })
        });
        gateways.chain(next_hops).collect()
    }

    /// The format before CNI 0.3.0: one address per family, each with its routes.
    fn to_legacy_json(&self, version: CniVersion) -> Value {
        let mut document = json!({ "cniVersion": version.to_string(), "dns": self.dns });
        for (key, family) in [("ip4", Family::IPv4), ("ip6", Family::IPv6)] {
            let Some(ip) = self.ips.iter().find(|ip| ip.family == family) else {
                continue;
            };
            let is_of_family = |route: &&Route| route.dst.contains(':') == (family == Family::IPv6);
            let routes = self.routes.iter().filter(is_of_family);
            let routes: Vec<Value> = routes
                .map(|route| match &route.gw {
                    Some(gw) => json!({ "dst": route.dst, "gw": gw }),
                    None => json!({ "dst": route.dst }),
                })
                .collect();
            let mut config = json!({ "ip": ip.address });
            if let Some(gateway) = ip.gateway {
                config["gateway"] = json!(gateway);
            }
            if !routes.is_empty() {
                config["routes"] = json!(routes);
            }
            document[key] = config;
        }
        document
    }
}

/// The subnet of an address in CIDR notation.
pub(crate) fn subnet_of(address: &str) -> Option<Prefix> {
    let (address, length) = address.split_once('/')?;
    Prefix::around(address.parse().ok()?, length.parse().ok()?)
}
