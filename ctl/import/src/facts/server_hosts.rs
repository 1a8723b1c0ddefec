//! Merges all facts about one address into one host.
//!
//! A claim has one DNS name, and a name has one claim in each family. Further names and round robin stay in the static zone.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name};
use ctl_servers::names::name_and_parent_domains;
use ctl_servers::source::Location;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Family, Prefix};

use super::details::{BlockNames, Details};
use super::origin::{Authority, Origin, SourceLine};
use super::servers::{HostFact, HostSource, ServerFacts};
use super::{Fact, Host, Subject};
use crate::text::address::is_special_use_address;
use crate::text::sanitize_names::is_same_host;

#[derive(Debug, Clone)]
pub(crate) struct MergedHost {
    pub(crate) address: Address,
    pub(crate) at: Location,
    pub(crate) sources: BTreeSet<HostSource>,
    /// Whether the host has a DHCP reservation, or a DNS record that was published from a claim. Such a host is not a
    /// client of a dynamic range.
    pub(crate) is_fixed: bool,
    /// The name for the host's claim; may be empty or invalid.
    pub(crate) name: String,
    /// The candidates for the DNS name of the host's claim, the best first.
    pub(crate) dns_names: Vec<String>,
    /// The names other than `name` that the files have for this address.
    pub(crate) other_names: Vec<String>,
    pub(crate) mac: Option<String>,
    pub(crate) note: String,
    pub(crate) contradictions: Vec<String>,
}

impl MergedHost {
    pub(crate) fn labels(&self, dns_name: Option<String>) -> BTreeMap<String, String> {
        let labels = [(DNS_NAME_LABEL, dns_name), (MAC_LABEL, self.mac.clone())];
        labels
            .into_iter()
            .filter_map(|(key, value)| Some((key.to_owned(), value?)))
            .collect()
    }

    /// A note if the host's name has characters that a DNS name cannot have, such as the underscore that dnsmasq allows.
    pub(crate) fn invalid_name_note(&self) -> Option<String> {
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || "-.".contains(it);
        let is_published = self.sources.contains(&HostSource::Reservation);
        (is_published && self.dns_names.is_empty() && !self.name.chars().all(is_allowed)).then(|| {
            format!(
                "{}: {} loses its host name {:?}, because a DNS name has only ASCII letters, digits, hyphens and dots; give it another with 'ipamctl claim edit --dns-name'",
                self.at, self.address, self.name
            )
        })
    }

    /// Converts the host into a fixed host or a sighting. A DNS or DHCP server knows no claim's name or owner, so the
    /// fact never names the holder.
    pub(crate) fn into_fact(self, space: &Name) -> Fact {
        let (names, block) = (BlockNames::new(&self.name), Prefix::single(self.address));
        let details = Details {
            labels: self.labels(parse_dns_name(&self.name).ok()),
            ..Details::default()
        };
        let claim = details.into_claim(&names, names.of_claim(block, true), block);
        let authority = if self.is_fixed {
            Authority::FixedHost
        } else {
            Authority::Sighting
        };
        let origin = Origin {
            may_be_foreign: !self.is_fixed || is_special_use_address(self.address),
            may_be_in_any_space: true,
            is_dynamic: self.sources.first() == Some(&HostSource::Lease),
            ..Origin::derived(SourceLine::of(&self.at, 0), authority)
        };
        Fact::new(
            origin,
            Subject::Host(Box::new(Host {
                written_name: self.name,
                ..Host::new(claim, space)
            })),
        )
    }
}

/// The addresses that a name has, keyed by the kind of statement, the lowercase name and the address family.
type AddressesByName = HashMap<(HostSource, String, Family), BTreeSet<Address>>;

/// Merges all statements about each address into one host. Returns the hosts in address order.
pub(crate) fn merge_hosts(facts: &ServerFacts) -> Vec<MergedHost> {
    merge_hosts_if(facts, |_| true)
}

