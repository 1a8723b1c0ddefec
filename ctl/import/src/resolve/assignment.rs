//! The second phase of resolving tables: where several rows have the same address, decides which row's entry gets it.

use std::collections::{HashMap, HashSet};

use ipam_types::name::Name;
use ipam_types::prefix::{Prefix, address_number};

use super::authority::{entry_origin, may_stay_leasable};
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::row_addresses::AddressRole;
use super::table::to_u32_index;
use super::tables::ImportTables;
use super::text_rows::check_and_summarize_free_text;
use crate::args::Task;
use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::Authority;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::text::address;

/// The result of assigning addresses: all entries, each marked as imported or not, and the entry that gets each
/// address.
#[derive(Debug, Default)]
pub(crate) struct Assignment {
    pub(super) entries: Entries,
    /// For each assigned address, the index of the entry that gets it.
    pub(super) holders: AddressIntervalMap,
    /// The addresses that rows list as unused.
    pub(super) listed_free: AddressIntervalMap,
}

impl Assignment {
    pub(crate) fn tables(&self) -> &ImportTables {
        &self.entries.tables
    }

    /// Returns the text of a mapping that describes the tables; see [`ImportTables::written_mapping`].
    pub(crate) fn written_mapping(&mut self, file: &str) -> String {
        self.entries.tables.written_mapping(file)
    }

    /// Whether a file that is not a table, such as a DHCP server's configuration, defines this network.
    pub(crate) fn is_network_of_other_file(&self, block: Prefix) -> bool {
        self.entries.other_networks.contains(&block)
    }

    /// Whether every address of a block is assigned to a row.
    pub(crate) fn has_row_for(&self, space: &Name, block: Prefix) -> bool {
        let space = self.tables().space_indexes.get(space.as_str());
        space.is_some_and(|space| self.holders.gaps(*space, block.into()).is_empty())
    }
}

/// Gives each address to one entry. `pools` must include the pools that the import will create.
pub(crate) fn assign_addresses(
    mut entries: Entries,
    pools: &ImportPoolIndex,
    notes: &mut Vec<String>,
) -> Assignment {
    let (mut holders, mut listed_free) = <(AddressIntervalMap, AddressIntervalMap)>::default();
    for entry in &entries.all {
        // In a recovery, an expired lease does not count as a free address, because another file may mention that the address is in
        // use.
        let is_sighting = || {
            entries.tables.task == Task::Recover
                && entries.tables.table_of(entry.row).may_have_leases()
        };
        if entry.role == AddressRole::Free && !is_sighting() {
            listed_free.assign_gaps(entry.space, entry.span, 0);
        }
    }
    // The index of the first entry of each network and of each range. Unlike a host, a network or range repeats an
    // earlier entry only if all of their addresses are equal.
    let (mut networks, mut ranges) = (HashMap::new(), HashMap::new());
    for (at, entry) in (0..)
        .zip(&mut entries.all)
        .filter(|(_, it)| it.role == AddressRole::Network)
    {
        let first = *networks.entry((entry.space, entry.block())).or_insert(at);
        if first != at {
            entry.disposition = EntryDisposition::SameAs(first);
        }
    }
    for at in order_of_precedence(&entries, pools) {
        let entry = entries.all[at as usize];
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
            _ => holders.holder(entry.space, entry.span.first),
        };
        let disposition = disposition_by_pool(&entries, &entry, &listed_free, pools);
        let disposition = earlier
            .filter(|_| disposition == EntryDisposition::Import)
            .map_or(disposition, EntryDisposition::SameAs);
        if disposition == EntryDisposition::Import {
            holders.assign_gaps(entry.space, entry.span, at);
        }
        entries.all[at as usize].disposition = disposition;
    }
    check_and_summarize_free_text(&mut entries, pools, notes);
    Assignment {
        entries,
        holders,
        listed_free,
    }
}

