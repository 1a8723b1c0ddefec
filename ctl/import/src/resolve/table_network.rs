//! Applies the network of a table: completes its last octets, and gives the network a pool.

use crate::grid::{ImportTable, InputRow, TableSource};
use crate::mapping::cut::MappedTable;
use crate::mapping::field::{ColumnMeaning, Field};
use crate::mapping::network::{TableNetwork, is_partial_address};
use crate::mapping::{ColumnMapping, TableMapping};
use crate::text::address::{self, has_address_cell};
use crate::text::status_words::{is_no, is_yes};

/// Returns the grid with each last octet written as a full address. An octet outside the network stays as it is, and later stops
/// the import.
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
                // Also complete an irregular cell such as `5/6` or `ca. 5`, so that it is either read or stops the
                // import.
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

/// Turns the keys `network` and `pool` of a mapping into a table with one row, so that they are read like any network's row.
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
