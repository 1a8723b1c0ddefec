//! Protects published records: resolves duplicate DNS names and MAC addresses, and detects unintended removals.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ctl_core::clock;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};

use crate::draft::DraftRequest;
use crate::drift::Baseline;
use crate::hold::{HoldReason, Holds, widest_around};
use crate::inventory::{InventoryHost, InventorySelection};
use crate::loss::{FormerLease, HostRecord, RecordKind, Withdrawals};

/// The addresses in the files of a DHCP server.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ServedDhcp {
    pub(crate) subnets: BTreeSet<Prefix>,
    /// The dynamic ranges, in order. No two touch.
    pub(crate) ranges: Vec<Range>,
    /// The MAC address of each fixed host.
    pub(crate) hosts: BTreeMap<Address, String>,
}

/// Chooses which of two claims with the same DNS name or MAC address gets published. `served` has the addresses with
/// which that name or MAC address is published now.
pub(crate) fn rightful_holder<'a>(
    rivals: [&'a InventoryHost; 2],
    served: &[Address],
) -> &'a InventoryHost {
    std::cmp::min_by_key(rivals[0], rivals[1], |host| {
        // If neither claim has a served address, prefer the claim that moved last: the published claim may have moved
        // since the files were written.
        let moved_at = host.reallocated_at_ms.filter(|_| !served.is_empty());
        (
            !served.contains(&host.block.first()),
            Reverse(moved_at),
            host.age_rank(),
        )
    })
}

impl ServedDhcp {
    /// Returns the subnets that must keep their served data instead of changing to `next`. These include the
    /// `conflicts` that were found in a static file.
    pub(crate) fn holds(&self, next: &Self, conflicts: Holds, request: &DraftRequest<'_>) -> Holds {
        let mut subnets = &self.subnets | &next.subnets;
        let mut found = unrecovered(&subnets, request.selection);
        found.extend(
            conflicts
                .into_entries()
                .chain(request.refused.clone().into_entries()),
        );
        subnets.extend(found.iter().map(|(subnet, _)| *subnet));
        if !request.is_forced {
            let vanishing = self.vanishing(next, request.selection).into_iter();
            found.extend(vanishing.map(|(block, what)| (block, HoldReason::Vanishing(vec![what]))));
        }
        let mut holds = Holds::default();
        for (block, reason) in found {
            holds.add(widest_around(block, &subnets), reason);
        }
        holds
    }

    /// The subnets, ranges and hosts that `next` lacks, although ipamd still has them.
    fn vanishing(&self, next: &Self, selection: &InventorySelection<'_>) -> Vec<(Prefix, String)> {
        let hosts = || {
            selection
                .hosts
                .iter()
                .chain(&selection.unselected_hosts)
                .map(|(host, _)| *host)
        };
        let pools = || selection.pools.iter().chain(&selection.unselected_pools);
        let labelled = hosts().filter(|it| it.has_range_label && it.is_reservation);
        let mut ranges: Vec<Range> = labelled.map(|host| host.block.into()).collect();
        let mut subnets = BTreeSet::new();
        for pool in pools() {
            ranges.extend(&pool.leasable_ranges);
            // A subnet does not count as vanishing if other subnets have replaced it. A pool that was divided into
            // subnets still exists, but has no clients of its own.
            let is_replaced = |subnet: &Prefix| {
                pool.leasable_ranges.is_empty()
                    && next.subnets.iter().any(|it| it.overlaps(*subnet))
            };
            subnets.extend(pool.cidrs.iter().map(|it| it.subnet.0).filter(|it| {
                self.subnets.contains(it) && !next.subnets.contains(it) && !is_replaced(it)
            }));
        }
        ranges.retain(|range| self.leases_from(*range) && !next.leases_from(*range));
        let hosts = hosts().filter(|host| {
            let is_in = |served: &Self| matches!(&host.mac, Some(Ok(mac)) if served.hosts.get(&host.block.first()) == Some(mac));
            host.block.is_single() && !is_in(next) && is_in(self)
        });
        let ranges = ranges.iter().flat_map(|range| {
            let around = self
                .subnets
                .iter()
                .filter(|it| range.overlaps((**it).into()));
            around.map(move |it| (*it, format!("range {range}")))
        });
        (subnets.iter().map(|it| (*it, format!("subnet {it}"))))
            .chain(ranges)
            .chain(hosts.map(|it| (it.block, format!("claim {}", it.claim))))
            .collect()
    }

