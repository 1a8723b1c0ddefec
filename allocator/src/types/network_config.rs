//! The network configuration that a pool returns with each claim: routes, DNS, MTU and opaque parameters.
//!
//! The fields and their meaning follow the result type of the CNI specification 1.1.0.
//!
//! 1. Each of the four is inherited separately. If absent, it comes from the parent pool. If present, even empty, it
//!    overrides the parent's, so a child pool can have no routes.
//! 2. Inheritance is resolved on each read. An edit applies at once to all claims below the pool, and nothing is copied
//!    into claims or child pools.
//! 3. The configuration is stored once, in the pool; the views of its claims share it.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::name::Labels;
use super::prefix::{Address, Family, Prefix};

/// Most routes of a pool.
pub const ROUTES_MAX: usize = 64;
/// Most nameservers, most search domains and most options of a pool's resolver.
pub const DNS_ENTRIES_MAX: usize = 16;
/// Longest domain, in bytes; the shortest is one byte.
pub const DOMAIN_BYTES_MAX: usize = 253;
/// Longest option of a resolver, in bytes; the shortest is one byte.
pub const DNS_OPTION_BYTES_MAX: usize = 255;
/// Most parameters of a pool. Their keys and values have the bounds of labels.
pub const PARAMETERS_MAX: usize = 16;
/// The largest MTU: the longest packet (RFC 791 §3.1).
pub const MTU_MAX: u32 = 65_535;
/// The largest maximum segment size: the option has 16 bits (RFC 9293 §3.7.1).
pub const ADVMSS_MAX: u32 = 65_535;
/// The largest scope of a route: the kernel has 8 bits for it.
pub const SCOPE_MAX: u32 = 255;

/// The smallest MTU of a family: 68 (RFC 791 §3.2), 1,280 (RFC 8200 §5).
pub fn mtu_min(family: Family) -> u32 {
    match family {
        Family::IPv4 => 68,
        Family::IPv6 => 1_280,
    }
}

/// What a pool hands to its holders, as stated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkConfig {
    /// In the order in which a holder adds them; at most [`ROUTES_MAX`].
    pub routes: Option<Arc<[Route]>>,
    /// The resolver.
    pub dns: Option<Arc<Dns>>,
    /// Of the holder's interface, in bytes: from [`mtu_min`] of the pool's family to [`MTU_MAX`].
    pub mtu: Option<u32>,
    /// At most [`PARAMETERS_MAX`].
    pub parameters: Option<Arc<Labels>>,
}

/// A route that a holder adds. What is absent is left to the holder's system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// Where it leads, in either family.
    pub dst: Prefix,
    /// The next hop, of the family of `dst`; absent it is the gateway of the block.
    pub gw: Option<Address>,
    /// Along the path, in bytes: as [`NetworkConfig::mtu`], for the family of `dst`.
    pub mtu: Option<u32>,
    /// The maximum segment size to tell, in bytes: 1 to [`ADVMSS_MAX`].
    pub advmss: Option<u32>,
    /// Among routes to the same place, the lowest first.
    pub priority: Option<u32>,
    /// The routing table.
    pub table: Option<u32>,
    /// How far it reaches: 0 (everywhere) to [`SCOPE_MAX`] (nowhere).
    pub scope: Option<u32>,
}

impl Route {
    /// What no two routes of a pool share: a kernel takes one of them only.
    pub(crate) fn key(&self) -> (Prefix, Option<u32>, Option<u32>) {
        (self.dst, self.table, self.priority)
    }
}

/// How a holder resolves names. Each list has at most [`DNS_ENTRIES_MAX`] entries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dns {
    /// Of either family, the first one first.
    pub nameservers: Vec<Address>,
    /// The domain of short names: at most [`DOMAIN_BYTES_MAX`] bytes.
    pub domain: Option<Box<str>>,
    /// Domains in which short names are looked up: at most [`DOMAIN_BYTES_MAX`] bytes each.
    pub search: Vec<Box<str>>,
    /// `resolv.conf(5)` has them: at most [`DNS_OPTION_BYTES_MAX`] bytes each.
    pub options: Vec<Box<str>>,
}

impl NetworkConfig {
    /// All four are there: nothing is left for the parent to say.
    pub(crate) fn is_whole(&self) -> bool {
        self.routes.is_some()
            && self.dns.is_some()
            && self.mtu.is_some()
            && self.parameters.is_some()
    }

    /// What is absent is as `above` says.
    pub(crate) fn inherit(&mut self, above: &Self) {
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

// Names of 0.2.0, which programs that use `ipam-client` may still have.
#[doc(hidden)]
pub use NetworkConfig as Handout;
