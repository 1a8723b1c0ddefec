//! In a recovery, chooses the space for each row that names no space.
//!
//! The meaning of a cell depends on its pool. If the row were read in a space without that pool, a claimed block would
//! count as a new network, and an address in a text would be skipped. The plan refuses the rows that fit several
//! spaces.

use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::entries::{AddressEntry, Entries};
use super::row_addresses::AddressRole;
use super::tables::ImportTables;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::ColumnMeaning;

/// Moves each row that names no space to the space of its pool. Returns whether a row has moved, so that the rows have to be read
/// again.
pub(super) fn choose_row_spaces(entries: &mut Entries, pools: &ImportPoolIndex) -> bool {
    if !pools.searches_all_spaces() {
        return false;
    }
    let firsts = entries.all.iter().filter(|it| !it.is_secondary);
    let moved: Vec<(u32, &Name)> = firsts
        .filter_map(|entry| {
            Some((
                entry.row,
                other_space_of_row(&entries.tables, entry, pools)?,
            ))
        })
        .collect();
    for (row, space) in moved {
        let index = entries.tables.add_space(space);
        entries.tables.chosen_spaces.insert(row, index);
    }
    !entries.tables.chosen_spaces.is_empty()
}

/// Whether the plan has to find the space of an entry. A gateway or a mention stays in the space of its row.
pub(super) fn may_be_in_any_space(tables: &ImportTables, entry: &AddressEntry) -> bool {
    let is_own_reservation = entry.role == AddressRole::Reserved && !entry.is_secondary;
    (is_own_reservation || !entry.role.is_implied_reservation())
        && !names_space(tables, entry.row)
        && native_cell(tables, entry.row, "pool").is_none()
}

pub(super) fn names_space(tables: &ImportTables, row: u32) -> bool {
    tables.table_of(row).mapping.space.is_some() || tables.cells_of(row).has(&ColumnMeaning::Space)
}

/// Returns the space of a row's pool, which is the pool that the row names or else a pool that contains its first
/// entry. Returns `None` if the row stays in the default space.
fn other_space_of_row<'p>(
    tables: &ImportTables,
    entry: &AddressEntry,
    pools: &'p ImportPoolIndex,
) -> Option<&'p Name> {
    let native = tables.table_of(entry.row).native.as_ref();
    if names_space(tables, entry.row)
        || native.is_some_and(|it| it.is_pool_table)
        || native_cell(tables, entry.row, "generation").is_some()
    {
        return None;
    }
    let spaces: Vec<&Name> = if let Some(pool) = native_cell(tables, entry.row, "pool") {
        Vec::from_iter(pools.space_of_pool(pool))
    } else {
        let block = match entry.role {
            AddressRole::Network => entry.block(),
            _ => Prefix::single(entry.span.first),
        };
        let fitting = pools.fitting_pools(block).into_iter();
        fitting.map(|(space, _)| space).collect()
    };
    let is_in_default = spaces.contains(&&tables.spaces[0]);
    spaces.first().copied().filter(|_| !is_in_default)
}

/// The cell that sets a field of the API in a table with ipamd's own headings, or `None` if the cell is empty.
fn native_cell<'t>(tables: &'t ImportTables, row: u32, field: &str) -> Option<&'t str> {
    let mut fields = tables.table_of(row).native.as_ref()?.fields.iter();
    let column = fields.position(|it| it.as_deref() == Some(field))?;
    Some(tables.cells_of(row).at(column)).filter(|cell| !cell.is_empty())
}
