//! Releases all claims of an owner, or a list of allocations identified by block and generation.
//!
//! The cost is proportional to the number of claims that the owner (or owner prefix) has in the tenant. The owner's
//! child pools are not deleted, because they may contain other owners' claims.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{AllocationId, PoolId, TenantId};
use crate::state::claims::release::release_commit;
use crate::state::find::{
    allocations_of_owners, containment_chains, resolve_pool_or_alias, tenant_and_pool_name,
    tenant_find_or_reject,
};
use crate::state::recovery::restore_that_lost;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::types::{
    EventKind, HoldingRef, Name, Outcome, OwnedBefore, OwnerHoldings, OwnerRelease, OwnerReleased,
    PoolTally, Prefix, RELEASE_BLOCKS_MAX, Rejection, len_to_u64,
};

/// The allocations that a bulk release ends.
struct BulkReleaseDecision {
    /// The allocations to release, sorted by address.
    allocations: Vec<AllocationId>,
    already_ended: u64,
    remaining: u64,
}

pub(crate) fn release_owned_or_listed(
    txn: &mut Txn<'_>,
    release: &OwnerRelease,
) -> Result<Outcome, Rejection> {
    match &release.what {
        OwnerHoldings::Owned(owned) => check_release_limit(owned.limit)?,
        OwnerHoldings::Listed(holdings) => {
            let limit = RELEASE_BLOCKS_MAX.into();
            count_limit_check("holdings", len_to_u64(holdings.len()), limit)?;
        }
    }
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &release.tenant)?;
    let decision = match &release.what {
        OwnerHoldings::Owned(owned) => owner_release_decide(store, tenant, &release.tenant, owned)?,
        OwnerHoldings::Listed(holdings) => listed_release_decide(store, tenant, holdings)?,
    };
    let pools = allocations_release(txn, &decision.allocations);
    Ok(Outcome::OwnerReleased(Box::new(OwnerReleased {
        released: len_to_u64(decision.allocations.len()),
        already_ended: decision.already_ended,
        remaining: decision.remaining,
        pools,
    })))
}

fn owner_release_decide(
    store: &Store,
    tenant: TenantId,
    name: &Name,
    owned: &OwnedBefore,
) -> Result<BulkReleaseDecision, Rejection> {
    check_revision_not_future(store, owned.as_of_revision)?;
    let mut pools: BTreeMap<PoolId, Vec<&Name>> = BTreeMap::new();
    for pool in &owned.pools {
        for id in resolve_pool_or_alias(store, (tenant, name), pool)? {
            pools.entry(id).or_default().push(&pool.name);
        }
    }
    let matching = allocations_of_owners(store, tenant, &owned.owners)
        .filter_map(|id| {
            let allocation = store.allocation(id);
            let given = allocation.allocated_revision() <= owned.as_of_revision;
            let spec = &store.pool(allocation.pool).spec;
            let mut names = pools.get(&allocation.pool).into_iter().flatten();
            let from = pools.is_empty()
                || names.any(|name| spec.matches_name_or_alias(name, allocation.block));
            (given && from).then_some((allocation.block, id))
        })
        .collect();
    let (allocations, remaining) = take_lowest_allocations(matching, owned.limit)?;
    Ok(BulkReleaseDecision {
        allocations,
        already_ended: 0,
        remaining,
    })
}

fn listed_release_decide(
    store: &Store,
    tenant: TenantId,
    holdings: &[HoldingRef],
) -> Result<BulkReleaseDecision, Rejection> {
    let mut held = BTreeSet::new();
    let mut ended = BTreeSet::new();
    for (index, holding) in holdings.iter().enumerate() {
        match find_referenced_allocation(store, tenant, index, holding)? {
            Some(id) => held.insert((store.allocation(id).block, id)),
            None => ended.insert((holding.cidr, holding.generation)),
        };
    }
    Ok(BulkReleaseDecision {
        allocations: held.into_iter().map(|(_, id)| id).collect(),
        already_ended: len_to_u64(ended.len()),
        remaining: 0,
    })
}

/// Finds the allocation of the tenant's claim that `holding` identifies. Returns `None` if the allocation has ended, is
/// in its grace period, or is another holder's in another tenant's pool.
fn find_referenced_allocation(
    store: &Store,
    tenant: TenantId,
    index: usize,
    holding: &HoldingRef,
) -> Result<Option<AllocationId>, Rejection> {
    let last = store.meta().generation;
    if holding.generation == 0 || holding.generation > last {
        return Err(invalid_field_rejection(
            &format!("holdings[{index}].generation"),
            "it was never given",
            format!("1 to {last}"),
        ));
    }
    let owner = match &holding.tenant {
        None => tenant,
        // A deleted tenant has no pools, so allocations in them have ended.
        Some(name) => match tenant_find_or_reject(store, name) {
            Ok(id) => id,
            Err(_) => return Ok(None),
        },
    };
    let is_match = |id: &AllocationId| {
        let allocation = store.allocation(*id);
        (allocation.block, allocation.generation) == (holding.cidr, holding.generation)
    };
    let existing = containment_chains(store, owner, &holding.space, holding.cidr)
        .find_map(|(_, allocations)| allocations.into_iter().rev().find(is_match));
    let Some(id) = existing else {
        return check_generation_not_live(store, tenant, index, holding).map(|()| None);
    };
    let allocation = store.allocation(id);
    match allocation.claim() {
        Some(claim) if claim.tenant == tenant => {
            Ok(allocation.grace_period().is_none().then_some(id))
        }
        // Report a block in another tenant's pool as ended, because an error would reveal that pool's contents.
        Some(_) | None if store.pool(allocation.pool).tenant != tenant => Ok(None),
        Some(_) | None => Err(invalid_field_rejection(
            &format!("holdings[{index}].cidr"),
            "it is not held by a claim of the tenant",
            String::from("a block that a claim of the tenant holds or held"),
        )),
    }
}

