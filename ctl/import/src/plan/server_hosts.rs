//! Plans the import of the hosts in the files of DNS and DHCP servers. An existing claim at a host's address is taken
//! to be that host, whatever its name.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use api::address_range;
use api::fields::{ClaimPurpose, Labels};
use api::plural::counted;
use api::requests::ClaimCreate;
use api::views::{Claim, Pool};
use ipam_types::command::{Placement, Range};
use ipam_types::name::DESCRIPTION_BYTES_MAX;
use ipam_types::prefix::{Address, Family, Prefix};

use super::hosts::plan_claim;
use super::options::PlanOptions;
use super::step::{ImportStep, RowRef};
use crate::facts::Host;
use crate::facts::origin::{Authority, Origin, SourceLine};
use crate::facts::server_hosts::MergedHost;
use crate::facts::servers::{HostSource, ServerFacts};
use crate::inventory::claims::labelled_dns_name;
use crate::inventory::pools::{ImportPoolIndex, enclosing_blocks, routers_of};
use crate::text::sanitize_names::{
    REFUSED_ROW_LABEL, default_claim_name, is_same_host, sanitize_name,
};

const EXAMPLES_MAX: usize = 10;

#[derive(Debug)]
pub(crate) enum HostStep<'a> {
    Import(ImportStep),
    /// Gives a claim the labels that it lacks, and the field that makes it a router or a fixed host.
    Amend {
        location: RowRef,
        existing: &'a Claim,
        labels: BTreeMap<String, String>,
        placement: Placement,
    },
    /// The files contradict each other or the cluster. The text tells the user which value wins.
    Contradiction(RowRef, String),
}

/// The claims, routers and DHCP ranges of the import's space, after all other rows have been imported.
#[derive(Debug, Default)]
pub(crate) struct SpaceContent {
    claims: BTreeMap<Prefix, Claim>,
    dns_names: HashMap<(String, Family), Address>,
    /// The gateways and next hops of the space's pools.
    routers: BTreeSet<Address>,
    /// The gateways that the files would give to pools. Filled only in a dry run, where the pools do not get them.
    pub(crate) planned_gateways: BTreeSet<Address>,
    /// The addresses of the servers' hosts that a table or hosts file of the same import lists too.
    pub(crate) listed_hosts: BTreeSet<Address>,
    dhcp_ranges: Vec<Range>,
    /// The DHCP ranges that the files state. In a dry run, the pools lack them.
    stated_ranges: Vec<Range>,
}

#[derive(Debug)]
pub(crate) struct HostPlanner<'a> {
    content: &'a SpaceContent,
    pools: &'a ImportPoolIndex,
    options: &'a PlanOptions,
    /// The names of the existing and planned claims.
    names: BTreeSet<String>,
    /// The networks without a pool, each with the number of its hosts.
    outside: BTreeMap<Prefix, usize>,
}

impl SpaceContent {
    pub(crate) fn new(facts: &ServerFacts, pools: &[Pool], claims: Vec<Claim>) -> Self {
        let ranges = pools.iter().flat_map(|it| &it.dhcp_ranges);
        let mut content = Self {
            routers: pools.iter().flat_map(routers_of).collect(),
            dhcp_ranges: Range::coalesce(ranges.filter_map(|it| address_range(it))),
            stated_ranges: Range::coalesce(facts.subnets.iter().flat_map(|it| &it.ranges).copied()),
            ..Self::default()
        };
        for claim in claims {
            let block = claim.status.allocated_cidr.0;
            content.dns_names.extend(
                labelled_dns_name(&claim.labels)
                    .map(|name| ((name, block.family()), block.first())),
            );
            // Ignore the reservation of a formerly refused row, because the corrected row replaces that reservation.
            if !claim.labels.0.contains_key(REFUSED_ROW_LABEL) {
                content.claims.insert(block, claim);
            }
        }
        content
    }

    pub(crate) fn addresses_by_name(&self) -> impl Iterator<Item = (String, Address)> {
        self.dns_names
            .iter()
            .map(|((name, _), address)| (name.clone(), *address))
    }

    fn is_dynamic(&self, address: Address) -> bool {
        contains(&self.dhcp_ranges, address) || contains(&self.stated_ranges, address)
    }

    /// Returns the mark that a host's claim still needs, as a router or as a fixed host in a DHCP range, or else
    /// `Ordinary`. A router in a DHCP range is not a fixed host, since no client gets its address.
    fn missing_placement(&self, host: &MergedHost, existing: Option<&Claim>) -> Placement {
        if existing.is_some_and(|it| it.router || it.in_dhcp_range) {
            Placement::Ordinary
        } else if self.routers.contains(&host.address)
            && existing.is_none_or(|it| it.status.manager.is_none())
        {
            Placement::Router
        } else if (existing.is_none() || host.is_fixed) && contains(&self.dhcp_ranges, host.address)
        {
            Placement::InDhcpRange
        } else {
            Placement::Ordinary
        }
    }

