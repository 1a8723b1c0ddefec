//! Finds the DHCP ranges of the tables. Each is claimed like any other range unless its pool takes it.

use super::row_addresses::{AddressRole, RowAddressSpan};
use super::table::ClassifiedTable;
use super::{AddressEntry, EntryDisposition, ImportTables};
use crate::facts::Addresses;
use crate::facts::origin::SourceLine;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::text::status_words::{STATIC_WORDS, says_only_dynamic};
use crate::text::words::heading_has_any_word;

impl ClassifiedTable {
    /// Whether a part of a row is a DHCP range, or a host that marks an end of one.
    pub(super) fn is_dhcp_range(&self, row: usize, part: &RowAddressSpan, is_bound: bool) -> bool {
        let is_range = matches!(part.role, AddressRole::Range | AddressRole::Reserved)
            && part.span.first != part.span.last;
        if !is_range && !is_bound {
            return false;
        }
        let (cells, column) = (self.cells(row), &self.columns.columns[part.column]);
        if column.usage == Usage::Dhcp {
            return is_range && !heading_has_any_word(cells.at(part.column), STATIC_WORDS);
        }

        let texts = || {
            cells
                .non_empty()
                .filter(|(at, _)| self.columns.columns[*at].meaning.is_free_text())
        };
        // With any other name, the row may be a group of hosts that use DHCP. `DHCP` alone may be the servers.
        let title = cells
            .with_meaning(&ColumnMeaning::Name)
            .chain(cells.with_meaning(&ColumnMeaning::Description))
            .next();
        self.is_hand_written()
            && column.meaning == ColumnMeaning::Address
            && title.is_some_and(|(_, it)| says_only_dynamic(it) && it.contains(' '))
            && !texts().any(|(_, it)| heading_has_any_word(it, STATIC_WORDS))
    }
}

impl ImportTables {
    /// The ranges that a pool could take. Their parts omit what other rows set aside, but not their hosts.
    pub(crate) fn dhcp_ranges(&self, pools: &ImportPoolIndex) -> Vec<(SourceLine, Addresses)> {
        let ranges = self.entries.iter().enumerate().filter(|(_, it)| {
            it.is_dhcp && !it.role.is_host() && it.disposition == EntryDisposition::Import
        });
        let ranges = ranges.map(|(at, entry)| {
            let others =
                self.assigned
                    .overlapping(entry.space, entry.span)
                    .filter(|(_, holder)| {
                        let other = &self.entries[*holder as usize];
                        let is_pools_own = other.span.first == other.span.last
                            && self.reservation_reason(other, pools).is_some();
                        *holder as usize != at
                            && !is_pools_own
                            && !matches!(other.role, AddressRole::Host | AddressRole::Extra)
                    });
            let parts = entry.span.without(others.map(|(span, _)| span));
            (
                self.location(entry.row),
                Addresses {
                    parts,
                    ..self.entry_addresses(at)
                },
            )
        });
        ranges.filter(|(_, it)| !it.parts.is_empty()).collect()
    }

    /// Notes that this import has given a range to its pool.
    pub(crate) fn mark_dhcp_range_added(&mut self, range: &Addresses) {
        let space = self.space_indexes[range.space.as_str()];
        for part in &range.parts {
            self.added_dhcp_ranges.assign_gaps(space, *part, 0);
        }
    }

    pub(super) fn is_in_added_dhcp_range(&self, entry: &AddressEntry) -> bool {
        self.added_dhcp_ranges
            .overlapping(entry.space, entry.span)
            .next()
            .is_some()
    }
}