/// Merges the statements that `is_wanted` accepts into one host per address, in address order.
pub(crate) fn merge_hosts_if(
    facts: &ServerFacts,
    is_wanted: impl Fn(&HostFact) -> bool,
) -> Vec<MergedHost> {
    let mut by_address: BTreeMap<Address, Vec<&HostFact>> = BTreeMap::new();
    let mut by_name = AddressesByName::new();
    for (address, fact) in facts.hosts.iter().filter(|(_, it)| is_wanted(it)) {
        by_address.entry(*address).or_default().push(fact);
        let key = (
            fact.source,
            fact.name.to_ascii_lowercase(),
            Family::of(*address),
        );
        by_name.entry(key).or_default().insert(*address);
    }
    let hosts = by_address.into_iter().map(|(address, mut own)| {
        own.sort_by_key(|fact| (fact.source, !facts.is_published(&fact.at)));
        let dns_names = dns_names(address, &own, &by_name, &facts.zones);
        let mut names = dns_names.iter().chain(own.iter().map(|it| &it.name));
        let name = names.find(|it| !it.is_empty()).cloned().unwrap_or_default();
        let other_names = own
            .iter()
            .map(|it| &it.name)
            .filter(|it| !it.is_empty() && !is_same_host(it, &name));
        MergedHost {
            address,
            at: own[0].at.clone(),
            is_fixed: own
                .iter()
                .any(|it| facts.authority(it) == Authority::FixedHost),
            sources: own.iter().map(|it| it.source).collect(),
            other_names: other_names.cloned().collect(),
            name,
            mac: own.iter().find_map(|it| it.mac.clone()),
            note: own
                .iter()
                .map(|it| &it.note)
                .find(|it| !it.is_empty())
                .cloned()
                .unwrap_or_default(),
            contradictions: contradictions(address, &own),
            dns_names,
        }
    });
    hosts.collect()
}

fn dns_names(
    address: Address,
    own: &[&HostFact],
    by_name: &AddressesByName,
    zones: &[String],
) -> Vec<String> {
    let count = |source, name: &String| {
        by_name
            .get(&(source, name.clone(), Family::of(address)))
            .map_or(0, BTreeSet::len)
    };
    let is_zone = |name: &str| zones.iter().any(|zone| zone == name);
    let others: Vec<_> = own
        .iter()
        .filter(|it| it.source != HostSource::AddressRecord)
        .collect();
    let mut names = Vec::new();
    for fact in own {
        let Some(name) = parse_dns_name(&fact.name)
            .ok()
            .filter(|it| count(fact.source, it) == 1)
        else {
            continue;
        };
        let is_usable = match fact.source {
            HostSource::AddressRecord => !is_zone(&name),
            // Use a DHCP reservation's name only if it has no address record and lies in no imported zone, because an
            // imported zone decides which of its names exist.
            HostSource::Reservation => {
                count(HostSource::AddressRecord, &name) == 0
                    && !name_and_parent_domains(&name).any(is_zone)
            }
            HostSource::PointerRecord | HostSource::Lease | HostSource::Router => false,
        };
        if is_usable {
            let lacks = |source| {
                !others
                    .iter()
                    .any(|it| it.source == source && is_same_host(&it.name, &name))
            };
            let rank = (
                fact.source != HostSource::AddressRecord,
                lacks(HostSource::PointerRecord),
                lacks(HostSource::Reservation),
            );
            names.push((rank, name));
        }
    }
    names.sort_by_key(|(rank, _)| *rank);
    names.into_iter().map(|(_, name)| name).collect()
}

fn contradictions(address: Address, own: &[&HostFact]) -> Vec<String> {
    let describe =
        |what: &str, (kept, one): (&HostFact, &String), (second, other): (&HostFact, &String)| {
            format!(
                "{}: {address} has the {what} {other}, but {one} in {}, which counts",
                second.at, kept.at
            )
        };
    let mut found = Vec::new();
    let mut macs = own.iter().filter_map(|it| Some((*it, it.mac.as_ref()?)));
    if let Some(first) = macs.next() {
        found.extend(
            macs.filter(|it| it.1 != first.1)
                .map(|it| describe("MAC address", first, it)),
        );
    }
    let named = own
        .iter()
        .map(|it| (*it, &it.name))
        .filter(|(_, name)| !name.is_empty());
    let (records, others): (Vec<_>, Vec<_>) =
        named.partition(|(it, _)| it.source == HostSource::AddressRecord);
    for other in others {
        if !records.iter().any(|(_, name)| is_same_host(other.1, name)) {
            found.extend(records.first().map(|first| describe("name", *first, other)));
        }
    }
    found
}