    /// The first of a host's DNS names that no other claim has, or else the reason why it gets none.
    fn choose_dns_name(
        &self,
        host: &MergedHost,
        existing: Option<&Claim>,
    ) -> Result<Option<String>, String> {
        let MergedHost {
            at,
            address,
            dns_names,
            ..
        } = host;
        let holder = |name: &String| self.dns_names.get(&(name.clone(), Family::of(*address)));
        let own = existing.and_then(|it| labelled_dns_name(&it.labels));
        // If a row of this import has the same short name with another domain, keep the row's name. A DHCP server only
        // appends its own domain to a short name, whereas a row states the full name.
        if let (Some(claim), Some(own), [name]) = (existing, &own, &dns_names[..])
            && own != name
            && self.listed_hosts.contains(address)
            && !host.sources.contains(&HostSource::AddressRecord)
            && has_short_name_of(claim, own, name)
        {
            return Err(format!(
                "{at}: {address} has the name {name}, but {own} in its row, which counts"
            ));
        }
        let kept = own.filter(|it| dns_names.contains(it));
        let chosen = kept.or_else(|| dns_names.iter().find(|it| holder(it).is_none()).cloned());
        match dns_names
            .first()
            .and_then(|name| Some((name, holder(name)?)))
        {
            Some((name, holder)) if chosen.is_none() => Err(format!(
                "{at}: {address} has the name {name}, but the claim of {holder} keeps it"
            )),
            _ => Ok(chosen),
        }
    }
}

impl<'a> HostPlanner<'a> {
    pub(crate) fn new(
        content: &'a SpaceContent,
        pools: &'a ImportPoolIndex,
        options: &'a PlanOptions,
    ) -> Self {
        let names = content.claims.values().map(|it| it.name.to_string());
        Self {
            content,
            pools,
            options,
            names: names.collect(),
            outside: BTreeMap::new(),
        }
    }

