//! The tenant resource: the fields shared by requests and responses, and the tenant's quota and usage.

use ipam_types::name::Name;
use ipam_types::view::{self, TenantView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::diff::{MergeStrategy, PatchableField};
use crate::fields::Labels;
use crate::resource::resource;
use crate::scalar::{Time, clamp_to_json_safe_integer};

resource! {
    /// A request to create a tenant. Repeating it with the same content returns 200.
    request TenantCreate {
        /// The tenant's name, unique in the cluster.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: String,
    }
    /// A tenant.
    view Tenant {
        /// The tenant's name, unique in the cluster.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Name,
    } status TenantStatus;

    /// The tenant's labels, by which list filters can select it.
    labels: Labels as always Labels,
    /// The tenant's annotations: key-value pairs that selectors do not test.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
    /// The limits on the tenant's pools, claims and addresses. By default there are no limits.
    quota: QuotaRequest as always Quota,
}

/// Defines the quota struct twice, for requests and for responses.
macro_rules! quotas {
    ($($(#[$meta:meta])+ $name:ident;)+) => {$(
        /// Limits on what a tenant may hold. An absent field means no limit.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
        $(#[$meta])+
        pub struct $name {
            /// The maximum number of pools that the tenant may have. If absent, there is no limit.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub pools: Option<u64>,
            /// The maximum number of claims that the tenant may have. If absent, there is no limit.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub claims: Option<u64>,
            /// The maximum number of IPv4 addresses in the tenant's claims. If absent, there is no limit.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub ipv4_addresses: Option<u64>,
            /// The maximum IPv6 space in the tenant's claims, counted in /64 prefixes. For example, a /56 counts as
            /// 256, and a /64 or any smaller block as 1. If absent, there is no limit.
            #[serde(default, rename = "ipv6Prefixes64", skip_serializing_if = "Option::is_none")]
            pub ipv6_prefixes_64: Option<u64>,
        }
    )+};
}

quotas! {
    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    #[schema(as = Quota)]
    QuotaRequest;
    #[serde(rename_all = "camelCase")]
    #[schema(as = QuotaView)]
    Quota;
}

impl PatchableField for QuotaRequest {
    const MERGE_STRATEGY: MergeStrategy = MergeStrategy::Struct;
}

/// The status of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantStatus {
    /// The tenant's current usage, in the units of its quota.
    pub usage: Usage,
    /// The revision at which the tenant was created or last edited.
    pub revision: u64,
    /// When the tenant was created.
    pub created_at: Time,
    /// When the tenant was last edited.
    pub updated_at: Time,
}

/// A tenant's current usage, in the units of its quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    /// The number of the tenant's pools.
    pub pools: u64,
    /// The number of the tenant's claims.
    pub claims: u64,
    /// The number of IPv4 addresses in the tenant's claims.
    pub ipv4_addresses: u64,
    /// The IPv6 space in the tenant's claims, counted in /64 prefixes. A smaller block counts as 1. The value is capped
    /// at 2^53−1.
    #[serde(rename = "ipv6Prefixes64")]
    pub ipv6_prefixes_64: u64,
}

impl From<&TenantView> for Tenant {
    fn from(view: &TenantView) -> Self {
        let quota = &view.spec.quota;
        Self {
            name: view.spec.name.clone(),
            labels: Labels::from(&view.spec.labels),
            annotations: Labels::from(&view.spec.annotations),
            description: view.spec.description.to_string(),
            quota: Quota {
                pools: quota
                    .pools
                    .map(|pools| clamp_to_json_safe_integer(pools.into())),
                claims: quota
                    .claims
                    .map(|claims| clamp_to_json_safe_integer(claims.into())),
                ipv4_addresses: quota
                    .ipv4_addresses
                    .map(|addresses| clamp_to_json_safe_integer(addresses.into())),
                ipv6_prefixes_64: quota.ipv6_prefixes_64.map(clamp_to_json_safe_integer),
            },
            status: TenantStatus {
                usage: Usage::from(view.usage),
                revision: view.revision,
                created_at: Time(view.created_at_ms),
                updated_at: Time(view.updated_at_ms),
            },
        }
    }
}

impl From<view::Usage> for Usage {
    fn from(usage: view::Usage) -> Self {
        Self {
            pools: usage.pools,
            claims: usage.claims,
            ipv4_addresses: usage.ipv4_addresses,
            ipv6_prefixes_64: clamp_to_json_safe_integer(usage.ipv6_prefixes_64),
        }
    }
}
