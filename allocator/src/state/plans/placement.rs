//! Turns a draft into a [`ValidatedPlan`]: completes the draft, and checks that every allocation fits into a pool, that
//! nothing overlaps, and that the claims stay valid.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use ipam_types::prefix_set::intersect_blocks;

use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId};
use crate::state::claims::lifecycle::claim_lifecycle_check;
use crate::state::find::tenant_and_pool_name;
use crate::state::layout::cidr_end_exclusions;
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::constraints::{check_pool_not_draining, resolve_pool_prefix_length};
use crate::state::pools::delete::REJECTION_HOLDERS_MAX;
use crate::state::pools::gateway_reservations::is_gateway_reservation;
use crate::state::quota::check_usage_within_quota;
use crate::state::store::Store;
use crate::state::validation::plan_blocked_rejection;
use crate::state::views::allocation_view;
use crate::types::{Alias, Name, Obstacle, PLAN_CLAIMS_MAX, Prefix, Rejection, ReservedAs};

use super::classes::plan_classes_check;
use super::complete::{draft_descendant_pools, pool_record_from_draft, reserved_special_addresses};
use super::dhcp::plan_dhcp_ranges_check;
use super::draft::{PlanDraft, format_truncated_list};
use super::networks::plan_host_networks_check;
use super::validated::{ValidatedPlan, added_pool_count, pool_after_plan};

/// The blocks that the change puts into each pool's tries. Each block comes with its current allocation, or with `None`
/// if it is a child pool's new block.
type IncomingBlocksByPool = BTreeMap<PoolId, Vec<(Prefix, Option<AllocationId>)>>;

pub(super) fn complete_and_validate_plan(
    store: &Store,
    mut redraft: PlanDraft,
) -> Result<ValidatedPlan, Rejection> {
    plan_classes_check(store, &redraft)?;
    draft_descendant_pools(store, &mut redraft)?;
    let mut pools = BTreeMap::new();
    for (id, draft) in &redraft.pools {
        let neighbours = draft.sources.iter().chain(&draft.parent);
        let mut neighbours = neighbours.filter_map(|id| store.tables().pools.get(*id));
        if !redraft.only_closed_pools {
            neighbours.try_for_each(check_pool_open)?;
        }
        pools.insert(*id, pool_record_from_draft(store, &redraft, *id, draft)?);
    }
    let mut plan = ValidatedPlan {
        draft: redraft,
        pools,
        claims: Vec::new(),
        reservations: Vec::new(),
    };
    let mut arrivals = IncomingBlocksByPool::new();
    assign_allocations_to_pools(store, &mut plan, &mut arrivals)?;
    let mut leaving = assign_child_blocks_to_parents(store, &plan, &mut arrivals)?;
    for (id, pool) in &plan.draft.moved_from_parent {
        let allocation = store.allocation(*id);
        leaving.insert(*id);
        if allocation.is_pool_reservation() {
            plan.reservations.push(*id);
        } else {
            let arrival = (allocation.block, Some(*id));
            arrivals.entry(*pool).or_default().push(arrival);
            plan.claims.push((*id, *pool));
        }
    }
    for (pool, blocks) in arrivals {
        let taken_over = incoming_blocks_overlap_check(store, &plan, pool, blocks, &leaving)?;
        plan.reservations.extend(taken_over);
    }
    plan_root_overlap_check(store, &plan)?;
    check_claims_stay_valid(store, &plan)?;
    plan_end_reservations_check(store, &plan)?;
    plan_host_networks_check(store, &plan)?;
    plan_dhcp_ranges_check(store, &plan.draft, &plan.pools)?;
    let (tenant, added) = (plan.draft.tenant, added_pool_count(store, &plan));
    let limit = store.tenant(tenant).spec.quota.pools.filter(|_| added > 0);
    let used = store
        .index()
        .tenant_usage(tenant)
        .map_or(0, |usage| usage.pools);
    check_usage_within_quota("pools", limit.map(u128::from), used.into(), added.into())?;
    Ok(plan)
}

