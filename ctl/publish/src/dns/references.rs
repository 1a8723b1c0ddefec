//! Lists the addresses and names on which static records depend.

use std::collections::BTreeSet;

use ctl_servers::names::{address_of_reverse_name, is_reverse_dns_name, name_and_parent_domains};
use ctl_servers::zone::ZoneRecord;
use ipam_types::command::Range;

use super::records::ZoneRecords;
use super::static_zone::StaticZone;
use crate::drift::{Effect, NameRole, Reference, StaticEffect, Subject};
use crate::inventory::InventorySelection;

/// The most CNAME records that `final_target` follows. The limit ends a loop of aliases.
const ALIASES_MAX: usize = 16;

pub(super) fn references<'a>(
    zones: &ZoneRecords<'a>,
    selection: &InventorySelection<'_>,
) -> Vec<Reference<'a>> {
    let pools = selection.pools.iter().chain(&selection.unselected_pools);
    let ranges = Range::coalesce(pools.flat_map(|it| &it.dhcp_ranges).copied());
    let mut references = Vec::new();
    for zone in zones.statics {
        for record in &zone.file.records {
            let ZoneRecord {
                owner, kind, at, ..
            } = record;
            let target = record
                .target()
                .and_then(|it| final_target(zones, record, it));
            let subjects = address(record, &ranges)
                .into_iter()
                .chain(target)
                .chain(described_host(zone, record));
            references.extend(subjects.map(|subject| Reference {
                entry: describe(record),
                at,
                subject,
            }));
            references.extend(senders(record).filter_map(|word| {
                Some(Reference {
                    entry: format!("{word} in {owner} {kind}"),
                    at,
                    subject: Subject::mentioned(word)?,
                })
            }));
        }
    }
    references
}

/// Returns the effect of each wildcard directly below a zone's name, such as `*.example.org`. Deeper wildcards are
/// ignored, because no host is published below them.
pub(super) fn wildcards<'a>(
    zones: &ZoneRecords<'_>,
    names: &(impl Iterator<Item = &'a str> + Clone),
) -> Vec<StaticEffect> {
    let effect = |zone: &StaticZone| {
        let wildcard = zone.fallback()?;
        let domain_of = |name: &str| {
            let mut domains = name_and_parent_domains(name);
            let domain = domains.find(|it| {
                it.split_once('.')
                    .is_some_and(|(_, parent)| parent == zone.apex)
            });
            domain.map(str::to_owned)
        };
        let own: BTreeSet<String> = zone
            .file
            .records
            .iter()
            .filter_map(|it| domain_of(&it.owner))
            .collect();
        let domains = names
            .clone()
            .filter_map(|name| domain_of(name.split_once('.')?.1));
        let domains = domains.filter(|it| !own.contains(it)).collect();
        Some(StaticEffect::new(
            describe(wildcard),
            &wildcard.at,
            Effect::Wildcard { domains },
        ))
    };
    zones.statics.iter().filter_map(effect).collect()
}

/// Names a record in a warning. The text includes the record's data only if that is an address or a target name: other
/// data can be long, and is no part of a reference.
fn describe(record: &ZoneRecord) -> String {
    let ZoneRecord {
        owner, kind, data, ..
    } = record;
    match record.target().or(record.address.map(|_| data.as_str())) {
        Some(data) => format!("{owner} {kind} {data}"),
        None => format!("{owner} {kind}"),
    }
}

fn address(record: &ZoneRecord, ranges: &[Range]) -> Option<Subject> {
    // A DHCP client may lease the address of a `$GENERATE` record, since those records usually name the clients of a
    // dynamic range.
    let must_not_be_leased = !record.is_generated;
    if record.kind == "PTR" {
        let address = address_of_reverse_name(&record.owner)?;
        return Some(Subject::Address {
            address,
            name: Some(record.data.clone()),
            needs_claim: false,
            must_not_be_leased,
        });
    }
    let address = record.address?;
    // An address in a dynamic range needs no claim: its record names whichever client has the address.
    let range = ranges.get(ranges.partition_point(|it| it.last < address));
    let needs_claim = range.is_none_or(|it| address < it.first);
    Some(Subject::Address {
        address,
        name: Some(record.owner.clone()),
        needs_claim,
        must_not_be_leased,
    })
}

/// Follows the static CNAME records from `name`, the target of `record`, and returns the last name. Returns `None` if a
/// static record answers for that name.
fn final_target<'a>(
    zones: &ZoneRecords<'a>,
    record: &ZoneRecord,
    mut name: &'a str,
) -> Option<Subject> {
    let is_informative = matches!(record.kind.as_str(), "PTR" | "SOA" | "NAPTR" | "DNAME");
    for _ in 0..ALIASES_MAX {
        let zone = zones.innermost_zone(name).map(|it| &zones.statics[it]);
        match zone.and_then(|it| it.answering(name)) {
            Some(alias) if alias.kind == "CNAME" => name = &alias.data,
            Some(_) => return None,
            // Ignore a target in a reverse zone: RFC 2317 has an alias for each address, whether or not the address is
            // in use.
            None if is_reverse_dns_name(name) => return None,
            None if is_informative => {
                return Some(Subject::Name(name.to_owned(), NameRole::Mention));
            }
            None => {
                let has_answer = |zone: &StaticZone| {
                    if zone.has_owner(name) {
                        record.kind == "CNAME"
                    } else {
                        zone.fallback().is_some()
                    }
                };
                let is_optional = record.is_generated || zone.is_none_or(has_answer);
                let role = if is_optional {
                    NameRole::Target
                } else {
                    NameRole::RequiredTarget
                };
                return Some(Subject::Name(name.to_owned(), role));
            }
        }
    }
    None
}

/// Returns the name of the host that a record describes: `web` for both `web SSHFP` and `_443._tcp.web TLSA`. Returns
/// `None` if a static record answers for that name.
fn described_host(zone: &StaticZone, record: &ZoneRecord) -> Option<Subject> {
    let name = name_and_parent_domains(&record.owner).find(|it| !it.starts_with(['_', '*']))?;
    let is_static = zone.answering(name).is_some();
    (!is_static).then(|| Subject::Name(name.to_owned(), NameRole::Mention))
}

/// The addresses and names in an SPF policy (RFC 7208 §5).
fn senders(record: &ZoneRecord) -> impl Iterator<Item = &str> {
    let is_policy = record.data.starts_with("\"v=spf1");
    let terms = record.data.split([' ', '"']).take_while(move |_| is_policy);
    terms.filter_map(|term| term.split_once(':')?.1.split('/').next())
}
