//! Finds the hosts behind the addresses and names in static entries.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ctl_servers::source::Location;
use ipam_types::prefix::{Address, Family};

use super::effect::{Effect, NameRole, StaticEffect};
use crate::inventory::{AddressUse, Holder, InventorySelection};
use crate::warning::{Severity, listed};

/// An address or a name in a static entry.
#[derive(Debug)]
pub(crate) struct Reference<'a> {
    pub(crate) entry: String,
    pub(crate) at: &'a Location,
    pub(crate) subject: Subject,
}

#[derive(Debug)]
pub(crate) enum Subject {
    Address {
        address: Address,
        /// The DNS name that the static entry gives the address, if any.
        name: Option<String>,
        /// Whether the address needs a claim, because the static entry would be wrong if a new claim got the address.
        needs_claim: bool,
        /// Whether the static entry would be wrong if a DHCP client leased the address.
        must_not_be_leased: bool,
    },
    Name(String, NameRole),
}

/// Hosts in the published files.
#[derive(Debug, Default)]
pub(crate) struct ServedHosts<'a> {
    /// The address and DNS name of each host that keeps its old records because its subnet is held.
    pub(crate) kept: &'a [(Address, &'a str)],
    /// All hosts in the published files, by address. Filled only if there is no baseline file to compare with.
    pub(crate) all: BTreeMap<Address, Holder>,
}

impl Subject {
    /// Parses a word of a static entry as an IP address or a dotted host name. Returns `None` for any other word.
    pub(crate) fn mentioned(word: &str) -> Option<Self> {
        if let Ok(address) = word.parse() {
            return Some(Self::Address {
                address,
                name: None,
                needs_claim: false,
                must_not_be_leased: true,
            });
        }
        let name = word.trim_end_matches('.');
        name.contains('.')
            .then(|| Self::Name(name.to_ascii_lowercase(), NameRole::Mention))
    }
}

/// Returns the effect of each reference. All references are resolved together, so that the hosts need not be searched
/// again for each one.
pub(crate) fn resolve_references(
    references: &[Reference<'_>],
    selection: &InventorySelection<'_>,
    served: &ServedHosts<'_>,
) -> Vec<StaticEffect> {
    let (mut addresses, mut names) = (BTreeSet::new(), FamiliesByName::new());
    for reference in references {
        match &reference.subject {
            Subject::Address { address, .. } => drop(addresses.insert(*address)),
            Subject::Name(name, _) => drop(names.insert(name, BTreeSet::new())),
        }
    }
    let uses = selection
        .inventory
        .address_uses(selection.space, &addresses);
    let leasable = selection.leasable_addresses(&addresses);
    let [selected, unselected] = [&selection.hosts, &selection.unselected_hosts].map(|hosts| {
        let single = hosts.iter().filter(|(host, _)| host.block.is_single());
        single.filter_map(|(host, _)| {
            Some((host.block.first(), host.name.as_ref()?.as_deref().ok()?))
        })
    });
    let earlier = served
        .all
        .iter()
        .filter_map(|(address, it)| Some((*address, it.name.as_deref()?)));
    let earlier = with_families(names.clone(), earlier);
    let published = with_families(names, selected.chain(served.kept.iter().copied()));
    // Also count the hosts of the unselected pools, because another output may publish them.
    let anywhere = with_families(published.clone(), unselected);

    let resolve = |Reference { entry, at, subject }: &Reference<'_>| {
        let (key, effect, served) = match subject {
            Subject::Address {
                address,
                name,
                needs_claim,
                must_not_be_leased,
            } => {
                let effect = |usage| Effect::Address {
                    address: *address,
                    name: name.clone(),
                    usage,
                    is_leasable: must_not_be_leased.then(|| leasable.contains(address)),
                };
                let usage = match &uses[address] {
                    AddressUse::Free if !needs_claim => AddressUse::Unavailable,
                    usage => usage.clone(),
                };
                let served = served.all.get(address).cloned().map(AddressUse::Claimed);
                (
                    format!("{entry} > {address}"),
                    effect(usage),
                    served.map(effect),
                )
            }
            Subject::Name(name, role) => {
                let effect = |all: &FamiliesByName<'_>| Effect::Name {
                    name: name.clone(),
                    role: *role,
                    families: all[name.as_str()].clone(),
                };
                let now = if *role == NameRole::RequiredTarget {
                    &published
                } else {
                    &anywhere
                };
                (
                    format!("{entry} > {name}"),
                    effect(now),
                    Some(effect(&earlier)),
                )
            }
        };
        StaticEffect {
            key,
            entry: entry.clone(),
            at: Some((*at).clone()),
            effect,
            served,
            severity: Severity::Warning,
        }
    };
    references.iter().map(resolve).collect()
}

/// Returns an effect for each gateway, name server and next hop that the pools give to DHCP clients. Like static
/// entries, these addresses do not change when the server's claim moves.
pub(crate) fn pool_servers(selection: &InventorySelection<'_>) -> Vec<StaticEffect> {
    let mut pools_by_server: BTreeMap<(Address, &str), BTreeSet<_>> = BTreeMap::new();
    for pool in &selection.pools {
        let servers = pool
            .dns
            .nameservers
            .iter()
            .flatten()
            .map(|it| (it, "name server"));
        let hops = pool
            .routes
            .iter()
            .filter_map(|it| Some((it.gw.as_ref()?, "next hop")));
        let stated = servers
            .chain(hops)
            .filter_map(|(text, role)| Some((text.parse().ok()?, role)));
        let gateways = pool
            .cidrs
            .iter()
            .filter_map(|it| Some((it.gateway?, "gateway")));
        for key in gateways
            .chain(stated)
            .filter(|(address, _)| address.is_ipv4())
        {
            pools_by_server
                .entry(key)
                .or_default()
                .insert(format!("pool {}", pool.name));
        }
    }
    let addresses = pools_by_server
        .keys()
        .map(|(address, _)| *address)
        .collect();
    let uses = selection
        .inventory
        .address_uses(selection.space, &addresses);
    let leasable = selection.leasable_addresses(&addresses);
    let effect = |((address, role), pools)| StaticEffect {
        key: format!("{role} {address}"),
        entry: format!("{role} {address} of {}", listed(pools)),
        at: None,
        effect: Effect::Address {
            address,
            name: None,
            usage: uses[&address]
                .holder()
                .cloned()
                .map_or(AddressUse::Unavailable, AddressUse::Claimed),
            is_leasable: Some(leasable.contains(&address)),
        },
        served: None,
        severity: Severity::Warning,
    };
    pools_by_server.into_iter().map(effect).collect()
}

type FamiliesByName<'a> = HashMap<&'a str, BTreeSet<Family>>;

fn with_families<'a, 'b>(
    mut names: FamiliesByName<'a>,
    hosts: impl Iterator<Item = (Address, &'b str)>,
) -> FamiliesByName<'a> {
    if !names.is_empty() {
        for (address, name) in hosts {
            if let Some(families) = names.get_mut(name) {
                families.insert(Family::of(address));
            }
        }
    }
    names
}
