//! Checks that a fault test was meaningful: it needs faults, enough contention, and few operations with unknown
//! outcome.

use std::collections::BTreeSet;

use super::load::targets_contended_name_or_block;
use crate::history::{FaultStage, HistoryEvent, HistoryLine};

/// The percentage of operations with unknown outcome must be below this.
const UNKNOWN_OUTCOME_PERCENT_MAX: u64 = 5;
/// The minimum percentage of operations on contended names and blocks.
const CONTENDED_OPS_PERCENT_MIN: u64 = 30;

/// The counts that decide whether a run was meaningful.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RunCoverage<'a> {
    operations: u64,
    /// Operations with a known outcome.
    known_outcomes: u64,
    contended: u64,
    /// The kinds of the faults that had an effect.
    pub(super) faults: BTreeSet<&'a str>,
}

impl<'a> RunCoverage<'a> {
    pub(super) fn from_history(lines: &'a [HistoryLine]) -> Self {
        let mut stats = Self::default();
        for line in lines {
            match &line.what {
                HistoryEvent::Invoke { op, .. } => {
                    stats.operations += 1;
                    stats.contended += u64::from(targets_contended_name_or_block(op));
                }
                HistoryEvent::Ok { .. } | HistoryEvent::Fail { .. } => stats.known_outcomes += 1,
                HistoryEvent::Fault {
                    kind,
                    stage: FaultStage::Ends | FaultStage::Happens,
                    no_effect: false,
                    ..
                } => drop(stats.faults.insert(kind)),
                _ => {}
            }
        }
        stats
    }

    /// The reasons why the run proves too little, if any.
    pub(super) fn reasons_run_is_insufficient(&self) -> Vec<String> {
        let (all, contended) = (self.operations, self.contended);
        let unknown = all - self.known_outcomes;
        let mut shortcomings = Vec::new();
        if self.faults.is_empty() {
            shortcomings.push(
                "nothing was broken: no fault had an effect, or there was no time for one"
                    .to_owned(),
            );
        }
        if unknown * 100 >= all * UNKNOWN_OUTCOME_PERCENT_MAX {
            shortcomings.push(format!(
                "{unknown} of {all} operations are unknown, which is not less than {UNKNOWN_OUTCOME_PERCENT_MAX} %"
            ));
        }
        if contended * 100 < all * CONTENDED_OPS_PERCENT_MIN {
            shortcomings.push(format!(
                "{contended} of {all} operations are contended, which is less than {CONTENDED_OPS_PERCENT_MIN} %"
            ));
        }
        shortcomings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{ClientOp, Consistency, Reply};

    fn history_line_at_time_zero(what: HistoryEvent) -> HistoryLine {
        HistoryLine { at_us: 0, what }
    }

    /// A history with one fault and the given numbers of reads, contended reads and answered reads.
    fn sample_history(reads: u64, contended: u64, answered: u64) -> Vec<HistoryLine> {
        let invoke = |id| {
            let name = if id < contended { "hot-1" } else { "own-1-1" };
            history_line_at_time_zero(HistoryEvent::Invoke {
                id,
                client: 1,
                node: 1,
                op: ClientOp::Get {
                    name: name.to_owned(),
                    consistency: Consistency::Linearizable,
                },
            })
        };
        let ok = |id| {
            let reply = Reply::Nothing { revision: 1 };
            history_line_at_time_zero(HistoryEvent::Ok { id, reply })
        };
        let fault = history_line_at_time_zero(HistoryEvent::Fault {
            kind: "kill-all".to_owned(),
            nodes: vec![1],
            stage: FaultStage::Ends,
            no_effect: false,
        });
        std::iter::once(fault)
            .chain((0..reads).map(invoke))
            .chain((0..answered).map(ok))
            .collect()
    }

    #[test]
    fn fault_without_effect_does_not_make_a_run_conclusive() {
        let mut lines = sample_history(100, 30, 100);
        if let HistoryEvent::Fault { no_effect, .. } = &mut lines[0].what {
            *no_effect = true;
        }
        let reasons = RunCoverage::from_history(&lines).reasons_run_is_insufficient();
        assert!(
            matches!(&reasons[..], [one] if one.starts_with("nothing was broken")),
            "{reasons:?}"
        );
    }

    #[test]
    fn run_needs_known_outcomes_contention_and_a_fault_to_be_conclusive() {
        for (lines, shortcomings) in [
            (sample_history(100, 30, 96), 0),
            (sample_history(100, 30, 95), 1),
            (sample_history(100, 29, 96), 1),
            (sample_history(100, 0, 0), 2),
            (sample_history(0, 0, 0), 1),
        ] {
            let stats = RunCoverage::from_history(&lines);
            assert_eq!(
                stats.reasons_run_is_insufficient().len(),
                shortcomings,
                "{stats:?}"
            );
            let calm = RunCoverage::from_history(&lines[1..]);
            assert_eq!(
                calm.reasons_run_is_insufficient().len(),
                shortcomings + 1,
                "{calm:?}"
            );
        }
    }
}
