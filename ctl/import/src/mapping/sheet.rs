//! A whole sheet, before it is cut into tables.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use crate::grid::{ImportTable, TableSource};

/// The number of characters by which a mapping recognizes a row.
const ROW_TEXT_CHARS_MAX: usize = 80;

#[derive(Debug)]
pub(crate) struct Sheet {
    /// The sheet's name in its workbook, or else the name of its file.
    pub(crate) name: String,
    pub(crate) is_in_workbook: bool,
    /// Whether several tabs in a row count as one separator, because they only align the columns.
    pub(crate) merges_tabs: bool,
    /// All rows of the sheet, including heading rows, as a table without headings.
    pub(crate) rows: ImportTable,
    /// The first line of each Markdown table.
    pub(crate) underlined: BTreeSet<u64>,
}

/// For each of some row texts, in lowercase: the lines of the rows that have that text.
#[derive(Debug)]
pub(crate) struct RowsByText(HashMap<String, Vec<u64>>);

impl Sheet {
    pub(crate) fn new(file: &Arc<str>, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            is_in_workbook: false,
            merges_tabs: false,
            rows: ImportTable::new(file, TableSource::Sheet, &[""]),
            underlined: BTreeSet::new(),
        }
    }

    pub(crate) fn is_markdown(&self) -> bool {
        !self.underlined.is_empty()
    }

    /// Whether a row is Markdown outside the tables.
    pub(crate) fn is_paragraph(&self, row: usize) -> bool {
        self.is_markdown() && self.rows.cells(row).len() == 1
    }

    pub(crate) fn row_text(&self, row: usize) -> String {
        let cells = self
            .rows
            .cells(row)
            .into_iter()
            .map(str::trim)
            .filter(|it| !it.is_empty());
        cells
            .collect::<Vec<_>>()
            .join(" | ")
            .chars()
            .take(ROW_TEXT_CHARS_MAX)
            .collect()
    }

    pub(crate) fn find_rows<'a>(&self, texts: impl Iterator<Item = &'a String>) -> RowsByText {
        let mut found: HashMap<_, _> = texts.map(|it| (it.to_lowercase(), Vec::new())).collect();
        for row in 0..self.rows.len() {
            if let Some(lines) = found.get_mut(&self.row_text(row).to_lowercase()) {
                lines.push(self.rows.line(row));
            }
        }
        RowsByText(found)
    }
}

impl RowsByText {
    pub(crate) fn lines(&self, text: &str) -> &[u64] {
        self.0.get(&text.to_lowercase()).map_or(&[], Vec::as_slice)
    }
}