/// Finds the new pool of each allocation in the CIDRs that the change replaces, and records the result in `plan` and
/// `arrivals`. Fails if an allocation fits into no pool, or if there are too many allocations.
fn assign_allocations_to_pools(
    store: &Store,
    plan: &mut ValidatedPlan,
    arrivals: &mut IncomingBlocksByPool,
) -> Result<(), Rejection> {
    let (redraft, pools) = (&plan.draft, &plan.pools);
    let reshaped = redraft.pools.iter().filter(|(_, draft)| draft.is_reshaped);
    let reshaped = reshaped.map(|(id, _)| (*id, Vec::from([*id])));
    for (id, successor_ids) in reshaped.chain(redraft.removed_pools.clone()) {
        let Some(index) = store.index().pool(id) else {
            continue;
        };
        let blocks_of = |successor_id: PoolId| {
            let blocks = pools
                .get(&successor_id)
                .into_iter()
                .flat_map(|pool| &pool.blocks);
            blocks.map(move |block| (block.cidr, successor_id))
        };
        let new_pools: BTreeMap<Prefix, PoolId> =
            successor_ids.into_iter().flat_map(blocks_of).collect();
        let mut unplaced = Vec::new();
        let replaced = index.tries.iter();
        for trie in replaced.filter(|trie| new_pools.get(&trie.cidr()) != Some(&id)) {
            let _end = trie.visit_allocations_from(&store.index().nodes, None, &mut |held| {
                let allocation = store.allocation(held);
                let near = new_pools.range(..=allocation.block).next_back();
                let new_pool = near.filter(|(cidr, _)| cidr.contains(allocation.block));
                match (&allocation.holder, new_pool) {
                    (Holder::Reservation { .. }, _) => {
                        plan.reservations.push(held);
                    }
                    (Holder::Child { pool }, _) if pools.contains_key(pool) => {}
                    (_, None) => unplaced.push(held),
                    (holder, Some((_, new_pool))) => {
                        let arrival = (allocation.block, Some(held));
                        arrivals.entry(*new_pool).or_default().push(arrival);
                        if matches!(holder, Holder::Claim(_)) {
                            plan.claims.push((held, *new_pool));
                        }
                    }
                }
                let most = plan.claims.len().max(plan.reservations.len());
                if unplaced.len() >= REJECTION_HOLDERS_MAX || most > PLAN_CLAIMS_MAX {
                    return ControlFlow::Break(());
                }
                ControlFlow::Continue(())
            });
        }
        if plan.claims.len().max(plan.reservations.len()) > PLAN_CLAIMS_MAX {
            return Err(plan_blocked_rejection(format!(
                "The CIDRs that the change replaces have more than {PLAN_CLAIMS_MAX} allocations. Do it in steps: resize one CIDR at a time, or merge fewer pools at a time. If one CIDR has that many, add a CIDR beside it instead of replacing it."
            )));
        }
        let reason = || {
            let (pool, cidrs) = (
                tenant_and_pool_name(store, id).1,
                format_truncated_list(new_pools.keys()),
            );
            format!("Some allocations of the pool {pool} do not fit into {cidrs}.")
        };
        check_no_blocking_allocations(store, &unplaced, reason)?;
    }
    Ok(())
}

