//! The specification of a tenant, including its quotas.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::name::{Labels, Name};

/// The specification of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantSpec {
    /// Its name.
    pub name: Name,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// Its description.
    pub description: Box<str>,
    /// Its quotas.
    pub quota: Quota,
}

/// A tenant's quotas. `None` means unlimited.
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
