//! The network configuration that a pool returns with each claim: routes, DNS, MTU and opaque parameters.
//!
//! The fields and their meaning follow the result type of the CNI specification 1.1.0.
//!
//! 1. Each of the four settings is inherited separately. A setting that is absent comes from the parent pool. A setting
//!    that is present, even if empty, overrides the parent's, so a child pool can have no routes.
//! 2. Inheritance is resolved on each read. An edit applies at once to all claims below the pool, and nothing is copied
//!    into claims or child pools.
//! 3. The configuration is stored once, in the pool; the views of its claims share it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::Labels;
use super::prefix::{Address, Family, Prefix, is_link_local};

/// Maximum number of routes per pool.
pub const ROUTES_MAX: usize = 64;
/// Maximum number of nameservers, of search domains and of resolver options per pool.
pub const DNS_ENTRIES_MAX: usize = 16;
/// Maximum length of a DNS domain, in bytes. The minimum is one byte.
pub const DOMAIN_BYTES_MAX: usize = 253;
/// Maximum length of a DNS resolver option, in bytes. The minimum is one byte.
pub const DNS_OPTION_BYTES_MAX: usize = 255;
/// Maximum number of parameters per pool. Their keys and values have the same limits as labels.
pub const PARAMETERS_MAX: usize = 16;
/// The largest MTU: the longest packet (RFC 791 §3.1).
pub const MTU_MAX: u32 = 65_535;
/// The upper limit of a route's `advmss` (TCP maximum segment size). The TCP option has 16 bits (RFC 9293 §3.7.1).
pub const ADVMSS_MAX: u32 = 65_535;
/// The largest scope of a route: the kernel has 8 bits for it.
pub const SCOPE_MAX: u32 = 255;
/// The scope of a route to neighbors: `RT_SCOPE_LINK` in rtnetlink(7).
pub const SCOPE_LINK: u32 = 253;

/// The smallest MTU of a family: 68 (RFC 791 §3.2), 1,280 (RFC 8200 §5).
pub fn mtu_min(family: Family) -> u32 {
    match family {
        Family::IPv4 => 68,
        Family::IPv6 => 1_280,
    }
}

/// The network configuration that a pool returns with its claims.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkConfig {
    /// The routes, in the order in which a holder adds them; at most [`ROUTES_MAX`].
    pub routes: Option<Arc<[Route]>>,
    /// The DNS resolver configuration.
    pub dns: Option<Arc<Dns>>,
    /// The MTU of the holder's interface, in bytes: from [`mtu_min`] of the pool's family to [`MTU_MAX`].
    pub mtu: Option<u32>,
    /// Opaque parameters for holders; at most [`PARAMETERS_MAX`].
    pub parameters: Option<Arc<Labels>>,
}

/// A route for the holder to add. Absent fields use the defaults of the holder's operating system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The destination, of either family.
    pub dst: Prefix,
    /// The next hop, of the family of `dst`. Default: the block's gateway.
    pub gw: Option<Address>,
    /// The path MTU in bytes, with the limits of [`NetworkConfig::mtu`] for the family of `dst`.
    pub mtu: Option<u32>,
    /// The advertised maximum segment size, in bytes: 1 to [`ADVMSS_MAX`].
    pub advmss: Option<u32>,
    /// The route's priority; the lowest value wins.
    pub priority: Option<u32>,
    /// The routing table.
    pub table: Option<u32>,
    /// The route's scope: 0 (universe) to [`SCOPE_MAX`] (nowhere).
    pub scope: Option<u32>,
}

impl Route {
    /// Returns the route's destination, table and priority. This key must be unique among a pool's routes, because the
    /// kernel accepts only one route for each key.
    pub fn uniqueness_key(&self) -> (Prefix, Option<u32>, Option<u32>) {
        (self.dst, self.table, self.priority)
    }
}

/// A DNS resolver configuration. Each list has at most [`DNS_ENTRIES_MAX`] entries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dns {
    /// Nameservers of either family, in order of preference.
    pub nameservers: Vec<Address>,
    /// The local domain: at most [`DOMAIN_BYTES_MAX`] bytes.
    pub domain: Option<Box<str>>,
    /// The search domains: at most [`DOMAIN_BYTES_MAX`] bytes each.
    pub search: Vec<Box<str>>,
    /// Options as in `resolv.conf(5)`: at most [`DNS_OPTION_BYTES_MAX`] bytes each.
    pub options: Vec<Box<str>>,
}

impl NetworkConfig {
    /// The next hops that the routes name.
    pub fn next_hops(&self) -> impl Iterator<Item = Address> {
        self.routes
            .iter()
            .flat_map(|routes| routes.iter())
            .filter_map(|route| route.gw)
    }

    /// Returns the first route that a host in `subnet` cannot add, because its next hop is not on the link, not
    /// link-local, and not reached directly by an earlier route. Ignores routes of the other address family, which are
    /// for the host's address of that family.
    pub fn first_unreachable_route(&self, subnet: Prefix) -> Option<&Route> {
        let mut on_link = Vec::from([subnet]);
        let routes = self.routes.as_deref()?.iter();
        for route in routes.filter(|it| it.dst.family() == subnet.family()) {
            // Only a route without a next hop makes its destination directly reachable. The kernel does not resolve a
            // next hop through another next hop, such as the default route's gateway.
            match route.gw.filter(|hop| !hop.is_unspecified()) {
                None if route.dst.length() > 0 || route.scope == Some(SCOPE_LINK) => {
                    on_link.push(route.dst);
                }
                Some(hop)
                    if !is_link_local(hop)
                        && !on_link.iter().any(|it| it.contains_address(hop)) =>
                {
                    return Some(route);
                }
                None | Some(_) => {}
            }
        }
        None
    }

    /// Whether all four fields are set, so that nothing remains to be inherited.
    pub fn has_all_fields(&self) -> bool {
        self.routes.is_some()
            && self.dns.is_some()
            && self.mtu.is_some()
            && self.parameters.is_some()
    }

    /// Fills the absent fields from `above`, the configuration of an ancestor pool.
    pub fn inherit_unset_fields(&mut self, above: &Self) {
        let Self {
            routes,
            dns,
            mtu,
            parameters,
        } = self;
        *routes = routes.take().or_else(|| above.routes.clone());
        *dns = dns.take().or_else(|| above.dns.clone());
        *mtu = mtu.or(above.mtu);
        *parameters = parameters.take().or_else(|| above.parameters.clone());
    }
}