/// Adds the blocks of each child pool that the plan creates or changes to `arrivals`, the blocks that each parent will
/// receive. Returns the allocations that the changed and removed pools have in their parents before the change.
fn assign_child_blocks_to_parents(
    store: &Store,
    plan: &ValidatedPlan,
    arrivals: &mut IncomingBlocksByPool,
) -> Result<BTreeSet<AllocationId>, Rejection> {
    let changed = plan.pools.keys().chain(plan.draft.removed_pools.keys());
    let before = changed.filter_map(|id| store.tables().pools.get(*id));
    let leaving = before
        .flat_map(Pool::allocations_in_parent)
        .map(|(_, id)| id)
        .collect();
    for (id, pool) in &plan.pools {
        let Some(parent_id) = pool.parent_id() else {
            continue;
        };
        let parent = pool_after_plan(store, plan, parent_id);
        let before = store.tables().pools.get(*id).into_iter();
        let before: BTreeMap<Prefix, AllocationId> =
            before.flat_map(Pool::allocations_in_parent).collect();
        for cidr in pool.cidrs() {
            let allocation = before.get(&cidr).copied();
            if parent.block_containing(cidr).is_none() {
                let (name, cidrs) = (&parent.spec.name, format_truncated_list(parent.cidrs()));
                let reason =
                    format!("{cidr} would not lie in its parent {name}, which has {cidrs}.");
                return Err(blocked_by_holders_rejection(
                    store,
                    allocation.as_slice(),
                    reason,
                ));
            }
            arrivals
                .entry(parent_id)
                .or_default()
                .push((cidr, allocation));
        }
        check_parent_allows_blocks(store, plan, *id, parent_id)?;
    }
    Ok(leaving)
}

/// Checks the new blocks of a child pool whose blocks or parent change against the rules that its parent applies to a
/// new child pool.
fn check_parent_allows_blocks(
    store: &Store,
    plan: &ValidatedPlan,
    id: PoolId,
    parent_id: PoolId,
) -> Result<(), Rejection> {
    let Some(draft) = plan.draft.pools.get(&id).filter(|draft| draft.is_reshaped) else {
        return Ok(());
    };
    let (parent, tenant) = (pool_after_plan(store, plan, parent_id), &draft.spec.tenant);
    let sources = draft.sources.iter().map(|id| store.pool(*id));
    let siblings = sources.filter(|source| source.parent_id() == Some(parent_id));
    let had: Vec<Prefix> = siblings.flat_map(Pool::cidrs).collect();
    for cidr in draft.blocks.iter().map(|block| block.cidr) {
        if !had.contains(&cidr) {
            resolve_pool_prefix_length("cidrs", Some(cidr.length()), parent)?;
        }
        if intersect_blocks(&[cidr], &had) == [cidr] {
            continue;
        }
        check_pool_not_draining(parent)?;
        let allows = |alias: &Alias| alias.shared_with.allows(tenant) && alias.covers(cidr);
        if parent.spec.tenant != *tenant
            && !parent.spec.shared_with.allows(tenant)
            && !parent.spec.aliases.iter().any(allows)
        {
            return Err(plan_blocked_rejection(format!(
                "The parent pool does not share {cidr} with the tenant {tenant}."
            )));
        }
    }
    Ok(())
}

