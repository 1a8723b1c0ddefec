//! Drafts zone files: the operator's records, and then the A, AAAA and PTR records of the hosts.

use std::collections::{BTreeMap, HashMap};

use allocator::prefix::Family;

use crate::config::ZoneConfig;
use crate::draft::{FileDraft, ZoneTextAroundSerial, generated_record_keys};
use crate::inventory::{InventoryHost, InventorySelection, short_grace_warnings};
use crate::names::{is_reverse_dns_name, name_and_parent_domains, reverse_name};
use crate::zone_file::StaticZone;

/// The zones of an output.
struct ZoneDrafts<'a> {
    drafts: Vec<FileDraft<'a>>,
    /// Each zone's index in `drafts` and its static records, by name.
    by_name: BTreeMap<&'a str, (usize, StaticZone)>,
}

pub(crate) fn render_zone_files<'a>(
    zones: &'a [ZoneConfig],
    ttl_seconds: u32,
    selection: &InventorySelection<'_>,
    warnings: &mut Vec<String>,
) -> Result<Vec<FileDraft<'a>>, String> {
    let mut zones = ZoneDrafts::read(zones, ttl_seconds)?;
    let mut named = Vec::new();
    let mut oldest: HashMap<(&str, Family), &InventoryHost> =
        HashMap::with_capacity(selection.hosts.len());
    for &(host, pool) in &selection.hosts {
        if let Some(name) = host.valid_label(host.name.as_ref(), warnings) {
            named.push((host, pool, name));
            let holder = oldest.entry((name, host.block.family())).or_insert(host);
            if host.age_rank() < holder.age_rank() {
                *holder = host;
            }
        }
    }
    named.retain(|&(host, _, name)| {
        let holder = oldest[&(name, host.block.family())];
        let added = if holder.claim == host.claim {
            zones.add(host, name, ttl_seconds)
        } else {
            Err(format!(
                "the older claim {} has the name {name}",
                holder.claim
            ))
        };
        let added = added.map_err(|reason| warnings.push(host.unpublished_warning(&reason)));
        added.is_ok()
    });
    let published = named.iter().map(|&(host, pool, _)| (host, pool));
    warnings.extend(short_grace_warnings(published, "TTL", ttl_seconds));
    Ok(zones.drafts)
}

impl<'a> ZoneDrafts<'a> {
    fn read(zones: &'a [ZoneConfig], ttl_seconds: u32) -> Result<Self, String> {
        let (mut drafts, mut by_name) = (Vec::new(), BTreeMap::new());
        for zone in zones {
            let (name, path) = (zone.name.as_str(), zone.static_file.display());
            let text = std::fs::read_to_string(&zone.static_file)
                .map_err(|error| format!("cannot read {path}: {error}"))?;
            if generated_record_keys(&text).is_some() {
                return Err(format!("{path} is a published file, not a static one"));
            }
            let records =
                StaticZone::parse(&text, name).map_err(|reason| format!("{path}: {reason}"))?;
            let (static_serial, span) = records.serial.clone();
            let head = ZoneTextAroundSerial {
                name,
                before_serial: format!(
                    "; A copy of {path}. Edit that file.\n$ORIGIN {name}.\n$TTL {ttl_seconds}\n{}",
                    &text[..span.start]
                ),
                static_serial,
                after_serial: format!("{}\n", &text[span.end..]),
            };
            by_name.insert(name, (drafts.len(), records));
            drafts.push(FileDraft::new(&zone.file, Some(head)));
        }
        Ok(Self { drafts, by_name })
    }

    /// Adds the host's records, or returns why it has none.
    fn add(&mut self, host: &InventoryHost, name: &str, ttl: u32) -> Result<(), String> {
        if is_reverse_dns_name(name) {
            return Err(format!("{name} is the name of an address"));
        }
        let address = host.block.first();
        let pointer = reverse_name(address);
        let forward = self.find(name)?;
        // The operator's own PTR record or delegation takes nothing from the host's name.
        let reverse = self.find(&pointer).unwrap_or(None);
        if let Some(index) = forward {
            let kind = if address.is_ipv4() { "A" } else { "AAAA" };
            self.drafts[index].push(format_args!("{name}.\t{ttl}\tIN\t{kind}\t{address}\n"));
        }
        if let Some(index) = reverse {
            self.drafts[index].push(format_args!("{pointer}.\t{ttl}\tIN\tPTR\t{name}.\n"));
        }
        let found = forward.or(reverse).map(|_| ());
        found.ok_or_else(|| format!("no zone takes {name} or {address}"))
    }

    /// The innermost zone around a name. Fails if that zone's static records answer for the name.
    fn find(&self, name: &str) -> Result<Option<usize>, String> {
        let Some((index, records)) =
            name_and_parent_domains(name).find_map(|zone| self.by_name.get(zone))
        else {
            return Ok(None);
        };
        let is_covered = |domain| records.subtrees.contains(domain);
        if records.names.contains(name) || name_and_parent_domains(name).skip(1).any(is_covered) {
            return Err(format!("a static record answers for {name}"));
        }
        Ok(Some(*index))
    }
}
