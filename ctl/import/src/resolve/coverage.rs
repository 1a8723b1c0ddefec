//! The coverage check: searches every cell of an import for addresses that lie in a pool and would stay free.

use std::collections::BTreeMap;

use ipam_types::name::Name;

use super::row_addresses::{AddressRole, RowSkipReason};
use super::table::ClassifiedTable;
use super::{EntryDisposition, ImportTables};
use crate::facts::findings::Findings;
use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::SourceLine;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::ColumnMeaning;
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::status_words::only_refers_to_address;

/// Addresses of a column that are kept, to be looked up in the cluster.
const EXAMPLE_ADDRESSES_MAX: usize = 50;

/// Addresses of one column that would stay free.
#[derive(Debug)]
pub(crate) struct AddressesLeftFree {
    /// The import must not go on.
    pub(crate) is_fatal: bool,
    /// Where the first ones are, each with its space.
    pub(crate) examples: Vec<(SourceLine, Name, AddressSpan)>,
    /// How many more there are.
    omitted_count: usize,
    heading: String,
    advice: String,
}

impl AddressesLeftFree {
    /// The message for the user; `None` if no address is left.
    pub(crate) fn message(&self) -> Option<String> {
        let Self {
            heading, advice, ..
        } = self;
        let more = self.examples.len().saturating_sub(1) + self.omitted_count;
        let more = if more == 0 {
            String::new()
        } else {
            format!(" and {more} more")
        };
        let (source, _, span) = self.examples.first()?;
        let at = source.at();
        let verb = if self.is_fatal { "would stay" } else { "stays" };
        Some(format!(
            "{at}: column {heading:?} has {span}{more}, which {verb} free. {advice}"
        ))
    }

    /// Whether the examples are all there is.
    pub(crate) fn examples_are_exhaustive(&self) -> bool {
        self.omitted_count == 0
    }
}

impl ImportTables {
    /// One message for each column with cells that cannot be read. Their rows may hold any address, so they stop the import.
    pub(crate) fn unreadable_row_messages(&self) -> Vec<String> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (row, reason) in &self.skipped_rows {
            if let (RowSkipReason::Invalid(fault), None) = (reason, &self.table_of(*row).native) {
                groups
                    .entry((self.table_index(*row), fault.column, fault.kind))
                    .or_default()
                    .push((self.location(*row), fault));
            }
        }
        let mut found = Findings::new();
        for (cause, rows) in groups {
            let lines: Vec<u64> = rows.iter().map(|(it, _)| it.line).collect();
            for (location, fault) in rows {
                found.add(cause, location, || {
                    format!(
                        "{}. {}",
                        fault.text,
                        self.tables[cause.0].fault_advice(fault, &lines)
                    )
                });
            }
        }
        found.into_messages()
    }

    /// The addresses that would stay free, by column.
    pub(crate) fn find_addresses_left_free(
        &self,
        pools: &ImportPoolIndex,
    ) -> Vec<AddressesLeftFree> {
        let mut findings = BTreeMap::new();
        for (number, table) in self.tables.iter().enumerate() {
            for row in 0..table.grid.len() {
                let unused = self.skipped_rows.get(&table.row_number(row));
                if table.native.is_none()
                    && matches!(
                        unused,
                        Some(RowSkipReason::Free(_) | RowSkipReason::Invalid(_))
                    )
                {
                    continue;
                }
                let cells = table.grid.cells(row).into_iter().enumerate();
                for (column, cell) in
                    cells.filter(|(column, _)| may_leave_addresses_free(table, *column))
                {
                    for (span, stops) in
                        self.find_left_free_in_cell(table, row, column, cell, pools)
                    {
                        let finding =
                            findings.entry((number, column, stops)).or_insert_with(|| {
                                let mut own = self.row_entries(table.row_number(row)).iter();
                                let is_alone = own.all(|it| it.column as usize == column);
                                new_left_free_finding(table, row, column, stops, is_alone)
                            });
                        if finding.examples.len() < EXAMPLE_ADDRESSES_MAX {
                            let space =
                                self.spaces[self.space_index_of_row(table, row) as usize].clone();
                            finding
                                .examples
                                .push((table.grid.location(row), space, span));
                        } else {
                            finding.omitted_count += 1;
                        }
                    }
                }
            }
        }
        findings.into_values().collect()
    }

    /// The addresses of a cell that would stay free, each with whether it stops the import.
    fn find_left_free_in_cell(
        &self,
        table: &ClassifiedTable,
        row: usize,
        column: usize,
        cell: &str,
        pools: &ImportPoolIndex,
    ) -> Vec<(AddressSpan, bool)> {
        let mut found = Vec::new();
        if !cell.contains(['.', ':', '-']) {
            return found;
        }
        let meaning = table.columns.meaning(column);
        let space = self.space_index_of_row(table, row);
        let row = table.row_number(row);
        let own = self.row_entries(row).first().map(|own| own.span);
        let near = self.nearest_entry(row).map(|near| near.span.first);
        let scanned = address::scan_for_addresses(&address::expand_octet_shorthand(cell, near));
        let is_prose = !scanned.has_only_addresses();
        for item in scanned.items {
            let span = item.span();
            // A title names the network that the rows are in.
            let has_rows = |one: &AddressIntervalMap| one.overlapping(space, span).next().is_some();
            let is_title = table.grid.origin == TableSource::Title
                && matches!(item, AddressItem::Network(_))
                && (has_rows(&self.assigned) || has_rows(&self.listed_free));
            // The row's own network, written as a range or with its mask in another column.
            let is_own = matches!(meaning, ColumnMeaning::Address | ColumnMeaning::Network)
                && own.is_some_and(|own| {
                    own.first == span.first && [own.first, own.last].contains(&span.last)
                });
            // A row that calls the address unused outweighs a sentence.
            let is_listed_free =
                (is_prose || meaning.is_free_text() || *meaning == ColumnMeaning::Address)
                    && self.listed_free.gaps(space, span).is_empty();
            let is_bounds = !is_prose
                && matches!(meaning, ColumnMeaning::Address | ColumnMeaning::Reference)
                && matches!(item, AddressItem::Range(..))
                    & self.row_entries(row).iter().any(|it| {
                        let block = it
                            .stated_subnet()
                            .or((it.role == AddressRole::Network).then(|| it.block()));
                        let cells = self.cells_of(row);
                        block.is_some_and(|block| {
                            table.shows_only_bounds(&cells, column, span, block)
                        })
                    });
            if is_title || is_own || is_listed_free || is_bounds {
                continue;
            }
            let Some(is_declared) =
                self.stays_free_in_declared_pool(item, space, row, column, pools)
            else {
                continue;
            };
            // A comment may name another network. A block smaller than a /24 is rather a part of this one.
            let is_whole_network = matches!(item, AddressItem::Network(block) if block.length() <= 24 || !block.first().is_ipv4());
            let is_imported = is_declared
                || (table.native.is_none()
                    && !is_whole_network
                    && self.is_in_named_network_or_row_pool(
                        row,
                        space,
                        span.smallest_enclosing_block(),
                        pools,
                    ));
            let refers = *meaning == ColumnMeaning::Reference
                || (is_prose && only_refers_to_address(cell))
                || (!is_imported
                    && (meaning.is_free_text()
                        || (table.native.is_some() && *meaning == ColumnMeaning::Ignored)));
            found.push((span, !refers));
        }
        found
    }

    /// If an item is in a pool and could be claimed after the import: whether the files name that pool.
    fn stays_free_in_declared_pool(
        &self,
        item: AddressItem,
        space: u32,
        row: u32,
        column: usize,
        pools: &ImportPoolIndex,
    ) -> Option<bool> {
        let (span, name) = (item.span(), &self.spaces[space as usize]);
        if pools.is_dhcp_range(name, span) {
            return None;
        }
        let mut gaps = self.assigned.gaps(space, span);
        // A lease or a dynamic range does not protect an item that has no entry.
        let mut entries = self.row_entries(row).iter();
        if !entries.any(|it| {
            (it.role.is_host() || it.column as usize == column)
                && it.disposition != EntryDisposition::Dropped
                && it.span.overlaps(span)
        }) {
            gaps.extend(self.leasable_parts(space, span, pools));
        }
        let (_, pool) = gaps
            .into_iter()
            .flat_map(AddressSpan::blocks)
            .find_map(|block| {
                let pool = pools.pool_for_block(name, block);
                pool.filter(|(_, pool)| {
                    !block.is_single() || pool.reservation_reason(block.first()).is_none()
                })
            })?;
        if let AddressItem::Network(block) = item {
            // It names a pool, or a network around pools or around the row.
            let mut own = self
                .row_entries(row)
                .iter()
                .filter(|entry| !entry.is_secondary);
            if pools.pools_within(name, block).next().is_some()
                || own.any(|entry| block.contains(entry.block()))
            {
                return None;
            }
        }
        Some(pool.is_declared)
    }
}

