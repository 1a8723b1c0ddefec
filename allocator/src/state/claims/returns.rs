//! Gives a block in its grace period back to its previous holder.
//!
//! The holder is the claim's owner or, if the claim has no owner, its name. Among an owner's released blocks, a claim
//! first gets the block that was released under its own name. In a pool with `returnByName`, it gets no other block of
//! the owner.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{
    Allocation, AllocationId, Claim, Holder, PoolId, PreviousAllocationTimes, TenantId,
};
use crate::rules::VersionedRule;
use crate::state::find::{is_block_in_referenced_pool, is_old_block_of_moved_claim};
use crate::state::store::Store;
use crate::state::store::index::lifecycle::LifecycleIndex;
use crate::state::store::keys::GracePeriodHolder;
use crate::state::store::pool_limit::{PoolLimit, is_within_pool_limit};
use crate::state::store::txn::Txn;
use crate::types::{
    Alias, ClaimFrom, ClaimSpec, EventKind, Owner, Phase, Placement, PoolRef, Prefix, Rejection,
    address_number,
};

use super::checks::check_claim_against_pool;
use super::decision::BlockRequest;
use super::placement::check_placement;
use super::pool_selection::{CANDIDATE_POOLS_MAX, claim_candidate_pools};
use super::record::build_claim_record;
use super::release::build_ended_allocation;
use super::taken_in::is_taken_in_block_requested;

/// Finds a block in its grace period that a claim of this name and owner has released, in any pool that the request may
/// use. Always returns `None` for a claim without an owner.
pub(super) fn own_grace_block(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
    tenant: TenantId,
) -> Option<AllocationId> {
    grace_blocks_of_claim(store, spec, tenant).find(|id| {
        let kept = store.allocation(*id);
        let is_requested = claim_candidate_pools(store, pool_limit, spec)
            .is_ok_and(|pools| pools.contains(&kept.pool))
            || is_taken_in_block_requested(store, pool_limit, kept, spec, tenant)
            || is_merged_block_requested(store, pool_limit, kept, spec, tenant);
        is_requested && is_returned_by_its_pool(store, pool_limit, *id, spec, tenant)
    })
}

/// Whether the claim would get the released block `id` back, if the claim were served from that block's pool.
fn is_returned_by_its_pool(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    id: AllocationId,
    spec: &ClaimSpec,
    tenant: TenantId,
) -> bool {
    let kept = store.allocation(id);
    check_claim_for_return(store, pool_limit, spec, kept, tenant).is_ok_and(|wanted| {
        find_reusable_grace_block(store, tenant, kept.pool, spec, &wanted) == Some(id)
    })
}

/// Returns the blocks in a grace period that have the claim's name and owner, the most recently released first. They
/// take precedence over the owner's other released blocks. The result is empty for a claim without an owner, because
/// all of its holder's blocks have its name anyway.
fn grace_blocks_of_claim<'s>(
    store: &'s Store,
    spec: &'s ClaimSpec,
    tenant: TenantId,
) -> impl Iterator<Item = AllocationId> {
    let index = &store.index().lifecycle;
    let has_any = spec.owner.is_some()
        && !index.grace_blocks.is_empty()
        && store.is_rule_active(VersionedRule::OwnBlockReturnsFirst);
    let named =
        has_any.then(|| index.grace_blocks_by_claim_name(store.tables(), tenant, &spec.name));
    named
        .into_iter()
        .flatten()
        .filter(|id| store.allocation(*id).claim().and_then(Claim::owner) == spec.owner.as_ref())
}

