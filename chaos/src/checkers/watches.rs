//! History checker: a watch delivers every change exactly once and in order, and agrees with acknowledged writes and
//! with other watches.

use std::collections::BTreeSet;

use super::CheckInput;
use super::allocation::is_allocating_event;
use super::parsed_history::{ParsedResponse, RequestOutcome, SubOperation};
use super::verdict::{EvidenceLine, Findings};
use super::watched::{DeliveredWatchItem, WatchSegment};
use crate::history::AllocationChange;

const CHECKER_NAME: &str = "watches";

pub(super) fn check_watch_streams(input: &CheckInput<'_>) -> Findings {
    let guarantee = "all watches deliver the same changes, once each and in order";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    notes.count_checked("watches", input.history.watches.len());
    notes.count_checked("changes", input.watch_events.changes.len());
    for ((revision, ordinal), one, other) in &input.watch_events.conflicts {
        let message = format!("two watches report different changes for {revision}.{ordinal}");
        notes.report_violation(message, [one.evidence_line(), other.evidence_line()]);
    }
    for segment in &input.watch_events.segments {
        notes.count_checked("stretches", 1);
        check_events_in_order(&mut notes, segment);
        check_watch_segment_complete(&mut notes, input, segment);
    }
    check_acknowledged_writes_have_events(&mut notes, input);
    notes
}

fn check_events_in_order(notes: &mut Findings, segment: &WatchSegment) {
    let start = segment
        .after_event
        .unwrap_or((segment.after_revision, u64::MAX));
    let (mut before, mut shown) = (start, segment.started_at);
    let mut reported: BTreeSet<(u64, u64)> = BTreeSet::new();
    for DeliveredWatchItem {
        event_id,
        at,
        is_change,
    } in &segment.delivered
    {
        let (revision, ordinal) = *event_id;
        let what = if reported.contains(event_id) && *is_change {
            format!("repeats {revision}.{ordinal}")
        } else if *event_id < before || (*event_id == before && *is_change) {
            format!("reports revision {revision} after revision {}", before.0)
        } else if *is_change && !is_next_event_id(before, *event_id) {
            format!("skips an event before {revision}.{ordinal}")
        } else {
            String::new()
        };
        if !what.is_empty() {
            let message = format!("watch {} {what}", segment.watch);
            notes.report_violation(message, [shown.evidence_line(), at.evidence_line()]);
        }
        reported.insert(*event_id);
        (before, shown) = (before.max(*event_id), *at);
    }
    notes.count_checked("changes and bookmarks", segment.delivered.len());
}

/// The changes of a revision are counted from 0 without a gap.
fn is_next_event_id((revision, ordinal): (u64, u64), next: (u64, u64)) -> bool {
    let within = next.0 == revision && ordinal != u64::MAX;
    next.1 == if within { ordinal + 1 } else { 0 }
}

/// Checks that this segment delivered every event in its range that any watch delivered.
fn check_watch_segment_complete(
    notes: &mut Findings,
    input: &CheckInput<'_>,
    segment: &WatchSegment,
) {
    let own: BTreeSet<(u64, u64)> = segment
        .delivered
        .iter()
        .map(|reported| reported.event_id)
        .collect();
    let covered =
        (segment.after_revision.saturating_add(1), 0)..=(segment.covered_revision, u64::MAX);
    if covered.is_empty() {
        return;
    }
    for (event_id, (change, at)) in input.watch_events.changes.range(covered) {
        if !own.contains(event_id) {
            let message = format!(
                "watch {} did not report {}.{} ({}), which another watch did, though it reached revision {}",
                segment.watch,
                event_id.0,
                event_id.1,
                describe_change(change),
                segment.covered_revision
            );
            notes.report_violation(
                message,
                [at.evidence_line(), last_line_of_watch_segment(segment)],
            );
        }
    }
}

fn check_acknowledged_writes_have_events(notes: &mut Findings, input: &CheckInput<'_>) {
    for (operation, part) in input.history.sub_operations() {
        let RequestOutcome::Answered { revision, .. } = operation.completion else {
            continue;
        };
        let Some((kinds, generation)) = implied_watch_event(input, part) else {
            continue;
        };
        let mut expected = input.watch_events.segments.iter().filter(|segment| {
            segment.after_revision < revision && revision <= segment.covered_revision
        });
        let Some(segment) = expected.next() else {
            continue;
        };
        notes.count_checked("acknowledged changes", 1);
        let mut reported = input
            .watch_events
            .changes
            .range((revision, 0)..=(revision, u64::MAX));
        let is_told = reported.any(|(_, (change, _))| {
            kinds.contains(&change.kind.as_str())
                && change.generation == Some(generation)
                && change.name.as_deref() == part.request.claim_name()
        });
        if !is_told {
            let message = format!(
                "watch {} reached revision {} and did not report {}",
                segment.watch,
                segment.covered_revision,
                operation.describe()
            );
            notes.report_violation(
                message,
                operation
                    .evidence_lines()
                    .into_iter()
                    .chain([last_line_of_watch_segment(segment)]),
            );
        }
    }
    // Conversely, an allocation event must have the acknowledged revision.
    for ((revision, _), (change, at)) in &input.watch_events.changes {
        let given = change
            .generation
            .filter(|_| is_allocating_event(&change.kind))
            .and_then(|generation| input.allocations.get(generation))
            .and_then(|allocation| allocation.creations.first());
        if let Some(given) = given.filter(|given| given.revision != *revision) {
            let message = format!(
                "at revision {revision} a watch reports {}, which was acknowledged at revision {}",
                describe_change(change),
                given.revision
            );
            notes.report_violation(
                message,
                [
                    at.evidence_line(),
                    given.answered.evidence_for_operation(given.id),
                ],
            );
        }
    }
}

