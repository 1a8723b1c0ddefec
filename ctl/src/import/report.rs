//! The result of an import: counts, the first errors, and a file with all rows that were not imported.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use api::plural::counted;
use serde::Serialize;

use super::columns::row;
use super::step::RowRef;
use crate::failure::Failure;
use crate::output::{Column, Row, columns};
use crate::progress::Progress;

/// Messages of one kind that are shown on stderr.
const TOLD_MAX: u64 = 20;
/// Different reasons for skipping rows that are counted.
const REASONS_MAX: usize = 30;

/// The result of a row. A row with several blocks counts once, as the last of these variants that any block has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    /// With the index of the reason.
    Skipped(u8),
    Unchanged,
    Created,
    Different,
    Changed,
    Refused,
}

/// Counts of rows.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub(super) struct Counts {
    pub(super) rows: u64,
    pub(super) created: u64,
    pub(super) unchanged: u64,
    /// It exists with other fields, and was not updated.
    pub(super) different: u64,
    pub(super) changed: u64,
    pub(super) skipped: u64,
    pub(super) refused: u64,
}

impl Row for Counts {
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
pub(super) struct Report {
    outcomes: Vec<Option<Outcome>>,
    reasons: Vec<String>,
    /// Pools and reservations that were created, and have no rows of their own.
    pub(super) implied: (u64, u64),
    /// Skipped rows that were explained one by one.
    explained: u64,
    /// The highest exit code of a row.
    worst: i32,
    told: u64,
    file: Option<BufWriter<File>>,
}

impl Report {
    /// An empty report, with the file of `--report` if one was requested.
    pub(super) fn new(path: Option<&Path>) -> Result<Self, Failure> {
        let file = match path {
            None => None,
            Some(path) => {
                let file = File::create(path).map_err(|source| Failure::Local {
                    what: format!("cannot write {}", path.display()),
                    source,
                })?;
                let mut writer = BufWriter::new(file);
                let titles = ["file", "line", "name", "cidr", "outcome", "code", "detail"];
                writer
                    .write_all(row(titles).as_bytes())
                    .map_err(unwritable)?;
                Some(writer)
            }
        };
        Ok(Self {
            outcomes: Vec::new(),
            reasons: Vec::new(),
            implied: (0, 0),
            explained: 0,
            worst: 0,
            told: 0,
            file,
        })
    }

    /// Counts a row. What it only mentions counts only if it is refused.
    pub(super) fn count(&mut self, place: &RowRef, outcome: Outcome) {
        if place.is_implied && outcome != Outcome::Refused {
            return;
        }
        if self.outcomes.len() <= place.row {
            self.outcomes.resize(place.row + 1, None);
        }
        self.outcomes[place.row] = self.outcomes[place.row].max(Some(outcome));
    }

    pub(super) fn counts(&self) -> Counts {
        let mut counts = Counts::default();
        for outcome in self.outcomes.iter().flatten() {
            counts.rows += 1;
            *match outcome {
                Outcome::Skipped(_) => &mut counts.skipped,
                Outcome::Unchanged => &mut counts.unchanged,
                Outcome::Created => &mut counts.created,
                Outcome::Different => &mut counts.different,
                Outcome::Changed => &mut counts.changed,
                Outcome::Refused => &mut counts.refused,
            } += 1;
        }
        counts
    }

    /// One line for each reason why rows were skipped.
    pub(super) fn reasons(&self) -> Vec<String> {
        let mut counts: BTreeMap<u8, u64> = BTreeMap::new();
        for outcome in &self.outcomes {
            if let Some(Outcome::Skipped(reason)) = outcome {
                *counts.entry(*reason).or_default() += 1;
            }
        }
        let lines = counts.into_iter().map(|(reason, count)| {
            let reason = self.reasons.get(usize::from(reason));
            let reason = reason.map_or("other reasons; --report FILE lists them", String::as_str);
            format!("{} skipped: {reason}", counted(count, "row"))
        });
        lines.collect()
    }

    /// Records a row whose claim exists with other fields.
    pub(super) fn different(
        &mut self,
        place: &RowRef,
        fields: &str,
        progress: &Progress,
    ) -> Result<(), Failure> {
        self.count(place, Outcome::Different);
        self.told += 1;
        if self.told <= TOLD_MAX {
            let at = place.at();
            let text = format!(
                "{at}: {} exists and differs in {fields}; --update changes it",
                place.name
            );
            progress.note(&text);
        }
        self.write(place, "different", "", fields)
    }

    /// Records a row that is intentionally skipped.
    pub(super) fn skipped(
        &mut self,
        place: &RowRef,
        reason: &str,
        detail: Option<&str>,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let known = self.reasons.iter().position(|known| known == reason);
        let index = known.unwrap_or(self.reasons.len());
        if known.is_none() && index < REASONS_MAX {
            self.reasons.push(reason.to_owned());
        }
        self.count(
            place,
            Outcome::Skipped(u8::try_from(index).unwrap_or(u8::MAX)),
        );
        if let Some(detail) = detail {
            self.explained += 1;
            if self.explained <= TOLD_MAX {
                progress.note(&format!("{}: {detail}", place.file));
            } else if self.explained == TOLD_MAX + 1 {
                progress
                    .note("further repeated rows are only counted; --report FILE lists them all");
            }
        }
        self.write(place, "skipped", "", detail.unwrap_or(reason))
    }

    /// A row that was refused.
    pub(super) fn refused(
        &mut self,
        place: &RowRef,
        code: &str,
        detail: &str,
        exit_code: i32,
        progress: &Progress,
    ) -> Result<(), Failure> {
        self.count(place, Outcome::Refused);
        self.worst = self.worst.max(exit_code);
        self.told += 1;
        if self.told <= TOLD_MAX {
            progress.note(&told(place, code, detail));
        } else if self.told == TOLD_MAX + 1 {
            progress.note("further errors are only counted; --report FILE lists them all");
        }
        self.write(place, "refused", code, detail)
    }

    fn write(
        &mut self,
        place: &RowRef,
        outcome: &str,
        code: &str,
        detail: &str,
    ) -> Result<(), Failure> {
        let Some(file) = &mut self.file else {
            return Ok(());
        };
        let line = place.line.to_string();
        let record = [
            &place.file,
            line.as_str(),
            &place.name,
            &place.cidr,
            outcome,
            code,
            detail,
        ];
        file.write_all(row(record).as_bytes()).map_err(unwritable)
    }

    /// Closes the report file. Fails if any row was refused or all were skipped.
    pub(super) fn end(&mut self) -> Result<(), Failure> {
        if let Some(file) = &mut self.file {
            file.flush().map_err(unwritable)?;
        }
        let count = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        let counts = self.counts();
        match counts.refused {
            0 if counts.rows > 0 && counts.skipped == counts.rows && self.implied == (0, 0) => Err(
                Failure::File("nothing was imported: every row was skipped".to_owned()),
            ),
            0 => Ok(()),
            refused => Err(Failure::Several {
                failed: count(refused),
                total: count(counts.rows),
                code: self.worst,
            }),
        }
    }
}

fn told(place: &RowRef, code: &str, detail: &str) -> String {
    let at = place.at();
    let what = match (place.cidr.as_str(), place.name.as_str()) {
        ("", "") => String::new(),
        ("", name) => format!("{name}: "),
        (cidr, name) => format!("{cidr} for {name}: "),
    };
    format!("error: {at}: {what}{detail} ({code})")
}

fn unwritable(source: io::Error) -> Failure {
    Failure::Local {
        what: "cannot write the report".to_owned(),
        source,
    }
}
