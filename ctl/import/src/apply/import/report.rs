//! The result of an import: counts, the first errors, and a file with all rows that were not imported.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use api::plural::counted;
use ctl_core::failure::CliError;
use ctl_core::output::{Column, Row, columns};
use ctl_core::progress::Progress;
use serde::Serialize;

use crate::plan::step::RowRef;
use crate::text::columns::format_csv_row;

/// Maximum number of messages of one kind that are shown on stderr.
const MESSAGES_SHOWN_MAX: u64 = 20;
/// Maximum number of skip reasons that are counted separately. Further reasons are reported as "other reasons".
const SKIP_REASONS_MAX: usize = 30;

/// The result of a row. A row with several blocks counts once, as the last of these variants that any block has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RowOutcome {
    /// The row was skipped. The number is the index of the reason in `ImportReport::reasons`.
    Skipped(u8),
    Unchanged,
    Created,
    Different,
    Changed,
    Refused,
}

/// Counts of rows.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub(crate) struct RowCounts {
    pub(crate) rows: u64,
    pub(crate) created: u64,
    pub(crate) unchanged: u64,
    /// Rows whose claim or pool exists with other fields, and was not updated.
    pub(crate) different: u64,
    pub(crate) changed: u64,
    pub(crate) skipped: u64,
    pub(crate) refused: u64,
}

impl Row for RowCounts {
    const COLUMNS: &'static [Column] = columns!(
        "ROWS" "CREATED" "UNCHANGED" "DIFFERENT" "CHANGED" "SKIPPED" "REFUSED"
    );

    fn name(&self) -> String {
        self.created.to_string()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let counts = [
            self.rows,
            self.created,
            self.unchanged,
            self.different,
            self.changed,
            self.skipped,
            self.refused,
        ];
        counts.map(|count| count.to_string()).into()
    }
}

/// The results of all rows.
#[derive(Debug)]
pub(crate) struct ImportReport {
    outcomes: Vec<Option<RowOutcome>>,
    /// The reasons for which rows were skipped, each with the location of its first row.
    reasons: Vec<(String, String)>,
    /// For each cause of refusals (code and detail): the location of its first row, and the number of further rows.
    refusals: BTreeMap<(String, String), (String, u64)>,
    /// The blocks of the new pools that have no rows of their own.
    pub(crate) implied_pools: Vec<String>,
    /// The number of new reservations for addresses that have no rows of their own.
    pub(crate) implied_reservations: u64,
    /// The number of skipped rows that have an explanation of their own.
    explained_skips: u64,
    /// The highest exit code of any refused row.
    exit_code_max: i32,
    printed_count: u64,
    file: Option<BufWriter<File>>,
}

impl ImportReport {
    /// An empty report, with the file of `--report` if one was requested.
    pub(crate) fn new(path: Option<&Path>) -> Result<Self, CliError> {
        let file = match path {
            None => None,
            Some(path) => {
                let file = File::create(path).map_err(|source| CliError::Local {
                    what: format!("cannot write {}", path.display()),
                    source,
                })?;
                let mut writer = BufWriter::new(file);
                let titles = ["file", "line", "name", "cidr", "outcome", "code", "detail"];
                writer
                    .write_all(format_csv_row(titles).as_bytes())
                    .map_err(report_file_error)?;
                Some(writer)
            }
        };
        Ok(Self {
            outcomes: Vec::new(),
            reasons: Vec::new(),
            refusals: BTreeMap::new(),
            implied_pools: Vec::new(),
            implied_reservations: 0,
            explained_skips: 0,
            exit_code_max: 0,
            printed_count: 0,
            file,
        })
    }

    /// Records the outcome of a row. A pool or reservation that a row only implies counts only if it is refused.
    pub(crate) fn record_outcome(&mut self, location: &RowRef, outcome: RowOutcome) {
        if location.origin.is_implied && outcome != RowOutcome::Refused {
            return;
        }
        if self.outcomes.len() <= location.origin.source.row {
            self.outcomes.resize(location.origin.source.row + 1, None);
        }
        self.outcomes[location.origin.source.row] =
            self.outcomes[location.origin.source.row].max(Some(outcome));
    }

    pub(crate) fn outcome(&self, row: usize) -> Option<RowOutcome> {
        *self.outcomes.get(row)?
    }

    pub(crate) fn counts(&self) -> RowCounts {
        let mut counts = RowCounts::default();
        for outcome in self.outcomes.iter().flatten() {
            counts.rows += 1;
            *match outcome {
                RowOutcome::Skipped(_) => &mut counts.skipped,
                RowOutcome::Unchanged => &mut counts.unchanged,
                RowOutcome::Created => &mut counts.created,
                RowOutcome::Different => &mut counts.different,
                RowOutcome::Changed => &mut counts.changed,
                RowOutcome::Refused => &mut counts.refused,
            } += 1;
        }
        counts
    }

