//! Collects the operations on one key for the linearizability search, and turns the search's result into a finding.

use std::rc::Rc;

use super::CheckInput;
use super::orphans::EffectWindow;
use super::parsed_history::ParsedOperation;
use super::search::{
    LinearizationReport, SearchResult, SequentialModel, TimedOperation, search_linearization,
};
use super::verdict::Findings;

/// The number of operations that a finding shows before the one that cannot be linearized.
const CONTEXT_OPERATIONS_MAX: usize = 6;

#[derive(Debug)]
pub(super) struct KeyOperations<M: SequentialModel>(Vec<TimedOperation<M>>);

impl<M: SequentialModel> Default for KeyOperations<M> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<M: SequentialModel> KeyOperations<M> {
    /// Adds an answered operation, which is built from the time of its response.
    pub(super) fn add_answered(
        &mut self,
        index: usize,
        operation: &ParsedOperation<'_>,
        op: impl FnOnce(u64) -> M::Op,
    ) {
        if let Some((at, _)) = operation.answer_position_and_revision() {
            self.0.push(TimedOperation {
                from: operation.invoked.line,
                to: at.line,
                is_inferred: false,
                operation: Some(index),
                op: Rc::new(op(at.at_us)),
            });
        }
    }

    /// Adds an operation that was not answered, but must have taken effect between these lines.
    pub(super) fn add_unanswered_with_window(
        &mut self,
        window: EffectWindow,
        op: impl FnOnce(u64) -> M::Op,
    ) {
        self.0.push(TimedOperation {
            from: window.from.line,
            to: window.to.line,
            is_inferred: true,
            operation: None,
            op: Rc::new(op(window.to.at_us)),
        });
    }
}

/// Runs the search for the key, and records the result.
pub(super) fn check_key_linearizable<M: SequentialModel>(
    notes: &mut Findings,
    input: &CheckInput<'_>,
    what: &str,
    tasks: KeyOperations<M>,
) {
    let mut tasks = tasks.0;
    let LinearizationReport {
        result,
        steps,
        searches,
    } = search_linearization(&mut tasks);
    notes.count_checked("operations", tasks.len());
    notes.count_checked("searches", searches);
    notes.count_checked("steps", usize::try_from(steps).unwrap_or(usize::MAX));
    let operation =
        |task: &TimedOperation<M>| task.operation.map(|index| &input.history.operations[index]);
    match result {
        SearchResult::Linearizable => {}
        SearchResult::Contradiction { culprit } => {
            let last = &tasks[culprit];
            let describe = match operation(last) {
                Some(operation) => operation.describe(),
                None => format!(
                    "generation {}, which a claim of unknown outcome was given,",
                    M::highest_issued_generation(&last.op)
                ),
            };
            let message = format!("{what} is inconsistent: {describe} cannot be linearized");
            let around = (0..tasks.len())
                .filter(|index| *index != culprit && tasks[*index].from <= last.to)
                .rev()
                .take(CONTEXT_OPERATIONS_MAX);
            let shown = around
                .chain([culprit])
                .filter_map(|index| operation(&tasks[index]));
            notes.report_violation(message, shown.flat_map(ParsedOperation::evidence_lines));
        }
        SearchResult::Undecided { first, last } => {
            let left = last - first + 1;
            notes.count_unchecked(left);
            let message = format!(
                "{what}: the search for an order of {left} operations was abandoned after {steps} steps"
            );
            let ends = [first, last]
                .into_iter()
                .filter_map(|index| operation(&tasks[index]));
            notes.report_undecided(message, ends.flat_map(ParsedOperation::evidence_lines));
        }
    }
}