/// Finds the block in its grace period that a claim gets back from this pool. A claim with `cidr` can get only that
/// block. Any other claim gets the block of its own name and owner, or else the holder's most recently released block,
/// if the block has the wanted length and lies in the wanted ranges. A block does not return if the pool excludes it,
/// or if a claim has moved from it.
pub(super) fn find_reusable_grace_block(
    store: &Store,
    tenant: TenantId,
    pool: PoolId,
    spec: &ClaimSpec,
    wanted: &BlockRequest,
) -> Option<AllocationId> {
    // A reservation never gets a block back, because reservations have no grace period.
    if spec.reservation {
        return None;
    }
    let index = store.pool_index(pool);
    let is_returnable = |block: Prefix| {
        let trie = index.trie_containing(block);
        let kept = trie.and_then(|trie| trie.covering_allocation(&store.index().nodes, block));
        !index.policy.excludes(block, spec.placement)
            && !kept.is_some_and(|id| is_old_block_of_moved_claim(store, store.allocation(id)))
    };
    let is_acceptable = |block: Prefix| {
        let (first, last) = (address_number(block.first()), address_number(block.last()));
        wanted
            .spans
            .iter()
            .any(|span| span.first <= first && last <= span.last)
            && is_returnable(block)
    };
    let grace_holder = GracePeriodHolder {
        tenant,
        pool,
        is_owner: spec.owner.is_some(),
        text: spec
            .owner
            .as_ref()
            .map_or_else(|| spec.name.as_str(), Owner::as_str),
    };
    let is_by_name = spec.owner.is_some() && store.pool(pool).spec.lifecycle.return_by_name;
    let Some(cidr) = spec.cidr else {
        let (kept, tables) = (&store.index().lifecycle, store.tables());
        // Accepts a grown block that only overlaps the wanted ranges, because a block may have grown beyond the
        // addresses of the alias that its holder names.
        let may_have_grown = |block: Prefix| {
            let (first, last) = (address_number(block.first()), address_number(block.last()));
            let mut spans = wanted.spans.iter();
            is_acceptable(block)
                || (spec.within.is_empty()
                    && spans.any(|span| span.first <= last && first <= span.last)
                    && is_returnable(block))
        };
        let own = grace_blocks_of_claim(store, spec, tenant).find(|id| {
            let own = tables.allocation(*id);
            let has_grown = own.length_before_growth().is_some();
            own.pool == pool
                && own.has_had_length(wanted.length)
                && (is_acceptable(own.block) || (has_grown && may_have_grown(own.block)))
        });
        if own.is_some() || is_by_name {
            return own;
        }
        return kept
            .grace_block_for_holder(tables, &grace_holder, wanted.length, is_acceptable)
            .or_else(|| {
                kept.grown_grace_block_for_holder(
                    tables,
                    &grace_holder,
                    wanted.length,
                    may_have_grown,
                )
            });
    };
    let trie = index.trie_containing(cidr)?;
    let id = trie.overlapping_allocation(&store.index().nodes, cidr)?;
    let allocation = store.allocation(id);
    (allocation.has_had_block(cidr)
        && is_acceptable(cidr)
        && !index.policy.excludes(allocation.block, spec.placement)
        && (spec.placement == Placement::Ordinary
            || (allocation.block == cidr && check_placement(store, spec, pool, cidr).is_ok()))
        && (!is_by_name
            || allocation
                .claim()
                .is_some_and(|claim| claim.name == spec.name))
        && LifecycleIndex::is_grace_block_for_holder(allocation, &grace_holder))
    .then_some(id)
}

/// Returns a block in its grace period to its previous holder, as a new allocation.
pub(super) fn grace_block_reuse_commit(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    tenant: TenantId,
    id: AllocationId,
) -> AllocationId {
    let revision = txn.ensure_command_revision();
    let generation = txn.issue_generation();
    let store = txn.store();
    let kept = store.allocation(id);
    let pool = kept.pool;
    let claim = kept
        .claim()
        .expect("only a claim's block has a grace period");
    let before = claim
        .lifecycle
        .as_ref()
        .and_then(|lifecycle| lifecycle.returned);
    let past = PreviousAllocationTimes {
        first_allocated_at_ms: before
            .map_or(kept.allocated_at_ms, |past| past.first_allocated_at_ms),
        released_at_ms: kept
            .grace_period()
            .map_or(kept.allocated_at_ms, |kept| kept.released_at_ms),
    };
    let mut claim = build_claim_record(store, tenant, pool, spec, Some(past));
    let names_own_pool = spec.pool().is_some_and(|named| {
        is_block_in_referenced_pool(store, (pool, kept.block), named, &spec.tenant)
    });
    claim.asked.marks.taken_in = !names_own_pool && !store.pool(pool).spec.taken_from.is_empty();
    if let (Some(length), Some(lifecycle)) = (kept.length_before_growth(), &mut claim.lifecycle) {
        Arc::make_mut(lifecycle).grown_from = Some(length);
        claim.asked.prefix_length = (!claim.asked.cidr).then_some(kept.block.length());
    }
    let allocation = Allocation {
        phase: Phase::Allocated,
        returned: true,
        generation,
        revision,
        allocated_at_ms: store.clock().wall_ms(),
        holder: Holder::Claim(claim),
        ..kept.clone()
    };
    let ended = build_ended_allocation(txn, id, EventKind::Returned);
    txn.push_ended_allocation(ended);
    txn.allocation_replace(id, allocation);
    txn.mark_allocations_changed(pool);
    txn.event_push(txn.store().build_claim_event(EventKind::Returned, id, true));
    id
}

