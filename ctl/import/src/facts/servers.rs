//! The subnets and hosts in zone files and DHCP configurations.

use std::collections::{BTreeSet, HashMap};

use ctl_servers::dhcp_option::{DhcpOptions, OptionCode, OptionValue};
use ctl_servers::source::Location;
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};

use super::details::{BlockNames, Details};
use super::origin::{Authority, Origin, SourceLine};
use super::{Addresses, Fact, Host, Network, ReservedFor, Subject, Subnet};

#[derive(Debug, Clone, Default)]
pub(crate) struct ServerFacts {
    pub(crate) subnets: Vec<SubnetFact>,
    pub(crate) hosts: Vec<(Address, HostFact)>,
    /// The hosts of dhcpd whose address is given as a DNS name, each with that name.
    pub(crate) unresolved: Vec<(String, HostFact)>,
    /// The names of the zones that have an SOA record.
    pub(crate) zones: Vec<String>,
    /// Every address in a DHCP server's main file, as the scanner finds them.
    pub(crate) mentions: Vec<(Address, Location)>,
    /// The marker lines of `ipamctl publish`. Everything after such a line in its file was written by the publisher.
    pub(crate) markers: Vec<Location>,
    /// The DHCP ranges as they were before `ipamctl publish` cut addresses out of them.
    pub(crate) whole_ranges: Vec<Range>,

    pub(crate) remarks: Vec<String>,
}

#[derive(Debug, Clone)]
pub(crate) struct SubnetFact {
    pub(crate) at: Location,
    pub(crate) prefix: Prefix,
    /// Whether the file gives the subnet's mask. If not, `prefix` is only the smallest block around the ranges.
    pub(crate) has_mask: bool,
    /// The name for the subnet's pool; may be empty or invalid.
    pub(crate) name: String,
    pub(crate) description: String,
    /// The dynamic ranges.
    pub(crate) ranges: Vec<Range>,
    /// The addresses that are excluded from DHCP, which the import reserves.
    pub(crate) reserved: Vec<Range>,
    /// The subnet's DHCP options, including those that it inherits.
    pub(crate) options: DhcpOptions,
}

#[derive(Debug, Clone)]
pub(crate) struct HostFact {
    pub(crate) at: Location,
    pub(crate) source: HostSource,
    /// The host's name, with a domain if the file gives one, and without a trailing dot; may be empty or invalid.
    pub(crate) name: String,
    pub(crate) mac: Option<String>,
    pub(crate) note: String,
}

/// The kind of statement that names a host. The variants that say the most about a host come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum HostSource {
    Reservation,
    AddressRecord,
    PointerRecord,
    Lease,
    /// A router or a next hop in a DHCP option.
    Router,
}

impl ServerFacts {
    pub(crate) fn is_empty(&self) -> bool {
        self.subnets.is_empty() && self.hosts.is_empty() && self.unresolved.is_empty()
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.subnets.extend(other.subnets);
        self.hosts.extend(other.hosts);
        self.unresolved.extend(other.unresolved);
        self.zones.extend(other.zones);
        self.markers.extend(other.markers);
        self.whole_ranges.extend(other.whole_ranges);
        self.mentions.extend(other.mentions);

        self.remarks.extend(other.remarks);
    }

    pub(crate) fn is_published(&self, at: &Location) -> bool {
        self.markers
            .iter()
            .any(|it| it.file == at.file && it.line < at.line)
    }

    /// Finds the IPv4 addresses of `unresolved` hosts in the zones and among other `known` names. A short name must be unique.
    pub(crate) fn resolve_names(&mut self, known: impl Iterator<Item = (String, Address)>) {
        if self.unresolved.is_empty() {
            return;
        }
        let records = self
            .hosts
            .iter()
            .filter(|(_, it)| it.source == HostSource::AddressRecord);
        let mut addresses: HashMap<String, BTreeSet<Address>> = HashMap::new();
        for (name, address) in records
            .map(|(address, it)| (it.name.clone(), *address))
            .chain(known)
            .filter(|it| it.1.is_ipv4())
        {
            for key in name.split('.').take(1).chain([name.as_str()]) {
                addresses.entry(key.to_owned()).or_default().insert(address);
            }
        }
        self.unresolved.retain(|(name, fact)| {
            let found = addresses
                .get(name)
                .filter(|it| it.len() == 1 || name.contains('.'));
            self.hosts
                .extend(found.into_iter().flatten().map(|it| (*it, fact.clone())));
            found.is_none()
        });
    }

    /// Resolves the names of the `unresolved` hosts from the zone files alone. Fails if a host remains without an
    /// address.
    pub(crate) fn resolve_all_names(&mut self) -> Result<(), String> {
        self.resolve_names(std::iter::empty());
        self.unresolved.first().map_or(Ok(()), |(name, fact)| {
            Err(format!(
                "{}: the address of {name} is unknown; add its zone file",
                fact.at
            ))
        })
    }