/// Checks that an allocation that was not found at its block has really ended. Fails if its generation belongs to a
/// live claim of the tenant with another block or space.
fn check_generation_not_live(
    store: &Store,
    tenant: TenantId,
    index: usize,
    holding: &HoldingRef,
) -> Result<(), Rejection> {
    let found = store.live_allocation_by_generation(holding.generation);
    let own = found.filter(|allocation| {
        allocation.grace_period().is_none()
            && allocation
                .claim()
                .is_some_and(|claim| claim.tenant == tenant)
    });
    match own {
        None => Ok(()),
        Some(allocation) => Err(invalid_field_rejection(
            &format!("holdings[{index}].cidr"),
            "the allocation of that generation has another block or space",
            format!(
                "{} in {}",
                allocation.block,
                store.pool(allocation.pool).space
            ),
        )),
    }
}

/// Releases each allocation in the same way as a single release does, and returns the number of releases in each pool.
pub(super) fn allocations_release(
    txn: &mut Txn<'_>,
    allocations: &[AllocationId],
) -> Box<[PoolTally]> {
    let mut pools: BTreeMap<PoolId, u64> = BTreeMap::new();
    for id in allocations {
        let released = pools.entry(txn.store().allocation(*id).pool).or_default();
        *released = released.saturating_add(1);
        release_commit(txn, *id, EventKind::Released);
    }
    to_release_tallies(txn.store(), &pools)
}

pub(super) fn to_release_tallies(store: &Store, pools: &BTreeMap<PoolId, u64>) -> Box<[PoolTally]> {
    let tally = |(id, released): (&PoolId, &u64)| {
        let (tenant, pool) = tenant_and_pool_name(store, *id);
        PoolTally {
            tenant,
            pool,
            family: store.pool(*id).family,
            released: *released,
        }
    };
    pools.iter().map(tally).collect()
}

/// Checks that the request's revision is not in the future, and was not lost in a restore.
pub(super) fn check_revision_not_future(
    store: &Store,
    as_of_revision: u64,
) -> Result<(), Rejection> {
    let revision = store.meta().revision;
    if restore_that_lost(store, as_of_revision).is_some() {
        return Err(invalid_field_rejection(
            "asOfRevision",
            "it is a revision of a cluster that was lost before a restore",
            format!("a revision of this cluster, such as {revision}"),
        ));
    }
    if as_of_revision <= revision {
        return Ok(());
    }
    Err(invalid_field_rejection(
        "asOfRevision",
        "it is above the state's revision",
        format!("0 to {revision}"),
    ))
}

/// Checks that a bulk request's `limit`, if given, is between 1 and `RELEASE_BLOCKS_MAX`.
pub(super) fn check_release_limit(limit: Option<u32>) -> Result<(), Rejection> {
    match limit {
        Some(limit) if limit == 0 || limit > RELEASE_BLOCKS_MAX => Err(invalid_field_rejection(
            "limit",
            "it is outside of its bounds",
            format!("1 to {RELEASE_BLOCKS_MAX}"),
        )),
        Some(_) | None => Ok(()),
    }
}

/// Returns the first `limit` allocations by address, and the number of the remaining allocations. Without a limit,
/// returns all allocations, or fails if there are more than [`RELEASE_BLOCKS_MAX`].
fn take_lowest_allocations(
    mut matching: Vec<(Prefix, AllocationId)>,
    limit: Option<u32>,
) -> Result<(Vec<AllocationId>, u64), Rejection> {
    let most = usize::try_from(limit.unwrap_or(RELEASE_BLOCKS_MAX)).unwrap_or(usize::MAX);
    let remaining = matching.len().saturating_sub(most);
    if remaining > 0 {
        if limit.is_none() {
            count_limit_check(
                "blocks",
                len_to_u64(matching.len()),
                RELEASE_BLOCKS_MAX.into(),
            )?;
        }
        matching.select_nth_unstable(most);
        matching.truncate(most);
    }
    matching.sort_unstable();
    let allocations = matching.into_iter().map(|(_, id)| id).collect();
    Ok((allocations, len_to_u64(remaining)))
}
