//! Creates a claim: validates the request, chooses an address block and allocates it.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use ipam_types::manager_keys;

use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId, TenantId};
use crate::state::find::{
    claim_find, resolve_pool_reference, resolve_pools_for_block, tenant_find_or_reject,
};
use crate::state::pools::closing::{check_pool_open, check_pool_open_to_pods};
use crate::state::pools::constraints::check_pool_not_draining;
use crate::state::pools::reserved::unreserve_block;
use crate::state::pools::strategy::choose_preferred_or_next_block;
use crate::state::quota::claim_quota_check;
use crate::state::recovery::is_recovering;
use crate::state::store::Store;
use crate::state::store::pool_limit::PoolLimit;
use crate::state::store::txn::Txn;
use crate::state::views::claims::claim_view_by_id;
use crate::types::{
    ClaimFrom, ClaimSpec, EventKind, Manager, Outcome, Phase, Placement, Prefix, Rejection,
};

use super::checks::{check_claim_against_pool, validate_claim_fields};
use super::decision::{BlockRequest, ClaimDecision};
use super::idempotency::first_differing_claim_field;
use super::placement::check_block_obtainable_with_placement;
use super::pool_selection::{claim_candidate_pools, move_preferred_pool_first};
use super::record::build_claim_record;
use super::returns::{
    find_reusable_grace_block, grace_block_in_inserted_pool, grace_block_in_merged_pool,
    grace_block_reuse_commit, own_grace_block,
};

pub(crate) fn claim_decide_and_execute(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
) -> Result<Outcome, Rejection> {
    let decision = claim_decide(txn.store(), txn.pool_limit(), spec)?;
    Ok(execute_claim_decision(txn, spec, &decision))
}

pub(super) fn execute_claim_decision(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    decision: &ClaimDecision,
) -> Outcome {
    let id = match *decision {
        ClaimDecision::Existing(id) => {
            return Outcome::ClaimRepeated(Box::new(claim_view_by_id(txn.store(), id)));
        }
        ClaimDecision::ReuseGraceBlock {
            tenant,
            grace_block,
        } => grace_block_reuse_commit(txn, spec, tenant, grace_block),
        ClaimDecision::Allocate {
            tenant,
            pool,
            block,
        } => claim_commit(txn, spec, tenant, pool, block),
    };
    Outcome::ClaimCreated(Box::new(claim_view_by_id(txn.store(), id)))
}

fn claim_decide(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
) -> Result<ClaimDecision, Rejection> {
    validate_claim_fields(spec)?;
    let tenant = tenant_find_or_reject(store, &spec.tenant)?;
    let existing = claim_find(store, tenant, &spec.name);
    if is_recovering(store) && !spec.recovery {
        check_claim_pools_open(store, pool_limit, spec, tenant, existing, check_pool_open)?;
    }
    if !store.tenant(tenant).roll_call.is_empty()
        && existing.is_none()
        && !spec.recovery
        && spec.exported.is_none()
        && manager_keys::claim_manager(spec) == Some(Manager::Cni)
    {
        check_claim_pools_open(
            store,
            pool_limit,
            spec,
            tenant,
            None,
            check_pool_open_to_pods,
        )?;
    }
    if let Some(id) = existing {
        return match first_differing_claim_field(store, id, spec) {
            None => Ok(ClaimDecision::Existing(id)),
            Some(field) => Err(Rejection::ClaimMismatch {
                claim: spec.name.clone(),
                field: String::from(field),
            }),
        };
    }
    let own = own_grace_block(store, pool_limit, spec, tenant);
    if let Some(grace_block) =
        own.or_else(|| grace_block_in_inserted_pool(store, pool_limit, spec, tenant))
    {
        return Ok(ClaimDecision::ReuseGraceBlock {
            tenant,
            grace_block,
        });
    }
    if let (ClaimFrom::Pool(reference), None, None) = (&spec.from, &spec.node_block, spec.preferred)
        && let Ok(id) = resolve_pool_reference(store, (tenant, &spec.tenant), reference)
    {
        return claim_decide_in_pool(store, spec, tenant, id);
    }
    if let Some(grace_block) = grace_block_in_merged_pool(store, pool_limit, spec, tenant) {
        return Ok(ClaimDecision::ReuseGraceBlock {
            tenant,
            grace_block,
        });
    }
    let mut pools = claim_candidate_pools(store, pool_limit, spec)?;
    move_preferred_pool_first(store, spec, &mut pools)?;
    claim_decide_among_pools(store, spec, tenant, pools)
        .unwrap_or_else(|| Err(no_matching_pool_rejection(spec)))
}

/// Runs `check` on the pool of the existing claim or, for a new claim, on every pool that could serve it. A selector
/// does not skip a closed pool, because the holder may have got a block there after the backup.
fn check_claim_pools_open(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
    tenant: TenantId,
    existing: Option<AllocationId>,
    check: fn(&Pool) -> Result<(), Rejection>,
) -> Result<(), Rejection> {
    let pools = match (existing, &spec.from) {
        (Some(id), _) => vec![store.allocation(id).pool],
        (None, ClaimFrom::Pool(pool)) => {
            resolve_pools_for_block(store, (tenant, &spec.tenant), pool, spec.cidr)?
        }
        (None, ClaimFrom::Selector(_) | ClaimFrom::Class(_)) => {
            claim_candidate_pools(store, pool_limit, spec)?
        }
    };
    let mut pools = pools.into_iter();
    pools.try_for_each(|id| check(store.pool(id)))
}

