//! Finds columns of last octets, such as `Host #`, and the network of their table.
//!
//! The other guesses see those cells as addresses of a placeholder network. `resolve` completes them with the real one.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::headings::{column_flag_override, count_non_empty_cells, is_header_row};
use crate::grid::{HEADING_SEARCH_ROWS, InputRow};
use crate::mapping::field::{ColumnMeaning, Field};
use crate::mapping::native_headings::has_export_headings;
use crate::mapping::network::{TableNetwork, is_partial_address, parse_octet};
use crate::mapping::sheet::Sheet;
use crate::mapping::vocabulary::{
    LAST_OCTET_HEADINGS, guess_heading_meaning, known_heading_meaning,
};
use crate::text::address::{self, has_address_cell};
use crate::text::words::{normalize_heading, word_list_contains};

/// The columns of last octets in one sheet.
#[derive(Debug)]
pub(super) struct LastOctetColumns<'a> {
    pub(super) sheet: &'a Sheet,
    pub(super) stated: &'a [(String, String)],
    /// The columns of last octets, keyed by the line of their headings. Each entry applies until the next, so an empty
    /// list marks a table without such columns.
    by_line: BTreeMap<u64, Vec<usize>>,
}

impl<'a> LastOctetColumns<'a> {
    pub(super) fn find(sheet: &'a Sheet, stated: &'a [(String, String)]) -> Self {
        let (rows, mut by_line) = (&sheet.rows, BTreeMap::new());
        let partial = (0..rows.len()).flat_map(|row| {
            (0..)
                .zip(rows.cells(row))
                .filter(|(_, it)| is_partial_address(it))
                .map(move |(column, _)| (column, row))
        });
        let partial: BTreeSet<(usize, usize)> = partial.collect();
        let is_heading = |row: &InputRow| {
            sheet.underlined.contains(&row.line) || is_header_row(&row.cells, stated)
        };
        for at in (0..rows.len()).filter(|at| {
            !partial.is_empty() && !has_address_cell(&rows.cells(*at)) && !sheet.is_paragraph(*at)
        }) {
            let row = rows.row(at);
            // Skip a row that has last octets itself, and the headings of an export. An export has no last octets,
            // whatever its numbers look like.
            if row.cells.iter().any(|it| is_partial_address(it)) || has_export_headings(&row.cells)
            {
                continue;
            }
            let is_candidate = (0..).zip(&row.cells).any(|(column, it)| {
                partial
                    .range((column, at)..=(column, at + HEADING_SEARCH_ROWS))
                    .next()
                    .is_some()
                    && is_heading_of_hosts(it, stated)
            });
            if is_candidate || is_heading(&row) {
                let below = (at + 1..rows.len())
                    .take(HEADING_SEARCH_ROWS)
                    .filter(|at| !sheet.is_paragraph(*at));
                let below = below.map(|at| rows.row(at));
                let below: Vec<_> = below
                    .take_while(|it| {
                        it.cells != row.cells && (has_address_cell(&it.cells) || !is_heading(it))
                    })
                    .collect();
                let mut columns = find_octet_columns(&row.cells, &below, stated);
                // Under the heading `Host`, numbers may be counts of hosts. Take them as last octets only if they are
                // sorted, or if a row above or the sheet's name has a network.
                columns.retain(|it| {
                    normalize_heading(&row.cells[*it]) != "host"
                        || below
                            .iter()
                            .filter_map(|row| parse_octet(row.cells.get(*it)?))
                            .is_sorted()
                        || (0..at).rev().any(|at| {
                            rows.cells(at)
                                .into_iter()
                                .any(|it| TableNetwork::in_text(it).is_some())
                        })
                        || TableNetwork::in_text(&sheet.name).is_some()
                });
                if !columns.is_empty() || is_heading(&row) {
                    by_line.insert(row.line, columns);
                }
            }
        }
        Self {
            sheet,
            stated,
            by_line,
        }
    }

    /// The columns of last octets in a line.
    pub(super) fn columns_in(&self, line: u64) -> &[usize] {
        self.by_line
            .range(..=line)
            .next_back()
            .map_or(&[], |(_, columns)| columns)
    }

    pub(super) fn has_headings_in(&self, line: u64) -> bool {
        self.by_line.get(&line).is_some_and(|it| !it.is_empty())
    }

    pub(super) fn has_octet_in(&self, line: u64) -> bool {
        let cell = |at: &usize| {
            self.sheet
                .rows
                .cells(self.sheet.rows.index_of_line(line))
                .get(*at)
                .copied()
        };
        self.columns_in(line)
            .iter()
            .filter_map(cell)
            .any(is_partial_address)
    }

