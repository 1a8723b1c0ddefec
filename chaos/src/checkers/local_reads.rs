//! History checker: a local (non-linearizable) read never returns a revision below the minimum that it requested.

use super::CheckInput;
use super::verdict::Findings;

const CHECKER_NAME: &str = "local_reads";

pub(super) fn check_local_read_revisions(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(
        CHECKER_NAME,
        "a local read is not older than its minimum revision",
    );
    for operation in &input.history.operations {
        let (Some(least), Some((_, revision))) = (
            operation.local_read_min_revision(),
            operation.answer_position_and_revision(),
        ) else {
            continue;
        };
        notes.count_checked("local reads", 1);
        notes.count_checked(
            "local reads with a minimum revision",
            usize::from(least > 0),
        );
        if revision < least {
            let message = format!(
                "{} should have shown revision {least} or later",
                operation.describe()
            );
            notes.report_violation(message, operation.evidence_lines());
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn local_read_below_min_revision_is_detected() {
        for (bad, good) in [
            (
                "1-2 get a local=5 => nothing @4",
                "1-2 get a local=5 => nothing @5",
            ),
            (
                "1-2 lookup 10.0.0.1/32 local=5 => refused allocation_not_found @4",
                "1-2 lookup 10.0.0.1/32 => refused allocation_not_found @4",
            ),
        ] {
            assert_checker_detects(
                check_local_read_revisions,
                "",
                (bad, "should have shown revision 5 or later"),
                good,
            );
        }
    }
}
