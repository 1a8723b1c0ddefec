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
mod answers_fit;
mod digests;
mod final_lists;
mod generations;
mod holding;
mod holdings;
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
mod revisions;
mod search;
#[cfg(test)]
mod testing;
mod verdict;
mod watched;
mod watches;
mod whole_batches;

use std::collections::BTreeMap;

use allocator::prefix::Prefix;

pub use verdict::{Examined, Finding, Kind, Proof, Verdict};

use crate::history::Line;
use holding::Holding;
use holdings::Holdings;
use observations::{Observations, observations};
use orphans::Orphans;
use overlaps::Overlaps;
use parsed_history::{Ask, Operation, ParsedHistory, Part};
use verdict::Notes;
use watched::Watched;

/// Checks one guarantee.
type Checker = fn(&Case<'_>) -> Notes;

/// All of them, in the order in which they are reported.
const CHECKERS: &[Checker] = &[
    linearizable_names::check,
    linearizable_blocks::check,
    no_double_hold::check,
    acknowledged_stays::check,
    no_early_reuse::check,
    generations::check,
    revisions::check,
    agreement::check,
    local_reads::check,
    watches::check,
    whole_batches::check,
    nothing_unasked::check,
    answers_fit::check,
    digests::check,
    final_lists::check,
];

/// Runs all checkers on a history.
pub fn check(lines: &[Line]) -> Verdict {
    let mut verdict = Verdict::default();
    let mut notes = Notes::new("well_formed", "the history is one by its format");
    let story = ParsedHistory::read(lines, &mut notes);
    verdict.add(notes);
    let case = Case::new(&story);
    for checker in CHECKERS {
        verdict.add(checker(&case));
    }
    verdict
}

/// The input of the checkers.
#[derive(Debug)]
struct Case<'a> {
    story: &'a ParsedHistory<'a>,
    holdings: Holdings<'a>,
    orphans: Orphans<'a>,
    watched: Watched<'a>,
    overlaps: Overlaps,
    observations: Observations<'a>,
    /// The indexes of the operations and parts that concern each name.
    parts: BTreeMap<&'a str, Vec<(usize, usize)>>,
}

impl<'a> Case<'a> {
    fn new(story: &'a ParsedHistory<'a>) -> Self {
        let holdings = Holdings::of(story);
        let watched = Watched::of(story);
        let asked = story.parts().filter_map(|(_, part)| match part.ask {
            Ask::Claim { cidr, .. } => cidr,
            Ask::Lookup { block, .. } => Some(block),
            Ask::Release { .. } | Ask::Renew { .. } | Ask::Get { .. } => None,
        });
        let held = holdings.iter().map(|holding| holding.block);
        Self {
            overlaps: Overlaps::of(asked.chain(held)),
            orphans: Orphans::of(story, &holdings, &watched),
            observations: observations(story),
            parts: parts_of_names(story),
            story,
            holdings,
            watched,
        }
    }

    /// The requests about a name, with the operations that they belong to.
    fn parts_of(&self, name: &str) -> impl Iterator<Item = (&Operation<'a>, &Part<'a>)> {
        let places = self.parts.get(name).into_iter().flatten();
        places.map(|(operation, part)| {
            let operation = &self.story.operations[*operation];
            (operation, &operation.parts[*part])
        })
    }

    /// The allocations in each group of overlapping blocks, by generation.
    fn groups(&self) -> BTreeMap<Prefix, Vec<&Holding<'a>>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for holding in self.holdings.iter() {
            let group = self.overlaps.group(holding.block);
            groups.entry(group).or_default().push(holding);
        }
        groups
    }
}

fn parts_of_names<'a>(story: &ParsedHistory<'a>) -> BTreeMap<&'a str, Vec<(usize, usize)>> {
    let mut parts: BTreeMap<&str, Vec<(usize, usize)>> = BTreeMap::new();
    for (operation, one) in story.operations.iter().enumerate() {
        for (part, name) in one.parts.iter().map(|part| part.ask.name()).enumerate() {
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
    fn a_search_without_an_end_is_undecided_and_not_ok() {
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
        let good = testing::history(&format!(
            "{table}80-90 lookup 10.0.0.1/32 => held_by a 7 @27"
        ));
        assert!(check(&good).is_ok());
        let bad = testing::history(&format!("{table}80-90 lookup 10.0.0.1/32 => nothing @2"));
        let verdict = check(&bad);
        assert!(!verdict.is_ok());
        let blocks = verdict
            .checkers
            .iter()
            .find(|one| one.checker == "linearizable_blocks");
        let counts = blocks.map(|one| (one.wrong, one.undecided));
        assert_eq!(counts, Some((0, 1)));
        assert!(
            verdict.not_judged() > 24,
            "the renewals and what was around them"
        );
        let steps = verdict.count("linearizable_blocks", "steps");
        assert!(steps < search::STEPS_MAX + 100, "{steps}");
    }
}