/// Decides which block a new claim gets in one pool: its holder's block that is in a grace period, or else a free
/// block.
pub(super) fn claim_decide_in_pool(
    store: &Store,
    spec: &ClaimSpec,
    tenant: TenantId,
    id: PoolId,
) -> Result<ClaimDecision, Rejection> {
    let asked = check_claim_against_pool(store, spec, id)?;
    match find_reusable_grace_block(store, tenant, id, spec, &asked) {
        Some(grace_block) => Ok(ClaimDecision::ReuseGraceBlock {
            tenant,
            grace_block,
        }),
        None => claim_decide_new_block(store, spec, tenant, id, &asked),
    }
}

/// Chooses a free block in the pool for a claim, or checks the exact block that the claim names. Also checks the
/// tenant's quota.
fn claim_decide_new_block(
    store: &Store,
    spec: &ClaimSpec,
    tenant: TenantId,
    id: PoolId,
    wanted: &BlockRequest,
) -> Result<ClaimDecision, Rejection> {
    let pool = store.pool(id);
    // A draining pool refuses new claims, unless the claim is a reservation or the pool is closed for a recovery.
    if !spec.reservation && !pool.is_closed() {
        check_pool_not_draining(pool)?;
    }
    let block = if let Some(cidr) = spec.cidr {
        check_block_obtainable_with_placement(store, spec, id, cidr)?;
        claim_quota_check(store, tenant, cidr)?;
        cidr
    } else {
        claim_quota_check(store, tenant, sample_block_for_quota(pool, wanted.length))?;
        let preferred = spec
            .preferred
            .filter(|preferred| pool.block_containing(*preferred).is_some());
        let preferred =
            preferred.and_then(|preferred| Prefix::around(preferred.first(), wanted.length));
        choose_preferred_or_next_block(store, id, wanted.length, preferred, &wanted.spans)?
    };
    Ok(ClaimDecision::Allocate {
        tenant,
        pool: id,
        block,
    })
}

fn claim_commit(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    tenant: TenantId,
    pool: PoolId,
    block: Prefix,
) -> AllocationId {
    let revision = txn.ensure_command_revision();
    if spec.placement != Placement::Ordinary {
        unreserve_block(txn, pool, block);
    }
    let generation = txn.issue_generation();
    let id = txn.allocation_insert(Allocation {
        block,
        phase: Phase::Allocated,
        returned: false,
        pool,
        generation,
        revision,
        allocated_at_ms: txn.store().clock().wall_ms(),
        holder: Holder::Claim(build_claim_record(txn.store(), tenant, pool, spec, None)),
    });
    if spec.cidr.is_some() || spec.preferred.is_some() {
        txn.mark_allocations_changed(pool);
    } else {
        txn.advance_pool_cursor(pool, block);
    }
    txn.event_push(
        txn.store()
            .build_claim_event(EventKind::Allocated, id, false),
    );
    id
}

/// Chooses a claim's block in the first candidate pool that can satisfy the claim, preferring a pool that has the
/// holder's block in a grace period. If all pools reject the claim, the error is that of the first full pool, else the
/// first quota error, else the first error. Returns `None` if there are no candidates.
fn claim_decide_among_pools(
    store: &Store,
    spec: &ClaimSpec,
    tenant: TenantId,
    candidates: Vec<PoolId>,
) -> Option<Result<ClaimDecision, Rejection>> {
    let mut refused = None;
    let mut open = Vec::new();
    // If the claim names a pool or alias and an exact block, only the first candidate is tried.
    // `move_preferred_pool_first` has put the pool that contains the block first, so its rejection is the most useful.
    let is_exact = spec.pool().is_some() && spec.node_block.is_none() && spec.cidr.is_some();
    let tried = if is_exact { 1 } else { usize::MAX };
    for id in candidates.into_iter().take(tried) {
        match check_claim_against_pool(store, spec, id) {
            Ok(wanted) => {
                if let Some(grace_block) =
                    find_reusable_grace_block(store, tenant, id, spec, &wanted)
                {
                    return Some(Ok(ClaimDecision::ReuseGraceBlock {
                        tenant,
                        grace_block,
                    }));
                }
                open.push((id, wanted));
            }
            Err(refusal) => refused = refused.or(Some(refusal)),
        }
    }
    let (mut full, mut quota) = (None, None);
    for (id, wanted) in open {
        match claim_decide_new_block(store, spec, tenant, id, &wanted) {
            Err(refusal @ Rejection::PoolExhausted { .. }) => full = full.or(Some(refusal)),
            // Try the next pool after a quota error. The block's size differs between pools, so another pool's block
            // may fit the quota.
            Err(refusal @ Rejection::QuotaExceeded { .. }) => quota = quota.or(Some(refusal)),
            Err(refusal) => refused = refused.or(Some(refusal)),
            decision => return Some(decision),
        }
    }
    // Prefer the error of a full pool, since expiry may free space in it.
    full.or(quota).or(refused).map(Err)
}

fn no_matching_pool_rejection(spec: &ClaimSpec) -> Rejection {
    let tenant = match &spec.from {
        ClaimFrom::Selector(selector) => selector.tenant.as_ref(),
        ClaimFrom::Pool(pool) => pool.tenant.as_ref(),
        ClaimFrom::Class(_) => None,
    };
    Rejection::NoPoolMatches {
        tenant: tenant.unwrap_or(&spec.tenant).clone(),
    }
}

/// Returns a block of this length to pass to the quota check. All blocks of one family and length count the same.
fn sample_block_for_quota(pool: &Pool, length: u8) -> Prefix {
    let first = pool.blocks.first().expect("a pool has a block").cidr;
    Prefix::around(first.first(), length).unwrap_or(first)
}
