//! Decides which row gets each address.

use std::collections::{HashMap, HashSet};

use ipam_types::prefix::Prefix;
use ipam_types::prefix::address_number;

use super::row_addresses::AddressRole;
use super::{EntryDisposition, ImportTables, to_u32_index};
use crate::args::Task;
use crate::facts::origin::Authority;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::address;

impl ImportTables {
    pub(super) fn assign_addresses(&mut self, pools: &ImportPoolIndex) {
        // Another row may repeat a DHCP range without calling it one.
        let dynamic: HashSet<_> = self
            .entries
            .iter()
            .filter(|it| it.is_dhcp && !it.role.is_host())
            .map(|it| (it.space, it.span))
            .collect();
        let mut order: Vec<u32> = (0..to_u32_index(self.entries.len())).collect();
        // A narrow range goes before a wide one. In a DHCP range, a listed host goes before a lease.
        order.sort_by_cached_key(|at| {
            let entry = &self.entries[*at as usize];
            let is_host_in_range =
                entry.role.is_host() && pools.overlaps_dhcp_range(self.space_of(entry), entry.span);
            let is_dhcp_client = is_host_in_range && self.may_stay_leasable(entry, pools);
            let role = is_dhcp_client.then_some(AddressRole::Extra);
            (
                self.task == Task::Recover
                    && self.entry_origin(entry, pools).authority == Authority::Sighting,
                // A server leases only what nothing else sets aside.
                dynamic
                    .contains(&(entry.space, entry.span))
                    .then_some(!entry.is_dhcp),
                role.unwrap_or(entry.role),
                is_dhcp_client,
                is_host_in_range && self.table_of(entry.row).may_have_leases(),
                std::cmp::Reverse(entry.block().length()),
            )
        });
        for entry in &self.entries {
            // In a recovery, an expired lease must not outweigh what another file mentions.
            let is_sighting =
                || self.task == Task::Recover && self.table_of(entry.row).may_have_leases();
            if entry.role == AddressRole::Free && !is_sighting() {
                self.listed_free.assign_gaps(entry.space, entry.span, 0);
            }
        }
        let mut ranges = HashMap::new();
        for at in order {
            let entry = self.entries[at as usize];
            if matches!(entry.role, AddressRole::Network | AddressRole::Free)
                || entry.disposition == EntryDisposition::Dropped
            {
                continue;
            }
            let earlier = match entry.role {
                AddressRole::Range | AddressRole::Reserved => {
                    Some(*ranges.entry((entry.space, entry.span)).or_insert(at))
                        .filter(|first| *first != at)
                }
                _ => self.assigned.holder(entry.space, entry.span.first),
            };
            let disposition = self.disposition_by_pool(at as usize, pools);
            let disposition = earlier
                .filter(|_| disposition == EntryDisposition::Import)
                .map_or(disposition, EntryDisposition::SameAs);
            if disposition == EntryDisposition::Import {
                self.assigned.assign_gaps(entry.space, entry.span, at);
            }
            self.entries[at as usize].disposition = disposition;
        }
    }

    fn disposition_by_pool(&self, at: usize, pools: &ImportPoolIndex) -> EntryDisposition {
        let entry = &self.entries[at];
        let pool_of = |entry| self.pool_of(entry, pools).map(|(block, _)| block);
        let (first, grid) = (entry.span.first, &self.table_of(entry.row).grid);
        let is_public =
            || grid.origin == TableSource::Objects && !address::is_private_address(first);
        let may_be_foreign = grid.origin == TableSource::FreeText;
        match entry.role {
            _ if may_be_foreign && pool_of(entry).is_none() => EntryDisposition::Outside,
            AddressRole::Host
                if (address::is_special_use_address(first) || is_public())
                    && pool_of(entry).is_none() =>
            {
                EntryDisposition::Outside
            }
            // A sentence that names a pool does not set it aside.
            AddressRole::Reserved
                if entry.span == entry.block().into()
                    && pools
                        .pools_within(self.space_of(entry), entry.block())
                        .next()
                        .is_some()
                    && (grid.origin == TableSource::Title
                        || !address::has_address_cell(&[self
                            .cells_of(entry.row)
                            .at(entry.column as usize)])) =>
            {
                EntryDisposition::Dropped
            }
            // It is all that its row has, so it needs a pool as a host does.
            AddressRole::Reserved
                if !entry.is_secondary
                    && grid.origin == TableSource::Sheet
                    && !address::is_special_use_address(first) =>
            {
                EntryDisposition::Import
            }
            AddressRole::Extra | AddressRole::Gateway | AddressRole::Reserved
                if pool_of(entry).is_none() =>
            {
                EntryDisposition::Outside
            }
            // A row that calls the address unused outweighs a comment.
            AddressRole::Mentioned
                if self.listed_free.holder(entry.space, first).is_some()
                    || !self.is_in_named_network_or_row_pool(
                        entry.row,
                        entry.space,
                        Prefix::single(first),
                        pools,
                    ) =>
            {
                EntryDisposition::Dropped
            }
            // Two addresses of one pool in a row may be the ends of a range, unless nothing lies between them.
            AddressRole::Extra if !self.is_further_interface(entry) => {
                let mut others = self.row_entries(entry.row).iter().filter(|other| {
                    other.column != entry.column
                        && address_number(other.span.first).abs_diff(address_number(first)) != 1
                        && !matches!(other.role, AddressRole::Gateway | AddressRole::Mentioned)
                });
                if others.any(|other| pool_of(other) == pool_of(entry)) {
                    EntryDisposition::Dropped
                } else {
                    EntryDisposition::Import
                }
            }
            _ => EntryDisposition::Import,
        }
    }
}