/// The event that a response implies: its possible kinds, and its generation.
fn implied_watch_event(
    input: &CheckInput<'_>,
    part: &SubOperation<'_>,
) -> Option<(&'static [&'static str], u64)> {
    match part.response? {
        ParsedResponse::Holds {
            generation,
            new: true,
            ..
        } => Some((&["allocated", "returned"], generation)),
        ParsedResponse::Renewed { generation } => Some((&["renewed"], generation)),
        ParsedResponse::Released { generation } => {
            let allocation = input.allocations.get(generation)?;
            allocation.release_that_certainly_ended_it()?;
            Some((&["released"], generation))
        }
        ParsedResponse::Holds { .. }
        | ParsedResponse::Found { .. }
        | ParsedResponse::HeldBy { .. }
        | ParsedResponse::Nothing
        | ParsedResponse::Refused { .. } => None,
    }
}

fn last_line_of_watch_segment(segment: &WatchSegment) -> EvidenceLine {
    let last = segment
        .delivered
        .last()
        .map_or(segment.started_at, |reported| reported.at);
    last.evidence_line()
}

fn describe_change(change: &AllocationChange) -> String {
    let name = change.name.as_deref().unwrap_or("nobody");
    format!("{} {name} {}", change.kind, change.block)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    const WATCHED_CLAIM_HISTORY: &str =
        "0 watching 1 2\n1-2 claim a p => holds 10.0.0.1/32 7 new @3\n";

    #[test]
    fn missing_repeated_or_reordered_watch_event_is_detected() {
        let given = "3 watched 1 3.0 allocated a 10.0.0.1/32 7\n";
        for (bad, expected, good) in [
            // Gaps.
            (
                "9 watched 1 4 bookmark".to_owned(),
                "watch 1 reached revision 4 and did not report operation 1",
                format!("{given}9 watched 1 4 bookmark"),
            ),
            (
                "5- claim b p\n9 watched 1 4.0 allocated b 10.0.0.2/32 8".to_owned(),
                "did not report operation 1",
                format!("{given}5- claim b p\n9 watched 1 4.0 allocated b 10.0.0.2/32 8"),
            ),
            (
                format!("{given}5- claim b p\n9 watched 1 4.1 allocated b 10.0.0.2/32 8"),
                "skips an event before 4.1",
                format!("{given}5- claim b p\n9 watched 1 4.0 allocated b 10.0.0.2/32 8"),
            ),
            (
                format!("{given}5-6 release a 7 => released 7 @4\n9 watched 1 4 bookmark"),
                "did not report operation 3",
                format!(
                    "{given}5-6 release a 7 => released 7 @4\n9 watched 1 4.0 released a 10.0.0.1/32 7\n\
                     9 watched 1 4 bookmark"
                ),
            ),
            // Repeat and disorder.
            (
                format!("{given}9 watched 1 3.0 allocated a 10.0.0.1/32 7"),
                "watch 1 repeats 3.0",
                format!("{given}9 watching 1 2\n9 watched 1 3.0 allocated a 10.0.0.1/32 7"),
            ),
            (
                format!("{given}9 watched 1 2 bookmark"),
                "reports revision 2 after revision 3",
                format!("{given}9 watched 1 3 bookmark\n10 watched 1 3 bookmark"),
            ),
            (
                format!("{given}4 watched 1 3 bookmark\n9 watched 1 3.1 expiring a 10.0.0.1/32 7"),
                "reports revision 3 after revision 3",
                format!("{given}9 watched 1 3.1 expiring a 10.0.0.1/32 7"),
            ),
            // Event contents.
            (
                "3 watched 1 4.0 allocated a 10.0.0.1/32 7".to_owned(),
                "did not report operation 1",
                given.to_owned(),
            ),
        ] {
            let bad = format!("{WATCHED_CLAIM_HISTORY}{bad}");
            let messages = crate::checkers::testing::run_checker_on_text(&bad, check_watch_streams);
            assert!(
                messages.iter().any(|one| one.contains(expected)),
                "{bad}\n{messages:#?}"
            );
            let good = format!("{WATCHED_CLAIM_HISTORY}{good}");
            assert_eq!(
                crate::checkers::testing::run_checker_on_text(&good, check_watch_streams),
                [] as [&str; 0],
                "{good}"
            );
        }
    }

    #[test]
    fn watches_that_disagree_are_detected() {
        let both = "0 watching 1 2\n0 watching 2 2\n1- claim a p\n3 watched 1 3.0 allocated a 10.0.0.1/32 7\n";
        for (bad, expected, good) in [
            (
                "4 watched 2 3.0 allocated a 10.0.0.2/32 7",
                "two watches report different changes for 3.0",
                "4 watched 2 3.0 allocated a 10.0.0.1/32 7",
            ),
            (
                "4 watched 2 3 bookmark",
                "watch 2 did not report 3.0 (allocated a 10.0.0.1/32)",
                "4 watched 2 2 bookmark",
            ),
        ] {
            assert_checker_detects(check_watch_streams, both, (bad, expected), good);
        }
        // A watch that resumes within a revision does not get its earlier events again.
        let goes_on = "0 watching 1 2\n1- batch claim a p ; claim b p\n\
                       3 watched 1 3.0 allocated a 10.0.0.1/32 7\n4 watching 1 3\n";
        assert_checker_detects(
            check_watch_streams,
            goes_on,
            (
                "5 watched 1 3.2 allocated b 10.0.0.2/32 8",
                "skips an event before 3.2",
            ),
            "5 watched 1 3.1 allocated b 10.0.0.2/32 8",
        );
    }
}
