//! Finds the networks in the tables: networks that have a row of their own, and subnets that the hosts' masks imply.

use std::collections::{BTreeMap, HashSet};

use api::vlan::{self, id_in_text};
use ipam_types::prefix::Prefix;

use super::entries::Entries;
use super::names::block_names;
use super::network_facts::{MergedFacts, merge_network_facts};
use super::row_addresses::{AddressRole, IMPLIED_PREFIX_LENGTH_MIN};
use super::row_spaces::names_space;
use crate::facts::details::Details;
use crate::facts::origin::{Authority, Origin};
use crate::facts::{Fact, Network, StatedVlan, Subject, Subnet};
use crate::inventory::pool_block::PoolFact;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks};
use crate::mapping::field::ColumnMeaning;
use crate::text::address;
use crate::text::sanitize_names::sanitize_name;

/// The networks of the files, by space and block.
type ImportedNetworks = BTreeMap<(u32, Prefix), ImportedNetwork>;

#[derive(Debug)]
struct ImportedNetwork {
    /// The index of the first entry that names the network.
    entry: usize,
    /// Whether the network has no row of its own, and follows from a mask, a title or a parent cell.
    is_implied: bool,
}

/// Returns one fact for each network that has a row, or that the rows imply.
pub(crate) fn find_networks(
    entries: &Entries,
    pools: &ImportPoolIndex,
    notes: &mut Vec<String>,
) -> Vec<Fact> {
    let mut networks = ImportedNetworks::new();
    for (at, entry) in entries.all.iter().enumerate() {
        if entry.role == AddressRole::Network {
            networks
                .entry((entry.space, entry.block()))
                .or_insert(ImportedNetwork {
                    entry: at,
                    is_implied: false,
                });
        }
    }
    for (&(space, block), &row) in &entries.rowless_networks {
        let inside = pools
            .pools_within(&entries.tables.spaces[space as usize], block)
            .next();
        if let Some((_, pool)) = inside.filter(|(it, _)| **it != block) {
            notes.push(format!(
                "{}: {block} gets no pool, because pool {} lies in it",
                entries.tables.location(row).at(),
                pool.name
            ));
        } else {
            networks.entry((space, block)).or_insert(ImportedNetwork {
                entry: entries.indexes_of_row(row).start,
                is_implied: true,
            });
        }
    }
    let others = entries.other_networks.iter().map(|it| (0, *it));
    let declared: HashSet<_> = networks.keys().copied().chain(others).collect();
    let divided = declared.iter().flat_map(|(space, block)| {
        enclosing_blocks(*block)
            .skip(1)
            .map(|wider| (*space, wider))
    });
    let divided: HashSet<(u32, Prefix)> = divided.collect();
    if !pools.has_forced_pool() {
        let implied = implied_subnets(entries, &declared, &divided, pools);
        networks.extend(implied);
    }
    let mut facts = merge_network_facts(
        entries,
        |it| networks.contains_key(it) || declared.contains(it),
        pools,
        notes,
    );
    let mut found = Vec::new();
    for (key, ImportedNetwork { entry, is_implied }) in networks {
        let facts = facts.remove(&key).unwrap_or_default();
        found.push(network_fact(
            entries,
            key,
            entries.all[entry].row,
            (!is_implied).then_some(entry),
            facts,
        ));
    }
    // Also return facts for the networks of other files, if hosts in the tables name their gateway or VLAN.
    for (key, facts) in facts {
        let row = facts.values().next().map(|(_, sources)| sources.rows[0]);
        found.extend(row.map(|row| network_fact(entries, key, row, None, facts)));
    }
    found
}

/// Finds the subnets that the hosts' masks and the titles imply, and that have neither a pool nor a row. `declared` has
/// the networks of all files, and `divided` has every block that contains a smaller declared network.
fn implied_subnets(
    entries: &Entries,
    declared: &HashSet<(u32, Prefix)>,
    divided: &HashSet<(u32, Prefix)>,
    pools: &ImportPoolIndex,
) -> ImportedNetworks {
    let mut implied = ImportedNetworks::new();
    // Collect the files that have networks or masks shorter than /32. In any other file, /32 is only a way to write an
    // address, and implies no pool.
    let with_masks: HashSet<_> = entries
        .all
        .iter()
        .filter(|it| {
            it.role == AddressRole::Network || it.stated_subnet().is_some_and(|it| !it.is_single())
        })
        .map(|it| &entries.tables.table_of(it.row).grid.file)
        .collect();
    // Make two passes. In the second, a title, a /32 or the mask of a reservation implies a pool, but only for an
    // address that has no other pool.
    for is_last_resort in [false, true] {
        for (at, entry) in entries.all.iter().enumerate() {
            let table = entries.tables.table_of(entry.row);
            let (block, space) = (entry.block(), entries.space_of(entry));
            let subnet = entry.stated_subnet();
            let may_get_pool =
                is_last_resort && table.is_hand_written() && with_masks.contains(&table.grid.file);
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
                    let is_network = entries.column_of(entry).meaning == ColumnMeaning::Network;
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

/// Builds the fact of a network. `entry` is the index of the entry in the network's own row, if it has such a row.
pub(super) fn network_fact(
    entries: &Entries,
    (space, block): (u32, Prefix),
    row: u32,
    mut entry: Option<usize>,
    facts: MergedFacts,
) -> Fact {
    let origin = Origin {
        is_implied: entry.is_none(),
        may_be_in_any_space: entry.is_some() && !names_space(&entries.tables, row),
        ..Origin::derived(entries.tables.location(row), Authority::Holder)
    };
    let (mut details, mut gateway, mut domain) = (Details::default(), None, None);
    for (fact, (value, sources)) in facts {
        match fact {
            PoolFact::Gateway => gateway = value.parse().ok(),
            PoolFact::Name => entry = sources.own_entry,
            PoolFact::Description => details.description = value,
            PoolFact::Owner => details.owner = value,
            PoolFact::VlanDomain => domain = sanitize_name(&value),
            PoolFact::Label(key) => drop(details.labels.insert(key, value)),
        }
    }
    let names = entry.map_or_default(|at| block_names(entries, &entries.all[at]));
    let id = details.labels.get(vlan::KEY).and_then(|it| id_in_text(it));
    let subnet = Subnet {
        space: entries.tables.spaces[space as usize].clone(),
        block,
        names,
        gateway,
        vlan: StatedVlan { id, domain },
        details,
    };
    Fact::new(origin, Subject::Network(Network::Subnet(Box::new(subnet))))
}
