//! History checker: at the same revision, all nodes report the same state digest and the same log index.

use std::collections::BTreeMap;

use super::CheckInput;
use super::parsed_history::NodeDigest;
use super::verdict::Findings;

const CHECKER_NAME: &str = "digests";

pub(super) fn check_node_digests_agree(input: &CheckInput<'_>) -> Findings {
    let mut notes = Findings::new(
        CHECKER_NAME,
        "digests of one revision are equal on all nodes",
    );
    notes.count_checked("digests", input.history.digests.len());
    let mut first: BTreeMap<u64, &NodeDigest<'_>> = BTreeMap::new();
    for shown in &input.history.digests {
        let known = *first.entry(shown.revision).or_insert(shown);
        notes.count_checked("compared", usize::from(known.at != shown.at));
        if (known.digest, known.index) != (shown.digest, shown.index) {
            let message = format!(
                "at revision {} node {} has digest {} (index {}), and node {} has {} (index {})",
                shown.revision,
                known.node,
                known.digest,
                known.index,
                shown.node,
                shown.digest,
                shown.index
            );
            notes.report_violation(
                message,
                [known.at.evidence_line(), shown.at.evidence_line()],
            );
        }
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::assert_checker_detects;

    #[test]
    fn different_digests_at_one_revision_are_detected() {
        let one = "1 digest 1 @5 index=9 ab\n";
        for (bad, good) in [
            ("2 digest 2 @5 index=9 cd", "2 digest 2 @5 index=9 ab"),
            ("2 digest 2 @5 index=8 ab", "2 digest 2 @6 index=10 cd"),
        ] {
            let (bad, good) = (format!("{one}{bad}"), format!("{one}{good}"));
            assert_checker_detects(
                check_node_digests_agree,
                "",
                (&bad, "node 1 has digest ab (index 9)"),
                &good,
            );
        }
    }
}
