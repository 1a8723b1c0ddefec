//! Merges what the rows say about a network: its own rows in any file, and the gateway and VLAN cells of its hosts.
//!
//! 1. A new pool gets every fact that a row states. If rows disagree, its first own row counts, or else most of its hosts.
//! 2. An existing pool is not edited. The plan gets only the VLAN of its own row, to share or recover it.
//! 3. A cell that differs from what the pool has is reported with its line.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::vlan::id_in_text;
use ipam_types::prefix::Prefix;

use super::entries::{AddressEntry, Entries};
use super::row_addresses::AddressRole;
use crate::args::Task;
use crate::facts::findings::Findings;
use crate::inventory::pool_block::{PoolBlock, PoolFact};
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks, is_host_address};
use crate::mapping::field::ColumnMeaning;
use crate::text::sanitize_names::{dashed_cidr, has_foreign_letters, sanitize_name};

/// Identifies a network by the index of its space and by its block.
type Network = (u32, Prefix);

/// The rows that state the same value for a setting of a network, such as its gateway.
#[derive(Debug, Clone, Default)]
pub(super) struct Sources {
    /// The index of the network's entry, if one of the rows is about the network itself and not about a host in it.
    pub(super) own_entry: Option<usize>,
    pub(super) rows: Vec<u32>,
}

/// The chosen value of each fact of a pool, with the rows that state it.
pub(super) type MergedFacts = BTreeMap<PoolFact, (String, Sources)>;
type StatedFacts = BTreeMap<(Network, PoolFact), BTreeMap<String, Sources>>;

/// Chooses one value for each setting of each network, such as its name, gateway or VLAN. Adds a note for each cell
/// whose value is not chosen.
pub(super) fn merge_network_facts(
    entries: &Entries,
    is_planned: impl Fn(&Network) -> bool,
    pools: &ImportPoolIndex,
    notes: &mut Vec<String>,
) -> BTreeMap<Network, MergedFacts> {
    let existing =
        |(space, block): Network| pools.find_exact(&entries.tables.spaces[space as usize], block);
    let stated = stated_facts(entries, |it| is_planned(&it) || existing(it).is_some());
    let (mut merged, mut not_taken) = (BTreeMap::<_, MergedFacts>::new(), Findings::new());
    for ((network, fact), values) in stated {
        let (block, pool) = (network.1, existing(network));
        let is_usable = |value: &str| match fact {
            PoolFact::Gateway => value.parse().is_ok_and(|it| is_host_address(it, block)),
            PoolFact::VlanDomain => sanitize_name(value).is_some() && !has_foreign_letters(value),
            _ => true,
        };
        let mut values = Vec::from_iter(values);
        values.sort_by_key(|(value, it)| {
            let own = it.own_entry.unwrap_or(usize::MAX);
            (!is_usable(value), own, Reverse(it.rows.len()), it.rows[0])
        });
        let mut values = values.into_iter().peekable();
        let taken = values.next_if(|(value, _)| pool.is_none() && is_usable(value));
        let facts = merged.entry(network).or_default();
        if let (Some(pool), Some(first @ (value, sources))) = (pool, values.peek())
            && fact.is_of_vlan()
            && sources.own_entry.is_some()
        {
            facts.insert(fact.clone(), first.clone());
            let is_valid = fact == PoolFact::VlanDomain || id_in_text(value).is_some();
            values
                .next_if(|_| entries.tables.task == Task::Recover && is_valid && !pool.is_pending);
        }
        let kept = pool.and_then(|it| it.fact(&fact));
        let kept = kept.or(taken.as_ref().map(|(value, _)| value.clone()));
        for (value, sources) in values {
            let reason = match (&kept, &taken, pool) {
                (Some(kept), ..) if is_same(&fact, block, kept, &value) => continue,
                (_, Some((kept, source)), _) => {
                    let at = entries
                        .tables
                        .location(source.rows[0])
                        .at_beside(&entries.tables.location(sources.rows[0]));
                    format!("{block} gets {kept:?}, as in {at}")
                }
                (Some(kept), _, Some(pool)) => advice_to_change(&pool.name, &fact, kept),
                (None, _, Some(PoolBlock { name, .. })) if is_usable(&value) => match fact {
                    PoolFact::Gateway => format!(
                        "pool {name} has no gateway, so the address is only claimed; 'ipamctl pool edit {name} --gateway {value}' sets it"
                    ),
                    // A VLAN that only hosts state needs no note, because the hosts keep it as a label.
                    _ if sources.own_entry.is_none() => continue,
                    _ => {
                        format!("an import does not edit pool {name}; 'ipamctl pool edit' does")
                    }
                },
                _ if fact == PoolFact::VlanDomain => {
                    "a name needs Latin letters or digits".to_owned()
                }
                _ => format!("it is not a host address of {block}"),
            };
            // Each wrong gateway or VLAN gets its own note, because it is a separate mistake. Other facts tend to differ in a whole
            // column, and share a note.
            let is_apart =
                fact == PoolFact::Gateway || (fact == PoolFact::vlan() && kept.is_some());
            let cause = (fact.clone(), is_apart.then(|| (network, value.clone())));
            for row in sources.rows {
                not_taken.add(cause.clone(), entries.tables.location(row), || {
                    format!("{fact} {value:?} is not taken: {reason}")
                });
            }
        }
        facts.extend(taken.map(|it| (fact, it)));
    }
    notes.extend(not_taken.into_messages());
    merged
}

