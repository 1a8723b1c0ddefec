//! Warns of the served hosts that a restore has lost. Nobody has released those hosts, so they may still use their
//! addresses.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ipam_types::prefix::Address;

use super::Comparison;
use crate::drift::Review;
use crate::loss::{HostRecord, UnrestoredHost};
use crate::render::{changed_subnets, served_host_names};
use crate::warning::listed;

/// Warns of each served host that the restored cluster lacks, found either in an earlier run or among this run's
/// `withdrawn` records. Returns the losses that are neither corrected nor accepted.
pub(super) fn review_unrestored_hosts(
    comparison: &Comparison<'_>,
    withdrawn: &[HostRecord],
    review: &mut Review<'_>,
) -> Vec<UnrestoredHost> {
    let earlier = &comparison.earlier.unrestored_hosts;
    if earlier.is_empty() && withdrawn.is_empty() {
        return Vec::new();
    }
    let records = earlier.iter().map(|it| &it.lost).chain(withdrawn);
    let addresses = addresses_by_label(comparison, records);
    let names = match withdrawn {
        [] => BTreeMap::new(),
        _ => served_host_names(comparison.output, comparison.draft),
    };
    let new = withdrawn.iter().map(|record| UnrestoredHost {
        lost: record.clone(),
        host_name: names.get(&record.address).map(ToString::to_string),
        restored_at: addresses[record.label.as_str()].clone(),
    });
    let mut losses: Vec<UnrestoredHost> = earlier.iter().cloned().chain(new).collect();
    // Report each address and label once, so that one warning covers both the A and the PTR record of a host.
    let mut seen = BTreeSet::new();
    losses.retain(|loss| {
        let HostRecord { address, label, .. } = &loss.lost;
        let mut claimed = addresses[label.as_str()].iter();
        let is_corrected = claimed.any(|it| it == address || !loss.restored_at.contains(it));
        !is_corrected
            && seen.insert((*address, label.clone()))
            && review.report_loss(describe(loss))
    });
    losses
}

/// Adds a note that lists every subnet or address whose published data changes, since a restore also undoes releases
/// and edits of pools.
pub(super) fn note_changed_subnets(comparison: &Comparison<'_>, review: &mut Review<'_>) {
    let changed = changed_subnets(comparison.output, comparison.draft);
    if !changed.is_empty() {
        review.report_note(format!(
            "the cluster was restored or replaced, and the answers for {} change; repeat the edits that the backup lacks",
            listed(changed)
        ));
    }
}

/// Maps each record's label (DNS name or MAC address) to the addresses of the claims with that label in the output's
/// space.
fn addresses_by_label<'a>(
    comparison: &Comparison<'_>,
    records: impl Iterator<Item = &'a HostRecord>,
) -> HashMap<&'a str, Vec<Address>> {
    let mut addresses: HashMap<_, _> = records.map(|it| (it.label.as_str(), Vec::new())).collect();
    let inventory = comparison.inventory;
    for host in inventory.hosts.values() {
        for label in host.valid_labels() {
            if let Some(found) = addresses.get_mut(label)
                && let Some(pool) = inventory.pools.get(&host.pool)
                && pool.space == comparison.output.space
            {
                found.push(host.block.first());
            }
        }
    }
    addresses
}

fn describe(loss: &UnrestoredHost) -> String {
    let HostRecord { address, label, .. } = &loss.lost;
    let host = match &loss.host_name {
        Some(name) => format!("{name} ({label})"),
        None => label.clone(),
    };
    format!(
        "host {host} was served with {address}, and the restored cluster has no such claim; the host may still use that address, so create or correct its claim; if the host is gone, use --accept"
    )
}
