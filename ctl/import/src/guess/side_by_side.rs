//! Separates tables that stand side by side in one sheet.
//!
//! A table may end at an empty column, or where a heading repeats. It does end there if both sides have addresses and holders of
//! their own. A second interface or a gateway has no name, so it stays with its row.

use std::collections::HashSet;
use std::ops::Range;

use super::headings::{TableStart, count_known_headings, count_non_empty_cells, find_table_start};
use super::octets::LastOctetColumns;
use super::tables::{FoundTable, TableTitle, split_into_tables};
use crate::grid::{HEADING_SEARCH_ROWS, ImportTable, InputRow, TableSource};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{
    EXTRA_INTERFACE_KEYWORDS, guess_heading_meaning, known_heading_meaning,
};
use crate::text::address::{self, AddressItem};
use crate::text::words::{heading_has_any_word, normalize_heading};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ColumnKind {
    Gap,
    /// Addresses or networks that a table may be about.
    Addresses,
    Name,
    Description,
    UnknownText,
    Other,
}

#[derive(Debug)]
struct Column {
    kind: ColumnKind,
    written: String,
    /// The heading's letters only, so that `IP 2` counts as a repetition of `IP 1`.
    heading: String,
    /// The address, network or range in this column, for each of the table's first rows.
    items: Vec<Option<AddressItem>>,
}

/// Splits each table that consists of several tables side by side.
pub(super) fn separate_tables(
    tables: Vec<FoundTable>,
    octets: &LastOctetColumns<'_>,
) -> Vec<FoundTable> {
    let mut separate = Vec::new();
    for mut table in tables {
        let starts = if table.grid.origin == TableSource::Sheet {
            table_starts(&table.grid)
        } else {
            Vec::new()
        };
        if starts.len() < 2 {
            separate.push(table);
            continue;
        }
        for (start, end) in starts.iter().zip(starts[1..].iter().chain([&usize::MAX])) {
            let mut parts = cut_out(&table, *start..*end, octets);
            if let Some(first) = parts.iter_mut().find(|it| {
                it.heading_line == table.heading_line
                    && it.title.line.is_none()
                    && it.grid.origin == TableSource::Sheet
            }) {
                first.first_line = first.first_line.max(table.first_line);
                first.title = TableTitle {
                    pool: std::mem::take(&mut table.title.pool),
                    ..table.title
                };
            }
            separate.extend(parts);
        }
    }
    separate
}

/// Returns the first column of each of the tables that stand side by side in `grid`.
fn table_starts(grid: &ImportTable) -> Vec<usize> {
    let rows: Vec<_> = (0..grid.len().min(HEADING_SEARCH_ROWS))
        .map(|row| grid.cells(row))
        .collect();
    let columns: Vec<_> = (0..grid.headings.len())
        .map(|at| Column::new(&grid.headings[at], &rows, at))
        .collect();
    let filled: Vec<usize> = (0..columns.len())
        .filter(|at| columns[*at].kind != ColumnKind::Gap)
        .collect();
    let gaps = filled.windows(2).map(|pair| pair[1] - pair[0] - 1);
    // If most columns are followed by one empty column, the cells are merged across two columns. A gap then needs two
    // empty columns to separate tables.
    let spacers = gaps.clone().filter(|gap| *gap == 1).count();
    let gap_min = 1 + usize::from(spacers > 2 && spacers * 2 > filled.len());
    let mut cuts = vec![0];
    for (at, gap) in filled.iter().skip(1).copied().zip(gaps) {
        if gap >= gap_min || columns[at].repeats(&columns[cuts[cuts.len() - 1]..at]) {
            cuts.push(at);
        }
    }
    cuts.push(columns.len());
    let mut starts = vec![0];
    for piece in cuts[1..].windows(2) {
        if are_separate(
            &columns[starts[starts.len() - 1]..piece[0]],
            &columns[piece[0]..piece[1]],
            &columns,
        ) {
            starts.push(piece[0]);
        }
    }
    starts
}

fn are_separate(left: &[Column], right: &[Column], all: &[Column]) -> bool {
    use ColumnKind::{Addresses, Description, Gap, Name, UnknownText};
    let has = |columns: &[Column], kinds: &[ColumnKind]| {
        columns.iter().any(|it| kinds.contains(&it.kind))
    };
    let [Some(one), Some(other)] =
        [left, right].map(|side| side.iter().find(|it| it.kind == Addresses))
    else {
        return false;
    };
    let has_gap = left.last().is_some_and(|it| it.kind == Gap);
    let headings = |side: &[Column]| {
        side.iter()
            .filter(|it| it.kind != Gap)
            .map(|it| it.heading.clone())
            .collect::<Vec<_>>()
    };
    let is_same_layout = headings(left) == headings(right);
    // Across address families, require a heading that repeats exactly. `IPv6 Type` does not repeat `IPv4 Type`: both
    // describe the same host.
    let really_repeats = |it: &Column| {
        (is_same_layout || it.kind == Name)
            && left.iter().any(|earlier| earlier.written == it.written)
    };
    if !has_gap
        && one.families().is_disjoint(&other.families())
        && !right.iter().any(really_repeats)
    {
        return false;
    }
    // A column of hosts and a column of networks belong to one table if each row's network contains that row's host.
    let pairs = one
        .items
        .iter()
        .zip(&other.items)
        .filter_map(|pair| match pair {
            (Some(AddressItem::Network(block)), Some(AddressItem::Host(host, _)))
            | (Some(AddressItem::Host(host, _)), Some(AddressItem::Network(block))) => {
                Some(block.contains_address(*host))
            }
            _ => None,
        });
    let contained: Vec<bool> = pairs.collect();
    if contained.len() * 2
        > one
            .items
            .iter()
            .flatten()
            .count()
            .min(other.items.iter().flatten().count())
    {
        return has_gap && contained.contains(&false);
    }
    if !has(all, &[Name, Description, UnknownText]) {
        return is_same_layout;
    }
    let is_holder = |column: &Column| match column.kind {
        Name => true,
        UnknownText if has_gap && (other.heading.is_empty() || other.repeats(left)) => true,
        Description | UnknownText => !has(left, &[Name]),
        _ => false,
    };
    (has(left, &[Name, Description, UnknownText]) || (has_gap && other.repeats(left)))
        && right
            .iter()
            .any(|it| is_holder(it) && (has_gap || it.repeats(left)))
}

