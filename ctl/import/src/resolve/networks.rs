//! Finds the networks of the tables: those that have rows, and subnets that the hosts' masks imply.

use std::collections::{BTreeMap, HashSet};

use ipam_types::prefix::Prefix;

use super::cells::AddressRole;
use super::network_facts::MergedFacts;
use super::{AddressEntry, EntryDisposition, ImportTables, to_u32_index};
use crate::facts::details::Details;
use crate::facts::origin::{Authority, Origin};
use crate::facts::{Fact, Network, Subject, Subnet};
use crate::inventory::pools::{ImportPoolIndex, PoolFact, enclosing_blocks};
use crate::mapping::field::ColumnMeaning;
use crate::text::address;
use crate::text::sanitize_names::{default_pool_name, sanitize_name};

/// A shorter mask is a placeholder.
pub(super) const IMPLIED_PREFIX_LENGTH_MIN: u8 = 8;

/// The networks of the files, by space and block.
type ImportedNetworks = BTreeMap<(u32, Prefix), ImportedNetwork>;

#[derive(Debug)]
struct ImportedNetwork {
    /// The entry that names it first.
    entry: usize,
    /// It has no row of its own.
    is_implied: bool,
}

impl ImportTables {
    /// A table with only the simplest of ipamd's headings lists networks if no pool has its blocks, except those that an earlier
    /// import of it created. Otherwise its rows are claims.
    pub(super) fn classify_ambiguous_native_tables(&mut self, pools: &ImportPoolIndex) {
        let of_sheets = self
            .entries
            .iter()
            .filter(|entry| self.table_of(entry.row).native.is_none());
        let networks = of_sheets.filter(|entry| entry.role == AddressRole::Network);
        let mut declared: HashSet<_> = networks.map(|entry| (entry.space, entry.block())).collect();
        declared.extend(self.other_networks.iter().map(|it| (0, *it)));
        for at in 0..self.tables.len() {
            let table = &self.tables[at];
            let Some(native) = &table.native else {
                continue;
            };
            let rows = table.row_number(0)..table.row_number(table.grid.len());
            let entries = self.entry_indexes_of_row(rows.start).start
                ..self.entry_indexes_of_row(rows.end).start;
            let own = self.entries[entries.clone()]
                .iter()
                .filter(|entry| !entry.is_secondary);
            let mut networks = own
                .filter(|entry| entry.role == AddressRole::Network)
                .peekable();
            let is_new = |entry: &AddressEntry| {
                let block = entry.block();
                let name = sanitize_name(table.row_name(entry.row as usize - table.first_row));
                let name = name.unwrap_or_else(|| default_pool_name(block));
                match pools.pool_for_block(self.space_of(entry), block) {
                    Some((existing, pool)) => existing == block && pool.name.starts_with(&name),
                    None => !enclosing_blocks(block)
                        .any(|block| declared.contains(&(entry.space, block))),
                }
            };
            let may_be = native.may_be_network_table()
                && !pools.has_forced_pool()
                && networks.peek().is_some();
            if may_be && networks.clone().all(is_new) {
                declared.extend(networks.map(|entry| (entry.space, entry.block())));
                self.tables[at].native = None;
                continue;
            }
            // Its own reader gets the block of each row, and reports what is wrong with it.
            let is_pool_table = native.is_pool_table;
            for entry in &mut self.entries[entries] {
                let is_read = native.fields[entry.column as usize].is_some();
                entry.subnet = None;
                entry.role = match entry.role {
                    // An export must import as it is.
                    AddressRole::Mentioned => {
                        entry.disposition = EntryDisposition::Dropped;
                        AddressRole::Mentioned
                    }
                    _ if is_read && !is_pool_table => AddressRole::Native,
                    AddressRole::Gateway | AddressRole::Reserved if !is_read => entry.role,
                    _ => AddressRole::Free,
                };
            }
        }
    }

    pub(super) fn networks(&mut self, pools: &ImportPoolIndex) -> Vec<Fact> {
        let mut networks = ImportedNetworks::new();
        for at in 0..self.entries.len() {
            let entry = &mut self.entries[at];
            if entry.role == AddressRole::Network {
                let new = ImportedNetwork {
                    entry: at,
                    is_implied: false,
                };
                let first = networks
                    .entry((entry.space, entry.block()))
                    .or_insert(new)
                    .entry;
                if first != at {
                    entry.disposition = EntryDisposition::SameAs(to_u32_index(first));
                }
            }
        }
        let others = self.other_networks.iter().map(|it| (0, *it));
        let declared: HashSet<_> = networks.keys().copied().chain(others).collect();
        let divided = declared.iter().flat_map(|(space, block)| {
            enclosing_blocks(*block)
                .skip(1)
                .map(|wider| (*space, wider))
        });
        let divided: HashSet<(u32, Prefix)> = divided.collect();
        if !pools.has_forced_pool() {
            let implied = self.implied_subnets(&declared, &divided, pools);
            networks.extend(implied);
        }
        let mut facts = self.merge_network_facts(
            |it| networks.contains_key(it) || declared.contains(it),
            pools,
        );
        let mut found = Vec::new();
        for (key, ImportedNetwork { entry, is_implied }) in networks {
            let facts = facts.remove(&key).unwrap_or_default();
            found.push(self.network_fact(
                key,
                self.entries[entry].row,
                (!is_implied).then_some(entry),
                facts,
            ));
        }
        // Hosts may name the gateway or the VLAN of another file's network.
        for (key, facts) in facts {
            let row = facts.values().next().map(|(_, sources)| sources.rows[0]);
            found.extend(row.map(|row| self.network_fact(key, row, None, facts)));
        }
        found
    }

