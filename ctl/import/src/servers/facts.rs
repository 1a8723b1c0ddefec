//! The subnets and hosts in zone files and DHCP configurations.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use ctl_servers::dhcp_option::{DhcpOptions, OptionCode, OptionValue};
use ctl_servers::source::Location;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

use crate::address::AddressItem;
use crate::grid::ImportTable;
use crate::scanner::ScannedAddresses;

#[derive(Debug, Default)]
pub(crate) struct ServerFacts {
    pub(crate) subnets: Vec<SubnetFact>,
    pub(crate) hosts: Vec<(Address, HostFact)>,
    /// Hosts of dhcpd whose address is a DNS name.
    pub(crate) unresolved: Vec<(String, HostFact)>,
    /// The names of the zones that have an SOA record.
    pub(crate) zones: Vec<String>,
    /// Every address in a DHCP server's main file, as the scanner finds them.
    pub(crate) mentions: Vec<(Address, Location)>,
    /// The lines after which `ipamctl publish` wrote a file.
    pub(super) markers: Vec<Location>,
    /// The DHCP ranges from which `ipamctl publish` has cut addresses.
    pub(super) whole_ranges: Vec<Range>,
    /// Parts that are read like any other JSON.
    pub(crate) tables: Vec<ImportTable>,
    pub(crate) remarks: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct SubnetFact {
    pub(crate) at: Location,
    pub(crate) prefix: Prefix,
    pub(crate) ranges: Vec<Range>,
    /// Its own and inherited options.
    pub(crate) options: DhcpOptions,
}

#[derive(Debug, Clone)]
pub(crate) struct HostFact {
    pub(crate) at: Location,
    pub(crate) source: HostSource,
    /// As full as the file gives it, without a trailing dot; may be empty or invalid.
    pub(crate) name: String,
    pub(crate) mac: Option<String>,
    pub(crate) note: String,
}

/// The kind of statement that names a host. The earlier kinds say more about it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum HostSource {
    Reservation,
    AddressRecord,
    PointerRecord,
    /// A router or a next hop in an option.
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
        self.tables.extend(other.tables);
        self.remarks.extend(other.remarks);
    }

    pub(super) fn is_published(&self, at: &Location) -> bool {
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

    /// A pool has one gateway, but every router must keep its address.
    pub(super) fn add_routers(&mut self, at: &Location, code: OptionCode, value: &OptionValue) {
        let addresses = match value {
            OptionValue::Addresses(all) if code == OptionCode::Routers => all.clone(),
            OptionValue::Routes(all) => all.iter().map(|(_, hop)| *hop).collect(),
            _ => return,
        };
        let fact = HostFact::new(at, HostSource::Router, "");
        self.hosts
            .extend(addresses.into_iter().map(|it| (it.into(), fact.clone())));
    }

    pub(super) fn add_mentions(&mut self, path: &Path, text: &str) {
        let start = Location::start_of(path);
        for found in ScannedAddresses::scan_text(&start.file, text).found {
            if let (AddressItem::Host(address, None), false) = (found.item, found.is_comment) {
                self.mentions.push((
                    address,
                    Location {
                        line: found.line,
                        ..start.clone()
                    },
                ));
            }
        }
    }
}

impl SubnetFact {
    /// The first router.
    pub(crate) fn gateway(&self) -> Option<Address> {
        match self.options.get(&OptionCode::Routers)? {
            OptionValue::Addresses(all) => all.first().map(|it| (*it).into()),
            _ => None,
        }
    }
}

impl HostFact {
    pub(super) fn new(at: &Location, source: HostSource, name: &str) -> Self {
        Self {
            at: at.clone(),
            source,
            name: ctl_servers::source::readable(name.trim_end_matches('.')),
            mac: None,
            note: String::new(),
        }
    }
}
