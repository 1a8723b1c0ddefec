//! Reads the hosts in the published zones, and finds the hosts that are *held*: their records must stay as they are
//! served.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::iter::successors;

use ctl_servers::names::address_of_reverse_name;
use ipam_types::prefix::{Address, Family, Prefix};

use crate::draft::{DraftRequest, FileDraft, generated_text};
use crate::hold::{HoldReason, Holds};
use crate::inventory::InventorySelection;
use crate::loss::{HostRecord, RecordKind};

/// The published addresses of each DNS name, by name and address family.
pub(super) type ServedNames<'a> = HashMap<(&'a str, Family), Vec<Address>>;

/// Returns the subnets that are held at their old data, and the address and name of each served host that must stay, in
/// the order of addresses.
pub(super) fn held_hosts<'a>(
    files: &'a [FileDraft<'_>],
    request: &DraftRequest<'_>,
) -> (Holds, Vec<(Address, &'a str)>) {
    let (selection, mut holds, mut kept) =
        (request.selection, request.refused.clone(), BTreeSet::new());
    if !holds.is_empty() {
        kept.extend(
            served_hosts(files).filter(|(address, _)| holds.overlaps(Prefix::single(*address))),
        );
    }
    if selection.closed_pool().is_some() {
        kept.extend(unrecovered_hosts(files, selection, &mut holds));
    }
    let unselected = &selection.unselected_hosts;
    if !request.is_forced && !unselected.is_empty() {
        for (address, name) in served_hosts(files) {
            let index = unselected.binary_search_by_key(&address, |(host, _)| host.block.first());
            if let Ok((host, pool)) = index.map(|it| unselected[it])
                && matches!(&host.name, Some(Ok(own)) if own == name)
                && kept.insert((address, name))
            {
                let subnet = pool
                    .cidr_containing(host.block)
                    .map_or(host.block, |it| it.cidr.0);
                holds.add(
                    subnet,
                    HoldReason::Vanishing(vec![format!("claim {}", host.claim)]),
                );
            }
        }
    }
    (holds, kept.into_iter().collect())
}

/// The addresses whose drafted records differ from the records on disk. In DNS, a single address can be held at its old
/// data, whereas DHCP holds whole subnets.
pub(crate) fn changed_addresses(files: &[FileDraft<'_>]) -> BTreeSet<Prefix> {
    let before: BTreeSet<_> = served_hosts(files).collect();
    let after = files.iter().flat_map(|it| hosts_in(it.body())).collect();
    before
        .symmetric_difference(&after)
        .map(|(address, _)| Prefix::single(*address))
        .collect()
}

/// The records on disk that the drafts lack.
pub(super) fn withdrawn_records(files: &[FileDraft<'_>]) -> Vec<HostRecord> {
    let (mut before, mut after) = (BTreeSet::new(), BTreeSet::new());
    for file in files {
        let [old, new] = [file.previous.as_str(), file.body()].map(generated_lines);
        // Skip the equal lines at both ends without parsing them, since an edit changes few lines.
        let start = old
            .iter()
            .zip(&new)
            .take_while(|(old, new)| old == new)
            .count();
        let (old, new) = (&old[start..], &new[start..]);
        let ends = old.iter().rev().zip(new.iter().rev());
        let end = ends.take_while(|(old, new)| old == new).count();
        before.extend(
            old[..old.len() - end]
                .iter()
                .filter_map(|it| parse_record(it)),
        );
        after.extend(
            new[..new.len() - end]
                .iter()
                .filter_map(|it| parse_record(it)),
        );
    }
    let record = |&(address, name, kind): &(_, &str, _)| HostRecord {
        address,
        label: name.to_owned(),
        kind,
    };
    before.difference(&after).map(record).collect()
}

fn generated_lines(text: &str) -> Vec<&str> {
    generated_text(text).unwrap_or_default().lines().collect()
}

/// Returns the served hosts that are in a closed pool or in no pool, and adds their blocks to `holds`. A restore may
/// have lost these hosts, and even their pools.
fn unrecovered_hosts<'a>(
    files: &'a [FileDraft<'_>],
    selection: &InventorySelection<'_>,
    holds: &mut Holds,
) -> Vec<(Address, &'a str)> {
    let mut is_closed = BTreeMap::new();
    for pool in &selection.pools {
        for cidr in &pool.cidrs {
            *is_closed.entry(cidr.cidr.0).or_default() |= pool.is_closed;
            if pool.is_closed {
                holds.add(cidr.cidr.0, HoldReason::Closed(pool.name.clone()));
            }
        }
    }
    let is_held = |(address, _): &(Address, &str)| {
        let block = Prefix::single(*address);
        let innermost =
            successors(Some(block), |it| it.parent()).find_map(|it| is_closed.get(&it).copied());
        if innermost.is_none() {
            holds.add(block, HoldReason::Unrecovered);
        }
        innermost.unwrap_or(true)
    };
    served_hosts(files).filter(is_held).collect()
}

pub(super) fn served_names<'a>(files: &'a [FileDraft<'_>]) -> ServedNames<'a> {
    let mut names = ServedNames::new();
    for (address, name) in served_hosts(files) {
        names
            .entry((name, Family::of(address)))
            .or_default()
            .push(address);
    }
    names
}

/// The hosts in the files on disk. A host appears once for each of its records.
pub(super) fn served_hosts<'a>(
    files: &'a [FileDraft<'_>],
) -> impl Iterator<Item = (Address, &'a str)> {
    files.iter().flat_map(|it| hosts_in(&it.previous))
}

fn hosts_in(text: &str) -> impl Iterator<Item = (Address, &str)> {
    let lines = generated_text(text).unwrap_or_default().lines();
    lines
        .filter_map(parse_record)
        .map(|(address, name, _)| (address, name))
}

/// Reads a line that `ZoneRecords::add` wrote.
fn parse_record(line: &str) -> Option<(Address, &str, RecordKind)> {
    let (owner, data) = (line.split_once(".\t")?.0, line.rsplit_once('\t')?.1);
    Some(match data.strip_suffix('.') {
        Some(name) => (address_of_reverse_name(owner)?, name, RecordKind::Reverse),
        None => (data.parse().ok()?, owner, RecordKind::Forward),
    })
}
