//! Finds addresses in use that a DHCP server could lease to a second client.
//!
//! A DHCP range keeps ipamd from allocating an address, but does not keep the server from leasing it. The range
//! therefore accounts only for DHCP leases and for itself. Any other address in the range must belong to a host, whose
//! claim becomes a fixed host or is refused.

use super::assignment::Assignment;
use super::authority::{is_for_dhcp_clients, is_in_own_column, may_stay_leasable};
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::row_addresses::AddressRole;
use crate::facts::findings::Findings;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::address::AddressSpan;

/// Returns an error message for each column with addresses in use that a DHCP server could still lease. These errors
/// stop the import.
pub(crate) fn leasable_address_messages(
    assignment: &Assignment,
    pools: &ImportPoolIndex,
) -> Vec<String> {
    let entries = &assignment.entries;
    let leasable = entries.all.iter().filter(|entry| {
        (entry.role == AddressRole::Range || entry.role.is_implied_reservation())
            && entry.disposition != EntryDisposition::Dropped
            && !leasable_parts(assignment, entry.space, entry.span, pools).is_empty()
            && !is_for_dhcp_clients(entries, entry, pools)
    });
    let mut found = Findings::new();
    for entry in leasable {
        let heading = &entries.column_of(entry).heading;
        found.add(heading, entries.tables.location(entry.row), || {
            leasable_address_message(entries, entry)
        });
    }
    found.into_messages()
}

fn leasable_address_message(entries: &Entries, entry: &AddressEntry) -> String {
    let (table, column) = (entries.tables.table_of(entry.row), entry.column as usize);
    // Do not advise ignoring the column of the rows' own addresses, because that would drop every host.
    let otherwise = if entry.role == AddressRole::Range || is_in_own_column(entries, entry) {
        format!(
            "delete this row if it stands for DHCP clients{}",
            entries.tables.skipping_advice(entry.row)
        )
    } else {
        format!(
            "use {} if that column has no fixed hosts",
            table.setting_without_addresses(column)
        )
    };
    let span = entry.span;
    format!(
        "{span} overlaps a current or former DHCP range, so another client could get it. Give each fixed host a row of its own, or {otherwise}"
    )
}

/// Returns the parts of `span` that a DHCP server could lease, and that no host in the imported files holds.
pub(super) fn leasable_parts(
    assignment: &Assignment,
    space: u32,
    span: AddressSpan,
    pools: &ImportPoolIndex,
) -> Vec<AddressSpan> {
    let entries = &assignment.entries;
    let name = &entries.tables.spaces[space as usize];
    let ranges = pools.dhcp_ranges(name, span).flat_map(|it| &it.leasable);
    let parts = ranges
        .filter(|range| range.overlaps(span))
        .flat_map(|range| {
            let part = AddressSpan {
                first: range.first.max(span.first),
                last: range.last.min(span.last),
            };
            let hosts = assignment
                .holders
                .overlapping(space, part)
                .filter(|(_, holder)| {
                    let holder = &entries.all[*holder as usize];
                    holder.role.is_host() && !may_stay_leasable(entries, holder, pools)
                });
            let reserved = pools.reserved_addresses(name, part.smallest_enclosing_block());
            part.without(
                reserved
                    .map(AddressSpan::single)
                    .chain(hosts.map(|(host, _)| host)),
            )
        });
    parts.collect()
}