    /// Returns the sheet's rows as the other guesses should see them: last octets become addresses of a placeholder
    /// network, and their heading becomes `IP address`.
    pub(super) fn rows(&self) -> impl Iterator<Item = InputRow> {
        let placeholder = TableNetwork::in_text("10.0.0.x").expect("it is a network");
        (0..self.sheet.rows.len()).map(move |at| {
            let mut row = self.sheet.rows.row(at);
            for &column in self.columns_in(row.line) {
                let Some(cell) = row.cells.get_mut(column) else {
                    continue;
                };
                if self.has_headings_in(row.line)
                    && column_flag_override(cell, self.stated).is_none()
                {
                    "IP address".clone_into(cell);
                } else if is_partial_address(cell) {
                    *cell = placeholder.complete(cell).unwrap_or_default();
                }
            }
            row
        })
    }

    /// Finds the network in the titles above the headings in `line`, or else in the sheet's name. Rows of another table
    /// do not count as titles.
    pub(super) fn network_above(
        &self,
        line: u64,
        columns: &std::ops::Range<usize>,
        is_first: bool,
    ) -> Option<TableNetwork> {
        let (sheet, mut found) = (self.sheet, Vec::new());
        for at in (0..sheet.rows.index_of_line(line)).rev() {
            let cells = sheet.rows.cells(at);
            let is_alone =
                cells.iter().filter(|it| !it.is_empty()).count() == 1 && !has_address_cell(&cells);
            if !is_first && !is_alone && !sheet.is_paragraph(at) {
                break;
            }
            let networks = (0..)
                .zip(&cells)
                .filter_map(|(at, it)| Some((at, TableNetwork::in_text(it)?)));
            // Tables side by side may each have a title. So if the row has several networks, take only those in this
            // table's columns.
            let is_shared = networks.clone().count() == 1;
            found.extend(
                networks
                    .filter(|(at, _)| is_shared || columns.contains(at))
                    .map(|(_, it)| it),
            );
            if sheet.is_paragraph(at) && cells[0].starts_with('#') {
                break;
            }
        }
        match found[..] {
            [] => TableNetwork::in_text(&sheet.name),
            [nearest, ..] => found
                .iter()
                .all(|it| it.block.contains(nearest.block))
                .then_some(nearest),
        }
    }
}

fn is_heading_of_hosts(heading: &str, stated: &[(String, String)]) -> bool {
    match column_flag_override(heading, stated) {
        Some(field) => field == "cidr",
        None => {
            known_heading_meaning(heading) == Some(ColumnMeaning::Address)
                || word_list_contains(LAST_OCTET_HEADINGS, &normalize_heading(heading))
        }
    }
}

/// Returns the columns that have last octets of hosts. The list is empty if another column has the rows' full
/// addresses.
fn find_octet_columns(
    headings: &[String],
    rows: &[InputRow],
    stated: &[(String, String)],
) -> Vec<usize> {
    let below = |column: usize| {
        let cells = rows.iter().filter_map(move |row| row.cells.get(column));
        cells.filter(|cell| !cell.is_empty())
    };
    let meaning = |column: usize| match column_flag_override(&headings[column], stated) {
        Some(field) => field.parse().ok().map(|it: Field| it.meaning),
        None => known_heading_meaning(&headings[column]),
    };
    let (octets, others): (Vec<usize>, Vec<usize>) = (0..headings.len()).partition(|column| {
        // Ignore rows with a single cell, which may be a title in this column.
        let cells = rows
            .iter()
            .filter(|it| count_non_empty_cells(&it.cells) > 1)
            .filter_map(|it| it.cells.get(*column));
        let others = cells.filter(|it| {
            !it.is_empty() && !is_partial_address(it) && TableNetwork::in_text(it).is_none()
        });
        is_heading_of_hosts(&headings[*column], stated)
            && below(*column).filter(|it| is_partial_address(it)).count() > others.count()
    });
    let Some(count) = octets.first().map(|column| below(*column).count()) else {
        return octets;
    };
    let has_addresses = others.into_iter().any(|column| {
        let addresses =
            below(column).filter(|cell| address::scan_for_addresses(cell).has_only_addresses());
        let distinct = addresses.collect::<HashSet<_>>().len();
        match meaning(column) {
            Some(ColumnMeaning::Address | ColumnMeaning::First | ColumnMeaning::Network) => {
                distinct > 0
            }
            None if guess_heading_meaning(&headings[column]) == ColumnMeaning::Other => {
                distinct * 2 > count
            }
            _ => distinct > 1 && distinct * 2 > count,
        }
    });
    if has_addresses { Vec::new() } else { octets }
}
