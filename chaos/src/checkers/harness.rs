//! Adds the violations that the harness recorded to the verdict, so that a saved history fails as its run did.

use super::verdict::{EvidenceLine, Findings};
use crate::history::{HistoryEvent, HistoryLine};

/// One finding per `violation` line, or `None` if the history has no such line.
pub(super) fn recorded_violations(lines: &[HistoryLine]) -> Option<Findings> {
    let mut recorded = None;
    for (line, number) in lines.iter().zip(1..) {
        let HistoryEvent::Violation { message } = &line.what else {
            continue;
        };
        let notes = recorded.get_or_insert_with(|| {
            Findings::new(
                "harness",
                "the nodes recover in time, and the run is conclusive",
            )
        });
        let evidence = EvidenceLine {
            line: number,
            at_us: line.at_us,
            id: None,
        };
        notes.count_checked("reports", 1);
        notes.report_violation(message.clone(), [evidence]);
    }
    recorded
}

#[cfg(test)]
mod tests {
    use crate::checkers::run_all_checkers;
    use crate::history::read_history;

    #[test]
    fn recorded_violation_fails_the_check() {
        let text = r#"{"at_us":0,"event":"run","format":1,"seed":5,"nodes":[1],"pools":[]}
{"at_us":9,"event":"violation","message":"node 1 exited by itself"}
"#;
        let lines = read_history(text.as_bytes()).expect("the constant is a history");
        assert!(run_all_checkers(&lines[..1]).is_ok());
        let verdict = run_all_checkers(&lines);
        assert_eq!(verdict.failed_checkers(), ["harness"]);
        assert_eq!(
            verdict.findings[0].to_string(),
            "harness: node 1 exited by itself [line 2 at 0.000009 s]"
        );
    }
}
