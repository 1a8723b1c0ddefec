//! Guesses where the tables of a sheet begin and end.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use super::headings::{
    TableStart, count_non_empty_cells, is_header_row, may_be_unknown_header_row,
};
use crate::grid::{HEADING_SEARCH_ROWS, ImportTable, InputRow, TableSource, check_row_limit};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::native_headings::has_native_headings;
use crate::mapping::vocabulary::known_heading_meaning;
use crate::scanner::{AddressToken, scan_address_tokens};
use crate::text::address::{self, AddressItem, has_address_cell};

/// The heading of all cells above the headings, for `--column`.
const TITLE_CELLS_HEADING: &str = "title";

/// Divides rows into tables: a new one begins wherever headings appear. Infoblox has a row `header-KIND` for each kind of
/// object, and that cell of every other row names its kind.
pub(crate) fn split_into_tables(
    file: &Arc<str>,
    start: Option<TableStart>,
    rows: impl Iterator<Item = io::Result<InputRow>>,
    stated: &[(String, String)],
) -> io::Result<Vec<ImportTable>> {
    let mut grids = vec![ImportTable::new(
        file,
        TableSource::Title,
        &[TITLE_CELLS_HEADING],
    )];
    let (mut kinds, mut kind_column) = (BTreeMap::new(), 0);
    let (mut current, mut count, mut is_limited) = (0, 0, true);
    let mut rows = RowLookahead {
        rows,
        buffered: VecDeque::new(),
    };
    let mut titles = ImportTable::new(file, TableSource::Sheet, &["Subnet", "Name"]);
    let mut last_data_line = 0;
    for index in 0.. {
        let Some(InputRow { line, cells }) = rows.next()? else {
            break;
        };
        let is_data = has_address_cell(&cells);
        let is_after_gap = last_data_line > 0 && line > last_data_line + 1;
        if is_data {
            last_data_line = line;
        }
        let is_header = |cell: &String| {
            cell.get(..7)
                .is_some_and(|it| it.eq_ignore_ascii_case("header-"))
        };
        let header = cells.iter().position(is_header).filter(|_| !is_data);
        kind_column = header.unwrap_or(kind_column);
        let first = cells
            .get(kind_column)
            .map(|cell| cell.trim().to_lowercase());
        let first = first.unwrap_or_default();
        let has_no_headings = start == Some(TableStart::Data(index));
        if let Some(kind) = header.and(first.strip_prefix("header-")) {
            current = grids.len();
            kinds.insert(kind.to_owned(), current);
            grids.push(ImportTable::new(
                file,
                TableSource::Infoblox(kind.to_owned()),
                &cells,
            ));
            continue;
        }
        if current > 0 && cells == grids[current].headings {
            continue;
        }
        if let Some(network) = rows.network_in_title(&cells, current == 0, stated)? {
            titles.push(line, &network);
            continue;
        }
        let may_be_headings = current > 0 && !is_data;
        if has_no_headings {
            current = grids.len();
            grids.push(ImportTable::new(file, TableSource::Sheet, &[""]));
        } else if (start == Some(TableStart::Headings(index)) && kinds.is_empty())
            || (may_be_headings && !kinds.contains_key(&first) && is_header_row(&cells, stated))
            || (may_be_headings
                && kinds.is_empty()
                && may_be_unknown_header_row(&cells)
                && grids[current].is_followed_by_other_table(
                    &cells,
                    rows.peek_address_row()?,
                    is_after_gap,
                ))
        {
            current = grids.len();
            is_limited = !has_native_headings(&cells);
            grids.push(ImportTable::new(file, TableSource::Sheet, &cells));
            continue;
        }
        if current == 0
            && cells
                .iter()
                .all(|one| address::scan_for_addresses(one).items.is_empty())
        {
            continue;
        }
        let mut index = kinds.get(&first).copied().unwrap_or(current);
        if matches!(&grids[index].origin, TableSource::Infoblox(kind) if *kind != first) {
            // The headings of another kind would misread it.
            index = 0;
        }
        let grid = &mut grids[index];
        if grid.origin == TableSource::Title {
            let width = grid.headings.len().max(cells.len());
            grid.headings.resize(width, TITLE_CELLS_HEADING.to_owned());
        } else if grid.headings.iter().all(String::is_empty) {
            let width = grid.headings.len().max(cells.len());
            grid.headings.resize(width, String::new());
        }
        grid.push(line, &cells);
        count += usize::from(is_limited);
        check_row_limit(count)?;
    }
    grids.push(titles);
    grids.retain(|grid| grid.len() > 0);
    Ok(grids)
}

