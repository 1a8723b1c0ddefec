//! History checker for generations, the fencing tokens of allocations: each is issued once, to one claim and block, and
//! in increasing order.

use std::collections::BTreeMap;

use super::CheckInput;
use super::allocation::{AcknowledgedCreation, ObservedAllocation, is_allocating_event};
use super::parsed_history::HistoryPosition;
use super::verdict::{EvidenceLine, Findings};

const CHECKER_NAME: &str = "generations";

pub(super) fn check_generations_increase(input: &CheckInput<'_>) -> Findings {
    let guarantee = "generations are unique, and increase with time and revision";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    notes.count_checked("generations", input.allocations.by_generation.len());
    for clash in &input.allocations.conflicts {
        let known = input.allocations.get(clash.generation);
        let (before, proof) = match known {
            Some(one) => (
                format!("{} and {}", one.name, one.block),
                one.evidence_lines(),
            ),
            None => (String::new(), Vec::new()),
        };
        let message = format!(
            "generation {} stands for {before}, and for {} and {}",
            clash.generation, clash.name, clash.block
        );
        notes.report_violation(message, proof.into_iter().chain([clash.proof]));
    }
    for allocation in input.allocations.iter() {
        if let [first, second, ..] = &allocation.creations[..] {
            let message = format!(
                "generation {} was given twice, by operations {} and {}",
                allocation.generation, first.id, second.id
            );
            let proof =
                [first, second].map(|given| given.answered.evidence_for_operation(given.id));
            notes.report_violation(message, proof);
        }
    }
    check_generation_order_by_revision(&mut notes, input);
    check_generation_order_by_time(&mut notes, input);
    notes
}

/// A revision at which a generation was certainly issued, and the line that proves it.
type IssueRevisionAndProof = (u64, EvidenceLine);

/// Checks that a greater generation was issued at a greater revision, or in the same batch.
fn check_generation_order_by_revision(notes: &mut Findings, input: &CheckInput<'_>) {
    let mut issued: BTreeMap<u64, IssueRevisionAndProof> = BTreeMap::new();
    for ((revision, _), (change, at)) in &input.watch_events.changes {
        if let Some(generation) = change
            .generation
            .filter(|_| is_allocating_event(&change.kind))
        {
            issued
                .entry(generation)
                .or_insert((*revision, at.evidence_line()));
        }
    }
    let mut before: Option<(&ObservedAllocation<'_>, IssueRevisionAndProof)> = None;
    for allocation in input.allocations.iter() {
        let acknowledged = allocation.creations.first();
        let acknowledged = acknowledged.map(|given| {
            (
                given.revision,
                given.answered.evidence_for_operation(given.id),
            )
        });
        let Some((revision, proof)) =
            acknowledged.or_else(|| issued.get(&allocation.generation).copied())
        else {
            continue;
        };
        notes.count_checked("generations with their revisions", 1);
        if let Some((less, (greatest, shown))) = before.filter(|(_, (most, _))| revision < *most) {
            let message = format!(
                "generation {} was given at revision {revision}, and generation {} before it at revision {greatest}",
                allocation.generation, less.generation
            );
            notes.report_violation(message, [proof, shown]);
            continue;
        }
        before = Some((allocation, (revision, proof)));
    }
}

/// Checks that a later allocation has a greater generation.
fn check_generation_order_by_time(notes: &mut Findings, input: &CheckInput<'_>) {
    let mut given: Vec<(&AcknowledgedCreation, u64)> = input
        .allocations
        .iter()
        .flat_map(|allocation| {
            allocation
                .creations
                .iter()
                .map(|given| (given, allocation.generation))
        })
        .collect();
    let mut answered = given.clone();
    given.sort_by_key(|(given, _)| given.invoked);
    answered.sort_by_key(|(given, _)| given.answered);
    let mut answered = answered.into_iter().peekable();
    let mut greatest: Option<(&AcknowledgedCreation, u64)> = None;
    let came_before =
        |at: HistoryPosition| move |(given, _): &(&AcknowledgedCreation, u64)| given.answered < at;
    for (one, generation) in given {
        while let Some(before) = answered.next_if(came_before(one.invoked)) {
            if greatest.is_none_or(|(_, most)| most < before.1) {
                greatest = Some(before);
            }
        }
        if let Some((before, most)) = greatest.filter(|(_, most)| *most >= generation) {
            let message = format!(
                "operation {} was given generation {most}, and operation {}, which was asked later, generation {generation}",
                before.id, one.id
            );
            let proof = [
                before.answered.evidence_for_operation(before.id),
                one.invoked.evidence_for_operation(one.id),
                one.answered.evidence_for_operation(one.id),
            ];
            notes.report_violation(message, proof);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn reused_or_decreasing_generation_is_detected() {
        let held = "1-5 claim a p => holds 10.0.0.1/32 7 new @3\n";
        for (bad, expected, good) in [
            (
                "2-6 lookup 10.0.0.1/32 => held_by b 7 @3",
                "generation 7 stands for a and 10.0.0.1/32, and for b and 10.0.0.1/32",
                "2-6 lookup 10.0.0.1/32 => held_by a 7 @3",
            ),
            (
                "2-6 get a => found 10.0.0.2/32 7 @3",
                "and for a and 10.0.0.2/32",
                "2-6 get a => found 10.0.0.1/32 7 @3",
            ),
            (
                "2-6 claim a p => holds 10.0.0.1/32 7 new @3",
                "was given twice, by operations 0 and 1",
                "2-6 claim a p => holds 10.0.0.1/32 7 @3",
            ),
            (
                "2-6 claim b p => holds 10.0.0.2/32 8 new @2",
                "generation 8 was given at revision 2, and generation 7 before it at revision 3",
                "2-6 claim b p => holds 10.0.0.2/32 6 new @2",
            ),
            (
                "2- claim b p\n3 watching 1 0\n7 watched 1 2.0 allocated b 10.0.0.2/32 8",
                "generation 8 was given at revision 2",
                "2- claim b p\n3 watching 1 0\n7 watched 1 4.0 allocated b 10.0.0.2/32 8",
            ),
            (
                "6-7 claim b p => holds 10.0.0.2/32 6 new @2",
                "operation 0 was given generation 7, and operation 1, which was asked later, generation 6",
                "4-7 claim b p => holds 10.0.0.2/32 6 new @2",
            ),
        ] {
            assert_checker_detects(check_generations_increase, held, (bad, expected), good);
        }
    }
}