/// Checks that the blocks that are put into a pool overlap neither each other nor an allocation that stays there. The
/// reservation of a gateway is no conflict: the function returns such reservations, and the commit removes them.
fn incoming_blocks_overlap_check(
    store: &Store,
    plan: &ValidatedPlan,
    id: PoolId,
    mut blocks: Vec<(Prefix, Option<AllocationId>)>,
    leaving: &BTreeSet<AllocationId>,
) -> Result<Vec<AllocationId>, Rejection> {
    let mut taken_over = Vec::new();
    let pool = pool_after_plan(store, plan, id);
    let reason = |cidr: Prefix| format!("{cidr} is not free in the pool {}.", pool.spec.name);
    blocks.sort_unstable();
    for (one, next) in blocks.iter().zip(blocks.iter().skip(1)) {
        if one.0.overlaps(next.0) {
            let holders: Vec<AllocationId> = one.1.into_iter().chain(next.1).collect();
            return Err(blocked_by_holders_rejection(store, &holders, reason(one.0)));
        }
    }
    let tries = store
        .index()
        .pool(id)
        .into_iter()
        .flat_map(|index| &index.tries);
    for trie in tries.filter(|trie| pool.has_cidr(trie.cidr())) {
        let start = blocks.partition_point(|(block, _)| *block < trie.cidr());
        let inside = blocks.iter().skip(start).map(|(block, _)| *block);
        for block in inside.take_while(|block| trie.cidr().contains(*block)) {
            let Some(first) = trie.overlapping_allocation(&store.index().nodes, block) else {
                continue;
            };
            let first = store.allocation(first).block.first();
            let mut staying = Vec::new();
            let _end =
                trie.visit_allocations_from(&store.index().nodes, Some(first), &mut |held| {
                    let is_beyond = !store.allocation(held).block.overlaps(block);
                    if is_beyond || staying.len() >= REJECTION_HOLDERS_MAX {
                        return ControlFlow::Break(());
                    }
                    if leaving.contains(&held) {
                        return ControlFlow::Continue(());
                    }
                    if is_gateway_reservation(store, held) {
                        taken_over.push(held);
                    } else {
                        staying.push(held);
                    }
                    ControlFlow::Continue(())
                });
            check_no_blocking_allocations(store, &staying, || reason(block))?;
        }
    }
    Ok(taken_over)
}

/// Checks that no two root pools of a space overlap after the change.
fn plan_root_overlap_check(store: &Store, plan: &ValidatedPlan) -> Result<(), Rejection> {
    let tenant = plan.draft.tenant;
    let overlap = |cidr: Prefix, other: Prefix, pool: &Name, space: &Name| {
        plan_blocked_rejection(format!(
            "{cidr} overlaps {other} of the pool {pool} in the space {space}."
        ))
    };
    let mut drafted: Vec<(&Name, Prefix, &Name)> = Vec::new();
    for pool in plan.pools.values().filter(|pool| pool.parent.is_none()) {
        for cidr in pool.cidrs() {
            let around = store.index().root_overlapping(tenant, &pool.space, cidr);
            let inside = store.index().roots_inside(tenant, &pool.space, cidr);
            let mut staying = around.into_iter().chain(inside).filter(|(_, id)| {
                !plan.pools.contains_key(id) && !plan.draft.removed_pools.contains_key(id)
            });
            if let Some((other, id)) = staying.next() {
                return Err(overlap(
                    cidr,
                    other,
                    &tenant_and_pool_name(store, id).1,
                    &pool.space,
                ));
            }
            drafted.push((&pool.space, cidr, &pool.spec.name));
        }
    }
    drafted.sort_unstable();
    let mut pairs = drafted.iter().zip(drafted.iter().skip(1));
    match pairs.find(|(first, next)| first.0 == next.0 && first.1.overlaps(next.1)) {
        Some((first, next)) => Err(overlap(next.1, first.1, first.2, first.0)),
        None => Ok(()),
    }
}

/// Checks that the claims stay valid: no claimed address becomes a gateway or an unusable address, and each claim's new
/// pool accepts the claim's request if its current pool does.
fn check_claims_stay_valid(store: &Store, plan: &ValidatedPlan) -> Result<(), Rejection> {
    for (id, draft) in plan
        .draft
        .pools
        .iter()
        .filter(|(_, draft)| draft.is_reshaped)
    {
        let special = reserved_special_addresses(pool_after_plan(store, plan, *id));
        for source in &draft.sources {
            let before = reserved_special_addresses(store.pool(*source));
            for (address, what) in special
                .iter()
                .filter(|(address, _)| !before.contains_key(address))
            {
                let trie = store.pool_index(*source).trie_containing(*address);
                let held =
                    trie.and_then(|trie| trie.covering_allocation(&store.index().nodes, *address));
                let held = held.filter(|held| {
                    let allocation = store.allocation(*held);
                    let is_its_router =
                        what.kind == ReservedAs::Gateway && !allocation.is_ordinary_holder();
                    allocation.claim().is_some()
                        && allocation.is_subject_to_policy()
                        && !is_its_router
                });
                check_no_blocking_allocations(store, held.as_slice(), || {
                    let (address, pool) = (address.first(), &draft.spec.name);
                    format!(
                        "{address} would become the {} of the pool {pool}.",
                        what.reason
                    )
                })?;
            }
        }
    }
    let is_refused = |(held, new_pool): &&(AllocationId, PoolId)| {
        let allocation = store.allocation(*held);
        !pool_accepts_claim(pool_after_plan(store, plan, *new_pool), allocation)
            && pool_accepts_claim(store.pool(allocation.pool), allocation)
    };
    let refused = plan.claims.iter().filter(is_refused);
    let refused: Vec<AllocationId> = refused
        .map(|(held, _)| *held)
        .take(REJECTION_HOLDERS_MAX)
        .collect();
    check_no_blocking_allocations(store, &refused, || {
        String::from(
            "The pool would refuse the prefix length, lease or grace period that some of its claims request. Edit the pool that stays first.",
        )
    })
}

