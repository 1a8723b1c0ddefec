//! Moves DHCP ranges to the pools that get their addresses, and checks that a change of the plan keeps those addresses
//! usable for DHCP clients.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use crate::record::{FormerDhcpRange, Pool, PoolId};
use crate::state::layout::unusable_addresses;
use crate::state::pools::dhcp::check_dhcp_ranges;
use crate::state::store::Store;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{DhcpRange, Prefix, Range, Rejection};

use super::draft::{PlanDraft, PoolDraft};

/// Returns the current and the former DHCP ranges of a drafted pool. They are the parts of its source pools' ranges
/// that lie in its blocks, without the parts that an inserted child pool takes over.
pub(super) fn dhcp_ranges_after_plan(
    store: &Store,
    redraft: &PlanDraft,
    id: PoolId,
    draft: &PoolDraft,
) -> (Vec<DhcpRange>, Vec<FormerDhcpRange>) {
    let (mut current, mut former): (Vec<DhcpRange>, Vec<FormerDhcpRange>) = Default::default();
    let sources = draft.sources.iter().map(|id| store.pool(*id));
    // Find the pool that the change inserts, if any. Only an inserted pool takes allocations from its parent, so all
    // entries of `moved_from_parent` name that pool.
    let inserted = redraft
        .moved_from_parent
        .values()
        .next()
        .and_then(|new| redraft.pools.get(new));
    let given_up = inserted
        .filter(|pool| pool.parent == Some(id))
        .into_iter()
        .flat_map(|pool| &pool.blocks)
        .map(|block| Range::from(block.cidr));
    let parts_of = |range: Range| {
        let outside = range.without(draft.blocks.iter().map(|block| block.cidr.into()));
        range.without(outside.into_iter().chain(given_up.clone()))
    };
    for source in sources {
        let earlier = current.len();
        for one in &source.spec.dhcp_ranges {
            let part = |range| {
                if range == one.range {
                    one.clone()
                } else {
                    DhcpRange::from(range)
                }
            };
            current.extend(parts_of(one.range).into_iter().map(part));
        }
        join_to_earlier_ranges(&mut current, earlier);
        for one in &source.former_dhcp_ranges {
            former.extend(
                parts_of(one.range)
                    .into_iter()
                    .map(|range| FormerDhcpRange { range, ..*one }),
            );
        }
    }
    former.sort_unstable();
    (current, former)
}

/// Checks that the drafted pools keep all DHCP ranges of their source pools, that no address in a range becomes
/// unusable, and that no drafted child pool overlaps a range of its drafted parent.
pub(super) fn plan_dhcp_ranges_check(
    store: &Store,
    redraft: &PlanDraft,
    pools: &BTreeMap<PoolId, Pool>,
) -> Result<(), Rejection> {
    let mut kept: BTreeMap<PoolId, Vec<Range>> = BTreeMap::new();
    for (draft, after) in redraft.pools.values().zip(pools.values()) {
        check_dhcp_ranges(after)?;
        for source in &draft.sources {
            kept.entry(*source)
                .or_default()
                .extend(after.leased_ranges());
            check_leased_addresses_stay_usable(store.pool(*source), after)?;
        }
    }
    for (source, kept) in kept {
        let source = store.pool(source);
        if let Some(range) = source
            .leased_ranges()
            .find(|range| !range.without(kept.iter().copied()).is_empty())
        {
            return Err(plan_blocked_rejection(format!(
                "The DHCP range {range} would not lie in the pool {}, and clients may lease its addresses. Remove and reclaim them first.",
                source.spec.name
            )));
        }
    }
    for child in pools.values() {
        let parent = child.parent_id().and_then(|id| pools.get(&id));
        for cidr in child.cidrs() {
            if let Some(range) = parent.and_then(|pool| pool.leased_range_overlapping(cidr)) {
                return Err(plan_blocked_rejection(format!(
                    "{cidr} overlaps the DHCP range {range} of its parent."
                )));
            }
        }
    }
    Ok(())
}

/// Joins each range from index `start` on with the earlier ranges that are adjacent to it, so that a merge undoes a
/// split.
fn join_to_earlier_ranges(ranges: &mut Vec<DhcpRange>, start: usize) {
    if start == 0 {
        return;
    }
    for later in ranges.split_off(start) {
        let touches = |earlier: &mut DhcpRange| {
            earlier.range.is_followed_by(later.range) || later.range.is_followed_by(earlier.range)
        };
        let neighbors: Vec<Range> = ranges
            .extract_if(.., touches)
            .map(|neighbor| neighbor.range)
            .collect();
        if neighbors.is_empty() {
            ranges.push(later);
        } else {
            let joined = Range::coalesce(neighbors.into_iter().chain([later.range]));
            ranges.extend(joined.into_iter().map(DhcpRange::from));
        }
    }
}

fn check_leased_addresses_stay_usable(before: &Pool, after: &Pool) -> Result<(), Rejection> {
    for block in &after.blocks {
        for (address, _) in unusable_addresses(block.subnet)
            .filter(|(unusable, _)| block.cidr.contains_address(*unusable))
        {
            let single = Prefix::single(address);
            let Some(range) = before.leased_range_overlapping(single) else {
                continue;
            };
            let was_unusable = before.block_containing(single).is_some_and(|old| {
                unusable_addresses(old.subnet).any(|(unusable, _)| unusable == address)
            });
            if !was_unusable {
                return Err(plan_blocked_rejection(format!(
                    "{address} lies in the DHCP range {range}, but no host can use it in the subnet {}. Change the range first.",
                    block.subnet
                )));
            }
        }
    }
    Ok(())
}
