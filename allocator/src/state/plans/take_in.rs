//! Lets an inserted pool take in the claims of its parent that lie in its CIDRs.
//!
//! The hosts notice nothing, because the new pool gets the parent's policy, sharing, subnet and gateway, and the
//! parent's exclusions in those CIDRs.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use ipam_types::manager_keys;
use ipam_types::prefix_set::subtract_blocks;

use crate::record::{AllocationId, Holder, Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::find::tenant_name;
use crate::state::layout::{
    is_former_end_exclusion, is_former_gateway_exclusion, shortest_prefix_length,
};
use crate::state::pools::fields::validate_pool_fields;
use crate::state::pools::taken_from::names_of_hosts_in;
use crate::state::store::Store;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{Exclusion, Labels, PLAN_CLAIMS_MAX, PoolSpec, Prefix, Rejection};

use super::complete::clip_exclusions_to_blocks;
use super::draft::{PlanDraft, part_of_pool_block, unchanged_pool_draft};

/// Extends the draft of an insertion so that the pool `new` takes over the parent's claims and settings. Does nothing
/// unless claims or DHCP ranges of the parent lie in `cidrs`.
pub(super) fn draft_claims_into_inserted_pool(
    store: &Store,
    redraft: &mut PlanDraft,
    new: PoolId,
    parent_id: PoolId,
    cidrs: &[Prefix],
) -> Result<(), Rejection> {
    if !store.is_rule_active(VersionedRule::ClaimsMoveBetweenPools) {
        return Ok(());
    }
    let parent = store.pool(parent_id);
    let taken_in = allocations_to_transfer(store, new, parent_id, cidrs)?;
    let is_claim = |id: &AllocationId| store.allocation(*id).claim().is_some();
    let has_dhcp_clients = cidrs
        .iter()
        .any(|cidr| parent.leased_range_overlapping(*cidr).is_some());
    if !has_dhcp_clients && !taken_in.keys().any(is_claim) {
        return Ok(());
    }
    check_claims_may_leave_pool(parent)?;
    let draft = redraft.pools.get_mut(&new).expect("it was just drafted");
    for block in &mut draft.blocks {
        if let Some(whole) = parent.block_containing(block.cidr) {
            *block = part_of_pool_block(store, parent_id, whole, block.cidr);
        }
    }
    draft.spec = spec_with_parent_settings(&draft.spec, &parent.spec, cidrs);
    draft.sources = Vec::from([parent_id]);
    if store.is_rule_active(VersionedRule::MarksAreTyped) {
        draft.spec.taken_from = names_of_hosts_in(&parent.spec, cidrs);
    }
    let exclude = exclusions_outside(store, parent, cidrs);
    if exclude != parent.spec.exclude || parent.leased_ranges().next().is_some() {
        let mut draft = unchanged_pool_draft(store, parent_id);
        draft.spec.exclude = exclude;
        validate_pool_fields(&draft.spec)?;
        redraft.pools.insert(parent_id, draft);
    }
    redraft.moved_from_parent = taken_in;
    Ok(())
}

/// Returns the parent's claims that lie in `cidrs` and its reservations that overlap them, each mapped to `new`. A
/// claim whose tenant may not use the new pool is left out, so that a later check reports it as a conflict.
fn allocations_to_transfer(
    store: &Store,
    new: PoolId,
    parent_id: PoolId,
    cidrs: &[Prefix],
) -> Result<BTreeMap<AllocationId, PoolId>, Rejection> {
    let (parent, nodes) = (store.pool(parent_id), &store.index().nodes);
    let mut taken_in = BTreeMap::new();
    for cidr in cidrs {
        let trie = store.pool_index(parent_id).trie_containing(*cidr);
        let first = trie.and_then(|trie| trie.overlapping_allocation(nodes, *cidr));
        let Some((trie, first)) = trie.zip(first) else {
            continue;
        };
        let from = store.allocation(first).block.first();
        let _end = trie.visit_allocations_from(nodes, Some(from), &mut |id| {
            let allocation = store.allocation(id);
            if !allocation.block.overlaps(*cidr) || taken_in.len() > PLAN_CLAIMS_MAX {
                return ControlFlow::Break(());
            }
            let is_taken_in = match &allocation.holder {
                Holder::Reservation { .. } => true,
                Holder::Child { .. } => false,
                Holder::Claim(claim) => {
                    let tenant = tenant_name(store, claim.tenant);
                    cidr.contains(allocation.block)
                        && (claim.tenant == parent.tenant || parent.spec.shared_with.allows(tenant))
                }
            };
            taken_in.extend(is_taken_in.then_some((id, new)));
            ControlFlow::Continue(())
        });
    }
    if taken_in.len() > PLAN_CLAIMS_MAX {
        return Err(plan_blocked_rejection(format!(
            "The new pool would take in more than {PLAN_CLAIMS_MAX} allocations. Insert several smaller pools."
        )));
    }
    Ok(taken_in)
}

/// Checks that the pool is neither a host's child pool nor a CNI network's pool. Claims must not leave such a pool,
/// since hosts find their claims by it.
pub(super) fn check_claims_may_leave_pool(pool: &Pool) -> Result<(), Rejection> {
    if !pool.is_host_block() && !pool.is_of_cni_network() {
        return Ok(());
    }
    Err(plan_blocked_rejection(format!(
        "The pool {} is a node block or belongs to a CNI network, whose hosts find their claims by that pool.",
        pool.spec.name
    )))
}

/// Returns the specification of an inserted pool, with those settings of its parent on which the claims that it takes
/// over depend.
fn spec_with_parent_settings(own: &PoolSpec, parent: &PoolSpec, cidrs: &[Prefix]) -> PoolSpec {
    let widest = shortest_prefix_length(cidrs.iter().copied());
    let fits = |length: &u8| *length >= widest;
    PoolSpec {
        min_prefix_length: parent.min_prefix_length,
        max_prefix_length: parent.max_prefix_length.filter(fits),
        default_prefix_length: parent.default_prefix_length.filter(fits),
        strategy: parent.strategy,
        sparse: parent.sparse,
        usable_only: parent.usable_only,
        all_addresses: parent.all_addresses,
        private_only: parent.private_only,
        shared_with: parent.shared_with.clone(),
        exclude: parent.exclude.clone(),
        lifecycle: parent.lifecycle,
        max_retention_seconds: parent.max_retention_seconds,
        annotations: Labels::from([(
            manager_keys::TAKEN_FROM_ANNOTATION.into(),
            parent.name.as_str().into(),
        )]),
        ..own.clone()
    }
}

/// Returns the exclusions that a pool keeps when a child takes over `cidrs`: their parts outside those CIDRs. The
/// exclusion of a former gateway or subnet end stays, because the pool's other hosts may still depend on it after the
/// child is deleted.
fn exclusions_outside(store: &Store, pool: &Pool, cidrs: &[Prefix]) -> Vec<Exclusion> {
    let keeps_ends = store.is_rule_active(VersionedRule::ChangedSubnetsKeepTheirEnds);
    let rest = pool.blocks.iter().flat_map(|whole| {
        let parts = subtract_blocks(whole.cidr, cidrs).into_iter();
        parts.map(move |cidr| PoolBlock { cidr, ..*whole })
    });
    let rest: Vec<PoolBlock> = rest.collect();
    let kept = pool.spec.exclude.iter().flat_map(|exclusion| {
        if is_former_gateway_exclusion(exclusion)
            || (keeps_ends && is_former_end_exclusion(exclusion))
        {
            return Vec::from([exclusion.clone()]);
        }
        clip_exclusions_to_blocks(core::slice::from_ref(exclusion), &rest)
    });
    kept.collect()
}
