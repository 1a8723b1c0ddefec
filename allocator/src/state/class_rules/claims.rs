//! Resolves what a class means for a claim: the pools, the prefix length and the lifecycle limits.

use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{Claim, Pool, PoolId, TenantId};
use crate::state::find::{pool_find_or_reject, tenant_find_or_reject};
use crate::state::store::Store;
use crate::state::validation::invalid_field_rejection;
use crate::types::{
    ClaimSpec, ClassChoice, ClassRefusal, ClassSpec, PoolLifecycle, ReclaimPolicy, Rejection,
};

use super::lookup::{
    ancestor_classes, class_find_or_reject, class_named, class_of_claim, find_carved_pool,
};
use super::offers::pools_offering_class;

/// The existing pools that may serve a claim for a block of a class, in the order in which they are tried.
pub(crate) fn class_candidate_pools(
    store: &Store,
    spec: &ClaimSpec,
    choice: &ClassChoice,
) -> Result<Vec<PoolId>, Rejection> {
    if let Some(pool) = &choice.pool {
        return Ok(Vec::from([pool_find_or_reject(store, &spec.tenant, pool)?]));
    }
    let tenant = tenant_find_or_reject(store, &spec.tenant)?;
    let class = resolve_claim_class(store, tenant, spec, choice)?;
    match ancestor_classes(store, tenant, class).next() {
        None => pools_offering_class(store, tenant, &class.name, &choice.scope, spec.cidr),
        Some(parent) => {
            let pool = find_carved_pool(store, tenant, parent, &choice.scope);
            Ok(pool.into_iter().collect())
        }
    }
}

/// The class that the claim names, or else the default class of its family.
pub(crate) fn resolve_claim_class<'s>(
    store: &'s Store,
    tenant: TenantId,
    spec: &ClaimSpec,
    choice: &ClassChoice,
) -> Result<&'s ClassSpec, Rejection> {
    let id = match (&choice.name, spec.family) {
        (Some(name), _) => class_find_or_reject(store, tenant, name)?,
        (None, Some(family)) => {
            let id = store.index().classes.default_class(tenant, family);
            id.ok_or_else(|| ClassRefusal::NoDefault {
                tenant: spec.tenant.clone(),
                family,
            })?
        }
        (None, None) => {
            let allowed = String::from("a class, or a family for its default class");
            return Err(invalid_field_rejection("class", "is missing", allowed));
        }
    };
    Ok(&store.tables().class(id).spec)
}

/// Checks that the class of a claim, if it has one, allows a block of this length.
pub(crate) fn check_class_allows_length(
    store: &Store,
    claim: &Claim,
    length: u8,
) -> Result<(), Rejection> {
    let name = claim.class_choice().and_then(|choice| choice.name.as_ref());
    match name.and_then(|name| class_named(store, claim.tenant, name)) {
        Some(class) => resolve_class_prefix_length(class, Some(length)).map(drop),
        None => Ok(()),
    }
}

/// How long a claim's block is kept under `Retain`: the shorter of the class's retention and the pool's
/// `maxRetentionSeconds`. `None` if neither is set, in which case the block is kept until it is reclaimed.
pub(crate) fn retain_policy_seconds(
    store: &Store,
    choice: Option<&ClassChoice>,
    pool: &Pool,
) -> Option<u32> {
    let class = choice.and_then(|choice| class_of_claim(store, pool.tenant, choice));
    let of_class = class.and_then(|class| class.retention_seconds);
    let of_pool = pool.spec.max_retention_seconds;
    of_class.into_iter().chain(of_pool).min()
}

/// The pool's limits on a claim's lease, grace period and reclaim policy. If the pool does not set `allow_retain`, a
/// claim of a class may request `Retain` if that is the class's policy, or if the class or the pool limits how long a
/// block is retained.
pub(crate) fn lifecycle_limits(
    store: &Store,
    choice: Option<&ClassChoice>,
    pool: &Pool,
) -> PoolLifecycle {
    let mut limits = pool.spec.lifecycle;
    if let Some(choice) = choice {
        let class = class_of_claim(store, pool.tenant, choice);
        if class.is_some_and(|class| class.reclaim_policy == Some(ReclaimPolicy::Retain))
            || retain_policy_seconds(store, Some(choice), pool).is_some()
        {
            limits.allow_retain.get_or_insert(true);
        }
    }
    limits
}

/// Checks that no range claim holds the pool.
pub(crate) fn check_no_range_claim(store: &Store, pool: PoolId) -> Result<(), Rejection> {
    let range = store.index().classes.range_claim_of_pool(pool);
    match range.and_then(|id| store.allocation(id).claim()) {
        None => Ok(()),
        Some(claim) => Err(Rejection::from(ClassRefusal::RangeHeld {
            pool: store.pool(pool).spec.name.clone(),
            claim: claim.name.clone(),
        })),
    }
}

/// Returns the requested prefix length or else the class's default, checked against the class's bounds. Returns `None`
/// if there is neither and the class has no bounds; the pool then chooses the length.
pub(crate) fn resolve_class_prefix_length(
    class: &ClassSpec,
    asked: Option<u8>,
) -> Result<Option<u8>, Rejection> {
    let (min, max) = class.bounds();
    match asked.or(class.length()) {
        Some(length) if (min..=max).contains(&length) => Ok(Some(length)),
        None if (min, max) == (0, class.family.bits()) => Ok(None),
        Some(_) | None => Err(Rejection::from(ClassRefusal::Length {
            class: class.name.clone(),
            asked,
            min,
            max,
        })),
    }
}
