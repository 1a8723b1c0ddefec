//! Finds addresses in use that a DHCP server could lease to a second client.
//!
//! A DHCP range keeps ipamd from allocating an address, but not the server from leasing it. So it accounts only for leases, and for
//! the range itself. Any other address in it must belong to a host, whose claim becomes a fixed host or is refused.

use super::row_addresses::AddressRole;
use super::{AddressEntry, EntryDisposition, ImportTables};
use crate::args::Task;
use crate::facts::findings::Findings;
use crate::facts::origin::Authority;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::address::AddressSpan;
use crate::text::status_words::{STATIC_WORDS, says_only_dynamic};
use crate::text::words::{heading_has_any_word, normalize_heading, word_list_contains};

/// In a cell or a hand-written heading, these may mean something else, such as a VPN's pool.
const DYNAMIC_HEADINGS: &str = "pool pools scope";

impl ImportTables {
    /// One message for each column whose addresses would stay leasable. They stop the import.
    pub(crate) fn leasable_address_messages(&self, pools: &ImportPoolIndex) -> Vec<String> {
        let entries = self.entries.iter().filter(|entry| {
            (entry.role == AddressRole::Range || entry.role.is_implied_reservation())
                && entry.disposition != EntryDisposition::Dropped
                && !self
                    .leasable_parts(entry.space, entry.span, pools)
                    .is_empty()
                && !self.is_for_dhcp_clients(entry, pools)
        });
        let mut found = Findings::new();
        for entry in entries {
            let heading = &self.column_of(entry).heading;
            found.add(heading, self.location(entry.row), || {
                self.leasable_address_message(entry)
            });
        }
        found.into_messages()
    }

    fn leasable_address_message(&self, entry: &AddressEntry) -> String {
        let (table, column) = (self.table_of(entry.row), entry.column as usize);
        // Ignoring the column of the rows' own addresses would drop every host.
        let otherwise = if entry.role == AddressRole::Range || self.is_in_own_column(entry) {
            format!(
                "delete this row if it stands for DHCP clients{}",
                self.skipping_advice(entry.row)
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

    /// Whether an entry comes from the cell that has its row's own addresses.
    fn is_in_own_column(&self, entry: &AddressEntry) -> bool {
        self.row_entries(entry.row)[0].column == entry.column
    }

    /// The parts of a span that are leasable, and that no host of the files has.
    pub(super) fn leasable_parts(
        &self,
        space: u32,
        span: AddressSpan,
        pools: &ImportPoolIndex,
    ) -> Vec<AddressSpan> {
        let name = &self.spaces[space as usize];
        let ranges = pools.dhcp_ranges(name, span).flat_map(|it| &it.leasable);
        let parts = ranges
            .filter(|range| range.overlaps(span))
            .flat_map(|range| {
                let part = AddressSpan {
                    first: range.first.max(span.first),
                    last: range.last.min(span.last),
                };
                let hosts = self
                    .assigned
                    .overlapping(space, part)
                    .filter(|(_, holder)| {
                        let holder = &self.entries[*holder as usize];
                        holder.role.is_host() && !self.may_stay_leasable(holder, pools)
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

    /// Whether a host in a DHCP range gets no claim. In a recovery, a sighting only confirms the range.
    pub(super) fn may_stay_leasable(&self, entry: &AddressEntry, pools: &ImportPoolIndex) -> bool {
        let origin = self.entry_origin(entry, pools);
        origin.is_dynamic || (self.task == Task::Recover && origin.authority == Authority::Sighting)
    }

    /// Whether an entry is a lease, a dynamic range, or an end of one such as "DHCP start".
    pub(super) fn is_for_dhcp_clients(
        &self,
        entry: &AddressEntry,
        pools: &ImportPoolIndex,
    ) -> bool {
        let (table, row) = self.locate_row(entry.row);

        if table.is_of_dhcp_leases() {
            return true;
        }
        let space = self.space_of(entry);
        if !pools.overlaps_dhcp_range(space, entry.span) {
            return false;
        }
        if entry.is_dhcp {
            return true;
        }
        let (cells, column) = (table.cells(row), entry.column as usize);
        let is_range = entry.span.first != entry.span.last;
        // In any other row, a cell "DHCP" may be the role of its hosts.
        let is_range_bound = table.range_bound_named_in_text(&cells).is_some();
        let may_be_dynamic = match entry.role {
            AddressRole::Host => is_range_bound,
            // Kea writes a range of one address as `A-A`.
            AddressRole::Range | AddressRole::Reserved => {
                is_range || cells.at(column).matches(&entry.span.to_string()).count() == 2
            }
            _ => false,
        };
        // The other cells describe only the row's own addresses.
        let is_own = self.is_in_own_column(entry);
        let heading = table.grid.heading(column);
        let texts = || cells.non_empty().filter(|(at, _)| is_own || *at == column);
        let has_dynamic_heading = table.grid.origin != TableSource::Sheet
            && (word_list_contains(DYNAMIC_HEADINGS, &normalize_heading(&heading))
                || says_only_dynamic(&heading));
        may_be_dynamic
            && !texts().any(|(_, cell)| heading_has_any_word(cell, STATIC_WORDS))
            && (pools.is_dhcp_range(space, entry.span)
                || has_dynamic_heading
                || (is_range_bound && texts().any(|(_, cell)| says_only_dynamic(cell))))
    }
}
