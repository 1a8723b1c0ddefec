//! The cells of a table, in memory.

use std::io;
use std::sync::Arc;

use api::plural::counted;
use ipam_types::prefix::Address;

use crate::facts::origin::SourceLine;
use crate::facts::skip_reason::SkipReason;
use crate::text::address::AddressSpan;
use crate::text::words::{heading_has_any_word, is_same_heading};

/// The maximum number of rows in a sheet. Longer lists need ipamd's own headings.
const ROWS_MAX: usize = 1_000_000;
/// The maximum number of cells in a workbook, including the empty cells that pad its rows.
pub(crate) const CELLS_MAX: usize = 5_000_000;
/// The maximum length of a cell. The longest cell that Excel allows has less than 96 KiB.
const CELL_BYTES_MAX: usize = 128 << 10;
/// The maximum length of all cells of a workbook together, and of all cells that a mapping's replacements lengthen.
const TEXT_BYTES_MAX: usize = 64 << 20;
/// Ends a cell in [`ImportTable::text`].
const END_OF_CELL: char = '\0';

/// The number of rows at the top of a table that are searched for its headings, or sampled to guess its layout.
pub(crate) const HEADING_SEARCH_ROWS: usize = 200;

/// A row that is not blank.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InputRow {
    /// The line on which the row starts, counted from 1.
    pub(crate) line: u64,
    /// The row's cells. Unquoted cells are trimmed.
    pub(crate) cells: Vec<String>,
}

impl InputRow {
    /// The error if the row has non-empty cells beyond the last heading. Spreadsheets pad the header row, so such cells were
    /// shifted by an unquoted delimiter.
    pub(crate) fn extra_cells_error(&self, columns: usize) -> Option<String> {
        let beyond = self.cells.get(columns..).unwrap_or_default();
        let has_extra = beyond.iter().any(|cell| !cell.is_empty());
        has_extra.then(|| {
            format!(
                "it has {}, and there are {}: text that contains the delimiter must be in quotes",
                counted(self.cells.len(), "cell"),
                counted(columns, "column")
            )
        })
    }
}

/// The source of a table, where that affects how its rows are interpreted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TableSource {
    /// A sheet that is maintained by hand, and so may list unused addresses.
    Sheet,
    /// The rows outside the tables that mention an address.
    Title,
    /// The rows of one kind of object in an Infoblox export, such as `network`.
    Infoblox(String),
    /// A list of JSON objects.
    Objects,
    /// A hosts file or a lease file.
    HostsOrLeases,
    /// Free text. The cells describe the addresses in [`ImportTable::text_rows`].
    FreeText,
    /// Text that a reader leaves out on purpose, such as routes.
    Ignored,
    /// The cells that the user's mapping leaves out.
    Unmapped,
}

/// An address or range that was found in free text.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TextRow {
    pub(crate) span: AddressSpan,
    pub(crate) skip_reason: Option<SkipReason>,
    /// Set if the address may be an end of a range that was not recognized. It is the address that may be the range's
    /// first, or this address itself if the other end was not found.
    pub(crate) neighbor: Option<Address>,
}

/// A table. All cells share one string, so that a million rows take little more memory than their file.
#[derive(Debug)]
pub(crate) struct ImportTable {
    /// The file's name, including the name of the sheet or list that has the table.
    pub(crate) file: Arc<str>,
    pub(crate) origin: TableSource,
    /// The index of the table's file among the command's files.
    pub(crate) input: usize,
    pub(crate) headings: Vec<String>,
    /// The number of columns to the left of the table in its sheet.
    pub(crate) first_column: usize,
    /// The address or range of each row, if the table was made from free text. Empty for other tables.
    pub(crate) text_rows: Vec<TextRow>,
    text: String,
    /// For each row: its line in the file, and the offset in `text` at which its cells end.
    rows: Vec<(u64, usize)>,
}

impl ImportTable {
    pub(crate) fn new(file: &Arc<str>, origin: TableSource, headings: &[impl AsRef<str>]) -> Self {
        Self {
            file: Arc::clone(file),
            origin,
            headings: headings.iter().map(|one| one.as_ref().to_owned()).collect(),
            input: 0,
            first_column: 0,
            text_rows: Vec::new(),
            text: String::new(),
            rows: Vec::new(),
        }
    }

    /// Returns an empty table with other headings, for the same file and position as this table.
    pub(crate) fn with_headings(&self, headings: &[impl AsRef<str>]) -> Self {
        Self {
            input: self.input,
            first_column: self.first_column,
            ..Self::new(&self.file, self.origin.clone(), headings)
        }
    }

    /// Whether this table and `other` are sections of one list: they are in the same sheet and columns, and have the
    /// same headings.
    pub(crate) fn has_layout_of(&self, other: &Self) -> bool {
        [self, other]
            .iter()
            .all(|it| it.origin == TableSource::Sheet)
            && (&self.file, self.first_column, &self.headings)
                == (&other.file, other.first_column, &other.headings)
            && self.headings.iter().any(|it| !it.is_empty())
    }

    pub(crate) fn has_kea_headings(&self) -> bool {
        self.has_heading_with("validlifetime")
    }