    pub(crate) fn steps(&mut self, host: &MergedHost, row: usize) -> Vec<HostStep<'a>> {
        let (content, space, block) = (
            self.content,
            &self.options.space,
            Prefix::single(host.address),
        );
        let is_implied = host.sources.first() == Some(&HostSource::Router);
        let origin = Origin {
            is_implied,
            ..Origin::derived(SourceLine::of(&host.at, row), Authority::Holder)
        };
        let location = RowRef {
            cidr: block.to_string(),
            ..RowRef::new(origin)
        };
        if let Some(reason) = self.reason_to_skip(host) {
            if !is_implied && self.pools.pool_for_block(space, block).is_none() {
                *self
                    .outside
                    .entry(self.pools.suggested_network(space, block))
                    .or_default() += 1;
            }
            return vec![HostStep::Import(ImportStep::skipped(location, reason))];
        }
        let existing = content.claims.get(&block);
        let is_reserved = content.routers.contains(&host.address)
            || content.planned_gateways.contains(&host.address);
        if is_implied && is_reserved && existing.is_none() {
            return Vec::new();
        }
        let dns_name = content.choose_dns_name(host, existing);
        let texts = host.contradictions.iter().chain(dns_name.as_ref().err());
        let mut steps: Vec<_> = texts
            .map(|it| HostStep::Contradiction(location.clone(), it.clone()))
            .collect();
        if let Some(note) = host.invalid_name_note() {
            steps.push(HostStep::Import(ImportStep::Note(note)));
        }
        let (labels, placement) = (
            host.labels(dns_name.ok().flatten()),
            content.missing_placement(host, existing),
        );
        if let Some(existing) = existing {
            steps.push(HostStep::Amend {
                location,
                existing,
                labels,
                placement,
            });
            return steps;
        }
        let note = &host.note[..host.note.floor_char_boundary(DESCRIPTION_BYTES_MAX)];
        if note.len() < host.note.len() {
            let text = format!(
                "{}: its description is cut to {DESCRIPTION_BYTES_MAX} bytes",
                host.at
            );
            steps.push(HostStep::Import(ImportStep::Note(text)));
        }
        let name = match sanitize_name(&host.name) {
            Some(name) if self.names.insert(name.clone()) => name,
            Some(name) => format!("{name}-{}", host.address),
            None => default_claim_name(&location.cidr),
        };
        let claim = ClaimCreate {
            name: Some(name),
            cidr: Some(location.cidr),
            // Claim a router that only a DHCP option names as a reservation, unless the claim needs a placement: a
            // reservation cannot lie in a DHCP range.
            purpose: (is_implied && placement == Placement::Ordinary)
                .then_some(ClaimPurpose::Reservation),
            description: if is_implied {
                "Router".to_owned()
            } else {
                note.replace(char::is_control, " ")
            },
            labels: Labels(labels),
            router: placement == Placement::Router,
            in_dhcp_range: placement == Placement::InDhcpRange,
            ..ClaimCreate::default()
        };
        steps.push(HostStep::Import(plan_claim(
            location.origin,
            Host::new(claim, space),
            self.pools,
            self.options,
        )));
        steps
    }

    /// Returns warnings about the networks without a pool, the addresses that are mentioned but stay free, and the
    /// claims in dynamic ranges.
    pub(crate) fn warnings(&self, facts: &ServerFacts, hosts: &[MergedHost]) -> Vec<String> {
        let (content, mut outside) = (self.content, Vec::from_iter(&self.outside));
        outside.sort_by_key(|(_, count)| Reverse(**count));
        let outside = outside
            .iter()
            .map(|(network, count)| format!("{network} ({})", counted(**count, "host")));
        let reserved = Range::coalesce(facts.subnets.iter().flat_map(|it| &it.reserved).copied());
        let host_at = |address| {
            hosts
                .binary_search_by_key(&address, |it| it.address)
                .ok()
                .map(|index| &hosts[index])
        };
        let mut seen = content.routers.clone();
        seen.extend(
            facts
                .subnets
                .iter()
                .flat_map(|it| [it.prefix.first(), it.prefix.last()]),
        );
        let free = facts.mentions.iter().filter(|&&(address, _)| {
            seen.insert(address)
                && host_at(address).is_none()
                && !content.is_dynamic(address)
                && !contains(&reserved, address)
                && self.reason_not_free(address).is_none()
        });
        let free = free.map(|(address, at)| format!("{address} ({at})"));

        let inside = content.claims.iter().filter(|(block, claim)| {
            let is_fixed = host_at(block.first()).is_some_and(|it| it.is_fixed);
            !is_fixed
                && !claim.in_dhcp_range
                && !claim.router
                && contains(&content.stated_ranges, block.first())
        });
        let inside = inside.map(|(_, claim)| claim.name.to_string());
        let lists = [
            list_examples(
                "create pools for the networks that are yours, and import again",
                outside,
            ),
            list_examples(
                "warning: these addresses are only mentioned, and stay free; claim those that are in use",
                free,
            ),
            list_examples(
                "warning: these claims lie in dynamic ranges; release those that stand for DHCP clients",
                inside,
            ),
        ];
        lists.into_iter().flatten().collect()
    }

    /// Returns why a host gets no claim, or `None` if it gets one. A fixed host must always get a claim. A DNS record
    /// that gets no claim stays in the static zone.
    fn reason_to_skip(&self, host: &MergedHost) -> Option<&'static str> {
        let content = self.content;
        let is_router =
            host.sources.contains(&HostSource::Router) || content.routers.contains(&host.address);
        if host.is_fixed || content.claims.contains_key(&Prefix::single(host.address)) {
            None
        } else if !is_router && content.is_dynamic(host.address) {
            Some(if host.sources.contains(&HostSource::Lease) {
                "it is left to the DHCP server"
            } else {
                "it has only DNS records, and lies in a dynamic range"
            })
        } else {
            self.reason_not_free(host.address)
        }
    }

    fn reason_not_free(&self, address: Address) -> Option<&'static str> {
        let content = self.content;
        let block = Prefix::single(address);
        match self.pools.pool_for_block(&self.options.space, block) {
            None => Some("its address is not in any pool"),
            Some((_, pool))
                if pool.gateway != Some(address) && pool.reservation_reason(address).is_some() =>
            {
                Some("it is a network or broadcast address")
            }
            Some(_) => enclosing_blocks(block)
                .any(|it| content.claims.contains_key(&it))
                .then_some("it lies in a larger claim"),
        }
    }
}

/// Whether the first label of `name` is also that of the claim's `dns_name`, or of an alias from its line in a hosts file.
fn has_short_name_of(claim: &Claim, dns_name: &str, name: &str) -> bool {
    let short = name.split('.').next().unwrap_or(name);
    let aliases = claim.labels.0.get("aliases").map_or("", String::as_str);
    let mut names = aliases.split_whitespace().chain([dns_name]);
    names.any(|it| is_same_host(short, it))
}

fn list_examples(heading: &str, mut items: impl Iterator<Item = String>) -> Option<String> {
    let mut shown: Vec<String> = items.by_ref().take(EXAMPLES_MAX).collect();
    if let more @ 1.. = items.count() {
        shown.push(format!("and {more} more"));
    }
    (!shown.is_empty()).then(|| format!("{heading}: {}", shown.join(", ")))
}

/// Whether any of `ranges` contains the address. The ranges must be sorted and coalesced.
fn contains(ranges: &[Range], address: Address) -> bool {
    let next = ranges.get(ranges.partition_point(|it| it.last < address));
    next.is_some_and(|it| it.first <= address)
}
