//! Writes the A, AAAA and PTR records of hosts, each into its innermost zone.

use std::collections::{BTreeMap, HashSet};

use ctl_servers::names::{
    address_of_reverse_name, classless_zone_range, is_reverse_dns_name, name_and_parent_domains,
    reverse_name,
};
use ipam_types::command::Range;
use ipam_types::prefix::Address;

use super::static_zone::StaticZone;
use crate::config::ZoneConfig;
use crate::left_out::LeftOut;
use crate::warning::{Severity, Warnings};

/// Collects the hosts' records for the zones of an output. `configs`, `statics` and `lines` list the zones in the same
/// order.
pub(super) struct ZoneRecords<'a> {
    configs: &'a [ZoneConfig],
    pub(super) statics: &'a [StaticZone],
    /// For each zone, the text of the hosts' records.
    pub(super) lines: Vec<String>,
    by_name: BTreeMap<&'a str, usize>,
    /// The classless reverse zones (RFC 2317), each with its addresses and its name.
    classless: Vec<(Range, &'a str)>,
    /// The owner names of the PTR records that an `ipamd-omit` comment has suppressed.
    omitted: HashSet<String>,
}

impl<'a> ZoneRecords<'a> {
    pub(super) fn new(
        configs: &'a [ZoneConfig],
        statics: &'a [StaticZone],
        warnings: &mut Warnings,
    ) -> Self {
        let names = configs.iter().map(|it| it.name.as_str());
        let mut classless = Vec::new();
        for name in names.clone() {
            if let Some(range) = classless_zone_range(name) {
                classless.push((range, name));
            } else if let Some(labels) = name.strip_suffix(".in-addr.arpa")
                && labels.split('.').any(|it| it.parse::<u8>().is_err())
            {
                warnings.push(format!("zone {name} gets no PTR records: its first label is not FIRST-LAST or FIRST/LENGTH"));
            }
        }
        Self {
            configs,
            statics,
            lines: vec![String::new(); configs.len()],
            by_name: names.zip(0..).collect(),
            classless,
            omitted: HashSet::new(),
        }
    }

    /// Adds a host's records. Returns their longest TTL, or why the host gets no record.
    pub(super) fn add(&mut self, name: &'a str, address: Address) -> Result<u32, LeftOut<'a>> {
        if is_reverse_dns_name(name) {
            return Err(LeftOut::ReverseName(name));
        }
        let kind = if address.is_ipv4() { "A" } else { "AAAA" };
        let mut ttl = match self.innermost_zone(name) {
            Some(index) => Some(match self.statics[index].answering(name) {
                Some(_) if self.statics[index].has_record(name, address) => 0,
                Some(record) => return Err(LeftOut::StaticRecord(&record.at, name)),
                None => self.push(index, name, kind, &address.to_string()),
            }),
            None => None,
        };
        let pointer = reverse_name(address);
        let classless = self
            .classless
            .iter()
            .find(|(range, _)| range.overlaps(Range::single(address)));
        let classless = classless
            .zip(pointer.split_once('.'))
            .map(|((_, zone), (octet, _))| format!("{octet}.{zone}"));
        for owner in classless.into_iter().chain([pointer]) {
            let Some(index) = self.innermost_zone(&owner) else {
                continue;
            };
            // An `ipamd-omit` comment, or a static PTR record or delegation, suppresses only the PTR record. The host
            // keeps its A or AAAA record.
            if self.statics[index]
                .omitted
                .get(&owner)
                .is_some_and(|(it, _)| it == name)
            {
                self.omitted.insert(owner);
            } else if self.statics[index].answering(&owner).is_none() {
                ttl = ttl.max(Some(self.push(index, &owner, "PTR", &format!("{name}."))));
            }
        }
        ttl.ok_or(LeftOut::NoZone(name, address))
    }

    /// Reports each `ipamd-omit` comment that suppressed no PTR record. `hosts` has the address and name of each
    /// published host.
    pub(super) fn warn_of_unused_omissions<'b>(
        &self,
        hosts: &(impl Iterator<Item = (Address, &'b str)> + Clone),
        warnings: &mut Warnings,
    ) {
        let all = self.statics.iter().flat_map(|it| &it.omitted);
        for (owner, (name, at)) in all.filter(|(owner, _)| !self.omitted.contains(*owner)) {
            let address = address_of_reverse_name(owner);
            // Warn only if a host still has the address or the name. If the host was released, the comment is harmless
            // and gets a note.
            let has_host = hosts
                .clone()
                .any(|it| Some(it.0) == address || it.1 == name);
            let severity = if has_host {
                Severity::Warning
            } else {
                Severity::Note
            };
            warnings.push_as(severity, at, format!(
                "ipamd-omit {owner} PTR {name}: no host has this record, and a renamed or moved host gets its PTR record; correct or remove this line"
            ));
        }
    }

    /// Appends a record to the zone with this index, and returns the record's TTL.
    fn push(&mut self, index: usize, owner: &str, kind: &str, data: &str) -> u32 {
        let ttl = self.configs[index].ttl_seconds;
        self.lines[index].extend([
            owner,
            ".\t",
            &ttl.to_string(),
            "\tIN\t",
            kind,
            "\t",
            data,
            "\n",
        ]);
        ttl
    }

    pub(super) fn innermost_zone(&self, name: &str) -> Option<usize> {
        name_and_parent_domains(name).find_map(|zone| self.by_name.get(zone).copied())
    }
}
