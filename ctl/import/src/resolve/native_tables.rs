//! Decides from the pools whether a table with headings such as `name,cidr` lists networks or claims, and records that
//! in the table's mapping.

use std::collections::HashSet;

use api::host_labels::DNS_NAME_LABEL;

use super::columns::TableColumns;
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::row_addresses::AddressRole;
use super::table::ClassifiedTable;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::mapping::field::{ColumnMeaning, Field, Usage};
use crate::mapping::native_headings::{field_of_api_name, goes_with_api_fields};
use crate::mapping::{ColumnMapping, TableFormat};
use crate::text::sanitize_names::{default_pool_name, sanitize_name};

/// Decides for each table like `name,cidr` whether its rows are networks or claims. They are networks if each block is outside all
/// pools, or is the pool that an earlier import of the row created. Returns whether the rows have to be read again.
pub(super) fn settle_native_tables(entries: &mut Entries, pools: &ImportPoolIndex) -> bool {
    let mut has_changed = false;
    let of_sheets = entries
        .all
        .iter()
        .filter(|entry| entries.tables.table_of(entry.row).native.is_none());
    let networks = of_sheets.filter(|entry| entry.role == AddressRole::Network);
    let mut declared: HashSet<_> = networks.map(|entry| (entry.space, entry.block())).collect();
    declared.extend(entries.other_networks.iter().map(|it| (0, *it)));
    for at in 0..entries.tables.all.len() {
        let table = &entries.tables.all[at];
        if table.native.is_none() {
            continue;
        }
        let rows = table.row_number(0)..table.row_number(table.grid.len());
        let of_table =
            entries.indexes_of_row(rows.start).start..entries.indexes_of_row(rows.end).start;
        let own = entries.all[of_table]
            .iter()
            .filter(|entry| !entry.is_secondary);
        let mut networks = own
            .filter(|entry| entry.role == AddressRole::Network)
            .peekable();
        let is_new = |entry: &AddressEntry| {
            let block = entry.block();
            let name = sanitize_name(table.row_name(entry.row as usize - table.first_row));
            let name = name.unwrap_or_else(|| default_pool_name(block));
            match pools.pool_for_block(entries.space_of(entry), block) {
                Some((existing, pool)) => existing == block && pool.name.starts_with(&name),
                None => {
                    !enclosing_blocks(block).any(|block| declared.contains(&(entry.space, block)))
                }
            }
        };
        let may_be = table.mapping.format == TableFormat::IpamdOrNetworks
            && !pools.has_forced_pool()
            && networks.peek().is_some();
        if may_be && networks.clone().all(is_new) {
            declared.extend(networks.map(|entry| (entry.space, entry.block())));
            entries.tables.all[at].native = None;
        }
        has_changed |= entries.tables.all[at].settle_format();
    }
    has_changed
}

/// Sets the roles of the entries in tables with ipamd's own headings. The reader of that format imports the block of each row, and
/// reports its faults.
pub(super) fn mark_native_entries(entries: &mut Entries) {
    for table in &entries.tables.all {
        let Some(native) = &table.native else {
            continue;
        };
        let of_table = entries.indexes_of_row(table.row_number(0)).start
            ..entries
                .indexes_of_row(table.row_number(table.grid.len()))
                .start;
        for entry in &mut entries.all[of_table] {
            let is_read = native.fields[entry.column as usize].is_some();
            entry.subnet = None;
            entry.role = match entry.role {
                // Do not reserve an address that an export's description mentions, because an export must be imported
                // unchanged.
                AddressRole::Mentioned => {
                    entry.disposition = EntryDisposition::Dropped;
                    AddressRole::Mentioned
                }
                _ if is_read && !native.is_pool_table => AddressRole::Native,
                AddressRole::Gateway | AddressRole::Reserved if !is_read => entry.role,
                _ if is_read => AddressRole::Free,
                // Drop an address from any other column. The coverage check decides whether it may stay free.
                _ => {
                    entry.disposition = EntryDisposition::Dropped;
                    AddressRole::Mentioned
                }
            };
        }
    }
}

impl ClassifiedTable {
    /// Records the table's format in its mapping, and removes the fields that have no effect in that format. Returns whether that
    /// may change the addresses of a row.
    fn settle_format(&mut self) -> bool {
        if self.mapping.format == TableFormat::IpamdOrNetworks {
            self.mapping.format = if self.native.is_some() {
                TableFormat::Ipamd
            } else {
                TableFormat::Table
            };
        }
        for nth in 0..self.mapping.columns.len() {
            let at = self.mapping.columns[nth].index - self.grid.first_column;
            let label = self.native_host_label(at);
            let ColumnMapping {
                field,
                api_field,
                is_fallback,
                ..
            } = &mut self.mapping.columns[nth];
            if self.native.is_none() {
                *api_field = None;
            } else if let Some(name) = api_field {
                *field = field_of_api_name(name);
            } else if label == Some(DNS_NAME_LABEL) {
                *field = Field {
                    meaning: ColumnMeaning::Label(DNS_NAME_LABEL.to_owned()),
                    usage: Usage::Own,
                };
            } else if !goes_with_api_fields(field) {
                let meaning = if field.meaning.is_free_text() {
                    ColumnMeaning::Ignored
                } else {
                    ColumnMeaning::Unknown
                };
                (*field, *is_fallback) = (meaning.into(), false);
            }
        }
        if self.native.is_none() {
            return false;
        }
        let contents = self
            .columns
            .columns
            .iter()
            .map(|it| it.content.clone())
            .collect();
        let before = std::mem::replace(
            &mut self.columns,
            TableColumns::new(&self.grid, &self.mapping, contents),
        )
        .columns;
        (0..before.len()).any(|at| {
            !self.is_native_column(at)
                || before[at].meaning != *self.columns.meaning(at)
                || !before[at].networks.is_empty()
        })
    }
}
