//! The coverage check: searches every cell of an import for addresses that lie in a pool and would stay free.

use std::collections::BTreeMap;

use ipam_types::name::Name;
use ipam_types::prefix::Address;

use super::assignment::Assignment;
use super::bounds::shows_only_bounds;
use super::entries::{Entries, EntryDisposition};
use super::leasable::leasable_parts;
use super::range_cells::range_columns;
use super::row_addresses::{AddressRole, RowSkipReason};
use super::table::ClassifiedTable;
use crate::facts::findings::Findings;
use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::SourceLine;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::network::TableNetwork;
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::status_words::only_refers_to_address;

/// The maximum number of addresses that are kept as examples for one column. The command looks each of them up in the
/// cluster.
const EXAMPLE_ADDRESSES_MAX: usize = 50;
/// The maximum number of lines that are searched upwards for a section's heading. The limit keeps a long text from
/// taking quadratic time.
const SECTION_LINES_MAX: usize = 50;

/// The addresses in one column that lie in a pool, but would stay free after the import.
#[derive(Debug)]
pub(crate) struct AddressesLeftFree {
    /// Whether the addresses stop the import. Otherwise they are only reported.
    pub(crate) is_fatal: bool,
    /// The first few addresses that would stay free, each with its line and its space.
    pub(crate) examples: Vec<(SourceLine, Name, AddressSpan)>,
    /// The number of addresses beyond the examples.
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

    fn add(&mut self, line: SourceLine, space: &Name, span: AddressSpan) {
        if self.examples.len() < EXAMPLE_ADDRESSES_MAX {
            self.examples.push((line, space.clone(), span));
        } else {
            self.omitted_count += 1;
        }
    }

    /// Whether `examples` has all of the column's addresses that would stay free.
    pub(crate) fn examples_are_exhaustive(&self) -> bool {
        self.omitted_count == 0
    }
}

/// Returns an error message for each column with cells that cannot be read. Such a row could hold any address, so it
/// stops the import.
pub(crate) fn unreadable_row_messages(assignment: &Assignment) -> Vec<String> {
    let entries = &assignment.entries;
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (row, reason) in &entries.skipped_rows {
        if let (RowSkipReason::Invalid(fault), None) =
            (reason, &entries.tables.table_of(*row).native)
        {
            groups
                .entry((entries.tables.table_index(*row), fault.column, fault.kind))
                .or_default()
                .push((entries.tables.location(*row), fault));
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
                    entries.tables.all[cause.0].fault_advice(fault, &lines)
                )
            });
        }
    }
    found.into_messages()
}

/// Finds the addresses in cells that lie in a pool but would stay free after the import, grouped by column.
pub(crate) fn find_addresses_left_free(
    assignment: &Assignment,
    pools: &ImportPoolIndex,
) -> Vec<AddressesLeftFree> {
    let entries = &assignment.entries;
    let mut findings = BTreeMap::new();
    for (number, table) in entries.tables.all.iter().enumerate() {
        let ranges = range_columns(table);
        for row in 0..table.grid.len() {
            let unused = entries.skipped_rows.get(&table.row_number(row));
            if table.native.is_none()
                && matches!(
                    unused,
                    Some(RowSkipReason::Free(_) | RowSkipReason::Invalid(_))
                )
            {
                continue;
            }
            let space =
                &entries.tables.spaces[entries.tables.space_index_of_row(table, row) as usize];
            let mut stopped = Vec::new();
            let cells = table.grid.cells(row).into_iter().enumerate();
            for (column, cell) in
                cells.filter(|(column, _)| may_leave_addresses_free(table, *column))
            {
                for (span, stops) in
                    find_left_free_in_cell(assignment, table, row, column, cell, pools)
                {
                    let finding = findings.entry((number, column, stops)).or_insert_with(|| {
                        let mut own = entries.of_row(table.row_number(row)).iter();
                        let is_alone = own.all(|it| it.column as usize == column);
                        new_left_free_finding(table, row, column, stops, is_alone)
                    });
                    finding.add(table.grid.location(row), space, span);
                    stopped.extend(stops.then_some(column));
                }
            }
            for column in ranges.iter().filter(|it| !stopped.contains(&it.index)) {
                let cells = table.cells(row);
                if let Some(span) = column.range_left_free(assignment, &cells, pools) {
                    let finding =
                        findings
                            .entry((number, column.index, true))
                            .or_insert_with(|| AddressesLeftFree {
                                advice: column.advice(&cells),
                                ..new_left_free_finding(table, row, column.index, true, false)
                            });
                    finding.add(table.grid.location(row), space, span);
                }
            }
        }
    }
    findings.into_values().collect()
}

