//! Helpers that validate the fields of a command and collect all problems into one rejection.

use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use core::fmt::Display;

use crate::record::PoolBlock;
use crate::types::{FieldProblem, LABELS_MAX, Labels, Obstacle, Rejection};

/// Collects all problems of a request, so that one rejection reports them.
#[derive(Default)]
pub(crate) struct FieldProblems(Vec<FieldProblem>);

impl FieldProblems {
    pub(crate) fn add(&mut self, field: &dyn Display, problem: &str, allowed: &dyn Display) {
        self.0.push(FieldProblem {
            field: field.to_string(),
            problem: String::from(problem),
            allowed: allowed.to_string(),
        });
    }

    /// Records a problem if an immutable field would change.
    pub(crate) fn require_unchanged(&mut self, field: &str, same: bool) {
        if !same {
            let allowed = &"absent, or the value that it has";
            self.add(&field, "cannot be changed", allowed);
        }
    }

    pub(crate) fn into_result(self) -> Result<(), Rejection> {
        if self.0.is_empty() {
            Ok(())
        } else {
            Err(Rejection::InvalidField(self.0))
        }
    }
}

/// The rejection for one invalid field.
pub(super) fn invalid_field_rejection(field: &str, problem: &str, allowed: String) -> Rejection {
    Rejection::InvalidField(vec![FieldProblem {
        field: String::from(field),
        problem: String::from(problem),
        allowed,
    }])
}

/// Formats the first few blocks as a list for an error message.
pub(super) fn format_block_list(blocks: &[PoolBlock]) -> String {
    const BLOCKS_SHOWN_MAX: usize = 4;
    let mut texts: Vec<String> = blocks
        .iter()
        .take(BLOCKS_SHOWN_MAX)
        .map(|block| alloc::format!("{}", block.cidr))
        .collect();
    if blocks.len() > BLOCKS_SHOWN_MAX {
        texts.push(String::from("…"));
    }
    texts.join(", ")
}

/// Checks the number of labels and annotations after an edit.
pub(super) fn check_label_counts(labels: &Labels, annotations: &Labels) -> Result<(), Rejection> {
    let mut problems = FieldProblems::default();
    for (field, there) in [("labels", labels), ("annotations", annotations)] {
        let count = there.len();
        if count > LABELS_MAX {
            let problem = format!("it would have {count} entries");
            problems.add(&field, &problem, &format_args!("at most {LABELS_MAX}"));
        }
    }
    problems.into_result()
}

/// Checks that the expected revision, if any, is the current one.
pub(super) fn check_expected_revision(given: Option<u64>, current: u64) -> Result<(), Rejection> {
    match given.filter(|given| *given != current) {
        None => Ok(()),
        Some(given) => Err(Rejection::RevisionMismatch { given, current }),
    }
}

/// Checks a count against its limit.
pub(super) fn count_limit_check(what: &str, count: u64, limit: u64) -> Result<(), Rejection> {
    if count <= limit {
        return Ok(());
    }
    Err(Rejection::TooMany {
        what: String::from(what),
        count,
        limit,
    })
}

/// Takes pairs of a field name and whether that field is equal, and returns the name of the first field that is not.
pub(super) fn first_differing_field(
    fields: impl IntoIterator<Item = (&'static str, bool)>,
) -> Option<&'static str> {
    let mut different = fields.into_iter().filter(|(_, same)| !same);
    different.next().map(|(field, _)| field)
}

/// Builds the rejection for a change of the address plan that is blocked for `reason`, rather than by particular
/// allocations.
pub(super) fn plan_blocked_rejection(reason: String) -> Rejection {
    Rejection::PlanBlocked(Box::new(Obstacle {
        reason,
        holders: Vec::new(),
        alternatives: Vec::new(),
    }))
}
