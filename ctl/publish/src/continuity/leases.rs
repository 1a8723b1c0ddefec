//! Warns if a DHCP range vanishes although nobody removed it, or if ipamd frees a range's addresses while DHCP clients
//! may still lease them.

use ipam_types::command::Range;
use ipam_types::prefix::Prefix;

use super::Comparison;
use crate::drift::Review;
use crate::inventory::{InventoryPool, short_grace_text};
use crate::loss::LeasedRange;
use crate::warning::listed;

/// The longest delay between the edit of a pool and its publication that counts as no delay. Without this allowance, a
/// `--dhcp-grace` that equals the DHCP lease time would always be too short, because the grace period starts at the
/// edit.
const PUBLISHING_DELAY_MAX_MS: u64 = 60_000;
/// How much too early a reclaim deadline may seem without a warning. ipamd converts the deadline from its log clock for
/// each response, so it can seem a little earlier than it was set.
const DEADLINE_ERROR_MAX_MS: u64 = 5_000;

/// Warns of former DHCP ranges that vanished unintentionally or are freed too early. Returns the former ranges whose
/// DHCP leases may still run, except for those whose warning was accepted.
pub(super) fn review_leased_ranges(
    comparison: &Comparison<'_>,
    review: &mut Review<'_>,
) -> Vec<LeasedRange> {
    let now_ms = comparison.now_ms;
    let withdrawn = comparison.draft.withdrawals.ranges.iter();
    let new = withdrawn.map(|&(range, lease_seconds)| {
        let edits = pools_around(comparison, range).map(|it| it.updated_at_ms);
        let recent = edits.filter(|it| it + PUBLISHING_DELAY_MAX_MS >= now_ms);
        LeasedRange {
            range,
            left_at_ms: recent.max().unwrap_or(now_ms),
            lease_seconds,
            is_unrestored: comparison.is_restored(),
            // Start at 0 seconds: if the addresses are already free, ipamd did not reserve them at all after they left
            // the served range.
            short_grace_seconds: Some(0),
        }
    });
    let mut ranges = comparison.earlier.leased_ranges.clone();
    ranges.retain(|it| it.leased_until_ms() > now_ms);
    for leased in new {
        // Replace an earlier entry for the same range. While a failing check keeps a subnet's old data in the files,
        // each run withdraws that range again.
        ranges.retain(|it| it.range != leased.range);
        ranges.push(leased);
    }
    ranges.retain_mut(|leased| {
        let warning = if leased.is_unrestored {
            unrestored_warning(comparison, leased.range)
        } else {
            other_space_warning(comparison, leased.range)
                .or_else(|| short_grace_warning(comparison, leased))
        };
        // Clear the flag once the range is back. Otherwise a later edit that removes the range would be blamed on the
        // restore.
        leased.is_unrestored &= warning.is_some();
        warning.is_none_or(|it| review.report_loss(it))
    });
    ranges
}

/// The parts of a range that are in no DHCP range of the pools, and that the pools do not reserve for another purpose.
fn outside_ranges(range: Range, pools: &[&InventoryPool]) -> Vec<Range> {
    let current = pools.iter().flat_map(|it| {
        it.dhcp_ranges
            .iter()
            .copied()
            .chain(it.reserved_addresses())
    });
    range.without(current)
}

/// Returns a warning if the restored cluster still lacks a part of a DHCP range that was served.
fn unrestored_warning(comparison: &Comparison<'_>, range: Range) -> Option<String> {
    let missing = outside_ranges(range, &pools_around(comparison, range).collect::<Vec<_>>());
    (!missing.is_empty()).then(|| format!(
        "the DHCP range {} was served, and the restored cluster lacks it; clients may still lease its addresses, so give it to its pool again; if the clients are gone, use --accept",
        listed(missing)
    ))
}

/// Returns a warning if the DHCP range's pool has moved to a space that no output serves.
fn other_space_warning(comparison: &Comparison<'_>, range: Range) -> Option<String> {
    let inventory = comparison.inventory;
    let has_range = |pool: &&InventoryPool| pool.dhcp_ranges.iter().any(|it| it.overlaps(range));
    let mut pools = inventory.pools.values().filter(has_range);
    let pool = pools.find(|it| it.space != comparison.output.space)?;
    // If a pool of this space still has the range or a former range there, nothing has moved: the pool in the other
    // space merely uses the same addresses.
    let has_twin =
        pools_around(comparison, range).any(|it| has_range(&it) || !it.former_ranges.is_empty());
    let mut outputs = comparison.alike_outputs();
    let is_served =
        outputs.any(|it| inventory.is_selected(pool.name.as_str(), &it.space, &it.pools));
    (!has_twin && !is_served).then(|| format!(
        "the DHCP range {range} is no longer served: no output selects its pool {} in the space {}; select that pool, or undo the move; if that is intended, use --accept",
        pool.name, pool.space
    ))
}

/// Returns a warning if a claim can get an address of a former DHCP range before the last DHCP lease ends. Updates
/// `short_grace_seconds`.
fn short_grace_warning(comparison: &Comparison<'_>, leased: &mut LeasedRange) -> Option<String> {
    let pools: Vec<&InventoryPool> = pools_around(comparison, leased.range).collect();
    let former = pools.iter().flat_map(|it| &it.former_ranges);
    let (lasting, brief): (Vec<_>, Vec<_>) = former.partition(|it| {
        it.reclaim_at_ms
            .is_none_or(|at| at + DEADLINE_ERROR_MAX_MS >= leased.leased_until_ms())
    });
    let mut free: Vec<Range> = outside_ranges(leased.range, &pools)
        .into_iter()
        .flat_map(|range| range.without(lasting.iter().map(|it| it.range)))
        .collect();
    if free.is_empty() {
        leased.short_grace_seconds = None;
    }
    let subnets = &comparison.draft.withdrawals.remaining_subnets;
    free.retain(|range| subnets.iter().any(|it| range.overlaps((*it).into())));
    let first = Prefix::single(free.first()?.first);
    let around = pools
        .iter()
        .filter_map(|it| Some((it, it.cidr_containing(first)?)));
    // Name the innermost pool in the warning, because that pool allocates the addresses.
    let (pool, _) = around.max_by_key(|(_, it)| it.cidr.0.length())?;
    let brief = brief
        .iter()
        .filter(|it| free.iter().any(|free| free.overlaps(it.range)));
    let seconds_until = |at_ms: u64| (at_ms.saturating_sub(leased.left_at_ms) + 500) / 1_000;
    let grace = match brief.filter_map(|it| it.reclaim_at_ms).min() {
        Some(at_ms) => seconds_until(at_ms),
        None => leased
            .short_grace_seconds
            .unwrap_or_else(|| seconds_until(comparison.now_ms)),
    };
    leased.short_grace_seconds = Some(grace);
    Some(format!(
        "{}, so a claim can get an address in {} that a client still leases; add these addresses to the DHCP range again, and remove them with a longer --dhcp-grace",
        short_grace_text(&pool.name, grace, "lease time", leased.lease_seconds),
        listed(free)
    ))
}

/// The pools of the output's space that have addresses of the range.
fn pools_around<'a>(
    comparison: &Comparison<'a>,
    range: Range,
) -> impl Iterator<Item = &'a InventoryPool> {
    let (pools, space) = (
        comparison.inventory.pools.values(),
        &comparison.output.space,
    );
    pools.filter(move |pool| pool.space == *space && pool.overlaps(range))
}
