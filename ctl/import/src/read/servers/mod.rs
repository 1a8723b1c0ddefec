//! Reads zone files and the configurations of DHCP servers into facts about subnets and hosts.

mod dhcpd;
mod dnsmasq;
mod dnsmasq_conf;
mod kea;
mod mentions;
mod omissions;
mod windows;
mod zone;

use std::path::Path;

use ctl_servers::kea::looks_like_kea;
use ctl_servers::source::{GENERATED_MARKER, Location};
use ctl_servers::zone::looks_like_zone;

pub(super) use self::dnsmasq_conf::{has_only_directives, read_dnsmasq_files};
pub(super) use self::omissions::unread_relative_ranges;
use crate::args::ZoneOrigin;
use crate::facts::servers::ServerFacts;
use crate::grid::ImportTable;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerFileKind {
    Zone,
    Kea,
    Dhcpd,
    Dnsmasq,
    PublishedDnsmasq,
    Windows,
}

impl ServerFileKind {
    /// Recognizes a DNS or DHCP server's file by its beginning. Returns `None` for any other file.
    pub(crate) fn detect(head: &str) -> Option<Self> {
        if looks_like_kea(head) {
            Some(Self::Kea)
        } else if head.starts_with('#')
            && head.contains(GENERATED_MARKER.trim_end())
            && !head.contains('[')
        {
            Some(Self::PublishedDnsmasq)
        } else if windows::looks_like_windows_export(head) {
            Some(Self::Windows)
        } else if looks_like_zone(head) {
            Some(Self::Zone)
        } else if dhcpd::looks_like_dhcpd_conf(head) {
            Some(Self::Dhcpd)
        } else {
            dnsmasq_conf::looks_like_dnsmasq_conf(head).then_some(Self::Dnsmasq)
        }
    }

    /// Whether `--from text` and `compare` use every address in a file of this kind, and not only the file's hosts.
    pub(crate) fn counts_every_address(self) -> bool {
        matches!(self, Self::Dnsmasq | Self::Windows)
    }

    /// Reads a server's file into facts. `text` has one `char` per byte of the file. Parts that can only be read as
    /// tables, such as Kea's `Dhcp6`, are added to `grids`.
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
            Self::Dnsmasq => dnsmasq_conf::read_dnsmasq_conf(&[(path, text)])?,
            Self::Windows => windows::read_windows_export(path, text)?,
            Self::Kea => kea::read_kea(path, text, grids)?,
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

#[cfg(test)]
mod tests;