impl ImportTable {
    /// Whether `headings` and the `next` row with addresses belong to another table: its addresses are in other columns.
    fn is_followed_by_other_table(
        &self,
        headings: &[String],
        next: Option<&[String]>,
        is_after_gap: bool,
    ) -> bool {
        // Fewer cells right below headings are the titles of sections.
        if self.len() == 0
            && count_non_empty_cells(headings) < count_non_empty_cells(&self.headings)
        {
            return false;
        }
        // A table without addresses may follow directly, if it repeats a heading.
        let Some(next) = next else {
            return headings
                .iter()
                .zip(&self.headings)
                .any(|(new, old)| new == old && !old.is_empty());
        };
        let had_addresses = |column: usize| {
            let mut rows = (0..self.len()).rev().take(HEADING_SEARCH_ROWS);
            rows.any(|row| {
                self.cells(row)
                    .get(column)
                    .is_some_and(|cell| has_address_cell(&[cell]))
            })
        };
        let mut cells = next.iter().enumerate();
        let known = headings
            .iter()
            .filter_map(|cell| known_heading_meaning(cell));
        is_after_gap
            && (known.count() > 1
                || (headings.len() == next.len() && next.len() != self.headings.len())
                || cells.any(|(column, cell)| {
                    let is_address = has_address_cell(&[cell]);
                    (is_address || cell.parse::<u64>().is_ok())
                        && is_address != had_addresses(column)
                }))
    }

    /// Whether it is a routing table, whose networks are only destinations.
    pub(crate) fn lists_routes(&self) -> bool {
        self.origin == TableSource::Sheet
            && self.has_heading_with("nexthop")
            && self.has_heading_with("dest destination destino ziel zielnetz")
    }
}

/// Rows, with a look at the next one that has an address.
struct RowLookahead<I> {
    rows: I,
    buffered: VecDeque<InputRow>,
}

impl<I: Iterator<Item = io::Result<InputRow>>> RowLookahead<I> {
    fn next(&mut self) -> io::Result<Option<InputRow>> {
        self.buffered
            .pop_front()
            .map(Ok)
            .or_else(|| self.rows.next())
            .transpose()
    }

    /// The network and its name, if a row is the title of the next table of hosts, as phpIPAM's `10.0.0.0/24 - Office` is.
    /// The title of a whole sheet must have just that form: any other may name a network that is not meant as a pool.
    fn network_in_title<'a>(
        &mut self,
        cells: &'a [String],
        is_first: bool,
        stated: &[(String, String)],
    ) -> io::Result<Option<[&'a str; 2]>> {
        let mut filled = cells.iter().filter(|cell| !cell.is_empty());
        let (Some(title), None) = (filled.next(), filled.next()) else {
            return Ok(None);
        };
        let [
            AddressToken {
                item: AddressItem::Network(_),
                start,
                end,
            },
        ] = scan_address_tokens(title)[..]
        else {
            return Ok(None);
        };
        let (before, after) = (&title[..start], &title[end..]);
        let name =
            if start == 0 { after } else { before }.trim_matches([' ', '-', '–', ':', '(', ')']);
        self.peek_address_row()?;
        let is_above_hosts = self.buffered.front().is_some_and(|InputRow { cells, .. }| {
            let mut meanings = cells.iter().map(|it| known_heading_meaning(it));
            is_header_row(cells, stated) && meanings.any(|it| it == Some(ColumnMeaning::Address))
        });
        let is_meant = if is_first {
            start == 0 && after.starts_with(" - ")
        } else {
            !name.is_empty()
        };
        Ok((is_above_hosts && is_meant).then_some([&title[start..end], name]))
    }

    /// The cells of the first row with an address among the next few.
    fn peek_address_row(&mut self) -> io::Result<Option<&[String]>> {
        for row in self.rows.by_ref().take(4 - self.buffered.len()) {
            self.buffered.push_back(row?);
        }
        let mut rows = self.buffered.iter().map(|row| row.cells.as_slice());
        Ok(rows.find(|cells| has_address_cell(cells)))
    }
}
