//! Jepsen-style checkers that verify a recorded history of client operations. Each checker checks one guarantee.
//!
//! `linearizable_names` and `linearizable_blocks` search for a valid order of the operations. The others look for
//! contradictions that no order could explain. Each checker reports how much it examined, so a vacuous result is
//! visible, and each is tested with a faulty history and its corrected twin.
//!
//! Assumptions:
//! 1. An answered operation took effect between its request and its response, as ordered by the lines of the history.
//! 2. An operation with unknown outcome may take effect at any time after its request, or never. Nothing that such an
//!    operation could explain is reported as a violation.
//! 3. Leases and grace periods are measured on the history's clock, from the invocation that started them. They may end
//!    late, never early. Clock drift is not allowed for.
//! 4. A search that exceeds its work limit is reported as undecided, which fails the check.

mod acknowledged_stays;
mod agreement;
mod allocation;
mod allocations;
mod answers_fit;
mod complete_lists;
mod digests;
mod final_lists;
mod generations;
mod harness;
mod keyed;
mod linearizable_blocks;
mod linearizable_names;
mod local_reads;
mod no_double_hold;
mod no_early_reuse;
mod nothing_unasked;
mod observations;
mod orphans;
mod overlaps;
mod parse;
mod parsed_history;
mod renewed_leases_stay;
mod revisions;
mod search;
#[cfg(test)]
mod testing;
mod verdict;
mod watched;
mod watches;
mod whole_batches;

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;

pub use verdict::{CheckerSummary, EvidenceLine, Finding, FindingKind, Verdict};

use crate::history::HistoryLine;
use allocation::ObservedAllocation;
use allocations::ObservedAllocations;
use observations::{ClaimObservationIndex, collect_observations};
use orphans::OrphanAllocations;
use overlaps::OverlapGroups;
use parsed_history::{ParsedHistory, ParsedOperation, ParsedRequest, SubOperation};
use verdict::Findings;
use watched::MergedWatchEvents;

/// Checks one guarantee.
type HistoryChecker = fn(&CheckInput<'_>) -> Findings;

/// All checkers, in reporting order.
const CHECKERS: &[HistoryChecker] = &[
    linearizable_names::check_names_linearizable,
    linearizable_blocks::check_blocks_linearizable,
    no_double_hold::check_no_double_allocation,
    acknowledged_stays::check_acknowledged_claims_persist,
    renewed_leases_stay::check_renewed_leases_stay,
    no_early_reuse::check_no_early_reuse,
    generations::check_generations_increase,
    revisions::check_revision_order,
    agreement::check_same_state_per_revision,
    local_reads::check_local_read_revisions,
    watches::check_watch_streams,
    whole_batches::check_batch_atomicity,
    nothing_unasked::check_allocations_were_requested,
    answers_fit::check_blocks_fit_requests,
    complete_lists::check_listings_are_complete,
    digests::check_node_digests_agree,
    final_lists::check_final_claim_lists,
];

/// Runs all checkers on a history.
pub fn run_all_checkers(lines: &[HistoryLine]) -> Verdict {
    let mut verdict = Verdict::default();
    let mut notes = Findings::new("well_formed", "the history is well-formed");
    let history = ParsedHistory::read(lines, &mut notes);
    verdict.add(notes);
    let input = CheckInput::new(&history);
    for checker in CHECKERS {
        verdict.add(checker(&input));
    }
    if let Some(recorded) = harness::recorded_violations(lines) {
        verdict.add(recorded);
    }
    verdict
}

/// The input of the checkers.
#[derive(Debug)]
struct CheckInput<'a> {
    history: &'a ParsedHistory<'a>,
    allocations: ObservedAllocations<'a>,
    orphans: OrphanAllocations<'a>,
    watch_events: MergedWatchEvents<'a>,
    overlaps: OverlapGroups,
    observations: ClaimObservationIndex<'a>,
    /// The indexes of the operations and parts that concern each name.
    requests_by_name: BTreeMap<&'a str, Vec<(usize, usize)>>,
}

