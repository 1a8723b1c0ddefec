//! Writes the log to standard error, and keeps a loop from logging the same problem in every round.

use std::collections::BTreeSet;
use std::io::Write;

pub(crate) fn log_to_stderr(text: &str) {
    // Ignore a write error, because a closed standard error must not stop the process.
    drop(writeln!(std::io::stderr().lock(), "{text}"));
}

/// The current problems of a loop, remembered so that each is logged once when it appears and not in every round.
#[derive(Debug, Default)]
pub(crate) struct LoggedProblems(BTreeSet<String>);

impl LoggedProblems {
    /// Replaces the current problems, and logs and returns the new ones.
    pub(crate) fn replace_and_return_new(
        &mut self,
        problems: impl IntoIterator<Item = String>,
    ) -> Vec<String> {
        let problems: BTreeSet<String> = problems.into_iter().collect();
        let new: Vec<String> = problems.difference(&self.0).cloned().collect();
        for problem in &new {
            log_to_stderr(&format!("warning: {problem}"));
        }
        if problems.is_empty() && !self.0.is_empty() {
            log_to_stderr("the problems reported above are resolved");
        }
        self.0 = problems;
        new
    }
}
