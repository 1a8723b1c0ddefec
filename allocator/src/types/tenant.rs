//! The specification of a tenant, including its quotas.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::name::{Labels, Name};

/// A tenant as asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantSpec {
    /// Its name.
    pub name: Name,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// What it is for.
    pub description: Box<str>,
    /// Its bounds.
    pub quota: Quota,
}

/// Bounds on what a tenant may hold; `None` is without bound.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// Pools.
    pub pools: Option<u64>,
    /// Claims.
    pub claims: Option<u64>,
    /// IPv4 addresses in claims.
    pub ipv4_addresses: Option<u64>,
    /// IPv6 claims in units of a /64: max(1, 2^(64-length)) each.
    pub ipv6_prefixes_64: Option<u128>,
}