    /// Returns the summary lines: one for each reason why rows were skipped, and one for each error whose repetitions
    /// were not printed.
    pub(crate) fn reason_lines(&self) -> Vec<String> {
        let mut counts: BTreeMap<u8, u64> = BTreeMap::new();
        for outcome in &self.outcomes {
            if let Some(RowOutcome::Skipped(reason)) = outcome {
                *counts.entry(*reason).or_default() += 1;
            }
        }
        let lines = counts.into_iter().map(|(reason, count)| {
            let rows = counted(count, "row");
            match self.reasons.get(usize::from(reason)) {
                Some((reason, at)) if count == 1 => format!("{rows} skipped: {reason} ({at})"),
                Some((reason, at)) => format!("{rows} skipped: {reason} (first: {at})"),
                None => format!("{rows} skipped: other reasons; --report FILE lists them"),
            }
        });
        let repeated = self.refusals.values().filter(|(_, more)| *more > 0);
        let repeated = repeated.map(|(at, more)| {
            format!(
                "{} refused like {at}; --report FILE lists them",
                counted(*more, "more row")
            )
        });
        lines.chain(repeated).collect()
    }

    /// Records a row whose claim exists with other fields.
    pub(crate) fn record_different(
        &mut self,
        location: &RowRef,
        fields: &str,
        progress: &Progress,
    ) -> Result<(), CliError> {
        self.record_outcome(location, RowOutcome::Different);
        self.printed_count += 1;
        if self.printed_count <= MESSAGES_SHOWN_MAX {
            let at = location.at();
            let text = format!(
                "{at}: {} exists and differs in {fields}; --update changes it",
                location.name
            );
            progress.note(&text);
        }
        self.write_report_line(location, "different", "", fields)
    }

    /// Records a row that is intentionally skipped.
    pub(crate) fn record_skipped(
        &mut self,
        location: &RowRef,
        reason: &str,
        detail: Option<&str>,
        progress: &Progress,
    ) -> Result<(), CliError> {
        let known = self.reasons.iter().position(|(known, _)| known == reason);
        let index = known.unwrap_or(self.reasons.len());
        if known.is_none() && index < SKIP_REASONS_MAX {
            self.reasons.push((reason.to_owned(), location.at()));
        }
        self.record_outcome(
            location,
            RowOutcome::Skipped(u8::try_from(index).unwrap_or(u8::MAX)),
        );
        if let Some(detail) = detail {
            self.explained_skips += 1;
            if self.explained_skips <= MESSAGES_SHOWN_MAX {
                progress.note(&format!("{}: {detail}", location.origin.source.file));
            } else if self.explained_skips == MESSAGES_SHOWN_MAX + 1 {
                progress
                    .note("further repeated rows are only counted; --report FILE lists them all");
            }
        }
        self.write_report_line(location, "skipped", "", detail.unwrap_or(reason))
    }

    /// Records a refused row, and prints its error unless an earlier row had the same error.
    pub(crate) fn record_refused(
        &mut self,
        location: &RowRef,
        code: &str,
        detail: &str,
        exit_code: i32,
        progress: &Progress,
    ) -> Result<(), CliError> {
        let is_new_row = self.outcome(location.origin.source.row) != Some(RowOutcome::Refused);
        self.record_outcome(location, RowOutcome::Refused);
        self.exit_code_max = self.exit_code_max.max(exit_code);
        let cause = (code.to_owned(), detail.to_owned());
        if let Some((_, more)) = self.refusals.get_mut(&cause) {
            *more += u64::from(is_new_row);
            return self.write_report_line(location, "refused", code, detail);
        }
        self.printed_count += 1;
        if self.printed_count <= MESSAGES_SHOWN_MAX {
            self.refusals.insert(cause, (location.at(), 0));
            progress.note(&format_refusal(location, code, detail));
        } else if self.printed_count == MESSAGES_SHOWN_MAX + 1 {
            progress.note("further errors are only counted; --report FILE lists them all");
        }
        self.write_report_line(location, "refused", code, detail)
    }

    /// Writes a line of the report file, if there is one.
    pub(crate) fn write_report_line(
        &mut self,
        location: &RowRef,
        outcome: &str,
        code: &str,
        detail: &str,
    ) -> Result<(), CliError> {
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        let line = location.origin.source.line.to_string();
        let record = [
            &location.origin.source.file,
            line.as_str(),
            &location.name,
            &location.cidr,
            outcome,
            code,
            detail,
        ];
        file.write_all(format_csv_row(record).as_bytes())
            .map_err(report_file_error)
    }

    /// Closes the report file. Fails if any row was refused or all were skipped.
    pub(crate) fn finish_and_check_outcomes(&mut self) -> Result<(), CliError> {
        if let Some(file) = &mut self.file {
            file.flush().map_err(report_file_error)?;
        }
        let count = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        let counts = self.counts();
        match counts.refused {
            0 if counts.rows > 0
                && counts.skipped == counts.rows
                && self.implied_pools.is_empty()
                && self.implied_reservations == 0 =>
            {
                Err(CliError::File(
                    "nothing was imported: every row was skipped".to_owned(),
                ))
            }
            0 => Ok(()),
            refused => Err(CliError::Several {
                failed: count(refused),
                total: count(counts.rows),
                code: self.exit_code_max,
            }),
        }
    }
}

fn format_refusal(location: &RowRef, code: &str, detail: &str) -> String {
    let at = location.at();
    let what = match (location.cidr.as_str(), location.name.as_str()) {
        ("", "") => String::new(),
        ("", name) => format!("{name}: "),
        (cidr, name) => format!("{cidr} for {name}: "),
    };
    format!("error: {at}: {what}{detail} ({code})")
}

fn report_file_error(source: io::Error) -> CliError {
    CliError::Local {
        what: "cannot write the report".to_owned(),
        source,
    }
}
