//! History checker for the lists of claims that the nodes return at the end of a run.
//!
//! Lists at the same revision must be equal. Each must contain every allocation that cannot have ended, and none whose
//! release was acknowledged.

use std::collections::BTreeMap;

use super::CheckInput;
use super::parsed_history::NodeClaimList;
use super::verdict::Findings;

const CHECKER_NAME: &str = "final_lists";

pub(super) fn check_final_claim_lists(input: &CheckInput<'_>) -> Findings {
    let guarantee = "lists of one revision are equal, and have every acknowledged claim and none that was released";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    notes.count_checked("lists", input.history.lists.len());
    let mut first: BTreeMap<u64, &NodeClaimList<'_>> = BTreeMap::new();
    for list in &input.history.lists {
        notes.count_checked("listed claims", list.claims.len());
        let known = *first.entry(list.revision).or_insert(list);
        if let Some(difference) = first_list_difference(known, list) {
            let message = format!(
                "at revision {} nodes {} and {} list different claims: {difference}",
                list.revision, known.node, list.node
            );
            notes.report_violation(message, [known.at.evidence_line(), list.at.evidence_line()]);
        }
        check_list_matches_history(&mut notes, input, list);
    }
    notes
}

/// The first name on which two lists differ.
fn first_list_difference(one: &NodeClaimList<'_>, other: &NodeClaimList<'_>) -> Option<String> {
    let names = one.claims.keys().chain(other.claims.keys());
    let differs = names
        .copied()
        .find(|name| one.claims.get(name) != other.claims.get(name))?;
    let describe = |list: &NodeClaimList<'_>| match list.claims.get(differs) {
        Some((block, generation)) => format!("{block} (generation {generation})"),
        None => "nothing".to_owned(),
    };
    Some(format!(
        "{differs} holds {}, or {}",
        describe(one),
        describe(other)
    ))
}

fn check_list_matches_history(
    notes: &mut Findings,
    input: &CheckInput<'_>,
    list: &NodeClaimList<'_>,
) {
    for allocation in input.allocations.iter() {
        let listed = list.claims.get(allocation.name);
        let is_listed = listed == Some(&(allocation.block, allocation.generation));
        let (least, _) = allocation.revisions;
        let who = || {
            format!(
                "{} {} (generation {})",
                allocation.name, allocation.block, allocation.generation
            )
        };
        let must_be = least <= list.revision && list.at.at_us < allocation.may_end_us;
        notes.count_checked("allocations that must be listed", usize::from(must_be));
        if must_be && !is_listed {
            let message = format!(
                "lost: {} is not in the list of node {} at revision {}, though it was seen at revision {least} and cannot have ended",
                who(),
                list.node,
                list.revision
            );
            notes.report_violation(
                message,
                allocation
                    .evidence_lines()
                    .into_iter()
                    .chain([list.at.evidence_line()]),
            );
        }
        let over = allocation
            .earliest_acknowledged_release()
            .filter(|(over, _)| *over <= list.revision);
        notes.count_checked(
            "allocations that must not be listed",
            usize::from(over.is_some()),
        );
        if let Some((over, ending)) = over.filter(|_| is_listed) {
            let message = format!(
                "{} is in the list of node {} at revision {}, though its release was acknowledged at revision {over}",
                who(),
                list.node,
                list.revision
            );
            let ended = ending.invoked.evidence_for_operation(ending.id);
            notes.report_violation(message, [ended, list.at.evidence_line()]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn final_list_with_missing_or_released_claim_is_detected() {
        let held = "1-2 claim a p => holds 10.0.0.1/32 7 new @3\n";
        for (bad, expected, good) in [
            (
                "9 claims 1 @3",
                "lost: a 10.0.0.1/32",
                "9 claims 1 @3 a=10.0.0.1/32#7",
            ),
            ("9 claims 1 @3", "lost: a", "9 claims 1 @2"),
            ("9 claims 1 @3", "lost: a", "5- release a 7\n9 claims 1 @4"),
            (
                "5-6 release a 7 => released 7 @4\n9 claims 1 @4 a=10.0.0.1/32#7",
                "though its release was acknowledged at revision 4",
                "5-6 release a 7 => released 7 @4\n9 claims 1 @4",
            ),
            (
                "3- claim b p\n4- release b 8\n9 claims 1 @4 a=10.0.0.1/32#7\n9 claims 2 @4 a=10.0.0.1/32#7 b=10.0.0.2/32#8",
                "nodes 1 and 2 list different claims: b holds nothing, or 10.0.0.2/32 (generation 8)",
                "3- claim b p\n4- release b 8\n9 claims 1 @4 a=10.0.0.1/32#7\n9 claims 2 @5 a=10.0.0.1/32#7 b=10.0.0.2/32#8",
            ),
        ] {
            assert_checker_detects(check_final_claim_lists, held, (bad, expected), good);
        }
    }
}
