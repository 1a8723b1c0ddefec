//! Applies the network of a table: completes its last octets, and gives the network a pool.

use ipam_types::prefix::Prefix;

use super::ImportTables;
use super::row_addresses::AddressRole;
use super::table::ClassifiedTable;

use crate::grid::{ImportTable, InputRow, TableSource};
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::cut::MappedTable;
use crate::mapping::field::{ColumnMeaning, Field};
use crate::mapping::network::{TableNetwork, is_partial_address};
use crate::mapping::{ColumnMapping, TableMapping};
use crate::text::address::{self, has_address_cell};
use crate::text::sanitize_names::sanitize_name;
use crate::text::status_words::{is_no, is_yes};

/// Writes out the last octets. One outside of the network stays as it is, which stops the import.
pub(super) fn complete_octets(
    grid: &ImportTable,
    mapping: &TableMapping,
    network: TableNetwork,
) -> ImportTable {
    use ColumnMeaning::{Address, First, Gateway, Last, Network, Other, Reserved};
    let (mut completed, mut is_below_other_title) = (grid.with_headings(&grid.headings), false);
    let columns = || {
        mapping
            .columns
            .iter()
            .map(|it| (it.index - grid.first_column, &it.field.meaning))
    };
    let is_partial = |row: usize, at: usize| {
        grid.cells(row)
            .get(at)
            .is_some_and(|it| is_partial_address(it))
    };
    let with_octets: Vec<usize> = columns()
        .filter(|(at, it)| **it == Address && (0..grid.len()).any(|row| is_partial(row, *at)))
        .map(|(at, _)| at)
        .collect();
    for row in 0..grid.len() {
        let InputRow { line, mut cells } = grid.row(row);
        if let Some(title) = TableNetwork::in_section_title(&cells)
            .filter(|_| !with_octets.iter().any(|at| is_partial(row, *at)))
        {
            is_below_other_title = !title.block.overlaps(network.block);
        }
        let has_own = columns().any(|(at, it)| {
            *it == Network && cells.get(at).is_some_and(|it| has_address_cell(&[it]))
        });
        let is_title = cells.iter().filter(|it| !it.is_empty()).count() == 1;
        for (at, meaning) in columns().filter(|_| !has_own && !is_below_other_title) {
            let Some(cell) = cells.get_mut(at) else {
                continue;
            };
            let is_meant = match meaning {
                // `5/6` or `ca. 5` is completed too, so that it is either read or stops the import.
                Address => {
                    is_partial_address(cell)
                        || (with_octets.contains(&at)
                            && !is_title
                            && cell.contains(char::is_numeric)
                            && TableNetwork::in_text(cell).is_none()
                            && address::scan_for_addresses(cell).items.is_empty())
                }
                Gateway if is_yes(cell) => false,
                First | Last | Reserved | Gateway | Other => {
                    is_partial_address(cell) && !is_no(cell)
                }
                _ => false,
            };
            if let Some(full) = is_meant.then(|| network.complete(cell)).flatten() {
                *cell = full;
            }
        }
        completed.push(line, &cells);
    }
    completed
}

/// The table with the one row that `network` and `pool` stand for.
pub(super) fn pool_table(
    MappedTable {
        grid,
        mapping,
        shift,
    }: &MappedTable,
) -> Option<MappedTable> {
    let network = mapping
        .network
        .filter(|_| !mapping.pool.is_empty() && !mapping.is_skipped)?;
    let own = (ColumnMeaning::Network.into(), network.to_string());
    let (fields, cells): (Vec<Field>, Vec<String>) =
        [own].into_iter().chain(mapping.pool.clone()).unzip();
    let mut row = ImportTable::new(
        &grid.file,
        TableSource::Sheet,
        &fields.iter().map(Field::to_string).collect::<Vec<_>>(),
    );
    let line = mapping
        .anchor
        .as_ref()
        .map(|it| it.row)
        .or(mapping.heading_row);
    row.push(
        line.unwrap_or_default().saturating_add_signed(*shift),
        &cells,
    );
    row.input = grid.input;
    let line = mapping.at.as_ref().map_or(0, |it| it.line);
    let columns = fields
        .into_iter()
        .enumerate()
        .map(|(index, field)| ColumnMapping {
            line,
            index,
            field,
            ..ColumnMapping::default()
        });
    let mapping = TableMapping {
        at: mapping.at.clone(),
        space: mapping.space.clone(),
        columns: columns.collect(),
        ..TableMapping::default()
    };
    Some(MappedTable {
        grid: row,
        mapping,
        shift: 0,
    })
}

impl ImportTables {
    /// Completes the last octets that have no network from `--pool`, which exists or has a row.
    pub(crate) fn complete_octets_from_pool(&mut self, name: &str, pools: &ImportPoolIndex) {
        let lacks_network = |table: &ClassifiedTable| {
            let mut hosts = table
                .columns
                .indexes_with(&[ColumnMeaning::Address])
                .map(|at| &table.columns.columns[at].content);
            table.mapping.network.is_none()
                && table.is_hand_written()
                && hosts.any(|it| it.is_majority(it.numbers + it.octet_ranges))
        };
        if !self.tables.iter().any(lacks_network) {
            return;
        }
        let mut blocks: Vec<Prefix> = pools.forced_blocks().collect();
        if blocks.is_empty() {
            let rows = self
                .tables
                .iter()
                .flat_map(|table| (0..table.grid.len()).map(move |row| (table, row)));
            let named = rows.filter(|(table, row)| {
                sanitize_name(table.row_name(*row)).is_some_and(|it| it == name)
            });
            let own =
                named.filter_map(|(table, row)| table.row_addresses(row).spans.first().copied());
            blocks.extend(
                own.filter(|it| it.role == AddressRole::Network)
                    .map(|it| it.span.smallest_enclosing_block()),
            );
        }
        let [block] = blocks[..] else { return };
        for table in self.tables.iter_mut().filter(|it| lacks_network(it)) {
            table.grid = complete_octets(
                &table.grid,
                &table.mapping,
                TableNetwork {
                    block,
                    has_length: false,
                },
            );
        }
    }

    /// Adds each table's network to those without a row.
    pub(super) fn add_table_networks(&mut self) {
        for entries in self.entries.chunk_by(|one, other| one.row == other.row) {
            let entry = entries[0];
            if let Some(network) = self
                .table_of(entry.row)
                .mapping
                .network
                .filter(|it| it.has_length)
            {
                self.rowless_networks
                    .entry((entry.space, network.block))
                    .or_insert(entry.row);
            }
        }
    }
}
