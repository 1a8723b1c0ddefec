//! Finds the addresses that a server's settings only mention.

use std::collections::BTreeSet;
use std::path::Path;

use ctl_servers::source::Location;
use ipam_types::prefix::Address;

use crate::facts::servers::{HostFact, HostSource, ServerFacts};
use crate::scanner::ScannedAddresses;
use crate::text::address::AddressItem;

impl ServerFacts {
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

    /// Records the host addresses in the value of one setting as mentions.
    pub(super) fn add_mentions_at(&mut self, at: &Location, value: &str) {
        for found in ScannedAddresses::scan_text(&at.file, value).found {
            if let AddressItem::Host(address, _) = found.item
                && !address.is_unspecified()
                && !address.is_loopback()
            {
                self.mentions.push((address, at.clone()));
            }
        }
    }

    /// Adds each mentioned address that is not yet a host as a sighting. For `compare`, a server that a setting names
    /// is in use too.
    pub(crate) fn count_mentions_as_sightings(&mut self) {
        let mut known: BTreeSet<Address> = self.hosts.iter().map(|it| it.0).collect();
        known.extend(
            self.subnets
                .iter()
                .filter(|it| it.has_mask)
                .flat_map(|it| [it.prefix.first(), it.prefix.last()]),
        );
        let others = self.mentions.iter().filter(|it| known.insert(it.0));
        self.hosts.extend(
            others.map(|(address, at)| (*address, HostFact::new(at, HostSource::Lease, ""))),
        );
    }
}