    pub(crate) fn line(&self, row: usize) -> u64 {
        self.rows[row].0
    }

    /// The index of the first row that starts in or below `line`.
    pub(crate) fn index_of_line(&self, line: u64) -> usize {
        self.rows.partition_point(|(own, _)| *own < line)
    }

    pub(crate) fn push(&mut self, line: u64, cells: &[impl AsRef<str>]) {
        for cell in cells {
            for part in cell.as_ref().split(END_OF_CELL) {
                self.text.push_str(part);
            }
            self.text.push(END_OF_CELL);
        }
        self.rows.push((line, self.text.len()));
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    /// The cells of a row as they were written. They may be fewer or more than the headings.
    pub(crate) fn cells(&self, row: usize) -> Vec<&str> {
        let begin = row.checked_sub(1).map_or(0, |before| self.rows[before].1);
        let text = &self.text[begin..self.rows[row].1];
        text.split_terminator(END_OF_CELL).collect()
    }

    pub(crate) fn row(&self, row: usize) -> InputRow {
        InputRow {
            line: self.rows[row].0,
            cells: self.cells(row).into_iter().map(str::to_owned).collect(),
        }
    }

    pub(crate) fn location(&self, row: usize) -> SourceLine {
        let mut location = SourceLine::new(&self.file, self.rows[row].0);
        if self.origin == TableSource::Objects {
            location.unit = "item";
        }
        location
    }

    /// The heading of a column, or its position, such as "column 3", if it has no heading.
    pub(crate) fn heading(&self, column: usize) -> String {
        match self.headings.get(column) {
            Some(heading) if !heading.is_empty() => heading.clone(),
            _ => self.position(column),
        }
    }

    pub(crate) fn position(&self, column: usize) -> String {
        format!("column {}", self.first_column + column + 1)
    }

    /// Whether any heading has one of these words.
    pub(crate) fn has_heading_with(&self, words: &str) -> bool {
        let mut all = self.headings.iter();
        all.any(|heading| heading_has_any_word(heading, words))
    }

    /// The name by which `--column` refers to this column and to no other one of the table.
    pub(crate) fn flag_name(&self, column: usize) -> String {
        let heading = self.heading(column);
        let same = self
            .headings
            .iter()
            .filter(|it| !it.is_empty() && is_same_heading(it, &heading));
        if self.origin == TableSource::Sheet && same.count() > 1 {
            return format!("{heading} ({})", self.position(column));
        }
        heading
    }

    /// The positions of the columns that have cells but no heading.
    pub(crate) fn positions_without_heading(&self) -> impl Iterator<Item = String> {
        let rows: Vec<_> = (0..self.len().min(HEADING_SEARCH_ROWS))
            .map(|row| self.cells(row))
            .collect();
        let is_filled = move |at: usize| {
            rows.iter()
                .any(|row| row.get(at).is_some_and(|it| !it.is_empty()))
        };
        (0..self.headings.len())
            .filter(move |at| self.headings[*at].is_empty() && is_filled(*at))
            .map(|at| self.position(at))
    }
}

/// Counts cells and their text before they are stored, because a small file can repeat a cell any number of times.
#[derive(Debug, Default)]
pub(crate) struct CellBudget {
    cells: usize,
    bytes: usize,
}

impl CellBudget {
    pub(crate) fn add_cells(&mut self, count: usize) -> io::Result<()> {
        self.cells = self.cells.saturating_add(count);
        (self.cells <= CELLS_MAX)
            .then_some(())
            .ok_or_else(too_many_cells_error)
    }

    /// Counts a text of `bytes` bytes that `copies` cells have. Fails if the cell or the total exceeds its limit.
    pub(crate) fn add_text(&mut self, bytes: usize, copies: usize) -> io::Result<()> {
        self.bytes = self.bytes.saturating_add(bytes.saturating_mul(copies));
        if bytes > CELL_BYTES_MAX {
            Err(invalid_file_error("a cell exceeds the limit of 128 KiB"))
        } else if self.bytes > TEXT_BYTES_MAX {
            Err(invalid_file_error(
                "the text of all cells exceeds the limit of 64 MiB",
            ))
        } else {
            Ok(())
        }
    }
}

pub(crate) fn too_many_cells_error() -> io::Error {
    invalid_file_error(
        "the workbook exceeds the limit of 5,000,000 cells, which includes the empty cells before a sheet's last cell: split it, or delete stray cells far from its tables",
    )
}

/// Refuses a file with too many rows to hold in memory.
pub(crate) fn check_row_limit(rows: usize) -> io::Result<()> {
    if rows <= ROWS_MAX {
        return Ok(());
    }
    Err(invalid_file_error(format!(
        "it has more than {ROWS_MAX} rows: split it, or give it the headings of an export"
    )))
}

/// The error for a file whose content cannot be imported.
pub(crate) fn invalid_file_error(reason: impl std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

/// The error for a line that cannot be imported. `what` continues the sentence "line 3".
pub(crate) fn invalid_line_error(line: u64, what: &str) -> io::Error {
    invalid_file_error(format!("line {line} {what}"))
}
