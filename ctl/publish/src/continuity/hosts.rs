//! Finds the claims that have lost a record, although they still have their DNS name or MAC address.
//!
//! The published files name no claims. A withdrawn record belongs to the claim that has its address, or to a claim that has moved
//! and has its label. If there is no such claim, the host was released or its label removed, which is what the operator asked for.

use std::collections::{BTreeSet, HashMap};
use std::time::UNIX_EPOCH;

use ctl_servers::names::{classless_zone_range, name_and_parent_domains, reverse_name};
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Family};

use super::Comparison;
use crate::config::{OutputConfig, ServerFormat, ZoneConfig};
use crate::drift::Review;
use crate::inventory::{Inventory, InventoryHost};
use crate::loss::{HostRecord, RecordKind, UnservedClaim};

/// Why an output has no record of some kind for a claim: it does not select the claim's pool, or has no zone for the
/// record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Gap {
    Pool,
    Zone,
}

/// Warns of each claim that has lost a record, either in an earlier run or among this run's `withdrawn` records.
/// Returns the losses that are neither corrected nor accepted.
pub(super) fn review_unserved_claims(
    comparison: &Comparison<'_>,
    withdrawn: &[HostRecord],
    review: &mut Review<'_>,
) -> Vec<UnservedClaim> {
    let earlier = &comparison.earlier.unserved_claims;
    if earlier.is_empty() && withdrawn.is_empty() {
        return Vec::new();
    }
    let index = HostIndex::new(
        comparison,
        earlier.iter().map(|it| &it.wanted).chain(withdrawn),
    );
    let mut suspects = Vec::new();
    for loss in earlier {
        suspects.extend(index.owners(&loss.wanted).map(|it| (it, &loss.lost)));
    }
    let mut orphans = Vec::new();
    for record in withdrawn {
        let is_confirmed = |host: &&InventoryHost| {
            comparison.is_forced && host.record(record.kind).as_ref() == Some(record)
        };
        let owners: Vec<&InventoryHost> = index.owners(record).collect();
        orphans.extend(owners.is_empty().then_some(record));
        let unconfirmed = owners.into_iter().filter(|it| !is_confirmed(it));
        suspects.extend(unconfirmed.map(|it| (it, record)));
    }
    suspects.extend(moved_and_relabelled(comparison, &orphans));

    let (mut open, mut seen) = (Vec::new(), BTreeSet::new());
    for (host, lost) in suspects {
        let Some(wanted) = host.record(lost.kind) else {
            continue;
        };
        let Some(gap) = comparison.gap_in_all_outputs(host, &wanted) else {
            continue;
        };
        if seen.insert((&host.claim, lost.kind))
            && (comparison.is_named_as_left_out(host)
                || review.report_loss(describe(host, lost, &wanted, gap)))
        {
            let lost = lost.clone();
            open.push(UnservedClaim { lost, wanted });
        }
    }
    open
}

/// Pairs the `orphans`, withdrawn records that seem to have no claim, with the claims that have moved since the files
/// were written. A claim that got both a new address and a new label since then has nothing else in common with its
/// record.
fn moved_and_relabelled<'a>(
    comparison: &Comparison<'a>,
    orphans: &[&'a HostRecord],
) -> Vec<(&'a InventoryHost, &'a HostRecord)> {
    let files = comparison.draft.files.iter();
    let written = files.filter_map(|it| it.file.metadata().ok()?.modified().ok());
    let written = written
        .max()
        .and_then(|it| it.duration_since(UNIX_EPOCH).ok());
    let Some(written_ms) = written
        .filter(|_| !orphans.is_empty())
        .map(|it| it.as_millis())
    else {
        return Vec::new();
    };
    let hosts = comparison.inventory.hosts.values();
    let moved = hosts.filter(|it| {
        it.reallocated_at_ms
            .is_some_and(|at| u128::from(at) > written_ms)
    });
    // Keep one orphan of each record kind and address family. A claim gets one warning for each kind of record, so more
    // pairs would only take quadratic time.
    let mut seen = BTreeSet::new();
    let mut examples = orphans.to_vec();
    examples.retain(|it| seen.insert((it.kind, Family::of(it.address))));
    let pairs = moved.flat_map(|host| examples.iter().map(move |record| (host, *record)));
    pairs
        .filter(|(host, record)| host.block.family() == Family::of(record.address))
        .collect()
}

