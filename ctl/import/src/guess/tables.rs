//! Guesses where the tables of a sheet begin and end.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::headings::{
    TableStart, count_non_empty_cells, is_header_row, may_be_unknown_header_row,
};
use super::octets::LastOctetColumns;
use crate::grid::{HEADING_SEARCH_ROWS, ImportTable, InputRow, TableSource};
use crate::mapping::cut::{TITLE_CELLS_HEADING, infoblox_header, may_mention_addresses};
use crate::mapping::field::{ColumnMeaning, Field};
use crate::mapping::network::TableNetwork;
use crate::mapping::vocabulary::known_heading_meaning;
use crate::scanner::{AddressToken, scan_address_tokens};
use crate::text::address::{AddressItem, has_address_cell};

/// The number of rows below a heading or a title among which an address is expected.
const LOOKAHEAD_ROWS: usize = 4;

#[derive(Debug)]
pub(crate) struct FoundTable {
    pub(crate) grid: ImportTable,
    pub(super) heading_line: Option<u64>,
    pub(super) first_line: u64,
    pub(super) columns: Range<usize>,
    pub(super) title: TableTitle,
}

/// What the rows above a table say about its network.
#[derive(Debug, Default)]
pub(super) struct TableTitle {
    /// The line of the title, if that row only names the network and so belongs to no table.
    pub(super) line: Option<u64>,
    pub(super) network: Option<TableNetwork>,
    pub(super) pool: Vec<(Field, String)>,
}

/// Divides rows into tables: a new one begins wherever headings appear.
struct TableSplitter<'a> {
    octets: &'a LastOctetColumns<'a>,
    /// The tables so far. The first collects the text outside all tables, and the last is the current table.
    tables: Vec<FoundTable>,
    ahead: VecDeque<InputRow>,
    /// The title that was found for the next table.
    title: Option<TableTitle>,
    /// The index in `tables` for each kind of Infoblox object.
    kinds: BTreeMap<String, usize>,
    kind_column: usize,
    last_data_line: u64,
    is_below_text: bool,
}

pub(super) fn split_into_tables(
    octets: &LastOctetColumns<'_>,
    start: Option<TableStart>,
    mut rows: impl Iterator<Item = InputRow>,
) -> Vec<FoundTable> {
    let mut splitter = TableSplitter {
        octets,
        tables: Vec::new(),
        ahead: VecDeque::new(),
        title: None,
        kinds: BTreeMap::new(),
        kind_column: 0,
        last_data_line: 0,
        is_below_text: false,
    };
    splitter.begin_table(TableSource::Title, &[], None, 1);
    for index in 0.. {
        let missing = LOOKAHEAD_ROWS + 1 - splitter.ahead.len();
        splitter.ahead.extend(rows.by_ref().take(missing));
        let Some(row) = splitter.ahead.pop_front() else {
            break;
        };
        let is_data = has_address_cell(&row.cells);
        let start = start.filter(|(TableStart::Headings(at) | TableStart::Data(at))| *at == index);
        splitter.add_row(&row, is_data, start);
        splitter.is_below_text = !is_data;
        if is_data {
            splitter.last_data_line = row.line;
        }
    }
    splitter
        .tables
        .retain(|it| it.grid.len() > 0 || it.heading_line.is_some());
    splitter.tables
}

