//! History checker: every allocation was requested by a client.
//!
//! An allocation without an acknowledged claim must match a claim of the same name with unknown outcome, and no request
//! accounts for two allocations.

use super::CheckInput;
use super::verdict::Findings;

const CHECKER_NAME: &str = "nothing_unasked";

pub(super) fn check_allocations_were_requested(input: &CheckInput<'_>) -> Findings {
    let guarantee =
        "every allocation comes from a claim that was acknowledged or whose outcome is unknown";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    notes.count_checked("holdings", input.allocations.by_generation.len());
    notes.count_checked("allocations of unknown claims", input.orphans.windows.len());
    for (generation, window) in &input.orphans.windows {
        let (None, Some(allocation)) = (window, input.allocations.get(*generation)) else {
            continue;
        };
        let message = format!(
            "{} was seen to hold {} (generation {generation}), which no acknowledged or unknown claim explains",
            allocation.name, allocation.block
        );
        notes.report_violation(message, allocation.evidence_lines());
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn allocation_without_claim_request_is_detected() {
        let seen = "5-6 get a => found 10.0.0.1/32 7 @3";
        for (bad, good) in [
            (seen.to_owned(), format!("1- claim a p\n{seen}")),
            (
                format!("1-2 claim a p => failed\n{seen}"),
                format!("1-2 claim a p => unknown\n{seen}"),
            ),
            (
                format!("1-2 batch claim a p ; claim b p => refused pool_exhausted @2\n{seen}"),
                format!("1-2 batch claim a p ; claim b p => unknown\n{seen}"),
            ),
            (
                format!("1- claim a p\n{seen}\n7-8 get a => found 10.0.0.1/32 8 @5"),
                format!("1- claim a p\n2- claim a p\n{seen}\n7-8 get a => found 10.0.0.1/32 8 @5"),
            ),
            (
                "9 claims 1 @3 a=10.0.0.1/32#7".to_owned(),
                "2- claim a p\n9 claims 1 @3 a=10.0.0.1/32#7".to_owned(),
            ),
        ] {
            assert_checker_detects(
                check_allocations_were_requested,
                "",
                (&bad, "a was seen to hold 10.0.0.1/32"),
                &good,
            );
        }
    }
}