/// Finds the holder's block in its grace period, if an inserted pool took that block in from a pool that the claim may
/// use (see `taken_in`).
pub(super) fn grace_block_in_inserted_pool(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
    tenant: TenantId,
) -> Option<AllocationId> {
    if store.index().lifecycle.grace_blocks.is_empty() {
        return None;
    }
    let kept = grace_blocks_of_holder(store, spec, tenant)
        .into_iter()
        .map(|id| store.allocation(id));
    kept.filter(|kept| is_taken_in_block_requested(store, pool_limit, kept, spec, tenant))
        .find_map(|kept| {
            let wanted = check_claim_for_return(store, pool_limit, spec, kept, tenant).ok()?;
            find_reusable_grace_block(store, tenant, kept.pool, spec, &wanted)
        })
}

/// Finds the block in its grace period that the holder got by this selector, if the block's pool has since been merged
/// into another pool. The labels of the merged pool need not match the selector.
pub(super) fn grace_block_in_merged_pool(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
    tenant: TenantId,
) -> Option<AllocationId> {
    if !matches!(spec.from, ClaimFrom::Selector(_)) || store.index().aliases.is_empty() {
        return None;
    }
    let mut kept = grace_blocks_of_holder(store, spec, tenant).into_iter();
    kept.find(|id| {
        is_merged_block_requested(store, pool_limit, store.allocation(*id), spec, tenant)
            && is_returned_by_its_pool(store, pool_limit, *id, spec, tenant)
    })
}

/// Whether the released block `kept` was claimed with the request's selector, from a pool that has since become an
/// alias.
fn is_merged_block_requested(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    kept: &Allocation,
    spec: &ClaimSpec,
    tenant: TenantId,
) -> bool {
    let ClaimFrom::Selector(selector) = &spec.from else {
        return false;
    };
    let pool = store.pool(kept.pool);
    let allows = |alias: &Alias| {
        alias.covers(kept.block)
            && (pool.tenant == tenant || alias.shared_with.allows(&spec.tenant))
    };
    kept.claim().and_then(Claim::pool_selector) == Some(&**selector)
        && is_within_pool_limit(store, pool_limit, kept.pool)
        && pool.spec.aliases.iter().any(allows)
}

/// Lists the holder's blocks in a grace period, in any pool: up to `CANDIDATE_POOLS_MAX` blocks of the claim's owner
/// or, if the claim has no owner, the block that was last released under its name.
fn grace_blocks_of_holder(store: &Store, spec: &ClaimSpec, tenant: TenantId) -> Vec<AllocationId> {
    let (index, tables) = (store.index(), store.tables());
    match &spec.owner {
        Some(owner) => {
            let kept = index
                .owners
                .grace_blocks
                .ids_of_owner(tables, tenant, owner);
            kept.take(CANDIDATE_POOLS_MAX).collect()
        }
        None => Vec::from_iter(
            index
                .lifecycle
                .grace_block_by_claim_name(tables, tenant, &spec.name),
        ),
    }
}

/// Checks a claim against the pool of `kept`, a released block that the claim may get back. If that pool took the block
/// in from the pool that the request names, the requested name can also be an alias of the block's pool. The claim is
/// then not limited to the alias's addresses.
fn check_claim_for_return(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
    kept: &Allocation,
    tenant: TenantId,
) -> Result<BlockRequest, Rejection> {
    let pool = &store.pool(kept.pool).spec;
    if let Some(named) = spec.pool()
        && store.is_rule_active(VersionedRule::TakenInBlocksReturnOutsideAliases)
        && !pool.matches_name_or_alias(&named.name, kept.block)
        && is_taken_in_block_requested(store, pool_limit, kept, spec, tenant)
    {
        let mut direct = spec.clone();
        direct.from = ClaimFrom::Pool(PoolRef {
            tenant: Some(pool.tenant.clone()),
            name: pool.name.clone(),
        });
        return check_claim_against_pool(store, &direct, kept.pool);
    }
    check_claim_against_pool(store, spec, kept.pool)
}
