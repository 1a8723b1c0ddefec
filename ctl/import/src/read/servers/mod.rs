//! Reads zone files, Kea's configuration and `dhcpd.conf` into facts about subnets and hosts.

mod dhcpd;
mod dnsmasq;
mod kea;
mod zone;

use std::path::Path;

use ctl_servers::kea::looks_like_kea;
use ctl_servers::source::{GENERATED_MARKER, Location};
use ctl_servers::zone::looks_like_zone;

use crate::args::ZoneOrigin;
use crate::facts::servers::ServerFacts;
use crate::grid::ImportTable;
use crate::scanner::ScannedAddresses;
use crate::text::address::AddressItem;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerFileKind {
    Zone,
    Kea,
    Dhcpd,
    PublishedDnsmasq,
}

impl ServerFileKind {
    /// Recognizes a file by its beginning.
    pub(crate) fn detect(head: &str) -> Option<Self> {
        if looks_like_kea(head) {
            Some(Self::Kea)
        } else if head.starts_with('#')
            && head.contains(GENERATED_MARKER.trim_end())
            && !head.contains('[')
        {
            Some(Self::PublishedDnsmasq)
        } else if looks_like_zone(head) {
            Some(Self::Zone)
        } else {
            dhcpd::looks_like_dhcpd_conf(head).then_some(Self::Dhcpd)
        }
    }

    /// Reads byte text. The parts that only a table can hold are added to `grids`.
    pub(crate) fn read(
        self,
        path: &Path,
        text: &str,
        origins: &[ZoneOrigin],
        grids: &mut Vec<ImportTable>,
    ) -> Result<ServerFacts, String> {
        let mut facts = match self {
            Self::Zone => zone::read_zone(path, text, origins)?,
            Self::PublishedDnsmasq => dnsmasq::read_dnsmasq_hosts(path, text)?,
            Self::Kea => kea::read_kea(path, text, grids)?,
            Self::Dhcpd => dhcpd::read_dhcpd_conf(path, text)?,
        };
        if matches!(self, Self::Kea | Self::Dhcpd) {
            add_mentions(&mut facts, path, text);
        }
        if let Some((before, _)) = text.split_once(GENERATED_MARKER.trim_end()) {
            let mut marker = Location::start_of(path);
            marker.advance(before);
            facts.markers.push(marker);
        }
        Ok(facts)
    }
}

fn add_mentions(facts: &mut ServerFacts, path: &Path, text: &str) {
    let start = Location::start_of(path);
    for found in ScannedAddresses::scan_text(&start.file, text).found {
        if let (AddressItem::Host(address, None), false) = (found.item, found.is_comment) {
            facts.mentions.push((
                address,
                Location {
                    line: found.line,
                    ..start.clone()
                },
            ));
        }
    }
}
