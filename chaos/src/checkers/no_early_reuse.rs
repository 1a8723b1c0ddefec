//! History checker: a released block is not allocated to another holder before its pool's grace period has ended.
//!
//! The period is measured on the history's clock, from the request for the release or the expiry of the lease. It may
//! start before the release takes effect, because the leader counts from when it receives the request, and the commit
//! can take a while.

use super::CheckInput;
use super::allocation::{NEVER_US, ObservedAllocation};
use super::parsed_history::{HistoryPosition, WatchItem};
use super::verdict::Findings;

const CHECKER_NAME: &str = "no_early_reuse";

pub(super) fn check_no_early_reuse(input: &CheckInput<'_>) -> Findings {
    let guarantee = "a released block goes to no other claim during its grace period";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    for held in input.allocations_by_overlap_group().into_values() {
        // The last allocation of each block. Those that overlap a later one are already checked.
        let mut last: Vec<&ObservedAllocation<'_>> = Vec::new();
        for allocation in held {
            last.retain(|before| {
                if !before.block.overlaps(allocation.block) {
                    return true;
                }
                check_no_reuse_during_grace(&mut notes, before, allocation);
                false
            });
            last.push(allocation);
        }
    }
    for reported in input.history.watches.values().flatten() {
        if let WatchItem::Event { change, .. } = reported.item
            && change.kind == "reclaimed"
            && let Some(allocation) = change.generation.and_then(|one| input.allocations.get(one))
        {
            check_no_early_reclaim(&mut notes, allocation, reported.at);
        }
    }
    notes
}

/// The earliest end of the grace period, if there is one and the allocation may have ended.
fn earliest_grace_end_us(allocation: &ObservedAllocation<'_>) -> Option<u64> {
    let from_us = allocation.first_release_or_expiry_us();
    let is_kept = allocation.grace_us > 0 && from_us != NEVER_US;
    is_kept.then(|| from_us.saturating_add(allocation.grace_us))
}

fn check_no_reuse_during_grace(
    notes: &mut Findings,
    before: &ObservedAllocation<'_>,
    next: &ObservedAllocation<'_>,
) {
    let goes_back = before.name == next.name && before.block == next.block;
    let Some(until_us) = earliest_grace_end_us(before).filter(|_| !goes_back) else {
        return;
    };
    notes.count_checked("released blocks that went to another claim", 1);
    if next.first_seen_at().at_us < until_us {
        let message = format!(
            "{} was kept for {} until {} at the earliest, but {} had {} (generation {}) before that",
            before.block,
            before.name,
            format_seconds(until_us),
            next.name,
            next.block,
            next.generation
        );
        notes.report_violation(
            message,
            before
                .evidence_lines()
                .into_iter()
                .chain(next.evidence_lines()),
        );
    }
}

fn check_no_early_reclaim(
    notes: &mut Findings,
    allocation: &ObservedAllocation<'_>,
    at: HistoryPosition,
) {
    let Some(until_us) = earliest_grace_end_us(allocation) else {
        return;
    };
    notes.count_checked("released blocks reported as reclaimed", 1);
    if at.at_us < until_us {
        let message = format!(
            "{} was kept for {} until {} at the earliest, but was reclaimed before that",
            allocation.block,
            allocation.name,
            format_seconds(until_us)
        );
        notes.report_violation(
            message,
            allocation
                .evidence_lines()
                .into_iter()
                .chain([at.evidence_line()]),
        );
    }
}

fn format_seconds(us: u64) -> String {
    format!(
        "{:.3} s",
        std::time::Duration::from_micros(us).as_secs_f64()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn reuse_during_grace_period_is_detected() {
        let released = "1-2 claim a kept cidr=10.1.0.4/30 => holds 10.1.0.4/30 7 new @3\n\
                        10-12 release a 7 => released 7 @4\n";
        for (bad, good) in [
            (
                "20-109 claim b kept => holds 10.1.0.5/32 8 new @5",
                "20-110 claim b kept => holds 10.1.0.5/32 8 new @5",
            ),
            (
                "20-109 claim b kept => holds 10.1.0.5/32 8 new @5",
                "20-21 claim a kept => holds 10.1.0.4/30 8 new @5",
            ),
            (
                "90 watching 1 4\n100 watched 1 5.0 reclaimed a 10.1.0.4/30 7",
                "90 watching 1 4\n110 watched 1 5.0 reclaimed a 10.1.0.4/30 7",
            ),
            // The leader received the release before the read, but committed it later.
            (
                "30-40 get a => found 10.1.0.4/30 7 @3\n80-109 claim b kept => holds 10.1.0.5/32 8 new @5",
                "30-40 get a => found 10.1.0.4/30 7 @3\n80-110 claim b kept => holds 10.1.0.5/32 8 new @5",
            ),
            // The block returns to its holder, and the grace period restarts.
            (
                "20-21 claim a kept => holds 10.1.0.4/30 8 new @5\n30- release a 8\n\
                 80-129 claim b kept => holds 10.1.0.6/32 9 new @7",
                "20-21 claim a kept => holds 10.1.0.4/30 8 new @5\n30- release a 8\n\
                 80-130 claim b kept => holds 10.1.0.6/32 9 new @7",
            ),
        ] {
            assert_checker_detects(
                check_no_early_reuse,
                released,
                (bad, "was kept for a until 0.1"),
                good,
            );
        }
    }
}