    /// Returns `FixedHost` for a DHCP reservation and for a DNS record that was published from a claim, and `Sighting`
    /// for any other statement.
    pub(crate) fn authority(&self, host: &HostFact) -> Authority {
        match host.source {
            HostSource::Reservation => Authority::FixedHost,
            HostSource::AddressRecord | HostSource::PointerRecord
                if self.is_published(&host.at) =>
            {
                Authority::FixedHost
            }
            _ => Authority::Sighting,
        }
    }

    /// Adds the routers and next hops of a DHCP option as hosts. A pool reserves only one gateway, but every router
    /// must keep its address.
    pub(crate) fn add_routers(&mut self, at: &Location, code: OptionCode, value: &OptionValue) {
        let addresses = match value {
            OptionValue::Addresses(all) if code == OptionCode::Routers => all.clone(),
            OptionValue::Routes(all) => all.iter().map(|(_, hop)| *hop).collect(),
            _ => return,
        };
        let fact = HostFact::new(at, HostSource::Router, "");
        self.hosts
            .extend(addresses.into_iter().map(|it| (it.into(), fact.clone())));
    }
}

impl SubnetFact {
    pub(crate) fn new(at: &Location, prefix: Prefix) -> Self {
        Self {
            at: at.clone(),
            prefix,
            has_mask: true,
            name: String::new(),
            description: String::new(),
            ranges: Vec::new(),
            reserved: Vec::new(),
            options: DhcpOptions::new(),
        }
    }

    /// Returns the subnet as a network fact. An import passes no `gateway`, because it sets the gateway later with the
    /// other options.
    pub(crate) fn network(&self, space: &Name, row: usize, gateway: Option<Address>) -> Fact {
        let mut details = Details {
            description: self.description.clone(),
            ..Details::default()
        };
        details.cut_to_limits();
        let subnet = Subnet {
            space: space.clone(),
            block: self.prefix,
            names: BlockNames::new(&self.name),
            gateway,
            vlan: super::StatedVlan::default(),
            details,
        };
        let origin = Origin {
            is_implied: self.prefix.is_single(),
            ..self.origin(row, Authority::FixedHost)
        };
        Fact::new(origin, Subject::Network(Network::Subnet(Box::new(subnet))))
    }

    /// Returns a host fact if the subnet is a single address, which stands for the DHCP server's own interface.
    pub(crate) fn interface(&self, space: &Name, row: usize) -> Option<Fact> {
        let (names, block) = (
            BlockNames::default(),
            Some(self.prefix).filter(|it| it.is_single() && self.has_mask)?,
        );
        let claim = Details::default().into_claim(&names, names.of_claim(block, true), block);
        Some(Fact::new(
            self.origin(row, Authority::FixedHost),
            Subject::Host(Box::new(Host::new(claim, space))),
        ))
    }

    pub(crate) fn dynamic_ranges(&self, space: &Name) -> impl Iterator<Item = Fact> {
        self.ranges.iter().map(move |range| {
            let origin = Origin {
                is_dynamic: true,
                ..self.origin(0, Authority::Holder)
            };
            Fact::new(
                origin,
                Subject::Range(Box::new(Addresses::unnamed(space, (*range).into()))),
            )
        })
    }

    pub(crate) fn reservations(&self, space: &Name, row: usize) -> impl Iterator<Item = Fact> {
        self.reserved.iter().map(move |range| {
            let origin = Origin {
                is_implied: true,
                ..self.origin(row, Authority::Holder)
            };
            let mut addresses = Addresses {
                names: BlockNames::unnamed_in(space),
                ..Addresses::unnamed(space, (*range).into())
            };
            "Excluded from DHCP".clone_into(&mut addresses.details.description);
            Fact::new(
                origin,
                Subject::Reservation(Box::new(addresses), ReservedFor::Other),
            )
        })
    }

    fn origin(&self, row: usize, authority: Authority) -> Origin {
        Origin {
            may_be_in_any_space: true,
            ..Origin::derived(SourceLine::of(&self.at, row), authority)
        }
    }

    /// Adds addresses to `reserved`, and takes them out of the dynamic ranges.
    pub(crate) fn reserve(&mut self, addresses: &[Range]) {
        self.reserved = Range::coalesce(self.reserved.iter().chain(addresses).copied());
        let rest = self
            .ranges
            .iter()
            .flat_map(|it| it.without(self.reserved.iter().copied()));
        self.ranges = rest.collect();
    }

    /// The first address of the subnet's option `routers`.
    pub(crate) fn gateway(&self) -> Option<Address> {
        match self.options.get(&OptionCode::Routers)? {
            OptionValue::Addresses(all) => all.first().map(|it| (*it).into()),
            _ => None,
        }
    }
}

impl HostFact {
    pub(crate) fn new(at: &Location, source: HostSource, name: &str) -> Self {
        Self {
            at: at.clone(),
            source,
            name: ctl_servers::source::readable(name.trim_end_matches('.')),
            mac: None,
            note: String::new(),
        }
    }
}