/// The indexes of the entries, in the order in which the entries may take their addresses.
fn order_of_precedence(entries: &Entries, pools: &ImportPoolIndex) -> Vec<u32> {
    // Collect the addresses of the DHCP ranges, because another row may repeat such a range without calling it a DHCP
    // range.
    let dynamic: HashSet<_> = entries
        .all
        .iter()
        .filter(|it| it.is_dhcp && !it.role.is_host())
        .map(|it| (it.space, it.span))
        .collect();
    let mut order: Vec<u32> = (0..to_u32_index(entries.all.len())).collect();
    // Sort so that a narrow range takes its addresses before a wide range. Inside a DHCP range, a listed host goes
    // before a DHCP lease.
    order.sort_by_cached_key(|at| {
        let entry = &entries.all[*at as usize];
        let is_host_in_range =
            entry.role.is_host() && pools.overlaps_dhcp_range(entries.space_of(entry), entry.span);
        let is_dhcp_client = is_host_in_range && may_stay_leasable(entries, entry, pools);
        let role = is_dhcp_client.then_some(AddressRole::Extra);
        (
            entries.tables.task == Task::Recover
                && entry_origin(entries, entry, pools).authority == Authority::Sighting,
            // DHCP ranges go last, because a server must not lease an address that another row sets aside.
            dynamic
                .contains(&(entry.space, entry.span))
                .then_some(!entry.is_dhcp),
            role.unwrap_or(entry.role),
            is_dhcp_client,
            is_host_in_range && entries.tables.table_of(entry.row).may_have_leases(),
            std::cmp::Reverse(entry.block().length()),
        )
    });
    order
}

/// Decides from an entry's role and pool whether the entry is imported, assuming that no other entry has its addresses.
fn disposition_by_pool(
    entries: &Entries,
    entry: &AddressEntry,
    listed_free: &AddressIntervalMap,
    pools: &ImportPoolIndex,
) -> EntryDisposition {
    let pool_of = |entry| entries.pool_of(entry, pools).map(|(block, _)| block);
    let (first, grid) = (entry.span.first, &entries.tables.table_of(entry.row).grid);
    let is_public = || grid.origin == TableSource::Objects && !address::is_private_address(first);
    let may_be_foreign = grid.origin == TableSource::FreeText;
    match entry.role {
        _ if may_be_foreign && pool_of(entry).is_none() => EntryDisposition::Outside,
        AddressRole::Host
            if (address::is_special_use_address(first) || is_public())
                && pool_of(entry).is_none() =>
        {
            EntryDisposition::Outside
        }
        // Drop a reservation that comes from a sentence and covers a whole pool. The sentence only names the pool's
        // block.
        AddressRole::Reserved
            if entry.span == entry.block().into()
                && pools
                    .pools_within(entries.space_of(entry), entry.block())
                    .next()
                    .is_some()
                && (grid.origin == TableSource::Title
                    || !address::has_address_cell(&[entries
                        .tables
                        .cells_of(entry.row)
                        .at(entry.column as usize)])) =>
        {
            EntryDisposition::Dropped
        }
        // Import a reservation that is the subject of its row even if it is in no pool. Like a host, it needs a pool,
        // so the plan then refuses the row.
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
        // A mentioned address is not reserved if a row lists it as unused, or if it is in an unrelated pool.
        AddressRole::Mentioned
            if listed_free.holder(entry.space, first).is_some()
                || !entries.is_in_named_network_or_row_pool(
                    entry.row,
                    entry.space,
                    Prefix::single(first),
                    pools,
                ) =>
        {
            EntryDisposition::Dropped
        }
        // Drop a further address in the same pool as another address of its row, because the two may be the ends of a
        // range. Adjacent addresses are fine, since nothing lies between them.
        AddressRole::Extra if !entries.is_further_interface(entry) => {
            let mut others = entries.of_row(entry.row).iter().filter(|other| {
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
