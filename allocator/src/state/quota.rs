//! Enforces a tenant's quotas on pools, claims and addresses.

use alloc::string::String;

use crate::record::TenantId;
use crate::types::{Family, Prefix, Rejection, Usage, block_quota_usage};

use super::store::Store;

/// Checks that the tenant's quotas allow one more claim of this size.
pub(super) fn claim_quota_check(
    store: &Store,
    tenant: TenantId,
    block: Prefix,
) -> Result<(), Rejection> {
    let quota = &store.tenant(tenant).spec.quota;
    let used = store
        .index()
        .tenant_usage(tenant)
        .copied()
        .unwrap_or_default();
    check_usage_within_quota(
        "claims",
        quota.claims.map(u128::from),
        used.claims.into(),
        1,
    )?;
    addresses_quota_check(store, tenant, block.family(), block_quota_usage(block))
}

/// Checks that the tenant's quotas allow a claim to grow.
pub(super) fn growth_quota_check(
    store: &Store,
    tenant: TenantId,
    before: Prefix,
    after: Prefix,
) -> Result<(), Rejection> {
    let (had, mut asked) = (block_quota_usage(before), block_quota_usage(after));
    asked.ipv4_addresses = asked.ipv4_addresses.saturating_sub(had.ipv4_addresses);
    asked.ipv6_prefixes_64 = asked.ipv6_prefixes_64.saturating_sub(had.ipv6_prefixes_64);
    addresses_quota_check(store, tenant, after.family(), asked)
}

fn addresses_quota_check(
    store: &Store,
    tenant: TenantId,
    family: Family,
    asked: Usage,
) -> Result<(), Rejection> {
    let quota = &store.tenant(tenant).spec.quota;
    let used = store
        .index()
        .tenant_usage(tenant)
        .copied()
        .unwrap_or_default();
    match family {
        Family::IPv4 => check_usage_within_quota(
            "ipv4Addresses",
            quota.ipv4_addresses.map(u128::from),
            used.ipv4_addresses.into(),
            asked.ipv4_addresses.into(),
        ),
        Family::IPv6 => check_usage_within_quota(
            "ipv6Prefixes64",
            quota.ipv6_prefixes_64,
            used.ipv6_prefixes_64,
            asked.ipv6_prefixes_64,
        ),
    }
}

pub(super) fn pool_quota_check(store: &Store, tenant: TenantId) -> Result<(), Rejection> {
    let limit = store.tenant(tenant).spec.quota.pools.map(u128::from);
    let used = store
        .index()
        .tenant_usage(tenant)
        .copied()
        .unwrap_or_default();
    check_usage_within_quota("pools", limit, used.pools.into(), 1)
}

/// Checks that `used` plus `asked` is within `limit`; `None` means no limit. `quota` names the quota in the rejection.
pub(super) fn check_usage_within_quota(
    quota: &str,
    limit: Option<u128>,
    used: u128,
    asked: u128,
) -> Result<(), Rejection> {
    match limit {
        Some(limit) if used.checked_add(asked).is_none_or(|sum| sum > limit) => {
            Err(Rejection::QuotaExceeded {
                quota: String::from(quota),
                limit,
                used,
                asked,
            })
        }
        Some(_) | None => Ok(()),
    }
}
