//! Reads zone files, Kea's configuration and `dhcpd.conf` into facts about subnets and hosts.
//!
//! Their subnets join the networks of the tables, which lay out the pools. `apply` then adds the facts that pools and claims lack.

mod dhcpd;
mod dnsmasq;
mod facts;
mod hosts;
mod kea;
mod restored;
mod settings;
mod tables;
mod zone;

use std::path::Path;

use ctl_servers::kea::looks_like_kea;
use ctl_servers::source::{GENERATED_MARKER, Location};
use ctl_servers::zone::looks_like_zone;

pub(crate) use self::facts::{HostSource, ServerFacts, SubnetFact};
pub(crate) use self::hosts::{MergedHost, is_same_host, merge_hosts};
pub(crate) use self::settings::{RANGES_FIELD, Setting, differing_settings};
use crate::args::ZoneOrigin;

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

    /// Reads byte text.
    pub(crate) fn read(
        self,
        path: &Path,
        text: &str,
        origins: &[ZoneOrigin],
    ) -> Result<ServerFacts, String> {
        let mut facts = match self {
            Self::Zone => zone::read_zone(path, text, origins)?,
            Self::PublishedDnsmasq => dnsmasq::read_dnsmasq_hosts(path, text)?,
            Self::Kea => kea::read_kea(path, text)?,
            Self::Dhcpd => dhcpd::read_dhcpd_conf(path, text)?,
        };
        if matches!(self, Self::Kea | Self::Dhcpd) {
            facts.add_mentions(path, text);
        }
        if let Some((before, _)) = text.split_once(GENERATED_MARKER.trim_end()) {
            let mut marker = Location::start_of(path);
            marker.advance(before);
            facts.markers.push(marker);
        }
        Ok(facts)
    }
}
