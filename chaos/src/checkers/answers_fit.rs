//! History checker: a claim gets what it requested, either its exact block or a block of the right length inside its
//! pool.

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;

use super::CheckInput;
use super::parsed_history::{ParsedHistory, ParsedRequest};
use super::verdict::Findings;

const CHECKER_NAME: &str = "answers_fit";

pub(super) fn check_blocks_fit_requests(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(CHECKER_NAME, "every allocation matches its claim");
    let mut asked: BTreeMap<&str, Vec<(&str, Option<Prefix>)>> = BTreeMap::new();
    for (_, part) in input.history.sub_operations() {
        if let ParsedRequest::Claim {
            name, pool, cidr, ..
        } = part.request
        {
            let requests = asked.entry(name).or_default();
            if !requests.contains(&(pool, cidr)) {
                requests.push((pool, cidr));
            }
        }
    }
    for allocation in input.allocations.iter() {
        // Another checker reports allocations that were never requested.
        let Some(requests) = asked.get(allocation.name) else {
            continue;
        };
        notes.count_checked("holdings", 1);
        if !requests
            .iter()
            .any(|request| block_fits_request(input.history, *request, allocation.block))
        {
            let message = format!(
                "{} holds {} (generation {}), which is not what it asked for",
                allocation.name, allocation.block, allocation.generation
            );
            notes.report_violation(message, allocation.evidence_lines());
        }
    }
    notes
}

fn block_fits_request(
    history: &ParsedHistory<'_>,
    (pool, cidr): (&str, Option<Prefix>),
    block: Prefix,
) -> bool {
    history.pools.get(pool).is_some_and(|pool| match cidr {
        Some(cidr) => cidr == block && pool.contains(block),
        None => pool.fits_default_claim(block),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn block_that_does_not_match_claim_is_detected() {
        for (bad, good) in [
            (
                "1-2 claim a p => holds 10.1.0.1/32 7 new @3",
                "1-2 claim a p => holds 10.0.0.1/32 7 new @3",
            ),
            (
                "1-2 claim a p => holds 10.0.0.4/30 7 new @3",
                "1-2 claim a p cidr=10.0.0.4/30 => holds 10.0.0.4/30 7 new @3",
            ),
            (
                "1-2 claim a p cidr=10.0.0.2/32 => holds 10.0.0.1/32 7 new @3",
                "1-2 claim a p cidr=10.0.0.1/32 => holds 10.0.0.1/32 7 new @3",
            ),
        ] {
            assert_checker_detects(
                check_blocks_fit_requests,
                "",
                (bad, "which is not what it asked for"),
                good,
            );
        }
    }
}
