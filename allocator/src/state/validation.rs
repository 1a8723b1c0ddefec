//! Helpers that validate the fields of a command and collect all problems into one rejection.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use core::fmt::Display;

use crate::record::PoolBlock;
use crate::types::{FieldProblem, LABELS_MAX, Labels, Rejection};

/// Collects all that is wrong, so that one answer tells it.
#[derive(Default)]
pub(crate) struct Problems(Vec<FieldProblem>);

impl Problems {
    pub(crate) fn add(&mut self, field: &dyn Display, problem: &str, allowed: &dyn Display) {
        self.0.push(FieldProblem {
            field: field.to_string(),
            problem: String::from(problem),
            allowed: allowed.to_string(),
        });
    }

    /// A field that cannot change, and whether it stays: it is as it was asked for, or says what is there.
    pub(crate) fn immutable(&mut self, field: &str, same: bool) {
        if !same {
            let allowed = &"absent, or the value that it has";
            self.add(&field, "cannot be changed", allowed);
        }
    }

    pub(crate) fn check(self) -> Result<(), Rejection> {
        if self.0.is_empty() {
            Ok(())
        } else {
            Err(Rejection::InvalidField(self.0))
        }
    }
}

/// One field is wrong.
pub(crate) fn invalid(field: &str, problem: &str, allowed: String) -> Rejection {
    Rejection::InvalidField(vec![FieldProblem {
        field: String::from(field),
        problem: String::from(problem),
        allowed,
    }])
}

/// Blocks as a list for a message: the first few of them.
pub(crate) fn blocks_text(blocks: &[PoolBlock]) -> String {
    const SHOWN: usize = 4;
    let mut texts: Vec<String> = blocks
        .iter()
        .take(SHOWN)
        .map(|block| alloc::format!("{}", block.cidr))
        .collect();
    if blocks.len() > SHOWN {
        texts.push(String::from("…"));
    }
    texts.join(", ")
}

/// There are not too many labels after an edit.
pub(crate) fn labels_check(labels: &Labels, annotations: &Labels) -> Result<(), Rejection> {
    let mut problems = Problems::default();
    for (field, there) in [("labels", labels), ("annotations", annotations)] {
        let count = there.len();
        if count > LABELS_MAX {
            let problem = format!("it would have {count} entries");
            problems.add(&field, &problem, &format_args!("at most {LABELS_MAX}"));
        }
    }
    problems.check()
}

/// A change was meant for the revision that is there.
pub(crate) fn revision_check(given: Option<u64>, current: u64) -> Result<(), Rejection> {
    match given.filter(|given| *given != current) {
        None => Ok(()),
        Some(given) => Err(Rejection::RevisionMismatch { given, current }),
    }
}

/// There are not more than so many.
pub(crate) fn number_check(what: &str, count: u64, limit: u64) -> Result<(), Rejection> {
    if count <= limit {
        return Ok(());
    }
    Err(Rejection::TooMany {
        what: String::from(what),
        count,
        limit,
    })
}

/// The first field that is not the same.
pub(crate) fn difference(
    fields: impl IntoIterator<Item = (&'static str, bool)>,
) -> Option<&'static str> {
    let mut different = fields.into_iter().filter(|(_, same)| !same);
    different.next().map(|(field, _)| field)
}