/// Whether a column may have addresses that nothing has accounted for.
fn may_leave_addresses_free(table: &ClassifiedTable, index: usize) -> bool {
    let Some(column) = table.columns.columns.get(index) else {
        return true;
    };
    match column.meaning {
        _ if table.is_native_column(index) || table.grid.origin == TableSource::FreeText => false,
        ColumnMeaning::First
        | ColumnMeaning::Last
        | ColumnMeaning::Reserved
        | ColumnMeaning::Gateway => false,
        ColumnMeaning::Address | ColumnMeaning::Other | ColumnMeaning::Unknown => true,
        // Beside a host it may be the network's address without a length.
        ColumnMeaning::Network => !column.heading.eq_ignore_ascii_case("ScopeId"),
        _ => !column.is_literal,
    }
}

/// `is_alone` says that the row has no addresses in other columns.
fn new_left_free_finding(
    table: &ClassifiedTable,
    row: usize,
    column: usize,
    is_fatal: bool,
    is_alone: bool,
) -> AddressesLeftFree {
    let heading = table.grid.flag_name(column);
    let meaning = table.columns.meaning(column);
    let reserved = table.column_setting(column, "reserved");
    let advice = if matches!(meaning, ColumnMeaning::Address | ColumnMeaning::Network) {
        format!(
            "Write it in full, or give it a row of its own{}",
            table.skipping_advice(&[table.grid.line(row)])
        )
    } else if is_fatal && table.grid.origin == TableSource::Title {
        format!(
            "It is outside the tables. State gateways and ranges in a mapping, with network and pool. For single hosts, use {reserved}; to leave the rest free, {}",
            table.setting_without_addresses(column)
        )
    } else if is_fatal {
        let is_of_hosts = is_alone && table.is_hand_written() && !meaning.is_free_text();
        let hosts = is_of_hosts.then(|| {
            format!(
                "Use {} if it has the hosts of its rows. ",
                table.column_setting(column, "cidr")
            )
        });
        format!(
            "{}Use {reserved} if such addresses are in use, or {} if they only refer to something else. Other possible fields are gateway, interface, dhcp-range, and first or last for the ends of a range",
            hosts.unwrap_or_default(),
            table.setting_without_addresses(column)
        )
    } else {
        format!("{reserved} reserves such addresses")
    };
    AddressesLeftFree {
        is_fatal,
        examples: Vec::new(),
        omitted_count: 0,
        heading,
        advice,
    }
}
