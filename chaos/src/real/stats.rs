//! Checks that a fault test was meaningful: it needs faults, enough contention, and few operations with unknown
//! outcome.

use std::collections::BTreeSet;

use super::load::is_contended;
use crate::history::{Line, Stage, What};

/// The percentage of operations with unknown outcome must be below this.
const UNKNOWN_MAX: u64 = 5;
/// The minimum percentage of operations on contended names and blocks.
const CONTENDED_MIN: u64 = 30;

/// The counts that decide whether a run was meaningful.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Stats<'a> {
    operations: u64,
    /// Operations with a known outcome.
    known: u64,
    contended: u64,
    /// Kinds of faults.
    pub(super) faults: BTreeSet<&'a str>,
}

impl<'a> Stats<'a> {
    pub(super) fn of(lines: &'a [Line]) -> Self {
        let mut figures = Self::default();
        for line in lines {
            match &line.what {
                What::Invoke { op, .. } => {
                    figures.operations += 1;
                    figures.contended += u64::from(is_contended(op));
                }
                What::Ok { .. } | What::Fail { .. } => figures.known += 1,
                What::Fault {
                    kind,
                    stage: Stage::Begins | Stage::Happens,
                    ..
                } => drop(figures.faults.insert(kind)),
                _ => {}
            }
        }
        figures
    }

    /// The reasons why the run proves too little, if any.
    pub(super) fn shortcomings(&self) -> Vec<String> {
        let (all, contended) = (self.operations, self.contended);
        let unknown = all - self.known;
        let mut shortcomings = Vec::new();
        if self.faults.is_empty() {
            shortcomings.push("nothing was broken: there was no time for any fault".to_owned());
        }
        if unknown * 100 >= all * UNKNOWN_MAX {
            shortcomings.push(format!(
                "{unknown} of {all} operations are unknown, which is not less than {UNKNOWN_MAX} %"
            ));
        }
        if contended * 100 < all * CONTENDED_MIN {
            shortcomings.push(format!(
                "{contended} of {all} operations are contended, which is less than {CONTENDED_MIN} %"
            ));
        }
        shortcomings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Consistency, Op, Reply};

    fn line(what: What) -> Line {
        Line { at_us: 0, what }
    }

    /// A fault, and so many reads, of which so many are about a contended name, and so many are answered.
    fn history(reads: u64, contended: u64, answered: u64) -> Vec<Line> {
        let invoke = |id| {
            let name = if id < contended { "hot-1" } else { "own-1-1" };
            line(What::Invoke {
                id,
                client: 1,
                node: 1,
                op: Op::Get {
                    name: name.to_owned(),
                    consistency: Consistency::Linearizable,
                },
            })
        };
        let ok = |id| {
            let reply = Reply::Nothing { revision: 1 };
            line(What::Ok { id, reply })
        };
        let fault = line(What::Fault {
            kind: "kill-all".to_owned(),
            nodes: vec![1],
            stage: Stage::Begins,
        });
        std::iter::once(fault)
            .chain((0..reads).map(invoke))
            .chain((0..answered).map(ok))
            .collect()
    }

    #[test]
    fn a_run_with_many_unknown_outcomes_or_little_contention_or_no_fault_shows_too_little() {
        for (lines, shortcomings) in [
            (history(100, 30, 96), 0),
            (history(100, 30, 95), 1),
            (history(100, 29, 96), 1),
            (history(100, 0, 0), 2),
            (history(0, 0, 0), 1),
        ] {
            let figures = Stats::of(&lines);
            assert_eq!(figures.shortcomings().len(), shortcomings, "{figures:?}");
            let calm = Stats::of(&lines[1..]);
            assert_eq!(calm.shortcomings().len(), shortcomings + 1, "{calm:?}");
        }
    }
}
