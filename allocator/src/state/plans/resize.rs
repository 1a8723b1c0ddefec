//! Drafts and validates a resize. If the resize is blocked, the rejection suggests the nearest size that works, or a
//! free block to add instead.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::iter;
use core::ops::ControlFlow;

use ipam_types::prefix_set::subtract_blocks;

use crate::free::AddressSpan;
use crate::record::{PoolBlock, PoolId};
use crate::state::layout::is_positional_gateway;
use crate::state::pools::delete::first_holders_in_cidrs;
use crate::state::pools::gateways::has_hosts;
use crate::state::pools::strategy::next_free_block_from_preferred;
use crate::state::store::Store;
use crate::state::validation::{invalid_field_rejection, plan_blocked_rejection};
use crate::types::{
    EventKind, PLAN_CLAIMS_MAX, Prefix, Rejection, address_number, address_of_number,
};

use super::draft::{
    PlanDraft, check_cidr_count_and_family, new_pool_block, pool_draft_with_blocks,
    replacement_pool_block,
};
use super::legacy_guards::resize_refused_for_gateway;
use super::placement::complete_and_validate_plan;
use super::validated::ValidatedPlan;

/// Maximum number of alternative sizes that are fully validated to find a suggestion for a blocked resize.
const ALTERNATIVE_SIZES_MAX: usize = 3;
/// Maximum number of blocks after a root pool's CIDR that are examined to suggest a free block for a blocked resize.
const ADJACENT_BLOCKS_EXAMINED_MAX: usize = 256;

pub(super) fn validated_resize_plan(
    store: &Store,
    id: PoolId,
    cidrs: &[Prefix],
) -> Result<ValidatedPlan, Rejection> {
    let check =
        |cidrs: &[Prefix]| complete_and_validate_plan(store, draft_pool_resize(store, id, cidrs)?);
    let mut obstacle = match check(cidrs) {
        Err(Rejection::PlanBlocked(obstacle)) => obstacle,
        other => return other,
    };
    let before = store.pool(id).cidrs();
    let works = |other: &Vec<Prefix>| *other != before && check(other).is_ok();
    let replacing = |cidr: Prefix, blocks: &[Prefix]| -> Vec<Prefix> {
        let others = cidrs.iter().filter(|other| **other != cidr);
        others.chain(blocks).copied().collect()
    };
    for cidr in cidrs.iter().filter(|cidr| !before.contains(cidr)).take(1) {
        let old: Vec<Prefix> = (before.iter().copied())
            .filter(|old| old.overlaps(*cidr))
            .collect();
        let sizes = alternative_cidr_sizes(store, id, *cidr, &old).into_iter();
        let mut sizes = sizes
            .take(ALTERNATIVE_SIZES_MAX)
            .map(|size| replacing(*cidr, &[size]));
        obstacle.alternatives.extend(sizes.find(works));
        let alternative = suggest_additional_block(store, id, *cidr, &old);
        let alternative =
            alternative.map(|alternative| replacing(*cidr, &[&*old, &[alternative][..]].concat()));
        obstacle.alternatives.extend(alternative.filter(works));
    }
    Err(Rejection::PlanBlocked(obstacle))
}

/// Returns the CIDR that a resize to this prefix length gives a pool with one CIDR. A wider CIDR contains the current
/// CIDR. A narrower CIDR contains the address of the pool's first holder or, without holders, the pool's first address.
pub(super) fn cidr_resized_to_length(
    store: &Store,
    id: PoolId,
    length: u8,
) -> Result<Prefix, Rejection> {
    let pool = store.pool(id);
    let [only] = &*pool.blocks else {
        let allowed = String::from("cidrs instead");
        return Err(invalid_field_rejection(
            "prefixLength",
            "the pool has several CIDRs",
            allowed,
        ));
    };
    let holders = first_holders_in_cidrs(store, store.pool_index(id).tries.iter());
    let anchor = holders.first().map_or(only.cidr, |holder| holder.cidr);
    Prefix::around(anchor.first(), length).ok_or_else(|| {
        let allowed = format!("0 to {}", pool.family.bits());
        invalid_field_rejection("prefixLength", "the family has no such length", allowed)
    })
}

fn draft_pool_resize(store: &Store, id: PoolId, cidrs: &[Prefix]) -> Result<PlanDraft, Rejection> {
    let pool = store.pool(id);
    check_cidr_count_and_family(cidrs, Some(pool.family))?;
    let is_same = cidrs.len() == pool.blocks.len()
        && pool.blocks.iter().all(|block| cidrs.contains(&block.cidr));
    if is_same {
        return Ok(PlanDraft::new(pool.tenant));
    }
    let parent = pool.parent_id().map(|parent| store.pool(parent));
    let block = |cidr: &Prefix| {
        replacement_pool_block(*cidr, &pool.blocks)
            .unwrap_or_else(|| new_pool_block(*cidr, &pool.spec, parent))
    };
    let blocks: Vec<PoolBlock> = cidrs.iter().map(block).collect();
    for block in &blocks {
        check_shrink_keeps_gateway(store, id, block, cidrs)?;
    }
    let draft = pool_draft_with_blocks(store, id, blocks);
    let is_kept = |block: &PoolBlock| subtract_blocks(block.cidr, cidrs).is_empty();
    Ok(PlanDraft {
        only_closed_pools: pool.is_closed() && pool.blocks.iter().all(is_kept),
        ..PlanDraft::for_one_pool(EventKind::PoolResized, pool, id, draft)
    })
}

