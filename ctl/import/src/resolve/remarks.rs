//! Reports the columns that were guessed, or are not imported, and the rows that may mean something else.

use std::collections::HashSet;

use super::assignment::Assignment;
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::row_addresses::AddressRole;
use super::table::ClassifiedTable;
use super::tables::ImportTables;
use super::warnings::layout_warnings;
use crate::facts::findings::Findings;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::InUse;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::read::native_format;
use crate::text::status_words::STATIC_WORDS;
use crate::text::words::heading_has_any_word;

/// The note for a file of DHCP leases. Their expiry is not imported because the DHCP server goes on renewing them: a
/// claim that ended with its lease would free an address in use.
const LEASE_EXPIRY_NOTE: &str =
    "lease expiry times are not imported: each claim lasts until it is released";

/// Reports the rows that may mean something other than what is imported, in one message for each table and kind of doubt.
pub(crate) fn row_remarks(assignment: &Assignment, pools: &ImportPoolIndex) -> Vec<String> {
    let entries = &assignment.entries;
    let mut found = Findings::new();
    for entry in entries.all.iter().filter(|it| {
        it.disposition == EntryDisposition::Import
            && !entries.tables.table_of(it.row).mapping.file.is_empty()
            || it.role == AddressRole::Gateway
    }) {
        let remark = if entry.role == AddressRole::Host {
            host_remark(entries, entry, pools)
        } else {
            block_remark(entries, entry, pools)
        };
        if let Some((kind, text)) = remark {
            found.add(
                (entries.tables.table_index(entry.row), kind),
                entries.tables.location(entry.row),
                || format!("{} {text}", entry.span),
            );
        }
    }
    let warnings = layout_warnings(assignment, pools);
    warnings.chain(found.into_messages()).collect()
}