/// The addresses of a cell that would stay free, each with whether it stops the import.
fn find_left_free_in_cell(
    assignment: &Assignment,
    table: &ClassifiedTable,
    row: usize,
    column: usize,
    cell: &str,
    pools: &ImportPoolIndex,
) -> Vec<(AddressSpan, bool)> {
    let entries = &assignment.entries;
    let mut found = Vec::new();
    if !cell.contains(['.', ':', '-']) {
        return found;
    }
    let meaning = table.columns.meaning(column);
    let space = entries.tables.space_index_of_row(table, row);
    let near = address_for_last_octets(entries, table, row);
    let row = table.row_number(row);
    let own = entries.of_row(row).first().map(|own| own.span);
    let scanned = address::scan_for_addresses(&address::expand_octet_shorthand(cell, near));
    let is_prose = !scanned.has_only_addresses();
    for item in scanned.items {
        let span = item.span();
        // A network in a title is accounted for if the rows have addresses in it.
        let has_rows = |one: &AddressIntervalMap| one.overlapping(space, span).next().is_some();
        let is_title = table.grid.origin == TableSource::Title
            && matches!(item, AddressItem::Network(_))
            && (has_rows(&assignment.holders) || has_rows(&assignment.listed_free));
        // Do not report the row's own network, which may be written as a range or with its mask in another column.
        let is_own = matches!(meaning, ColumnMeaning::Address | ColumnMeaning::Network)
            && own.is_some_and(|own| {
                own.first == span.first && [own.first, own.last].contains(&span.last)
            });
        // Do not report an address that a text mentions if another row lists that address as unused.
        let is_listed_free =
            (is_prose || meaning.is_free_text() || *meaning == ColumnMeaning::Address)
                && assignment.listed_free.gaps(space, span).is_empty();
        let is_bounds = !is_prose
            && matches!(meaning, ColumnMeaning::Address | ColumnMeaning::Reference)
            && matches!(item, AddressItem::Range(..))
                & entries.of_row(row).iter().any(|it| {
                    let block = it
                        .stated_subnet()
                        .or((it.role == AddressRole::Network).then(|| it.block()));
                    let cells = entries.tables.cells_of(row);
                    block.is_some_and(|block| shows_only_bounds(&cells, column, span, block))
                });
        if is_title || is_own || is_listed_free || is_bounds {
            continue;
        }
        let Some(is_declared) =
            stays_free_in_declared_pool(assignment, item, space, row, column, pools)
        else {
            continue;
        };
        // A /24 or larger network in a comment may only refer to another network, and need not be reserved. A smaller
        // block is more likely a part of the row's network.
        let is_whole_network = matches!(item, AddressItem::Network(block) if block.length() <= 24 || !block.first().is_ipv4());
        let is_imported = is_declared
            || (table.native.is_none()
                && !is_whole_network
                && entries.is_in_named_network_or_row_pool(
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

/// Returns the address whose network completes a row's last octets, such as `.20`. For text outside the tables, a
/// heading such as `LAN (10.0.0.0/24)` takes precedence over the tables before that heading.
fn address_for_last_octets(
    entries: &Entries,
    table: &ClassifiedTable,
    row: usize,
) -> Option<Address> {
    let entry = entries.nearest_entry(table.row_number(row));
    let of_heading = (table.grid.origin == TableSource::Title).then(|| {
        let line_above = entry
            .map(|it| entries.tables.locate_row(it.row))
            .map(|(table, row)| table.grid.line(row));
        let line_above = line_above.filter(|it| *it <= table.grid.line(row));
        let rows = (0..=row)
            .rev()
            .take(SECTION_LINES_MAX)
            .take_while(|it| Some(table.grid.line(*it)) > line_above);
        rows.flat_map(|it| table.grid.cells(it))
            .find_map(TableNetwork::in_text)
    });
    of_heading
        .flatten()
        .map(|it| it.block.first())
        .or(entry.map(|it| it.span.first))
}

/// Checks whether an address, range or network is in a pool and would still be free after the import. Returns `None` if
/// not, and otherwise whether the files name that pool.
fn stays_free_in_declared_pool(
    assignment: &Assignment,
    item: AddressItem,
    space: u32,
    row: u32,
    column: usize,
    pools: &ImportPoolIndex,
) -> Option<bool> {
    let entries = &assignment.entries;
    let (span, name) = (item.span(), &entries.tables.spaces[space as usize]);
    if pools.is_dhcp_range(name, span) {
        return None;
    }
    let mut gaps = assignment.holders.gaps(space, span);
    // If the cell's address has no entry of its own, count the leasable parts as free too. A DHCP lease or range does
    // not protect the address, because the server could lease it.
    if !entries.of_row(row).iter().any(|it| {
        (it.role.is_host() || it.column as usize == column)
            && it.disposition != EntryDisposition::Dropped
            && it.span.overlaps(span)
    }) {
        gaps.extend(leasable_parts(assignment, space, span, pools));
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
        // A network needs no claim if it is a pool, or if it contains pools or the row's own addresses.
        let mut own = entries
            .of_row(row)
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

/// Whether a column may have addresses that nothing has accounted for.
fn may_leave_addresses_free(table: &ClassifiedTable, index: usize) -> bool {
    let Some(column) = table.columns.columns.get(index) else {
        return true;
    };
    match column.meaning {
        _ if table.is_native_column(index) || table.grid.origin == TableSource::FreeText => false,
        // Check reserved addresses only in text outside the tables. There, only whole addresses are reserved, so last
        // octets could stay free.
        ColumnMeaning::Reserved => table.grid.origin == TableSource::Title,
        ColumnMeaning::First | ColumnMeaning::Last | ColumnMeaning::Gateway => false,
        ColumnMeaning::Address | ColumnMeaning::Other | ColumnMeaning::Unknown => true,
        // Do not check Windows' column `ScopeId`, which has the address of the host's network, without a length.
        ColumnMeaning::Network => !column.heading.eq_ignore_ascii_case("ScopeId"),
        _ => !column.is_literal,
    }
}

/// Creates the report for a column, with its advice but no addresses yet. `is_alone` says that the row has no addresses
/// in other columns.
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
        let remedy = if *meaning == ColumnMeaning::Reserved {
            "Or write the addresses in full".to_owned()
        } else {
            format!("For single hosts, use {reserved}")
        };
        format!(
            "It is outside the tables. For a gateway or range, add a [[table]] to a mapping, with file, network and, for example, pool = {{ dhcp-range = \".100-.199\" }}. {remedy}; to leave the rest free, {}",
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
        format!("{reserved} reserves such addresses, and all ranges in that column")
    };
    AddressesLeftFree {
        is_fatal,
        examples: Vec::new(),
        omitted_count: 0,
        heading,
        advice,
    }
}
