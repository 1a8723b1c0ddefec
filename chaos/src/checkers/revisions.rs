//! History checker: revisions are consistent with real time, and no two changes share a revision.
//!
//! A revision that a client saw is committed. A write or linearizable read that starts afterwards must return that
//! revision or a later one, and a write that changes something must return a later one.

use std::collections::{BTreeMap, BTreeSet};

use super::CheckInput;
use super::allocation::ObservedAllocation;
use super::parsed_history::{HistoryPosition, ParsedOperation, WatchItem};
use super::verdict::{EvidenceLine, Findings};

const CHECKER_NAME: &str = "revisions";

pub(super) fn check_revision_order(input: &CheckInput<'_>) -> Findings {
    let guarantee = "revisions never decrease over time, and each change has its own";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    let releases: BTreeSet<u64> = input
        .allocations
        .iter()
        .filter_map(ObservedAllocation::release_that_certainly_ended_it)
        .map(|(ending, _)| ending.id)
        .collect();
    let is_change = |operation: &ParsedOperation<'_>| {
        operation.certainly_changed_state() || releases.contains(&operation.id)
    };
    check_revisions_monotonic(&mut notes, input, is_change);
    check_one_change_per_revision(&mut notes, input, is_change);
    notes
}

fn check_revisions_monotonic(
    notes: &mut Findings,
    input: &CheckInput<'_>,
    is_change: impl Fn(&ParsedOperation<'_>) -> bool,
) {
    let mut shown: Vec<(HistoryPosition, u64, EvidenceLine)> = input
        .history
        .operations
        .iter()
        .filter_map(|operation| {
            let (at, revision) = operation.answer_position_and_revision()?;
            Some((at, revision, at.evidence_for_operation(operation.id)))
        })
        .collect();
    for reported in input.history.watches.values().flatten() {
        if let WatchItem::Event { revision, .. } | WatchItem::Bookmark(revision) = reported.item {
            shown.push((reported.at, revision, reported.at.evidence_line()));
        }
    }
    shown.sort_by_key(|(at, ..)| *at);
    notes.count_checked("revisions shown", shown.len());
    let mut shown = shown.into_iter().peekable();
    let mut greatest: (u64, Option<EvidenceLine>) = (0, None);
    for operation in &input.history.operations {
        while let Some((_, revision, proof)) = shown.next_if(|(at, ..)| *at < operation.invoked) {
            if revision > greatest.0 {
                greatest = (revision, Some(proof));
            }
        }
        let (Some((_, revision)), None, (most, Some(before))) = (
            operation.answer_position_and_revision(),
            operation.local_read_min_revision(),
            greatest,
        ) else {
            continue;
        };
        notes.count_checked("writes and linearizable reads", 1);
        let has_changed = is_change(operation);
        if revision < most || (has_changed && revision == most) {
            let later = if revision < most { "" } else { ", a change," };
            let message = format!(
                "{}{later} was asked when revision {most} had been shown",
                operation.describe()
            );
            notes.report_violation(
                message,
                operation.evidence_lines().into_iter().chain([before]),
            );
        }
    }
}

fn check_one_change_per_revision(
    notes: &mut Findings,
    input: &CheckInput<'_>,
    is_change: impl Fn(&ParsedOperation<'_>) -> bool,
) {
    let mut changes: BTreeMap<u64, &ParsedOperation<'_>> = BTreeMap::new();
    for operation in input.history.operations.iter().filter(|one| is_change(one)) {
        let Some((_, revision)) = operation.answer_position_and_revision() else {
            continue;
        };
        notes.count_checked("changes", 1);
        if let Some(other) = changes.insert(revision, operation) {
            let message = format!(
                "two changes have revision {revision}: {} and {}",
                other.describe(),
                operation.describe()
            );
            notes.report_violation(
                message,
                other
                    .evidence_lines()
                    .into_iter()
                    .chain(operation.evidence_lines()),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn decreasing_or_duplicate_revision_is_detected() {
        let held = "1-2 claim a p => holds 10.0.0.1/32 7 new @5\n";
        for (bad, expected, good) in [
            (
                "3-4 get b => nothing @4",
                "operation 1 (get b -> nothing at revision 4) was asked when revision 5 had been shown",
                "3-4 get b local=0 => nothing @4",
            ),
            (
                "3-4 get b local=0 => nothing @6\n5-6 claim b p => holds 10.0.0.2/32 8 new @6",
                "a change, was asked when revision 6",
                "3-4 get b local=0 => nothing @6\n5-6 claim b p => holds 10.0.0.2/32 8 @6",
            ),
            (
                "3-4 get b local=0 => nothing @6\n5-6 release a 7 => released 7 @6",
                "a change, was asked",
                "3-4 get b local=0 => nothing @6\n5-6 release a 7 => released 7 @7",
            ),
            (
                "1-9 claim b p => holds 10.0.0.2/32 8 new @5",
                "two changes have revision 5",
                "1-9 claim b p => holds 10.0.0.2/32 8 new @4",
            ),
            (
                "3-4 get b local=0 => nothing @9\n5-6 get b => nothing @8",
                "operation 2 (get b",
                "3-4 get b local=0 => nothing @9\n4-6 get b => nothing @9",
            ),
            (
                "3 watching 1 5\n4 watched 1 9 bookmark\n5-6 get b => nothing @8",
                "was asked when revision 9",
                "3 watching 1 5\n4 watched 1 9 bookmark\n3-6 get b => nothing @8",
            ),
            (
                "3-4 batch claim b p ; claim c p => refused pool_exhausted @4",
                "refused at revision 4) was asked when revision 5",
                "3-4 batch claim b p ; claim c p => refused pool_exhausted @5",
            ),
        ] {
            assert_checker_detects(check_revision_order, held, (bad, expected), good);
        }
    }
}
