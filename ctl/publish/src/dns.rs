//! Drafts zone files: the operator's records, and then the A, AAAA and PTR records of the hosts.

use std::cell::LazyCell;
use std::collections::{BTreeMap, HashMap};

use ctl_servers::names::{
    address_of_reverse_name, classless_zone_range, is_reverse_dns_name, name_and_parent_domains,
    reverse_name,
};
use ctl_servers::source::from_bytes;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Family};

use crate::config::ZoneConfig;
use crate::draft::{FileDraft, OutputDraft, ZoneTextAroundSerial, generated_text};
use crate::inventory::{InventoryHost, InventorySelection, short_grace_warnings};
use crate::served::rightful_holder;
use crate::static_zone::StaticZone;

/// The addresses that each name has in each family.
type ServedNames<'a> = HashMap<(&'a str, Family), Vec<Address>>;

/// The zones of an output. The lists have the same order.
struct ZoneRecords<'a> {
    configs: &'a [ZoneConfig],
    statics: &'a [StaticZone],
    /// The lines of the hosts' records.
    lines: Vec<String>,
    by_name: BTreeMap<&'a str, usize>,
    /// The zones of RFC 2317.
    classless: Vec<(Range, &'a str)>,
}

/// `statics` has the static records of each zone.
pub(crate) fn render_zone_files<'a>(
    configs: &'a [ZoneConfig],
    statics: &[StaticZone],
    selection: &InventorySelection<'_>,
    warnings: &mut Vec<String>,
) -> Result<OutputDraft<'a>, String> {
    let files = configs
        .iter()
        .zip(statics)
        .map(|(config, zone)| start_draft(config, zone));
    let mut files = files.collect::<Result<Vec<_>, _>>()?;
    let served = LazyCell::new(|| served_names(&files));
    let served_at = |key| served.get(&key).map_or(&[][..], Vec::as_slice);
    let mut named = Vec::new();
    let mut holders: HashMap<(&str, Family), &InventoryHost> =
        HashMap::with_capacity(selection.hosts.len());
    for &(host, pool) in &selection.hosts {
        if let Some(name) = host.valid_label(host.name.as_ref(), warnings) {
            named.push((host, pool, name));
            let key = (name, host.block.family());
            (holders.entry(key))
                .and_modify(|holder| *holder = rightful_holder([holder, host], served_at(key)))
                .or_insert(host);
        }
    }
    let mut zones = ZoneRecords::new(configs, statics, warnings);
    let mut published = Vec::new();
    for (host, pool, name) in named {
        let holder = holders[&(name, host.block.family())];
        let added = if holder.claim == host.claim {
            zones.add(name, host.block.first())
        } else {
            Err(format!("{} has the name {name}", holder.describe_for(host)))
        };
        match added {
            Ok(ttl_seconds) => published.push((host, pool, ttl_seconds)),
            Err(reason) => warnings.push(host.unpublished_warning(&reason)),
        }
    }
    warnings.extend(short_grace_warnings(published.into_iter(), "TTL"));
    let vanishing = selection.unselected_hosts.iter().filter(|(host, _)| {
        matches!(&host.name, Some(Ok(name)) if served_at((name, host.block.family())).contains(&host.block.first()))
    });
    let vanishing = vanishing
        .map(|(host, _)| format!("claim {}", host.claim))
        .collect();
    drop(served);
    for (file, lines) in files.iter_mut().zip(zones.lines) {
        file.push(format_args!("{lines}"));
    }
    let includes = statics
        .iter()
        .flat_map(|it| it.file.includes.clone())
        .collect();

    Ok(OutputDraft {
        files,
        vanishing,
        static_addresses: static_addresses(statics, selection),
        includes,
    })
}

/// A record in a dynamic range names whichever client has the address.
fn static_addresses(statics: &[StaticZone], selection: &InventorySelection<'_>) -> Vec<Address> {
    let pools = selection.pools.iter().chain(&selection.unselected_pools);
    let ranges: Vec<&Range> = pools.flat_map(|it| &it.dhcp_ranges).collect();
    let addresses = statics
        .iter()
        .flat_map(|it| &it.file.records)
        .filter_map(|it| it.address);
    addresses
        .filter(|it| {
            !ranges
                .iter()
                .any(|range| range.overlaps(Range::single(*it)))
        })
        .collect()
}

fn start_draft<'a>(config: &'a ZoneConfig, zone: &StaticZone) -> Result<FileDraft<'a>, String> {
    let ZoneConfig {
        name, ttl_seconds, ..
    } = config;
    let ((static_serial, span), text) = (&zone.serial, &zone.file.text);
    let path = from_bytes(config.static_file.as_os_str().as_encoded_bytes());
    let head = ZoneTextAroundSerial {
        name,
        before_serial: format!(
            "; A copy of {path}. Edit that file.\n$ORIGIN {name}.\n$TTL {ttl_seconds}\n{}",
            &text[..span.start]
        ),
        static_serial: *static_serial,
        after_serial: format!("{}\n", &text[span.end..]),
    };
    FileDraft::new(&config.file, Some(head))
}

/// Reads the lines that `ZoneRecords::add` wrote to the files on disk.
fn served_names<'a>(files: &'a [FileDraft<'_>]) -> ServedNames<'a> {
    let parse_line = |line: &'a str| {
        let (owner, data) = (line.split_once(".\t")?.0, line.rsplit_once('\t')?.1);
        Some(match data.strip_suffix('.') {
            Some(name) => (name, address_of_reverse_name(owner)?),
            None => (owner, data.parse().ok()?),
        })
    };
    let texts = files.iter().filter_map(|it| generated_text(&it.previous));
    let mut names = ServedNames::new();
    for (name, address) in texts.flat_map(str::lines).filter_map(parse_line) {
        names
            .entry((name, Family::of(address)))
            .or_default()
            .push(address);
    }
    names
}

impl<'a> ZoneRecords<'a> {
    fn new(
        configs: &'a [ZoneConfig],
        statics: &'a [StaticZone],
        warnings: &mut Vec<String>,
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
        }
    }

    /// Adds a host's records. Returns their longest TTL, or why it has none.
    fn add(&mut self, name: &str, address: Address) -> Result<u32, String> {
        if is_reverse_dns_name(name) {
            return Err(format!("{name} is the name of an address"));
        }
        let kind = if address.is_ipv4() { "A" } else { "AAAA" };
        let mut ttl = match self.innermost_zone(name) {
            Some(index) if self.statics[index].has_record(name, address) => Some(0),
            Some(index) if self.statics[index].answers_for(name) => {
                return Err(format!("a static record answers for {name}"));
            }
            zone => zone.map(|index| self.push(index, name, kind, &address.to_string())),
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
            // The operator's own PTR record or delegation takes nothing from the host's name.
            let zone = self
                .innermost_zone(&owner)
                .filter(|it| self.statics[*it].takes_pointer(&owner, name));
            ttl = ttl.max(zone.map(|index| self.push(index, &owner, "PTR", &format!("{name}."))));
        }
        ttl.ok_or_else(|| format!("no zone takes {name} or {address}"))
    }

    /// Returns the record's TTL.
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

    fn innermost_zone(&self, name: &str) -> Option<usize> {
        name_and_parent_domains(name).find_map(|zone| self.by_name.get(zone).copied())
    }
}