/// Checks that a CIDR that shrinks keeps its gateway. The gateway may move only if the rule `First` or `Last` chose it
/// and the pool has no hosts.
fn check_shrink_keeps_gateway(
    store: &Store,
    id: PoolId,
    block: &PoolBlock,
    cidrs: &[Prefix],
) -> Result<(), Rejection> {
    let pool = store.pool(id);
    let Some((before, gateway)) =
        (pool.block_containing(block.cidr)).and_then(|before| Some((before, before.gateway?)))
    else {
        return Ok(());
    };
    let is_given_up = resize_refused_for_gateway(store, before, cidrs);
    let stays = block.gateway == Some(gateway);
    let may_move = is_positional_gateway(before.rule) && !has_hosts(store, id);
    if (stays && !is_given_up) || (!stays && may_move) {
        return Ok(());
    }
    Err(plan_blocked_rejection(format!(
        "The gateway {gateway} would lie outside {}, and a gateway never moves by itself. Give the pool {} another gateway first.",
        block.cidr, pool.spec.name
    )))
}

/// Returns CIDRs of other sizes to try instead of the blocked `cidr`, the nearest size first. `old` lists the pool's
/// current CIDRs that overlap `cidr`.
fn alternative_cidr_sizes(store: &Store, id: PoolId, cidr: Prefix, old: &[Prefix]) -> Vec<Prefix> {
    let Some(first) = old.first() else {
        return Vec::new();
    };
    if first.contains(cidr) {
        let around = iter::successors(smallest_block_around_holders(store, id, *first), |hull| {
            hull.parent()
        });
        return around.take_while(|size| size != first).collect();
    }
    let narrower = cidr.length().saturating_add(1)..first.length();
    let sizes = narrower.filter_map(|length| Prefix::around(first.first(), length));
    sizes
        .filter(|size| is_growth_space_free(store, id, *size))
        .collect()
}

/// Returns a free block that the pool could add instead of the blocked `cidr`. Returns `None` if `cidr` shrinks the
/// pool, or if no free block is found.
fn suggest_additional_block(
    store: &Store,
    id: PoolId,
    cidr: Prefix,
    old: &[Prefix],
) -> Option<Prefix> {
    if old.first().is_some_and(|old| old.contains(cidr)) {
        return None;
    }
    let pool = store.pool(id);
    // Suggest a block as large as the largest part that the resize would add. For example, to double its size, a pool
    // needs one more block of the size that it has.
    let length = subtract_blocks(cidr, old)
        .iter()
        .map(|part| part.length())
        .min()?;
    let start = Prefix::around(cidr.first(), length)?;
    if let Some(parent) = pool.parent_id() {
        return next_free_block_from_preferred(store, parent, start, &[AddressSpan::ALL]);
    }
    let following = iter::successors(Some(start), |block| {
        let next = address_number(block.last()).checked_add(1)?;
        Prefix::around(address_of_number(pool.family, next)?, length)
    });
    following.take(ADJACENT_BLOCKS_EXAMINED_MAX).find(|block| {
        let taken = store
            .index()
            .root_overlapping(pool.tenant, &pool.space, *block);
        taken.is_none()
    })
}

/// Whether every part of `cidr` that the pool does not have yet is free in the pool's parent or, for a root pool, in
/// its space.
fn is_growth_space_free(store: &Store, id: PoolId, cidr: Prefix) -> bool {
    let pool = store.pool(id);
    let is_free = |part: Prefix| match pool.parent_id() {
        Some(parent) => (store.pool_index(parent).trie_containing(part)).is_some_and(|trie| {
            trie.overlapping_allocation(&store.index().nodes, part)
                .is_none()
        }),
        None => (store
            .index()
            .root_overlapping(pool.tenant, &pool.space, part))
        .is_none(),
    };
    subtract_blocks(cidr, &pool.cidrs())
        .into_iter()
        .all(is_free)
}

/// The smallest block that contains the holders and the gateway of one of the pool's CIDRs.
fn smallest_block_around_holders(store: &Store, id: PoolId, cidr: Prefix) -> Option<Prefix> {
    let gateway = store.pool(id).block_containing(cidr)?.gateway;
    let gateway = gateway.filter(|gateway| cidr.contains_address(*gateway));
    let mut parts = Vec::new();
    let trie = store.pool_index(id).trie_containing(cidr)?;
    let _end = trie.visit_allocations_from(&store.index().nodes, None, &mut |id| {
        let allocation = store.allocation(id);
        parts.extend((!allocation.is_pool_reservation()).then_some(allocation.block));
        if parts.len() > PLAN_CLAIMS_MAX {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    let ends = [
        parts.first().copied(),
        parts.last().copied(),
        gateway.map(Prefix::single),
    ];
    let ends: Vec<Prefix> = ends.into_iter().flatten().collect();
    iter::successors(ends.first().copied(), |hull| hull.parent())
        .find(|hull| ends.iter().all(|end| hull.contains(*end)))
}
