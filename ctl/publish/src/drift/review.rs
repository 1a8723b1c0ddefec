//! Sorts the findings of one run into open warnings, accepted warnings and new notes.

use super::baseline::Baseline;
use crate::warning::{Severity, Warning, Warnings};

/// The warnings and notes of one run of an output.
#[derive(Debug)]
pub(crate) struct Review<'a> {
    /// The warnings that are neither corrected nor accepted.
    pub(crate) warnings: Warnings,
    /// The notes that no earlier run has printed.
    pub(crate) notes: Vec<Warning>,
    /// The warnings and notes that contain a text given with `--accept`.
    pub(crate) accepted: Vec<Warning>,
    /// The baseline for the next run.
    pub(crate) baseline: Baseline,
    earlier: Option<&'a Baseline>,
    /// The texts of `--accept`.
    accept: &'a [String],
}

impl<'a> Review<'a> {
    pub(super) fn new(earlier: Option<&'a Baseline>, accept: &'a [String]) -> Self {
        Self {
            warnings: Warnings::default(),
            notes: Vec::new(),
            accepted: Vec::new(),
            baseline: Baseline::default(),
            earlier,
            accept,
        }
    }

    /// Whether the warning or note contains a text given with `--accept`.
    pub(super) fn is_chosen(&self, warning: &Warning) -> bool {
        self.accept
            .iter()
            .any(|it| warning.to_string().contains(it))
    }

    /// Adds a warning or note that every run finds again while its cause exists. Once it is accepted, the baseline
    /// keeps its text, so that it is not repeated. A note counts as accepted once it is printed.
    pub(super) fn report(&mut self, warning: Warning) {
        let text = warning.text.clone();
        if self.is_chosen(&warning) {
            self.accepted.push(warning);
        } else if self.earlier.is_none_or(|it| !it.accepted.contains(&text)) {
            match warning.severity {
                Severity::Warning => return self.warnings.0.push(warning),
                Severity::Note => self.notes.push(warning),
            }
        }
        self.baseline.accepted.insert(text);
    }

    /// Adds the warnings that the `check` command has `printed`. `None` means that the check has not run, so its
    /// earlier warnings are added again.
    pub(crate) fn report_check(&mut self, printed: Option<Vec<String>>) {
        let earlier = || self.earlier.map_or_default(|it| it.check_warnings.clone());
        let texts = printed.unwrap_or_else(earlier);
        for text in &texts {
            self.report(Warning {
                at: None,
                text: text.clone(),
                severity: Severity::Warning,
            });
        }
        self.baseline.check_warnings = texts;
    }

    pub(crate) fn report_note(&mut self, text: String) {
        self.report(Warning {
            at: None,
            text,
            severity: Severity::Note,
        });
    }

    /// Adds a warning about a lost record or range. Returns false if `--accept` matches the warning: the caller must
    /// then drop the loss from the baseline.
    pub(crate) fn report_loss(&mut self, text: String) -> bool {
        let warning = Warning {
            at: None,
            text,
            severity: Severity::Warning,
        };
        let is_open = !self.is_chosen(&warning);
        if is_open {
            self.warnings.0.push(warning);
        } else {
            self.accepted.push(warning);
        }
        is_open
    }
}