/// Cuts `columns` out of a table, and splits the result into tables again. Their headings may be further down than
/// those of the leftmost table.
fn cut_out(
    table: &FoundTable,
    columns: Range<usize>,
    octets: &LastOctetColumns<'_>,
) -> Vec<FoundTable> {
    let (grid, stated, top) = (
        &table.grid,
        octets.stated,
        table.heading_line.unwrap_or_default(),
    );
    let headings = InputRow {
        line: top,
        cells: grid.headings.clone(),
    };
    let rows = std::iter::once(headings).chain((0..grid.len()).map(|row| grid.row(row)));
    let rows = rows.filter_map(|InputRow { line, cells }| {
        let cells: Vec<String> = cells
            .into_iter()
            .take(columns.end)
            .skip(columns.start)
            .collect();
        cells
            .iter()
            .any(|cell| !cell.is_empty())
            .then_some(InputRow { line, cells })
    });
    let head: Vec<InputRow> = rows.clone().take(HEADING_SEARCH_ROWS).collect();
    let start = match find_table_start(&head, stated) {
        Some(TableStart::Data(_)) if head[0].line == top => Some(TableStart::Headings(0)),
        // Keep the sheet's headings unless the row found further down has known headings. Any other row may be data
        // that lacks an address.
        Some(TableStart::Headings(at))
            if head[0].line == top
                && count_non_empty_cells(&head[0].cells) > 1
                && count_known_headings(&head[at].cells, stated) == 0 =>
        {
            Some(TableStart::Headings(0))
        }
        start => start,
    };
    let mut tables = split_into_tables(octets, start, rows);
    for table in &mut tables {
        (table.grid.first_column, table.columns) = (columns.start, columns.clone());
    }
    tables
}

impl Column {
    fn new(heading: &str, rows: &[Vec<&str>], at: usize) -> Self {
        let cells = rows
            .iter()
            .map(|row| row.get(at).copied().unwrap_or_default());
        let items = cells.clone().map(|cell| {
            let scan = address::scan_for_addresses(cell);
            let item = scan.items.first().filter(|_| scan.has_only_addresses());
            item.copied()
                .filter(|it| !address::is_special_use_address(it.span().first))
        });
        let items: Vec<_> = items.collect();
        let filled = cells.clone().filter(|cell| !cell.is_empty()).count();
        let distinct: HashSet<_> = items.iter().flatten().map(|it| it.span()).collect();
        let has_addresses = !distinct.is_empty() && items.iter().flatten().count() * 2 >= filled;
        let has_words = cells
            .filter(|it| it.contains(char::is_alphabetic) && !address::is_mac(it))
            .count()
            * 2
            > filled;
        let written = normalize_heading(heading);
        let kind = match known_heading_meaning(heading) {
            _ if filled == 0 && heading.is_empty() => ColumnKind::Gap,
            Some(ColumnMeaning::Address | ColumnMeaning::Network | ColumnMeaning::First)
                if has_addresses =>
            {
                ColumnKind::Addresses
            }
            None if has_addresses => {
                let is_own = distinct.len() * 2 >= filled
                    && guess_heading_meaning(heading) == ColumnMeaning::Other
                    && !heading_has_any_word(heading, EXTRA_INTERFACE_KEYWORDS);
                if is_own {
                    ColumnKind::Addresses
                } else {
                    ColumnKind::Other
                }
            }
            Some(ColumnMeaning::Name) if !has_addresses => ColumnKind::Name,
            Some(ColumnMeaning::Label(key)) if key == "device" => ColumnKind::Name,
            Some(ColumnMeaning::Description | ColumnMeaning::Owner) => ColumnKind::Description,
            None if has_words => ColumnKind::UnknownText,
            _ => ColumnKind::Other,
        };
        Self {
            kind,
            heading: written.matches(char::is_alphabetic).collect(),
            written,
            items,
        }
    }

    fn families(&self) -> HashSet<bool> {
        self.items
            .iter()
            .flatten()
            .map(|it| it.span().first.is_ipv4())
            .collect()
    }

    fn repeats(&self, others: &[Self]) -> bool {
        !self.heading.is_empty() && others.iter().any(|it| it.heading == self.heading)
    }
}