fn stated_facts(entries: &Entries, is_pool: impl Fn(Network) -> bool) -> StatedFacts {
    let pool_of = |entry: &AddressEntry| {
        enclosing_blocks(entry.block()).find(|it| is_pool((entry.space, *it)))
    };
    let mut stated = StatedFacts::new();
    let mut state = |entry: &AddressEntry, block, own_entry, fact, value| {
        let values = stated.entry(((entry.space, block), fact)).or_default();
        let sources: &mut Sources = values.entry(value).or_default();
        sources.own_entry = sources.own_entry.or(own_entry);
        sources.rows.push(entry.row);
    };
    let vlan_column = ColumnMeaning::Label("vlan".to_owned());
    for (at, entry) in entries.all.iter().enumerate() {
        let (table, row) = entries.tables.locate_row(entry.row);
        // The row's VLAN applies only to its first address of each family. A second address belongs to another interface.
        let is_first_of_family = || {
            let before = &entries.all[entries.indexes_of_row(entry.row).start..at];
            before
                .iter()
                .all(|it| it.span.first.is_ipv4() != entry.span.first.is_ipv4())
        };
        let (block, own_entry) = match entry.role {
            AddressRole::Network => (pool_of(entry), Some(at)),
            AddressRole::Host | AddressRole::Extra | AddressRole::Range
                if table.columns.has_column_meaning(&vlan_column) && is_first_of_family() =>
            {
                (pool_of(entry), None)
            }
            _ => continue,
        };
        let Some(block) = block else { continue };
        let mut details = table.row_details(row, own_entry.is_some());
        details.cut_to_limits();
        let labels = details
            .labels
            .into_iter()
            .map(|(key, text)| (PoolFact::Label(key), text));
        let domain = table
            .cells(row)
            .first_with_meaning(&ColumnMeaning::VlanDomain);
        let texts = [
            (PoolFact::VlanDomain, domain.to_owned()),
            (PoolFact::Name, table.row_name(row).to_owned()),
            (PoolFact::Description, details.description),
            (PoolFact::Owner, details.owner),
        ];
        for (fact, value) in labels.chain(texts).filter(|(_, text)| !text.is_empty()) {
            if own_entry.is_some() || fact.is_of_vlan() {
                state(entry, block, own_entry, fact, value);
            }
        }
    }
    for gateways in entries
        .gateway_cells
        .chunk_by(|one, other| one.row == other.row)
    {
        let (mut seen, table) = (Vec::new(), entries.tables.locate_row(gateways[0].row).0);
        let is_native = |it: &AddressEntry| table.is_native_column(it.column as usize);
        for gateway in gateways.iter().filter(|it| !is_native(it)) {
            let address = gateway.span.first;
            let subjects = entries.indexes_of_row(gateway.row).filter_map(|at| {
                let entry = &entries.all[at];
                let is_subject = !entry.role.is_implied_reservation()
                    && entry.span.first.is_ipv4() == address.is_ipv4();
                let block = pool_of(entry).filter(|_| is_subject)?;
                Some((block, (entry.role == AddressRole::Network).then_some(at)))
            });
            let (block, own_entry) =
                match subjects.min_by_key(|(block, _)| !block.contains_address(address)) {
                    Some((block, own_entry)) if !block.contains_address(address) => {
                        (Some(block), own_entry)
                    }
                    subject => (
                        pool_of(gateway),
                        subject.and_then(|(_, own_entry)| own_entry),
                    ),
                };
            let Some(block) = block else { continue };
            // Take only a row's first address as the gateway. Further addresses are the routers behind a virtual
            // gateway, and are only reserved.
            let key = (block, block.contains_address(address));
            if !seen.contains(&key) {
                seen.push(key);
                state(
                    gateway,
                    block,
                    own_entry,
                    PoolFact::Gateway,
                    address.to_string(),
                );
            }
        }
    }
    stated
}

fn advice_to_change(pool: &str, fact: &PoolFact, kept: &str) -> String {
    let command = if *fact == PoolFact::Name {
        "rename"
    } else {
        "edit"
    };
    format!("pool {pool} has {kept:?}; 'ipamctl pool {command}' changes that")
}

/// Whether a `cell` agrees with the value `kept` that a pool has. A pool's name may have its block appended, and `Servers (8)` is
/// VLAN 8.
fn is_same(fact: &PoolFact, block: Prefix, kept: &str, cell: &str) -> bool {
    kept.eq_ignore_ascii_case(cell)
        || (*fact == PoolFact::Name
            && sanitize_name(cell).is_some_and(|it| {
                kept == it || kept.starts_with(&format!("{it}-{}", dashed_cidr(block)))
            }))
        || (*fact == PoolFact::vlan()
            && id_in_text(kept).is_some_and(|it| id_in_text(cell) == Some(it)))
        || (*fact == PoolFact::VlanDomain && sanitize_name(cell).is_some_and(|it| it == kept))
}
