//! History checker for durability: an allocation that any client saw must last until its release is requested or its
//! lease may have expired.

use std::collections::BTreeMap;

use super::CheckInput;
use super::allocation::{NEVER_US, ObservedAllocation};
use super::observations::ClaimObservation;
use super::verdict::Findings;

const CHECKER_NAME: &str = "acknowledged_stays";

pub(super) fn check_acknowledged_claims_persist(input: &CheckInput<'_>) -> Findings {
    let guarantee = "an acknowledged or observed claim exists until it is released or its lease may have expired";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    let none = Vec::new();
    for (name, held) in input.allocations.by_name() {
        let observed = input.observations.by_name.get(name).unwrap_or(&none);
        notes.count_checked("holdings", held.len());
        notes.count_checked("observations", observed.len());
        for allocation in held {
            let denial = observed.iter().find(|seen| {
                seen.rules_out_generation(allocation.generation)
                    && is_within_known_lifetime(allocation, seen)
            });
            if let Some(denial) = denial {
                report_lost_allocation(&mut notes, allocation, denial);
            }
        }
    }
    let groups = input.allocations_by_overlap_group();
    notes.count_checked("lookups that showed nothing", input.observations.free.len());
    // One finding per allocation, however often it was missed.
    let mut missed: BTreeMap<u64, &ClaimObservation> = BTreeMap::new();
    for (block, seen) in &input.observations.free {
        let group = groups.get(&input.overlaps.widest_block_in_group(*block));
        for allocation in group.into_iter().flatten() {
            if allocation.block.contains(*block) && is_within_known_lifetime(allocation, seen) {
                missed.entry(allocation.generation).or_insert(seen);
            }
        }
    }
    for (generation, seen) in missed {
        if let Some(allocation) = input.allocations.get(generation) {
            report_lost_allocation(&mut notes, allocation, seen);
        }
    }
    notes
}

/// Whether the allocation was seen earlier and cannot have ended yet.
fn is_within_known_lifetime(allocation: &ObservedAllocation<'_>, seen: &ClaimObservation) -> bool {
    let behind = if seen.is_linearizable && seen.invoked > allocation.first_seen_at() {
        true
    } else {
        seen.revision >= allocation.revisions.0
    };
    behind && seen.observed_at.at_us < allocation.may_end_us
}

fn report_lost_allocation(
    notes: &mut Findings,
    allocation: &ObservedAllocation<'_>,
    denial: &ClaimObservation,
) {
    let reason = if allocation.may_end_us == NEVER_US {
        "no release was requested, and it has no lease".to_owned()
    } else {
        format!(
            "it cannot have ended before {:.3} s",
            std::time::Duration::from_micros(allocation.may_end_us).as_secs_f64()
        )
    };
    let message = format!(
        "{} held {} (generation {}), but {}; {reason}",
        allocation.name,
        allocation.block,
        allocation.generation,
        denial.describe()
    );
    let proof = allocation
        .evidence_lines()
        .into_iter()
        .chain(denial.evidence_lines());
    notes.report_violation(message, proof);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn acknowledged_claim_that_disappears_early_is_detected() {
        let held = "1-2 claim a p => holds 10.0.0.1/32 7 new @3\n";
        let leased = "1-2 claim a p ttl=50 => holds 10.0.0.1/32 7 new @3\n";
        let orphan = "0- claim a p\n1-2 get a => found 10.0.0.1/32 7 @3\n";
        for (before, bad, expected, good) in [
            (
                held,
                "5-6 get a => nothing @3",
                "no release was requested, and it has no lease",
                "5- release a 7\n5-6 get a => nothing @4",
            ),
            (
                held,
                "5-6 claim a p => refused pool_exhausted @3",
                "operation 1 says at revision 3 that it holds nothing",
                "1-6 claim a p => refused pool_exhausted @2",
            ),
            (
                held,
                "5-6 get a local=0 => nothing @3",
                "no release was requested",
                "5-6 get a local=0 => nothing @2",
            ),
            (
                orphan,
                "5-6 get a => nothing @3",
                "a held 10.0.0.1/32 (generation 7)",
                "5-6 get a => found 10.0.0.1/32 7 @3",
            ),
            (
                held,
                "5-6 lookup 10.0.0.1/32 => nothing @4",
                "operation 1 says",
                "5-6 lookup 10.0.0.2/32 => nothing @4",
            ),
            (
                leased,
                "5-50 get a => nothing @4",
                "it cannot have ended before 0.051 s",
                "5-51 get a => nothing @4",
            ),
            (
                leased,
                "5 watching 1 3\n40 watched 1 4.0 expired a 10.0.0.1/32 7",
                "a watch or list says at revision 4 that generation 7 is over",
                "5 watching 1 3\n60 watched 1 4.0 expired a 10.0.0.1/32 7",
            ),
            (
                held,
                "5-6 release a 7 => failed\n7-8 claim a p => holds 10.0.0.2/32 8 new @4",
                "operation 2 says at revision 4 that it holds generation 8",
                "5-6 release a 7 => unknown\n7-8 claim a p => holds 10.0.0.2/32 8 new @5",
            ),
            (
                held,
                "5-6 renew a 7 ttl=9 => refused generation_stale @4",
                "does not hold generation 7",
                "5-6 renew a 6 ttl=9 => refused generation_stale @4",
            ),
        ] {
            assert_checker_detects(
                check_acknowledged_claims_persist,
                before,
                (bad, expected),
                good,
            );
        }
    }
}
