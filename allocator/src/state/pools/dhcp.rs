//! Validates and edits a pool's DHCP ranges (invariant 23).
//!
//! 1. The pool reserves its ranges, so it never chooses an address in a range. A claim that was there first stays, and
//!    is out of policy until an operator confirms it as a fixed host.
//! 2. ipamd does not know the DHCP leases. So addresses that leave a range stay reserved as a former range, and only a
//!    cascade deletes a pool that has a current or former range.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{FormerDhcpRange, Pool, PoolId, seconds_to_ms};
use crate::state::layout::{RESERVATIONS_MAX, ReservedBlocks, add_dhcp_blocks};
use crate::state::store::Store;
use crate::state::validation::{count_limit_check, format_block_list, invalid_field_rejection};
use crate::types::{DhcpRange, ExclusionKind, Prefix, Range, Rejection, len_to_u64};

/// Returns the former DHCP ranges after an edit changes the current ranges from `before` to `after`. Addresses that
/// leave the current ranges stay reserved for `grace_seconds`, or until they are reclaimed if that is `None`.
pub(super) fn former_ranges_after_edit(
    store: &Store,
    former: &[FormerDhcpRange],
    (before, after): (&[DhcpRange], &[DhcpRange]),
    grace_seconds: Option<u32>,
) -> Vec<FormerDhcpRange> {
    let mut kept: Vec<Range> = after.iter().map(|current| current.range).collect();
    let mut former = former_ranges_without(former, &kept);
    if grace_seconds != Some(0) {
        kept.extend(former.iter().map(|former_range| former_range.range));
        let reclaim_ms = grace_seconds.map(|seconds| {
            store
                .clock()
                .now_ms()
                .saturating_add(seconds_to_ms(seconds))
        });
        let leaving = before
            .iter()
            .flat_map(|old| old.range.without(kept.iter().copied()));
        former.extend(leaving.map(|range| FormerDhcpRange { range, reclaim_ms }));
        former.sort_unstable();
    }
    former
}

/// Checks that no current or former DHCP range of an edited pool overlaps a child pool. Otherwise the child could
/// allocate leased addresses.
pub(super) fn check_dhcp_ranges_avoid_children(
    store: &Store,
    id: PoolId,
    after: &Pool,
) -> Result<(), Rejection> {
    let children = &store.pool_index(id).usage.children;
    for range in after.leased_ranges() {
        let near = children
            .range(..=(Prefix::single(range.last), PoolId::MAX))
            .next_back();
        if let Some((block, _)) = near.filter(|(block, _)| range.overlaps((*block).into())) {
            return Err(invalid_field_rejection(
                "dhcpRanges",
                &format!("{range} overlaps the child pool at {block}"),
                String::from("addresses outside child pools, which have ranges of their own"),
            ));
        }
    }
    Ok(())
}

/// Checks a pool's DHCP ranges, and adds them to the blocks that the pool reserves.
pub(super) fn reserve_dhcp_ranges(
    pool: &Pool,
    reserved: &mut ReservedBlocks,
) -> Result<(), Rejection> {
    if pool.leased_ranges().next().is_none() {
        return Ok(());
    }
    check_dhcp_ranges(pool)?;
    add_dhcp_blocks(reserved, pool);
    let limit = RESERVATIONS_MAX.saturating_add(pool.gateways.len());
    count_limit_check(
        "reserved blocks",
        len_to_u64(reserved.len()),
        len_to_u64(limit),
    )
}

/// Checks that a pool's current and former DHCP ranges are disjoint and lie in the pool.
pub(crate) fn check_dhcp_ranges(pool: &Pool) -> Result<(), Rejection> {
    let refuse = |problem: String, allowed: String| {
        Err(invalid_field_rejection("dhcpRanges", &problem, allowed))
    };
    let most = len_to_u64(DhcpRange::PER_POOL_MAX);
    count_limit_check("dhcpRanges", len_to_u64(pool.spec.dhcp_ranges.len()), most)?;
    count_limit_check(
        "former DHCP ranges",
        len_to_u64(pool.former_dhcp_ranges.len()),
        most,
    )?;
    let mut ranges: Vec<Range> = pool.leased_ranges().collect();
    for (index, range) in ranges.iter().enumerate() {
        let cidrs = pool.blocks.iter().map(|block| block.cidr.into());
        if range.is_well_formed() && range.without(cidrs).is_empty() {
            continue;
        }
        return if index < pool.spec.dhcp_ranges.len() {
            refuse(
                format!("{range} does not lie in the pool"),
                format!("addresses inside {}", format_block_list(&pool.blocks)),
            )
        } else {
            refuse(
                format!(
                    "the former range {range} would lie outside the pool, but may still be leased"
                ),
                String::from("reclaiming it first"),
            )
        };
    }
    if !ranges.is_empty() && pool.spec.keep_empty_seconds.is_some() {
        return refuse(
            String::from("the pool is deleted when it has no claims"),
            String::from("a pool without keepEmptySeconds"),
        );
    }
    ranges.sort_unstable();
    match ranges
        .iter()
        .zip(ranges.iter().skip(1))
        .find(|(range, next)| range.overlaps(**next))
    {
        Some((range, next)) => refuse(
            format!("{next} overlaps {range}"),
            String::from("ranges that do not overlap"),
        ),
        None => Ok(()),
    }
}

/// Checks that a request creates no new overlap between an exclusion and a DHCP range. An existing overlap may stay: a
/// change of the plan can leave one, and the exclusion then wins.
pub(super) fn check_no_new_exclusion_in_range(
    before: Option<&Pool>,
    after: &Pool,
) -> Result<(), Rejection> {
    let known = Range::coalesce(
        before
            .into_iter()
            .flat_map(excluded_parts_of_ranges)
            .map(|(part, _)| part),
    );
    let mut parts = excluded_parts_of_ranges(after);
    match parts.find(|(part, _)| !part.without(known.iter().copied()).is_empty()) {
        None => Ok(()),
        Some((part, range)) => Err(invalid_field_rejection(
            "exclude",
            &format!("{part} lies in the DHCP range {range}, where a client may lease it"),
            String::from("addresses outside dhcpRanges"),
        )),
    }
}

/// Checks that deleting a pool frees no address that a DHCP client may lease.
pub(crate) fn check_no_leased_range(pool: &Pool) -> Result<(), Rejection> {
    pool.leased_ranges().next().map_or(Ok(()), |range| {
        Err(Rejection::PoolHasDhcpRange {
            pool: pool.spec.name.clone(),
            range,
        })
    })
}

/// Returns the parts of the former DHCP ranges that lie outside all ranges in `holes`.
pub(super) fn former_ranges_without(
    former: &[FormerDhcpRange],
    holes: &[Range],
) -> Vec<FormerDhcpRange> {
    let parts = former.iter().flat_map(|former_range| {
        former_range
            .range
            .without(holes.iter().copied())
            .into_iter()
            .map(|range| FormerDhcpRange {
                range,
                ..*former_range
            })
    });
    parts.collect()
}

/// Returns each part of a current DHCP range that an ordinary exclusion covers, as `(part, DHCP range)`.
fn excluded_parts_of_ranges(pool: &Pool) -> impl Iterator<Item = (Range, Range)> {
    pool.spec.dhcp_ranges.iter().flat_map(|leased| {
        let listed = pool
            .spec
            .exclude
            .iter()
            .filter(|exclusion| exclusion.kind == ExclusionKind::Listed);
        listed.filter_map(|exclusion| {
            Some((exclusion.range().intersection(leased.range)?, leased.range))
        })
    })
}
