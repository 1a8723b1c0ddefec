//! Collects messages about rows, so that a cause that many rows share is reported once, with a count.

use std::collections::BTreeMap;

use api::plural::counted;

use super::origin::SourceLine;

/// Maximum number of rows that a message names besides its first row.
const FURTHER_ROWS_SHOWN_MAX: usize = 3;

/// Messages grouped by cause. Each cause has the message about its first row, its first few rows, and the total number
/// of its rows.
#[derive(Debug)]
pub(crate) struct Findings<Cause>(BTreeMap<Cause, (String, Vec<SourceLine>, usize)>);

impl<Cause: Ord> Findings<Cause> {
    pub(crate) fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(crate) fn add(&mut self, cause: Cause, row: SourceLine, text: impl FnOnce() -> String) {
        let (_, rows, count) = self
            .0
            .entry(cause)
            .or_insert_with(|| (text(), Vec::new(), 0));
        *count += 1;
        if rows.len() <= FURTHER_ROWS_SHOWN_MAX {
            rows.push(row);
        }
    }

    pub(crate) fn into_messages(self) -> Vec<String> {
        let messages = self.0.into_values().map(|(text, rows, count)| {
            let first = format!("{}: {text}", rows[0].at());
            if count == 1 {
                return first;
            }
            let mut further: Vec<String> =
                rows[1..].iter().map(|it| it.at_beside(&rows[0])).collect();
            further.extend((count > rows.len()).then(|| "...".to_owned()));
            format!(
                "{first} ({} like it: {})",
                counted(count - 1, "more row"),
                further.join(", ")
            )
        });
        messages.collect()
    }
}
