//! History checker: all responses about one revision agree, whichever node gave them and at whatever read consistency.
//!
//! An allocation (identified by its generation) starts once and ends once, so it exists at every revision between two
//! at which it was seen. A response that denies this is a violation. So is seeing the allocation after its acknowledged
//! release, or before the revision that created it. Local reads are checked too.

use super::CheckInput;
use super::allocation::ObservedAllocation;
use super::observations::{ClaimObservation, ObservedClaimState};
use super::verdict::Findings;

const CHECKER_NAME: &str = "agreement";

pub(super) fn check_same_state_per_revision(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(
        CHECKER_NAME,
        "all observations of one revision show the same state",
    );
    for allocation in input.allocations.iter() {
        check_sightings_between_grant_and_release(&mut notes, allocation);
    }
    let none = Vec::new();
    for (name, held) in input.allocations.by_name() {
        let mut held: Vec<&ObservedAllocation<'_>> = held;
        held.sort_by_key(|allocation| allocation.revisions);
        for pair in held.windows(2) {
            check_successive_allocations(&mut notes, name, pair[0], pair[1]);
        }
        let observed = input.observations.by_name.get(name).unwrap_or(&none);
        notes.count_checked("observations", observed.len());
        for seen in observed {
            let allocation = allocation_spanning_revision(&held, seen.revision);
            if let Some(allocation) =
                allocation.filter(|allocation| observation_contradicts(allocation, seen))
            {
                report_contradicting_observation(&mut notes, allocation, seen);
            }
        }
    }
    let groups = input.allocations_by_overlap_group();
    notes.count_checked("lookups that showed nothing", input.observations.free.len());
    for (block, seen) in &input.observations.free {
        let group = groups.get(&input.overlaps.widest_block_in_group(*block));
        for allocation in group.into_iter().flatten() {
            let (least, most) = allocation.revisions;
            if allocation.block.contains(*block) && (least..=most).contains(&seen.revision) {
                report_contradicting_observation(&mut notes, allocation, seen);
            }
        }
    }
    notes
}

/// Whether the observation denies the allocation. Sightings of another allocation and acknowledged releases are checked
/// separately.
fn observation_contradicts(allocation: &ObservedAllocation<'_>, seen: &ClaimObservation) -> bool {
    match seen.state {
        ObservedClaimState::Holds(_) => false,
        ObservedClaimState::Ended(_) if seen.id.is_some() => false,
        ObservedClaimState::NoAllocation
        | ObservedClaimState::Ended(_)
        | ObservedClaimState::DoesNotHold(_) => seen.rules_out_generation(allocation.generation),
    }
}

/// The allocation that was seen at or around a revision. `held` is sorted by revision.
fn allocation_spanning_revision<'h, 'a>(
    held: &[&'h ObservedAllocation<'a>],
    revision: u64,
) -> Option<&'h ObservedAllocation<'a>> {
    let behind = held.partition_point(|allocation| allocation.revisions.0 <= revision);
    let last = held.get(behind.checked_sub(1)?)?;
    (revision <= last.revisions.1).then_some(*last)
}

fn check_sightings_between_grant_and_release(
    notes: &mut Findings,
    allocation: &ObservedAllocation<'_>,
) {
    let (least, most) = allocation.revisions;
    let who = format!(
        "{} {} (generation {})",
        allocation.name, allocation.block, allocation.generation
    );
    if let Some(given) = allocation
        .creations
        .first()
        .filter(|given| least < given.revision)
    {
        let message = format!(
            "{who} was given at revision {}, and was seen at revision {least}",
            given.revision
        );
        let given = given.answered.evidence_for_operation(given.id);
        notes.report_violation(
            message,
            allocation
                .revision_range_evidence()
                .into_iter()
                .chain([given]),
        );
    }
    if let Some((over, ending)) = allocation
        .earliest_acknowledged_release()
        .filter(|(over, _)| *over <= most)
    {
        let message = format!(
            "{who}: its release was acknowledged at revision {over}, and it was seen at revision {most}"
        );
        let ended = ending.invoked.evidence_for_operation(ending.id);
        notes.report_violation(
            message,
            allocation
                .revision_range_evidence()
                .into_iter()
                .chain([ended]),
        );
    }
}