fn describe(host: &InventoryHost, lost: &HostRecord, wanted: &HostRecord, gap: Gap) -> String {
    let cause = match (gap, wanted.kind) {
        (Gap::Pool, _) if host.is_in_shared_pool() => format!(
            "a claim in another tenant's pool {} is not published; undo the move",
            host.pool
        ),
        (Gap::Pool, _) => format!(
            "no output selects its pool {}; select that pool, or undo the move",
            host.pool
        ),
        (Gap::Zone, RecordKind::Forward) => format!(
            "no zone takes {}; correct the name, or add its zone",
            wanted.label
        ),
        (Gap::Zone, _) => format!(
            "no reverse zone takes {}; add one, or move the claim back",
            wanted.address
        ),
    };
    format!(
        "claim {} is no longer served with the {lost}: {cause}; if that is intended, use --accept",
        host.claim
    )
}

/// An index of claims by address and by label (DNS name or MAC address), for finding the claim to which a record
/// belongs.
struct HostIndex<'a> {
    /// The claim that has each record's address in the output's space.
    by_address: HashMap<Address, &'a InventoryHost>,
    /// The claims that have each record's label, and that have ever moved or have a record's address. That address may
    /// be in another space, to which the pool may have moved. Any other claim has the same label only by coincidence.
    by_label: HashMap<&'a str, Vec<&'a InventoryHost>>,
}

impl<'a> HostIndex<'a> {
    fn new(comparison: &Comparison<'a>, records: impl Iterator<Item = &'a HostRecord>) -> Self {
        let Comparison {
            inventory, output, ..
        } = comparison;
        let (addresses, mut by_label): (BTreeSet<Address>, HashMap<_, _>) = records
            .map(|it| (it.address, (it.label.as_str(), Vec::new())))
            .unzip();
        let mut by_address = HashMap::new();
        for host in inventory.hosts.values() {
            let pool = || inventory.pools.get(&host.pool);
            let has_address = addresses.contains(&host.block.first());
            if has_address && pool().is_some_and(|it| it.space == output.space) {
                by_address.insert(host.block.first(), host);
            }
            for label in host
                .valid_labels()
                .filter(|_| has_address || host.reallocated_at_ms.is_some())
            {
                if let Some(hosts) = by_label.get_mut(label) {
                    hosts.push(host);
                }
            }
        }
        Self {
            by_address,
            by_label,
        }
    }

    /// The claims to which a record may belong.
    fn owners(&self, record: &HostRecord) -> impl Iterator<Item = &'a InventoryHost> {
        let moved = self
            .by_label
            .get(record.label.as_str())
            .into_iter()
            .flatten();
        moved
            .filter(|it| match it.reallocated_at_ms {
                Some(_) => it.block.family() == Family::of(record.address),
                None => it.block.first() == record.address,
            })
            .chain(self.by_address.get(&record.address))
            .copied()
    }
}

impl Comparison<'_> {
    /// Returns why no DNS or DHCP output of the tenant serves the claim's record, or `None` if this output or another
    /// one does.
    fn gap_in_all_outputs(&self, host: &InventoryHost, record: &HostRecord) -> Option<Gap> {
        let gaps = self
            .alike_outputs()
            .map(|it| gap(it, self.inventory, host, record));
        let gaps: Vec<Gap> = gaps.collect::<Option<_>>()?;
        Some(if gaps.contains(&Gap::Zone) {
            Gap::Zone
        } else {
            Gap::Pool
        })
    }

    /// Whether the warning `LeftOut::NoZone` names the claim, because no zone of this output takes either of its records.
    fn is_named_as_left_out(&self, host: &InventoryHost) -> bool {
        [RecordKind::Forward, RecordKind::Reverse]
            .into_iter()
            .all(|kind| {
                let record = host.record(kind);
                record.and_then(|it| gap(self.output, self.inventory, host, &it)) == Some(Gap::Zone)
            })
    }
}

/// Returns why an output has no place for a claim's record, or `None` if it has a place. Other reasons to leave a claim
/// out have warnings of their own (`LeftOut`).
fn gap(
    output: &OutputConfig,
    inventory: &Inventory,
    host: &InventoryHost,
    record: &HostRecord,
) -> Option<Gap> {
    if !inventory.is_selected(&host.pool, &output.space, &output.pools) {
        return Some(Gap::Pool);
    }
    match &output.format {
        ServerFormat::Dns(zones) if !has_zone_for(zones, record) => Some(Gap::Zone),
        _ => None,
    }
}

fn has_zone_for(zones: &[ZoneConfig], record: &HostRecord) -> bool {
    let has_owner = |owner: &str| {
        name_and_parent_domains(owner).any(|name| zones.iter().any(|it| it.name == name))
    };
    if record.kind == RecordKind::Forward {
        return has_owner(&record.label);
    }
    let mut classless = zones.iter().filter_map(|it| classless_zone_range(&it.name));
    has_owner(&reverse_name(record.address))
        || classless.any(|it| it.overlaps(Range::single(record.address)))
}