impl TableSplitter<'_> {
    fn add_row(&mut self, row: &InputRow, is_data: bool, start: Option<TableStart>) {
        let (InputRow { line, cells }, sheet) = (row, self.octets.sheet);
        if let Some((column, kind)) =
            infoblox_header(cells).filter(|_| !is_data && !sheet.is_markdown())
        {
            self.kind_column = column;
            self.kinds.insert(kind.clone(), self.tables.len());
            return self.begin_table(TableSource::Infoblox(kind), cells, Some(*line), line + 1);
        }
        let is_paragraph = sheet.is_paragraph(sheet.rows.index_of_line(*line));
        if let Some(title) = self
            .title_of_hosts(row)
            .or_else(|| self.title_of_octets(row).filter(|_| !is_paragraph))
        {
            self.title = Some(title);
            return;
        }
        let kind = cells
            .get(self.kind_column)
            .filter(|_| !self.kinds.is_empty());
        let mut table = kind.and_then(|it| self.kinds.get(&it.trim().to_lowercase()).copied());
        let is_underlined = sheet.underlined.contains(line);
        if is_paragraph || table.is_some() {
            table = table.or(Some(0));
        } else if (matches!(start, Some(TableStart::Data(_))) && self.tables.len() == 1)
            || (is_underlined && is_data)
        {
            self.begin_table(TableSource::Sheet, &[], None, *line);
        } else if *cells == self.current().grid.headings
            && !self.is_below_text
            && !is_underlined
            && self.title.is_none()
        {
            // Skip headings that are only repeated, as at the top of a printed page.
            return;
        } else if !is_data
            && (is_underlined
                || (start.is_some() && self.kinds.is_empty())
                || self.are_headings(row))
        {
            return self.begin_table(TableSource::Sheet, cells, Some(*line), line + 1);
        } else if let Some(title_line) = self.title.as_ref().and_then(|it| it.line) {
            let (headings, heading_line) = (
                self.current().grid.headings.clone(),
                self.current().heading_line,
            );
            self.tables.pop_if(|it| {
                it.grid.len() == 0 && it.title.network.is_none() && it.heading_line.is_some()
            });
            self.begin_table(TableSource::Sheet, &headings, heading_line, title_line + 1);
        } else if self.current().grid.origin != TableSource::Sheet {
            // Treat the row as text outside the tables, because the headings of the current Infoblox kind would misread
            // it.
            table = Some(0);
        }
        let table = table.unwrap_or(self.tables.len() - 1);
        let FoundTable {
            grid, heading_line, ..
        } = &mut self.tables[table];
        if table > 0 || may_mention_addresses(cells) {
            if heading_line.is_none() && grid.headings.len() < cells.len() {
                grid.headings.resize(
                    cells.len(),
                    if table == 0 { TITLE_CELLS_HEADING } else { "" }.to_owned(),
                );
            }
            grid.push(*line, cells);
        }
    }

    fn begin_table(
        &mut self,
        origin: TableSource,
        headings: &[String],
        heading_line: Option<u64>,
        first_line: u64,
    ) {
        self.tables.push(FoundTable {
            grid: ImportTable::new(&self.octets.sheet.rows.file, origin, headings),
            heading_line,
            first_line,
            columns: 0..usize::MAX,
            title: self.title.take().unwrap_or_default(),
        });
    }

    fn current(&self) -> &FoundTable {
        &self.tables[self.tables.len() - 1]
    }

    fn next_address_row(&self) -> Option<&[String]> {
        let mut rows = self.ahead.iter().map(|row| row.cells.as_slice());
        rows.find(|cells| has_address_cell(cells))
    }

    /// Whether a row without addresses begins a further table.
    fn are_headings(&self, InputRow { line, cells }: &InputRow) -> bool {
        let grid = &self.current().grid;
        let is_after_gap = self.last_data_line > 0 && *line > self.last_data_line + 1;
        let are_unknown = || {
            self.kinds.is_empty()
                && !self.octets.sheet.is_markdown()
                && may_be_unknown_header_row(cells)
                && grid.is_followed_by_other_table(cells, self.next_address_row(), is_after_gap)
        };
        self.octets.has_headings_in(*line)
            || ((self.tables.len() > 1 || self.title.is_some())
                && (*cells == grid.headings
                    || is_header_row(cells, self.octets.stated)
                    || are_unknown()))
    }

    /// Returns the title if the row has a network and is right above the headings of hosts, as phpIPAM's
    /// `10.0.0.0/24 - Office`. The title of a whole sheet must have exactly that form, because any other title may name
    /// a network that is not meant as a pool.
    fn title_of_hosts(&self, row: &InputRow) -> Option<TableTitle> {
        let (next, current) = (
            self.ahead
                .front()
                .filter(|it| !has_address_cell(&it.cells))?,
            self.current(),
        );
        let (title, column) = TableTitle::of_row(row)?;
        let is_above_hosts = is_header_row(&next.cells, self.octets.stated)
            && next
                .cells
                .iter()
                .any(|it| known_heading_meaning(it) == Some(ColumnMeaning::Address));
        let is_meant = match (
            self.tables.len() == 1,
            count_non_empty_cells(&row.cells) == 1,
        ) {
            (true, true) => row.cells[column]
                .split_once(" - ")
                .is_some_and(|(it, _)| has_address_cell(&[it])),
            (false, true) => !title.pool.is_empty(),
            (true, false) => {
                is_above_hosts
                    && self
                        .octets
                        .rows()
                        .filter(|it| it.cells == next.cells)
                        .nth(1)
                        .is_some()
            }
            (false, false) => {
                (current.grid.len() > 0 || current.title.line.is_some())
                    && !current.grid.has_addresses_in(column)
                    && (next.cells == current.grid.headings || current.title.line.is_some())
            }
        };
        (is_above_hosts && is_meant).then_some(title)
    }

    /// Returns the title if the row lies between rows of last octets, and names the network of the rows below it.
    fn title_of_octets(&self, row: &InputRow) -> Option<TableTitle> {
        let (octets, next) = (self.octets, self.ahead.front()?.line);
        if octets.columns_in(row.line).is_empty()
            || self.tables.len() == 1
            || octets.has_octet_in(row.line)
            || !(octets.has_octet_in(next) || octets.has_headings_in(next))
        {
            return None;
        }
        let network = TableNetwork::in_section_title(&row.cells);
        let count: usize = row
            .cells
            .iter()
            .map(|it| scan_address_tokens(it).len())
            .sum();
        let only_network = TableTitle {
            line: Some(row.line),
            network,
            pool: Vec::new(),
        };
        (network.is_some() && count <= 1)
            .then(|| TableTitle::of_row(row).map_or(only_network, |(title, _)| title))
    }
}