/// Checks that no claim ends up in a range that its new pool reserves at the ends of a CIDR. If such a claim were
/// released, its holder could not get the block back.
fn plan_end_reservations_check(store: &Store, plan: &ValidatedPlan) -> Result<(), Rejection> {
    let mut ends = BTreeMap::new();
    for (id, pool) in &plan.pools {
        let reserved = cidr_end_exclusions(&pool.spec, &pool.blocks).into_iter();
        ends.extend(reserved.map(|end| ((*id, end.first), end.last)));
    }
    let is_covered = |(held, new_pool): &&(AllocationId, PoolId)| {
        let allocation = store.allocation(*held);
        let near = ends
            .range(..=(*new_pool, allocation.block.last()))
            .next_back();
        near.is_some_and(|((pool, _), last)| pool == new_pool && *last >= allocation.block.first())
            && allocation.is_subject_to_policy()
    };
    let covered = plan.claims.iter().filter(is_covered);
    let covered: Vec<AllocationId> = covered
        .map(|(held, _)| *held)
        .take(REJECTION_HOLDERS_MAX)
        .collect();
    check_no_blocking_allocations(store, &covered, || {
        String::from(
            "Claims would lie in the reservations at the ends of a new CIDR. Edit the pool's reservations first.",
        )
    })
}

/// Rejects the change with `reason` if `holders`, the allocations that conflict with it, is not empty.
fn check_no_blocking_allocations(
    store: &Store,
    holders: &[AllocationId],
    reason: impl FnOnce() -> String,
) -> Result<(), Rejection> {
    if holders.is_empty() {
        return Ok(());
    }
    Err(blocked_by_holders_rejection(store, holders, reason()))
}

fn blocked_by_holders_rejection(
    store: &Store,
    holders: &[AllocationId],
    reason: String,
) -> Rejection {
    let holders = holders.iter().take(REJECTION_HOLDERS_MAX);
    Rejection::PlanBlocked(Box::new(Obstacle {
        reason,
        holders: holders.map(|id| allocation_view(store, *id)).collect(),
        alternatives: Vec::new(),
    }))
}

/// Whether the pool's rules allow the claim's request, and give that request a block of the claim's current length.
/// Always `true` for a reservation or a child pool.
fn pool_accepts_claim(pool: &Pool, allocation: &Allocation) -> bool {
    let Some(claim) = allocation.claim().filter(|claim| !claim.asked.reservation) else {
        return true;
    };
    let length = allocation.block.length();
    let is_stated = claim.asked.cidr || claim.asked.prefix_length.is_some();
    (pool.min_prefix_length..=pool.max_prefix_length).contains(&length)
        && (is_stated || pool.default_prefix_length == Some(length))
        && claim_lifecycle_check(false, &claim.requested_lifecycle(), &pool.spec.lifecycle).is_ok()
}