    /// The subnets of hosts that no pool or row has yet.
    fn implied_subnets(
        &self,
        declared: &HashSet<(u32, Prefix)>,
        divided: &HashSet<(u32, Prefix)>,
        pools: &ImportPoolIndex,
    ) -> ImportedNetworks {
        let mut implied = ImportedNetworks::new();
        // In a sheet without networks or shorter masks, /32 is only a way to write an address.
        let with_masks: HashSet<_> = self
            .entries
            .iter()
            .filter(|it| {
                it.role == AddressRole::Network
                    || it.stated_subnet().is_some_and(|it| !it.is_single())
            })
            .map(|it| &self.table_of(it.row).grid.file)
            .collect();
        // A title, a /32 or the mask of a reservation gives a pool only to an address that has no other.
        for is_last_resort in [false, true] {
            for (at, entry) in self.entries.iter().enumerate() {
                let table = self.table_of(entry.row);
                let (block, space) = (entry.block(), self.space_of(entry));
                let subnet = entry.stated_subnet();
                let may_get_pool = is_last_resort
                    && table.is_hand_written()
                    && with_masks.contains(&table.grid.file);
                let subnet = match (is_last_resort, entry.role) {
                    (_, AddressRole::Reserved) | (true, AddressRole::Extra) => {
                        subnet.filter(|_| may_get_pool)
                    }
                    (false, _) => subnet.filter(|subnet| !subnet.is_single()),
                    (true, AddressRole::Host | AddressRole::Range) => {
                        let titles = table
                            .title_networks
                            .iter()
                            .filter(|title| title.contains(block));
                        let is_network = self.column_of(entry).meaning == ColumnMeaning::Network;
                        let title = titles.max_by_key(|title| title.length()).copied();
                        title.or(subnet.filter(|_| is_network || may_get_pool))
                    }
                    (true, _) => None,
                };
                let Some(subnet) =
                    subnet.filter(|subnet| !implied.contains_key(&(entry.space, *subnet)))
                else {
                    continue;
                };
                let existing = enclosing_blocks(block).find(|block| {
                    let key = (entry.space, *block);
                    declared.contains(&key)
                        || pools.find_exact(space, *block).is_some()
                        || (is_last_resort && implied.contains_key(&key))
                });
                let is_wanted = existing.is_none_or(|existing| {
                    !is_last_resort
                        && existing.length() < subnet.length()
                        && !divided.contains(&(entry.space, subnet))
                });
                let is_possible = subnet.length() >= IMPLIED_PREFIX_LENGTH_MIN
                    && !address::is_special_use_address(entry.span.first)
                    && pools.pools_within(space, subnet).next().is_none();
                if is_wanted && is_possible {
                    let network = ImportedNetwork {
                        entry: at,
                        is_implied: true,
                    };
                    implied.insert((entry.space, subnet), network);
                }
            }
        }
        implied
    }

    /// `entry` is that of the network's own row, if it has one.
    pub(super) fn network_fact(
        &self,
        (space, block): (u32, Prefix),
        row: u32,
        mut entry: Option<usize>,
        facts: MergedFacts,
    ) -> Fact {
        let origin = Origin {
            is_implied: entry.is_none(),
            ..Origin::derived(self.location(row), Authority::Holder)
        };
        let (mut details, mut gateway) = (Details::default(), None);
        for (fact, (value, sources)) in facts {
            match fact {
                PoolFact::Gateway => gateway = value.parse().ok(),
                PoolFact::Name => entry = sources.own_entry,
                PoolFact::Description => details.description = value,
                PoolFact::Owner => details.owner = value,
                PoolFact::Label(key) => drop(details.labels.insert(key, value)),
            }
        }
        let names = entry
            .map(|at| self.block_names(&self.entries[at]))
            .unwrap_or_default();
        let subnet = Subnet {
            space: self.spaces[space as usize].clone(),
            block,
            names,
            gateway,
            details,
        };
        Fact::new(origin, Subject::Network(Network::Subnet(Box::new(subnet))))
    }
}