    /// Returns the fixed addresses and dynamic ranges that `next` lacks, except in the subnets that keep their old data
    /// (`holds`). `lease_seconds` gives the longest lease time of a served subnet.
    pub(crate) fn withdrawals(
        &self,
        next: &Self,
        holds: &Holds,
        lease_seconds: impl Fn(Prefix) -> u32,
    ) -> Withdrawals {
        // Both maps are in the order of addresses, so one pass over them is enough.
        let mut kept = next.hosts.iter().peekable();
        let removed = self.hosts.iter().filter(|(address, mac)| {
            while kept.next_if(|(it, _)| it < address).is_some() {}
            kept.peek() != Some(&(*address, *mac)) && !holds.overlaps(Prefix::single(**address))
        });
        let records = removed.map(|(address, mac)| HostRecord {
            address: *address,
            label: mac.clone(),
            kind: RecordKind::FixedAddress,
        });
        let changed = self
            .ranges
            .iter()
            .filter(|it| next.ranges.binary_search(it).is_err());
        let left = changed.flat_map(|it| it.without(next.ranges.iter().copied()));
        let ranges = left.flat_map(|range| {
            let subnets = self.subnets.iter().filter(|it| !holds.overlaps(**it));
            subnets.filter_map(move |it| Some((range.intersection((*it).into())?, *it)))
        });
        Withdrawals {
            records: records.collect(),
            ranges: ranges
                .map(|(range, subnet)| (range, lease_seconds(subnet)))
                .collect(),
            remaining_subnets: next.subnets.clone(),
            ..Withdrawals::default()
        }
    }

    /// Finds the withdrawn fixed addresses that `self` gives to another MAC address. The DHCP server keeps such an
    /// address for its former client until that client's lease ends. Returns each former record with the beginning of a
    /// note. Stores the withdrawn addresses that have no new host yet in `withdrawals.former_leases`.
    pub(crate) fn reassigned(
        &self,
        withdrawals: &mut Withdrawals,
        baseline: Option<&Baseline>,
        lease_seconds_max: impl FnOnce() -> u32,
    ) -> Vec<(HostRecord, String)> {
        let now_ms = clock::now_ms();
        let mut leases = baseline.map_or_default(|it| it.losses.former_leases.clone());
        leases.retain(|it| it.until_ms > now_ms);
        if !withdrawals.records.is_empty() {
            let until_ms = now_ms + u64::from(lease_seconds_max()) * 1_000;
            let records = withdrawals.records.iter().cloned();
            leases.extend(records.map(|record| FormerLease { record, until_ms }));
        }
        let mut reassigned = Vec::new();
        for lease in leases {
            let HostRecord {
                address,
                label: former,
                ..
            } = &lease.record;
            match self.hosts.get(address) {
                None => withdrawals.former_leases.push(lease),
                Some(mac) if mac == former => {}
                Some(mac) => {
                    let text = format!(
                        "{mac} does not get {address} while {former} has a lease of it; if {former} is no longer in use, delete that lease"
                    );
                    reassigned.push((lease.record, text));
                }
            }
        }
        reassigned
    }

    pub(crate) fn leases_from(&self, range: Range) -> bool {
        let index = self.ranges.partition_point(|it| it.last < range.first);
        self.ranges.get(index).is_some_and(|it| it.overlaps(range))
    }
}

/// During a recovery, returns the subnets that have a closed pool or no pool, and so must keep their old data. A
/// restore may have lost their hosts, and even their pools.
fn unrecovered(
    subnets: &BTreeSet<Prefix>,
    selection: &InventorySelection<'_>,
) -> Vec<(Prefix, HoldReason)> {
    if selection.closed_pool().is_none() {
        return Vec::new();
    }
    let hold = |subnet: &Prefix| {
        let pools = selection
            .pools
            .iter()
            .filter(|pool| pool.cidrs.iter().any(|it| it.subnet.0 == *subnet));
        match pools.max_by_key(|pool| pool.is_closed) {
            Some(pool) => pool
                .is_closed
                .then(|| (*subnet, HoldReason::Closed(pool.name.clone()))),
            None => Some((*subnet, HoldReason::Unrecovered)),
        }
    };
    subnets.iter().filter_map(hold).collect()
}
