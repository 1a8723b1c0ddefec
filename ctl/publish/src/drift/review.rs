//! Sorts the findings of one run into open warnings, accepted warnings and new notes.

use super::baseline::Baseline;
use crate::warning::{Severity, Warning, Warnings};

/// The findings of one run of an output.
#[derive(Debug)]
pub(crate) struct Review<'a> {
    /// The warnings that are neither corrected nor accepted.
    pub(crate) warnings: Warnings,
    /// The notes that no earlier run has printed.
    pub(crate) notes: Vec<Warning>,
    /// The findings that `--accept` matches.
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

    /// Whether `--accept` matches the finding.
    pub(super) fn is_chosen(&self, warning: &Warning) -> bool {
        self.accept
            .iter()
            .any(|it| warning.to_string().contains(it))
    }

    /// Adds a finding that every run finds again while its cause exists. The baseline keeps its text once it is accepted. A note
    /// counts as accepted once it is printed.
    pub(super) fn report(&mut self, warning: Warning) {
        let text = warning.text.clone();
        if self.is_chosen(&warning) {
            self.accepted.push(warning);
        } else if self.earlier.is_none_or(|it| !it.accepted.contains(&text)) {
            match warning.severity {
                Severity::Warning => return self.warnings.0.push(warning),
                Severity::Note => self.notes.push(warning),
                Severity::Retired => return,
            }
        }
        self.baseline.accepted.insert(text);
    }

    /// Adds the warnings of the `check`. `None` means that it has not run, so that its earlier warnings still hold.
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

    /// Adds the warning about a loss, and returns whether the loss stays open. An accepted loss must leave the baseline.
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