impl TableTitle {
    /// Parses a row whose only address is a network as a title. Returns the title and the network's column.
    fn of_row(InputRow { line, cells }: &InputRow) -> Option<(Self, usize)> {
        let mut tokens = (0..)
            .zip(cells)
            .flat_map(|(at, it)| scan_address_tokens(it).into_iter().map(move |it| (at, it)));
        let (
            Some((
                column,
                AddressToken {
                    item: AddressItem::Network(block),
                    start,
                    end,
                },
            )),
            None,
        ) = (tokens.next(), tokens.next())
        else {
            return None;
        };
        let texts = (0..).zip(cells).map(|(at, cell)| {
            let parts = if at == column {
                [&cell[..start], &cell[end..]]
            } else {
                [cell.as_str(), ""]
            };
            parts
                .map(|it| it.trim_matches([' ', '-', '–', '—', ':', '(', ')', '#', '`', '*']))
                .into_iter()
                .find(|it| !it.is_empty())
        });
        let mut texts = texts.flatten();
        let pool = [
            (
                ColumnMeaning::Name.into(),
                texts.next().unwrap_or_default().to_owned(),
            ),
            (
                ColumnMeaning::Description.into(),
                texts.collect::<Vec<_>>().join(", "),
            ),
        ];
        let title = Self {
            line: Some(*line),
            network: Some(TableNetwork {
                block,
                has_length: true,
            }),
            pool: pool
                .into_iter()
                .filter(|(_, text)| !text.is_empty())
                .collect(),
        };
        Some((title, column))
    }
}

impl ImportTable {
    /// Whether `headings` and the `next` row with addresses begin another table, for example because their addresses
    /// are in other columns than this table's.
    fn is_followed_by_other_table(
        &self,
        headings: &[String],
        next: Option<&[String]>,
        is_after_gap: bool,
    ) -> bool {
        // A row right below the headings that has fewer cells than they do is the title of a section, not a new table.
        if self.len() == 0
            && count_non_empty_cells(headings) < count_non_empty_cells(&self.headings)
        {
            return false;
        }
        // If no row with addresses follows, the row begins a new table only if it repeats one of this table's headings.
        let Some(next) = next else {
            return headings
                .iter()
                .zip(&self.headings)
                .any(|(new, old)| new == old && !old.is_empty());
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
                        && is_address != self.has_addresses_in(column)
                }))
    }

    fn has_addresses_in(&self, column: usize) -> bool {
        let mut rows = (0..self.len()).rev().take(HEADING_SEARCH_ROWS);
        rows.any(|row| {
            self.cells(row)
                .get(column)
                .is_some_and(|cell| has_address_cell(&[cell]))
        })
    }
}
