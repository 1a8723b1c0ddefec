//! The specification of a tenant, including its quotas.

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use super::name::{Labels, Name};

/// The specification of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantSpec {
    /// The tenant's name.
    pub name: Name,
    /// The tenant's labels.
    pub labels: Labels,
    /// The tenant's annotations.
    pub annotations: Labels,
    /// The tenant's description.
    pub description: Box<str>,
    /// The tenant's quotas.
    pub quota: Quota,
}

/// A tenant's quotas. `None` means unlimited.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The maximum number of pools.
    pub pools: Option<u64>,
    /// The maximum number of claims.
    pub claims: Option<u64>,
    /// The maximum number of IPv4 addresses in claims.
    pub ipv4_addresses: Option<u64>,
    /// The maximum size of all IPv6 claims, in units of a /64. Each claim counts as at least one unit: max(1,
    /// 2^(64-length)).
    pub ipv6_prefixes_64: Option<u128>,
}