fn host_remark(
    entries: &Entries,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> Option<(&'static str, String)> {
    let ((table, row), host) = (entries.tables.locate_row(entry.row), entry.span.first);
    let network = table
        .mapping
        .network
        .filter(|it| it.block.first().is_ipv4() == host.is_ipv4());
    if let Some(network) = network.filter(|it| !it.block.contains_address(host)) {
        return Some((
            "network",
            format!("is outside {network}, the network of its table"),
        ));
    }
    if entry.subnet.is_none() && !pools.has_forced_pool() && entries.pool_of(entry, pools).is_none()
    {
        let mask = if host.is_ipv4() {
            "mask = LENGTH"
        } else {
            "ipv6-mask = LENGTH"
        };
        return Some((
            mask,
            format!(
                "has no pool; to create one for each subnet, use {}",
                table.table_setting(mask)
            ),
        ));
    }
    // Report an address that its pool reserves only if the row has another host. The row then counts as imported, so
    // nothing else would say that this address gets no claim.
    if let Some(reason) = entries.reservation_reason(entry, pools) {
        let hosts = entries
            .of_row(entry.row)
            .iter()
            .filter(|it| it.role.is_host());
        return (hosts.count() > 1)
            .then(|| (reason.text(), format!("gets no claim: {}", reason.text())));
    }
    if !table.is_hand_written()
        || !table.columns.has_column_meaning(&ColumnMeaning::Name)
        || !table.row_name(row).is_empty()
    {
        return None;
    }
    if table.in_use != InUse::Holder {
        let setting = table.table_setting("in-use = \"holder\"");
        return Some((
            "in-use",
            format!(
                "is claimed although it has no name; to leave such addresses free, use {setting}"
            ),
        ));
    }
    let above = row
        .checked_sub(1)
        .map(|it| table.row_name(it))
        .filter(|it| !it.is_empty());
    let device = above.map_or("the device above".to_owned(), |it| format!("{it:?}"));
    (row > 0).then(|| ("name", format!("has no name, so its claim is named after the address; if the row belongs to {device}, repeat that name")))
}

fn block_remark(
    entries: &Entries,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> Option<(&'static str, String)> {
    let (table, column) = (entries.tables.table_of(entry.row), entry.column as usize);
    match entry.role {
        AddressRole::Gateway => {
            let (own, (block, pool)) =
                (entries.of_row(entry.row)[0], entries.pool_of(entry, pools)?);
            (own.role == AddressRole::Network
                && own.block() != block
                && own.block().contains(block))
            .then(|| {
                (
                    "gateway",
                    format!(
                        "lies in pool {}, so it cannot be the gateway of {}",
                        pool.name, own.span
                    ),
                )
            })
        }
        _ if entry.block().is_single() => None,
        AddressRole::Native if !pools.has_forced_pool() && !table.grid.has_heading_with("pool") => {
            let remedy = table.mapping.place(0).map_or_else(
                || format!("use {}", table.column_setting(column, "network")),
                |_| {
                    format!(
                        "write a new mapping with --column '{}=network'",
                        table.grid.flag_name(column)
                    )
                },
            );
            Some((
                "format",
                format!("is read as a claim; if it is a network, {remedy}"),
            ))
        }
        AddressRole::Range | AddressRole::Reserved
            if !entry.is_dhcp
                && !pools.overlaps_dhcp_range(entries.space_of(entry), entry.span) =>
        {
            let cells = entries.tables.cells_of(entry.row);
            let own = cells
                .non_empty()
                .filter(|(at, _)| !entry.is_secondary || *at == column)
                .map(|(_, it)| it);
            let source = entries.column_of(entry);
            // In a column of addresses, advise editing the row's name instead of the field. A field applies to the
            // whole column, and would turn the other rows' hosts into DHCP ranges too.
            let title = [ColumnMeaning::Name, ColumnMeaning::Description]
                .iter()
                .find_map(|it| cells.with_meaning(it).next());
            let remedy = match title.filter(|_| source.meaning == ColumnMeaning::Address) {
                Some((at, _)) => format!(
                    "write \"DHCP range\" in its cell of column {:?}",
                    cells.column(at).heading
                ),
                None => "map it as dhcp-range, or dhcp-first and dhcp-last".to_owned(),
            };
            let mut texts = own.chain([source.heading.as_str()]);
            let is_scope = source.meaning == ColumnMeaning::First
                && !heading_has_any_word(&source.heading, "exclu reserv")
                && table.grid.has_heading_with("scope");
            let says_dhcp = (is_scope || texts.any(|it| it.to_lowercase().contains("dhcp")))
                && !heading_has_any_word(cells.at(column), STATIC_WORDS);
            says_dhcp.then(|| {
                (
                    "dhcp",
                    format!("is claimed, and is no DHCP range of its pool; for that, {remedy}"),
                )
            })
        }
        _ => None,
    }
}

/// Returns remarks that say which columns had their meaning guessed, and which columns are not read.
pub(crate) fn column_remarks(tables: &ImportTables) -> Vec<String> {
    let mut remarks = Vec::new();
    for table in &tables.all {
        let file = &table.grid.file;
        remarks.extend(table.remarks().iter().map(|it| format!("{file}: {it}")));
    }
    // Remove duplicates, because several tables of one file may have the same remarks.
    let mut seen = HashSet::new();
    remarks.retain(|remark| seen.insert(remark.clone()));
    remarks
}

impl ClassifiedTable {
    /// The messages about the table's guessed and ignored columns.
    pub(super) fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        if matches!(self.grid.origin, TableSource::Title | TableSource::FreeText)
            || self.grid.len() == 0
        {
            return remarks;
        }
        let (mut ignored, mut guessed) = (Vec::new(), Vec::new());
        for (index, column) in self.columns.columns.iter().enumerate() {
            let heading = column.heading.as_str();
            let Some(mapped) = self.mapped_column(index) else {
                continue;
            };
            let read_as = match (&self.native, &column.meaning) {
                _ if self.is_native_column(index) || self.native_host_label(index).is_some() => {
                    continue;
                }
                _ if column.usage == Usage::Dhcp => "DHCP ranges",
                (None, ColumnMeaning::Parent) => "parent networks",
                (_, ColumnMeaning::Gateway) => "gateways",
                (_, ColumnMeaning::Reserved) => "reserved addresses",
                (_, ColumnMeaning::First) => "first addresses",
                (_, ColumnMeaning::Last) => "last addresses",
                (None, ColumnMeaning::Address) => "addresses",
                (None, ColumnMeaning::Network) => "networks",
                (None, ColumnMeaning::Mask) => "masks",
                (None, ColumnMeaning::Name) => "names",
                (None, ColumnMeaning::State)
                    if self.is_hand_written() && column.content.distinct_not_free > 1 =>
                {
                    remarks.push(format!("the states in column {heading} are not stored"));
                    ""
                }
                // Report a column that is ignored because its heading suggests addresses, but its cells hold something
                // else.
                (None, ColumnMeaning::Ignored)
                    if !column.is_certain()
                        && column.content.cells > 0
                        && !matches!(self.grid.origin, TableSource::Infoblox(_)) =>
                {
                    ignored.push(heading);
                    ""
                }
                (Some(_), _) | (None, ColumnMeaning::Unknown | ColumnMeaning::Reference) => {
                    let is_blank =
                        self.grid.headings[index].is_empty() && column.content.distinct == 0;
                    if column.usage != Usage::Unchecked && !is_blank {
                        ignored.push(heading);
                    }
                    ""
                }
                (None, _) => "",
            };
            if mapped.is_guessed && !read_as.is_empty() {
                guessed.push(format!("{heading} as {read_as}"));
            }
        }
        if !guessed.is_empty() {
            remarks.push(format!(
                "columns recognized by their content: {}",
                guessed.join(", ")
            ));
        }
        if !ignored.is_empty() {
            let ignored = ignored.join(", ");
            let name = if self.columns.has_column_meaning(&ColumnMeaning::Name) {
                ""
            } else {
                "'HEADING=name' or "
            };
            remarks.push(match self.mapping.place(0) {
                Some(at) => format!("ignored columns: {ignored}; their fields are below {at}"),
                None => format!(
                    "ignored columns: {ignored}; --column {name}'HEADING=label:KEY' imports one"
                ),
            });
        }
        let native = self
            .native
            .as_ref()
            .and_then(native_format::NativeColumns::table_note);
        remarks.extend(native.map(str::to_owned));
        remarks
    }

    pub(super) fn lease_expiry_remark(&self) -> Option<String> {
        let mut ends = self
            .columns
            .indexes_with(&[ColumnMeaning::Expires, ColumnMeaning::ExpiresText]);
        (self.native.is_none() && ends.next().is_some())
            .then(|| format!("{}: {LEASE_EXPIRY_NOTE}", self.grid.file))
    }
}
