//! The first phase of resolving tables: reads the rows of all tables into [`Entries`].

use std::collections::{HashMap, HashSet};

use ipam_types::prefix::Prefix;

use super::cells::row_addresses;
use super::dhcp_ranges::is_dhcp_range;
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::names::choose_names;
use super::native_tables::{mark_native_entries, settle_native_tables};
use super::pairs::add_ha_partner_addresses;
use super::row_addresses::{AddressRole, RowSkipReason};
use super::row_spaces::choose_row_spaces;
use super::table::{ClassifiedTable, to_u32_index};
use super::table_network::complete_octets;
use super::tables::ImportTables;
use super::text_rows::text_row_addresses;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::network::TableNetwork;
use crate::read::formats::kea;
use crate::text::sanitize_names::sanitize_name;

/// Reads the addresses of every row, and chooses their names. `other_networks` are the networks of the import's other files.
pub(crate) fn read_entries(
    tables: ImportTables,
    other_networks: HashSet<Prefix>,
    pools: &ImportPoolIndex,
    notes: &mut Vec<String>,
) -> Entries {
    // The rows may be read up to three times. A row's space and a table's format follow from the addresses, but also
    // change how the cells are read.
    let mut entries = read_rows(tables, other_networks);
    if choose_row_spaces(&mut entries, pools) {
        entries = read_rows(entries.tables, entries.other_networks);
    }
    if settle_native_tables(&mut entries, pools) {
        entries = read_rows(entries.tables, entries.other_networks);
    }
    mark_native_entries(&mut entries);
    if !pools.has_forced_pool() {
        add_table_networks(&mut entries);
    }
    add_ha_partner_addresses(&mut entries, pools, notes);
    notes.extend(
        entries
            .tables
            .all
            .iter()
            .filter_map(ClassifiedTable::lease_expiry_remark),
    );
    choose_names(&mut entries);
    entries
}

/// Completes last octets, such as `.20`, with the network of `--pool` in the tables that have no network of their own.
/// The pool called `name` may exist already, or have a row in the tables.
pub(crate) fn complete_octets_from_pool(
    tables: &mut ImportTables,
    name: &str,
    pools: &ImportPoolIndex,
) {
    let lacks_network = |table: &ClassifiedTable| {
        let mut hosts = table
            .columns
            .indexes_with(&[ColumnMeaning::Address])
            .map(|at| &table.columns.columns[at].content);
        table.mapping.network.is_none()
            && table.is_hand_written()
            && hosts.any(|it| it.is_majority(it.numbers + it.octet_ranges))
    };
    if !tables.all.iter().any(lacks_network) {
        return;
    }
    let mut blocks: Vec<Prefix> = pools.forced_blocks().collect();
    if blocks.is_empty() {
        let rows = tables
            .all
            .iter()
            .flat_map(|table| (0..table.grid.len()).map(move |row| (table, row)));
        let named = rows.filter(|(table, row)| {
            sanitize_name(table.row_name(*row)).is_some_and(|it| it == name)
        });
        let own = named
            .filter_map(|(table, row)| row_addresses(&table.cells(row)).spans.first().copied());
        blocks.extend(
            own.filter(|it| it.role == AddressRole::Network)
                .map(|it| it.span.smallest_enclosing_block()),
        );
    }
    let [block] = blocks[..] else { return };
    for table in tables.all.iter_mut().filter(|it| lacks_network(it)) {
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

fn read_rows(tables: ImportTables, other_networks: HashSet<Prefix>) -> Entries {
    let mut entries = Entries {
        tables,
        other_networks,
        ..Entries::default()
    };
    for table in 0..entries.tables.all.len() {
        read_table_entries(&mut entries, table);
    }
    drop_replaced_leases(&mut entries);
    entries
}

fn read_table_entries(entries: &mut Entries, table: usize) {
    let table = &entries.tables.all[table];
    // The gateways and reservations so far. Every host of a network may repeat them, and one entry is enough.
    let mut mentioned = HashSet::new();
    let mut range_starts = HashMap::new();
    for row in 0..table.grid.len() {
        let cells = table.cells(row);
        let mut record = match table.grid.text_rows.get(row) {
            Some(text) => text_row_addresses(text),
            None => row_addresses(&cells),
        };

        let is_bound = record.range_bound.is_some();
        record.add_range_between_rows(&mut range_starts);
        let space = entries.tables.space_index_of_row(table, row);
        let row = table.row_number(row);
        entries
            .skipped_rows
            .extend(record.skip_reason.map(|unused| (row, unused)));
        for (nth, part) in record.spans.into_iter().enumerate() {
            let role = match part.role {
                AddressRole::Network if table.blocks_are_claims(part.column) => AddressRole::Range,
                AddressRole::Parent => {
                    entries
                        .rowless_networks
                        .entry((space, part.span.smallest_enclosing_block()))
                        .or_insert(row);
                    continue;
                }
                role => role,
            };
            let entry = AddressEntry {
                span: part.span,
                row,
                space,
                column: to_u32_index(part.column),
                role,
                subnet: part.subnet.map(Prefix::length),
                is_secondary: nth > 0,
                has_plain_name: false,
                has_space_in_name: false,
                is_dhcp: is_dhcp_range(&cells, &part, is_bound),
                disposition: EntryDisposition::Import,
            };
            let is_gateway = role == AddressRole::Gateway;
            entries.gateway_cells.extend(is_gateway.then_some(entry));
            let is_mention = is_gateway || role == AddressRole::Reserved;
            if !is_mention || mentioned.insert((space, part.span, is_gateway)) {
                entries.all.push(entry);
            }
        }
    }
}

/// Marks a DHCP lease as free if a later line of the same lease log has the same address.
fn drop_replaced_leases(entries: &mut Entries) {
    let mut later = HashSet::new();
    for at in (0..entries.all.len()).rev() {
        let entry = entries.all[at];
        let table = &entries.tables.all[entries.tables.table_index(entry.row)];
        if !table.is_lease_log() || table.native.is_some() || entry.is_secondary {
            continue;
        }
        if !later.insert((
            kea::lease_log_base_name(&table.grid.file),
            entry.space,
            entry.span,
        )) {
            entries.all[at].role = AddressRole::Free;
            let reason = "a later line has the same lease".to_owned();
            entries
                .skipped_rows
                .insert(entry.row, RowSkipReason::Free(reason));
        }
    }
}

/// Records the network that the mapping states for a whole table, so that the network gets a pool.
fn add_table_networks(entries: &mut Entries) {
    for of_row in entries.all.chunk_by(|one, other| one.row == other.row) {
        let AddressEntry { row, space, .. } = of_row[0];
        if let Some(network) = entries
            .tables
            .table_of(row)
            .mapping
            .network
            .filter(|it| it.has_length)
        {
            entries
                .rowless_networks
                .entry((space, network.block))
                .or_insert(row);
        }
    }
}
