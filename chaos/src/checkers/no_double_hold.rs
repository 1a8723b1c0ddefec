//! History checker: no address has two holders at once. Allocations of overlapping blocks must be disjoint in both time
//! and revisions.
//!
//! In time, an allocation certainly lasts from the first line that shows it to its earliest possible end. In revisions,
//! it lasts from the first to the last at which it was seen.

use super::CheckInput;
use super::allocation::ObservedAllocation;
use super::verdict::{EvidenceLine, Findings};

const CHECKER_NAME: &str = "no_double_hold";

pub(super) fn check_no_double_allocation(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(CHECKER_NAME, "no address has two holders at once");
    for held in input.allocations_by_overlap_group().values() {
        notes.count_checked("blocks", 1);
        notes.count_checked("holdings", held.len());
        let mut reported = Vec::new();
        for_each_overlapping_pair(
            held,
            |one| Some(one.revisions),
            |one, other| {
                reported.push((one.generation, other.generation));
                let message = format!(
                    "{} was seen at revision {}, and {} at revision {}; each allocation lasted through its range, so the two overlap",
                    describe_allocation(one),
                    format_interval(one.revisions),
                    describe_allocation(other),
                    format_interval(other.revisions),
                );
                let proof = [one, other].map(ObservedAllocation::revision_range_evidence);
                notes.report_violation(
                    message,
                    proof.concat().into_iter().chain(claims_of(one, other)),
                );
            },
        );
        for_each_overlapping_pair(held, held_time_interval, |one, other| {
            if !reported.contains(&(one.generation, other.generation)) {
                let message = format!(
                    "{} and {} were held at the same time: no release or expiry came between the two allocations",
                    describe_allocation(one),
                    describe_allocation(other)
                );
                notes.report_violation(
                    message,
                    one.evidence_lines()
                        .into_iter()
                        .chain(other.evidence_lines())
                        .chain(claims_of(one, other)),
                );
            }
        });
    }
    notes
}

/// An inclusive interval.
type InclusiveInterval = (u64, u64);

fn held_time_interval(allocation: &ObservedAllocation<'_>) -> Option<InclusiveInterval> {
    let from = allocation.first_seen_at().at_us;
    let to = allocation.may_end_us.checked_sub(1)?;
    (from <= to).then_some((from, to))
}

/// All pairs whose spans and blocks overlap.
fn for_each_overlapping_pair<'h, 'a>(
    held: &[&'h ObservedAllocation<'a>],
    span: impl Fn(&ObservedAllocation<'_>) -> Option<InclusiveInterval>,
    mut found: impl FnMut(&'h ObservedAllocation<'a>, &'h ObservedAllocation<'a>),
) {
    let mut spans: Vec<(InclusiveInterval, &ObservedAllocation<'a>)> = held
        .iter()
        .filter_map(|allocation| Some((span(allocation)?, *allocation)))
        .collect();
    spans.sort_by_key(|(span, allocation)| (*span, allocation.generation));
    let mut lasting: Vec<(InclusiveInterval, &ObservedAllocation<'a>)> = Vec::new();
    for ((from, to), allocation) in spans {
        lasting.retain(|((_, last), _)| *last >= from);
        for (_, other) in &lasting {
            if other.block.overlaps(allocation.block) {
                found(other, allocation);
            }
        }
        lasting.push(((from, to), allocation));
    }
}

/// The responses to the claims that got the two allocations. A watch may have shown an allocation first.
fn claims_of(one: &ObservedAllocation<'_>, other: &ObservedAllocation<'_>) -> Vec<EvidenceLine> {
    let claims = one.creations.iter().chain(&other.creations);
    claims
        .map(|claim| claim.answered.evidence_for_operation(claim.id))
        .collect()
}

fn describe_allocation(allocation: &ObservedAllocation<'_>) -> String {
    format!(
        "{} of {} (generation {})",
        allocation.block, allocation.name, allocation.generation
    )
}

fn format_interval((least, most): InclusiveInterval) -> String {
    if least == most {
        least.to_string()
    } else {
        format!("{least} to {most}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn overlapping_blocks_held_at_same_time_are_detected() {
        let held = "1-2 claim a p cidr=10.0.0.4/30 => holds 10.0.0.4/30 7 new @3\n";
        for (bad, expected, good) in [
            (
                "5-6 claim b p => holds 10.0.0.5/32 8 new @4",
                "were held at the same time",
                "5-6 claim b p => holds 10.0.0.8/32 8 new @4",
            ),
            (
                "5-6 claim b p cidr=10.0.0.4/30 => holds 10.0.0.4/30 8 new @4\n10- release a 7",
                "10.0.0.4/30 of a (generation 7) and 10.0.0.4/30 of b (generation 8)",
                "5-6 claim b p cidr=10.0.0.4/30 => holds 10.0.0.4/30 8 new @4\n6- release a 7",
            ),
            // The release overlaps in time, but the revisions rule it out.
            (
                "3- release a 7\n5-6 claim b p => holds 10.0.0.5/32 8 new @4\n\
                 7-8 get a => found 10.0.0.4/30 7 @5",
                "at revision 3 to 5",
                "3- release a 7\n5-6 claim b p => holds 10.0.0.5/32 8 new @5\n\
                 2-8 get a => found 10.0.0.4/30 7 @4",
            ),
            (
                "3- release a 7\n4- claim b p\n9 claims 1 @6 a=10.0.0.4/30#7 b=10.0.0.5/32#8",
                "at revision 6",
                "3- release a 7\n4- claim b p\n9 claims 1 @6 b=10.0.0.5/32#8",
            ),
        ] {
            assert_checker_detects(check_no_double_allocation, held, (bad, expected), good);
        }
    }
}