impl<'a> CheckInput<'a> {
    fn new(history: &'a ParsedHistory<'a>) -> Self {
        let allocations = ObservedAllocations::from_history(history);
        let watch_events = MergedWatchEvents::from_history(history);
        let asked = history
            .sub_operations()
            .filter_map(|(_, part)| match part.request {
                ParsedRequest::Claim { cidr, .. } => cidr,
                ParsedRequest::Lookup { block, .. } => Some(block),
                ParsedRequest::Release { .. }
                | ParsedRequest::Renew { .. }
                | ParsedRequest::Get { .. } => None,
            });
        let held = allocations.iter().map(|allocation| allocation.block);
        Self {
            overlaps: OverlapGroups::from_blocks(asked.chain(held)),
            orphans: OrphanAllocations::find(history, &allocations, &watch_events),
            observations: collect_observations(history),
            requests_by_name: index_requests_by_name(history),
            history,
            allocations,
            watch_events,
        }
    }

    /// The requests about a name, with the operations that they belong to.
    fn requests_for_name(
        &self,
        name: &str,
    ) -> impl Iterator<Item = (&ParsedOperation<'a>, &SubOperation<'a>)> {
        let indexes = self.requests_by_name.get(name).into_iter().flatten();
        indexes.map(|(operation, part)| {
            let operation = &self.history.operations[*operation];
            (operation, &operation.sub_operations[*part])
        })
    }

    /// The allocations in each group of overlapping blocks, by generation.
    fn allocations_by_overlap_group(&self) -> BTreeMap<Prefix, Vec<&ObservedAllocation<'a>>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for allocation in self.allocations.iter() {
            let group = self.overlaps.widest_block_in_group(allocation.block);
            groups.entry(group).or_default().push(allocation);
        }
        groups
    }
}

fn index_requests_by_name<'a>(
    history: &ParsedHistory<'a>,
) -> BTreeMap<&'a str, Vec<(usize, usize)>> {
    let mut parts: BTreeMap<&str, Vec<(usize, usize)>> = BTreeMap::new();
    for (operation, one) in history.operations.iter().enumerate() {
        for (part, name) in one
            .sub_operations
            .iter()
            .map(|part| part.request.claim_name())
            .enumerate()
        {
            if let Some(name) = name {
                parts.entry(name).or_default().push((operation, part));
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use super::*;

    #[test]
    fn abandoned_search_makes_verdict_undecided() {
        // Renewals that all overlap can have come in any order, and none of them explains the lookup.
        let mut table = "1-2 claim a p ttl=900 => holds 10.0.0.1/32 7 new @3\n".to_owned();
        for number in 0..24 {
            let (ttl, revision) = (900 + number, 4 + number);
            writeln!(
                table,
                "{}-90 renew a 7 ttl={ttl} => renewed 7 @{revision}",
                10 + number
            )
            .unwrap();
        }
        let good = testing::parse_history_notation(&format!(
            "{table}80-90 lookup 10.0.0.1/32 => held_by a 7 @27"
        ));
        assert!(run_all_checkers(&good).is_ok());
        let bad = testing::parse_history_notation(&format!(
            "{table}80-90 lookup 10.0.0.1/32 => nothing @2"
        ));
        let verdict = run_all_checkers(&bad);
        assert!(!verdict.is_ok());
        let blocks = verdict
            .checkers
            .iter()
            .find(|one| one.checker == "linearizable_blocks");
        let counts = blocks.map(|one| (one.wrong, one.undecided));
        assert_eq!(counts, Some((0, 1)));
        assert!(
            verdict.unchecked_count() > 24,
            "the renewals and what was around them"
        );
        let steps = verdict.count("linearizable_blocks", "steps");
        assert!(steps < search::SEARCH_STEPS_MAX + 100, "{steps}");
    }
}
