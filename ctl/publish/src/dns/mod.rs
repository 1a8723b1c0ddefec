//! Drafts zone files: the operator's records, and then the A, AAAA and PTR records of the hosts.

mod held;
mod records;
mod references;
mod static_zone;

use std::cell::LazyCell;
use std::collections::{HashMap, HashSet};

use ctl_servers::source::from_bytes;
use ipam_types::prefix::{Address, Family};

pub(crate) use self::held::changed_addresses;
use self::records::ZoneRecords;
pub(crate) use self::static_zone::{OMIT_PREFIX, StaticZone};
use crate::config::ZoneConfig;
use crate::draft::{DraftRequest, FileDraft, OutputDraft, ZoneTextAroundSerial};
use crate::drift::{ServedHosts, resolve_references};
use crate::error::FileError;
use crate::inventory::{Holder, HostWithPool, InventoryHost, short_grace_warnings};
use crate::left_out::LeftOut;
use crate::loss::Withdrawals;
use crate::served::rightful_holder;
use crate::warning::Warnings;

/// Drafts the zone files of a DNS output. `statics` has the static records of each zone, in the order of `configs`.
pub(crate) fn render_zone_files<'a>(
    configs: &'a [ZoneConfig],
    statics: &[StaticZone],
    request: &DraftRequest<'_>,
    warnings: &mut Warnings,
) -> Result<OutputDraft<'a>, FileError> {
    let files = configs
        .iter()
        .zip(statics)
        .map(|(config, zone)| start_draft(config, zone));
    let mut files = files.collect::<Result<Vec<_>, _>>()?;
    let (holds, kept) = held::held_hosts(&files, request);
    let hosts = rightful_hosts(request, &files, &kept, warnings);
    let mut zones = ZoneRecords::new(configs, statics, warnings);
    let mut published = Vec::new();
    for &(address, name, claim) in &hosts {
        match (zones.add(name, address), claim) {
            (Ok(ttl_seconds), _) => {
                published.extend(claim.map(|(host, pool)| (host, pool, ttl_seconds)));
            }
            (Err(reason), Some((host, _))) => host.leave_out(&reason, warnings),
            (Err(reason), None) => warnings.push_at(
                reason.location(),
                format!("{address} is left out: {reason}"),
            ),
        }
    }
    warnings.extend(short_grace_warnings(published.into_iter(), "TTL"));
    if holds.is_empty() {
        zones.warn_of_unused_omissions(&hosts.iter().map(|it| (it.0, it.1)), warnings);
    }

    let all = held::served_hosts(&files).take_while(|_| request.baseline.is_none());
    let all = all.map(|(address, name)| {
        (
            address,
            Holder {
                name: Some(name.to_owned()),
                ..Holder::default()
            },
        )
    });
    let served = ServedHosts {
        kept: &kept,
        all: all.collect(),
    };
    let mut effects = resolve_references(
        &references::references(&zones, request.selection),
        request.selection,
        &served,
    );
    effects.extend(references::wildcards(
        &zones,
        &hosts.iter().map(|(_, name, _)| *name),
    ));
    let lines = zones.lines;
    for (file, lines) in files.iter_mut().zip(lines) {
        file.push(format_args!("{lines}"));
    }
    let includes = statics
        .iter()
        .flat_map(|it| it.file.includes.clone())
        .collect();
    Ok(OutputDraft {
        withdrawals: Withdrawals {
            records: held::withdrawn_records(&files),
            ..Withdrawals::default()
        },
        files,
        holds,
        effects,
        includes,
    })
}

/// Returns the hosts to publish, in the order of addresses, and chooses one claim where several have the same name and
/// address family. The `kept` hosts, which stay as they are in the files, are returned without a claim.
fn rightful_hosts<'a>(
    request: &DraftRequest<'a>,
    files: &[FileDraft<'_>],
    kept: &[(Address, &'a str)],
    warnings: &mut Warnings,
) -> Vec<(Address, &'a str, Option<HostWithPool<'a>>)> {
    let DraftRequest {
        selection, refused, ..
    } = request;
    let served = LazyCell::new(|| held::served_names(files));
    let served_at = |key| served.get(&key).map_or(&[][..], Vec::as_slice);
    let held: HashSet<_> = kept
        .iter()
        .map(|(address, name)| (*name, Family::of(*address)))
        .collect();
    let mut named = Vec::new();
    let mut holders: HashMap<(&str, Family), &InventoryHost> =
        HashMap::with_capacity(selection.hosts.len());
    for &(host, pool) in selection
        .hosts
        .iter()
        .filter(|(host, pool)| !pool.is_closed && !refused.overlaps(host.block))
    {
        if let Some(name) = host.valid_label(host.name.as_ref(), warnings) {
            named.push((host, pool, name));
            let key = (name, host.block.family());
            (holders.entry(key))
                .and_modify(|holder| *holder = rightful_holder([holder, host], served_at(key)))
                .or_insert(host);
        }
    }
    let has_duplicates = holders.len() < named.len();
    let mut hosts: Vec<_> = kept
        .iter()
        .map(|&(address, name)| (address, name, None))
        .collect();
    for (host, pool, name) in named {
        let key = (name, host.block.family());
        if held.contains(&key) {
            host.leave_out(&LeftOut::NameHeld(name), warnings);
        } else if has_duplicates && holders[&key].claim != host.claim {
            let holder = holders[&key].describe_for(host);
            host.leave_out(&LeftOut::NameTaken { holder, name }, warnings);
        } else {
            hosts.push((host.block.first(), name, Some((host, pool))));
        }
    }
    hosts.sort_by_key(|(address, ..)| *address);
    hosts
}

fn start_draft<'a>(config: &'a ZoneConfig, zone: &StaticZone) -> Result<FileDraft<'a>, FileError> {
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
