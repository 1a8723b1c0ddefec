//! Tables in memory, and how the rows of a file divide into them. Every format that is not streamed becomes such tables.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::headings::{self, Start};
use super::step::RowRef;
use super::{address, native_format};
use crate::input::table::Row;

/// Most rows of a sheet. Longer lists need ipamd's own headings.
const ROWS_MAX: usize = 1_000_000;
/// Ends a cell in [`Grid::text`].
const END_OF_CELL: char = '\0';
/// The heading of all cells above the headings, for `--column`.
const TITLE: &str = "title";

/// Where a table comes from, as far as that changes what its rows mean.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin {
    /// People keep it, and may list addresses that nobody uses.
    Sheet,
    /// The rows above the headings that mention an address.
    Title,
    /// The rows of one kind of object in an Infoblox export, such as `network`.
    Infoblox(String),
    /// A list of JSON objects.
    Objects,
    /// A hosts file or a lease file.
    Records,
}

/// A table. All cells share one string, so that a million rows take little more memory than their file.
#[derive(Debug)]
pub(super) struct Grid {
    /// The file, with the sheet or list in it.
    pub(super) file: Arc<str>,
    pub(super) origin: Origin,
    pub(super) headings: Vec<String>,
    text: String,
    /// The line of each row, and where it ends in `text`.
    rows: Vec<(u64, usize)>,
}

impl Grid {
    pub(super) fn new(file: &Arc<str>, origin: Origin, headings: &[impl AsRef<str>]) -> Self {
        Self {
            file: Arc::clone(file),
            origin,
            headings: headings.iter().map(|one| one.as_ref().to_owned()).collect(),
            text: String::new(),
            rows: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, line: u64, cells: &[impl AsRef<str>]) {
        for cell in cells {
            for part in cell.as_ref().split(END_OF_CELL) {
                self.text.push_str(part);
            }
            self.text.push(END_OF_CELL);
        }
        self.rows.push((line, self.text.len()));
    }

    pub(super) fn len(&self) -> usize {
        self.rows.len()
    }

    /// The cells of a row as they were written. They may be fewer or more than the headings.
    pub(super) fn cells(&self, row: usize) -> Vec<&str> {
        let begin = row.checked_sub(1).map_or(0, |before| self.rows[before].1);
        let text = &self.text[begin..self.rows[row].1];
        text.split_terminator(END_OF_CELL).collect()
    }

    pub(super) fn row(&self, row: usize) -> Row {
        Row {
            line: self.rows[row].0,
            cells: self.cells(row).into_iter().map(str::to_owned).collect(),
        }
    }

    pub(super) fn place(&self, row: usize) -> RowRef {
        let mut place = RowRef::new(&self.file, self.rows[row].0);
        if self.origin == Origin::Objects {
            place.unit = "item";
        }
        place
    }

    /// What messages and `--column` call a column.
    pub(super) fn heading(&self, column: usize) -> String {
        match self.headings.get(column) {
            Some(heading) if !heading.is_empty() => heading.clone(),
            _ => format!("column {}", column + 1),
        }
    }
}

/// Divides rows into tables: a new one begins wherever headings appear. Infoblox has a row `header-KIND` for each kind of
/// object, and that cell of every other row names its kind.
pub(super) fn divide(
    file: &Arc<str>,
    start: Option<Start>,
    rows: impl Iterator<Item = io::Result<Row>>,
    stated: &[(String, String)],
) -> io::Result<Vec<Grid>> {
    let mut grids = vec![Grid::new(file, Origin::Title, &[TITLE])];
    let (mut kinds, mut kind_column) = (BTreeMap::new(), 0);
    let (mut current, mut count, mut is_limited) = (0, 0, true);
    for (index, row) in rows.enumerate() {
        let Row { line, cells } = row?;
        let is_header = |cell: &String| {
            cell.get(..7)
                .is_some_and(|it| it.eq_ignore_ascii_case("header-"))
        };
        let header = cells
            .iter()
            .position(is_header)
            .filter(|_| !headings::is_data(&cells));
        kind_column = header.unwrap_or(kind_column);
        let first = cells
            .get(kind_column)
            .map(|cell| cell.trim().to_lowercase());
        let first = first.unwrap_or_default();
        let has_no_headings = start == Some(Start::Data(index));
        if let Some(kind) = header.and(first.strip_prefix("header-")) {
            current = grids.len();
            kinds.insert(kind.to_owned(), current);
            grids.push(Grid::new(file, Origin::Infoblox(kind.to_owned()), &cells));
            continue;
        }
        if current > 0 && cells == grids[current].headings {
            continue;
        }
        if has_no_headings {
            current = grids.len();
            grids.push(Grid::new(file, Origin::Sheet, &[""]));
        } else if (start == Some(Start::Headings(index)) && kinds.is_empty())
            || (current > 0 && !kinds.contains_key(&first) && headings::stand_again(&cells, stated))
        {
            current = grids.len();
            is_limited = !native_format::is_own(&cells);
            grids.push(Grid::new(file, Origin::Sheet, &cells));
            continue;
        }
        if current == 0 && cells.iter().all(|one| address::scan(one).items.is_empty()) {
            continue;
        }
        let mut index = kinds.get(&first).copied().unwrap_or(current);
        if matches!(&grids[index].origin, Origin::Infoblox(kind) if *kind != first) {
            // The headings of another kind would misread it.
            index = 0;
        }
        let grid = &mut grids[index];
        if grid.origin == Origin::Title {
            let width = grid.headings.len().max(cells.len());
            grid.headings.resize(width, TITLE.to_owned());
        } else if grid.headings.iter().all(String::is_empty) {
            let width = grid.headings.len().max(cells.len());
            grid.headings.resize(width, String::new());
        }
        grid.push(line, &cells);
        count += usize::from(is_limited);
        within_limit(count)?;
    }
    grids.retain(|grid| grid.len() > 0);
    Ok(grids)
}

/// Refuses a file with too many rows to hold in memory.
pub(super) fn within_limit(rows: usize) -> io::Result<()> {
    if rows <= ROWS_MAX {
        return Ok(());
    }
    let reason =
        format!("it has more than {ROWS_MAX} rows: split it, or give it the headings of an export");
    Err(io::Error::new(io::ErrorKind::InvalidData, reason))
}