fn check_successive_allocations(
    notes: &mut Findings,
    name: &str,
    one: &ObservedAllocation<'_>,
    next: &ObservedAllocation<'_>,
) {
    notes.count_checked("consecutive allocations", 1);
    let ((_, last), (first, _)) = (one.revisions, next.revisions);
    if first > last && one.generation < next.generation {
        return;
    }
    let message = format!(
        "{name} was seen to hold {} (generation {}) up to revision {last}, and {} (generation {}) from revision {first} on",
        one.block, one.generation, next.block, next.generation
    );
    let proof = [one, next].map(ObservedAllocation::revision_range_evidence);
    notes.report_violation(message, proof.concat());
}

fn report_contradicting_observation(
    notes: &mut Findings,
    allocation: &ObservedAllocation<'_>,
    seen: &ClaimObservation,
) {
    let (least, most) = allocation.revisions;
    let message = format!(
        "{} was seen to hold {} (generation {}) from revision {least} to {most}, but {}",
        allocation.name,
        allocation.block,
        allocation.generation,
        seen.describe()
    );
    let proof = allocation.revision_range_evidence().into_iter();
    notes.report_violation(message, proof.chain(seen.evidence_lines()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn conflicting_responses_at_one_revision_are_detected() {
        let held = "1-2 claim a p => holds 10.0.0.1/32 7 new @3\n";
        for (bad, expected, good) in [
            // Two reads of one revision.
            (
                "5-6 get a local=0 => nothing @3",
                "but operation 1 says at revision 3 that it holds nothing",
                "5-6 get a local=0 => nothing @2",
            ),
            // One in between.
            (
                "9-10 get a => found 10.0.0.1/32 7 @9\n11-12 get a local=0 => nothing @8",
                "from revision 3 to 9, but operation 2",
                "9-10 get a => found 10.0.0.1/32 7 @9\n11-12 get a local=0 => nothing @10",
            ),
            (
                "9-10 get a => found 10.0.0.1/32 7 @9\n11-12 lookup 10.0.0.1/32 local=0 => nothing @8",
                "but operation 2",
                "9-10 get a => found 10.0.0.1/32 7 @9\n11-12 lookup 10.0.0.1/32 local=0 => nothing @2",
            ),
            // Seen before it was given.
            (
                "5-6 get a local=0 => found 10.0.0.1/32 7 @2",
                "was given at revision 3, and was seen at revision 2",
                "5-6 get a local=0 => found 10.0.0.1/32 7 @3",
            ),
            // An acknowledged release undone.
            (
                "5-6 release a 7 => released 7 @5\n20 claims 1 @6 a=10.0.0.1/32#7",
                "its release was acknowledged at revision 5, and it was seen at revision 6",
                "5-6 release a 7 => released 7 @5\n20 claims 1 @4 a=10.0.0.1/32#7",
            ),
            // Two allocations of one name at a time, and in the wrong order.
            (
                "5-6 claim a p => holds 10.0.0.2/32 8 new @4\n7-8 get a local=0 => found 10.0.0.1/32 7 @4",
                "up to revision 4",
                "5-6 claim a p => holds 10.0.0.2/32 8 new @4\n7-8 get a local=0 => found 10.0.0.1/32 7 @3",
            ),
            (
                "5-6 claim a p => holds 10.0.0.2/32 6 new @4",
                "(generation 6) from revision 4 on",
                "5-6 claim a p => holds 10.0.0.2/32 8 new @4",
            ),
            // A batch shows its end.
            (
                "5-6 batch release a 7 ; claim a p => released 7 ; holds 10.0.0.1/32 8 new @4\n\
                 7-8 get a local=0 => nothing @4",
                "but operation 2",
                "5-6 batch release a 7 ; claim a p => released 7 ; holds 10.0.0.1/32 8 new @4\n\
                 7-8 get a local=0 => found 10.0.0.1/32 8 @4",
            ),
        ] {
            assert_checker_detects(check_same_state_per_revision, held, (bad, expected), good);
        }
    }
}
