//! The pools and hosts of a tenant, reduced to parsed values, and the part of them that an output selects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::iter::successors;

use api::address_range;
use api::fields::ClaimPurpose;
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, parse_dns_name, parse_mac};
use api::network_config::{Dns, Route};
use api::pool_selector::{MatchOperator, PoolSelector};
use api::scalar::Hex128;
use api::views::{self, Claim, ResolvedCidr};
use ctl_servers::DHCP_RANGE_LABEL;
use ipam_types::command::{FormerUse, Range};
use ipam_types::lifecycle::ReclaimPolicy;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use serde::{Deserialize, Serialize};

use crate::error::PublishError;
use crate::left_out::LeftOut;
use crate::loss::{HostRecord, RecordKind};
use crate::warning::Warnings;

#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) pools: BTreeMap<String, InventoryPool>,
    pub(crate) hosts: BTreeMap<Name, InventoryHost>,
    /// The pool and block of every claim, by claim name. Watch events update this map without a linearizable read, so
    /// it may be used only for warnings.
    pub(crate) claimed: BTreeMap<Name, (String, Prefix)>,
    /// The ID of the cluster from which the inventory was read.
    pub(crate) cluster_id: Option<Hex128>,
}

/// The settings of a pool that outputs need. The struct has no usage figures, so it stays equal while claims come and
/// go outside the pool's DHCP ranges.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InventoryPool {
    pub(crate) name: Name,
    pub(crate) cidrs: Vec<ResolvedCidr>,
    pub(crate) dhcp_ranges: Vec<Range>,
    /// The pool's DHCP ranges without the claims and gateways in them.
    pub(crate) leasable_ranges: Vec<Range>,
    /// The addresses that have left the pool's DHCP ranges, and are still reserved.
    pub(crate) former_ranges: Vec<FormerRange>,
    /// The next hops of the pool's routes, and its exclusions. They must not be leased, even if they lie in a
    /// reservation with the label `dhcp-range`.
    pub(crate) never_leased: Vec<Range>,
    pub(crate) dns: Dns,
    pub(crate) routes: Vec<Route>,
    pub(crate) mtu: Option<u32>,
    pub(crate) space: Name,
    /// The name of the parent pool. `None` if there is no parent in the same tenant.
    parent: Option<String>,
    labels: BTreeMap<String, String>,
    pub(crate) is_closed: bool,
    grace_seconds: u32,
    reclaim_policy: ReclaimPolicy,
    retention_seconds_max: u32,
    /// When the pool's settings were last edited, in milliseconds since the Unix epoch.
    pub(crate) updated_at_ms: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FormerRange {
    pub(crate) range: Range,
    /// When the pool frees the addresses; `None` if an operator must reclaim them.
    pub(crate) reclaim_at_ms: Option<u64>,
}

/// A claim with a label that some output publishes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InventoryHost {
    pub(crate) claim: Name,
    /// The name of the claim's pool, or `TENANT/NAME` for another tenant's pool, which no output selects.
    pub(crate) pool: String,
    pub(crate) block: Prefix,
    /// The claim's DNS name, or why its label is invalid. `None` if the claim has no such label.
    pub(crate) name: Option<Result<String, String>>,
    /// The claim's MAC address, or why its label is invalid. `None` if the claim has no such label.
    pub(crate) mac: Option<Result<String, String>>,
    pub(crate) has_range_label: bool,
    pub(crate) is_reservation: bool,
    /// When the claim last moved, was renamed, or got its block back after a release. `None` if it still has its first
    /// allocation.
    pub(crate) reallocated_at_ms: Option<u64>,
    allocated_at_ms: u64,
    generation: u64,
    grace_seconds: Option<u32>,
    reclaim_policy: Option<ReclaimPolicy>,
}

/// A host with its pool.
pub(crate) type HostWithPool<'a> = (&'a InventoryHost, &'a InventoryPool);

/// The pools that an output covers, and their hosts in the order of addresses.
#[derive(Debug)]
pub(crate) struct InventorySelection<'a> {
    pub(crate) inventory: &'a Inventory,
    pub(crate) space: &'a Name,
    pub(crate) pools: Vec<&'a InventoryPool>,
    pub(crate) hosts: Vec<HostWithPool<'a>>,
    /// The pools of the space that the output does not select.
    pub(crate) unselected_pools: Vec<&'a InventoryPool>,
    pub(crate) unselected_hosts: Vec<HostWithPool<'a>>,
}

/// Whether an address is claimed, free, or unavailable to new claims.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AddressUse {
    Claimed(Holder),
    /// A pool could give the address to a new claim.
    Free,
    Unavailable,
}

/// The host that has an address, identified by its claim name, DNS name and MAC address, as far as they are known.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) claim: Option<Name>,
    pub(crate) name: Option<String>,
    pub(crate) mac: Option<String>,
}

impl Inventory {
    /// Returns the pools of the space that match the selector, with their hosts. Fails if no pool matches, or if all
    /// matching pools are closed.
    pub(crate) fn select<'a>(
        &'a self,
        space: &'a Name,
        selector: &PoolSelector,
    ) -> Result<InventorySelection<'a>, PublishError> {
        let in_space = self.pools.values().filter(|pool| pool.space == *space);
        let (pools, unselected_pools): (Vec<_>, Vec<_>) =
            in_space.partition(|pool| self.pool_matches_selector(pool, selector));
        if pools.is_empty() {
            return Err(PublishError::NothingSelected(space.clone()));
        }
        if pools.iter().all(|pool| pool.is_closed) {
            return Err(PublishError::Closed(pools[0].name.clone()));
        }
        Ok(InventorySelection {
            inventory: self,
            space,
            hosts: self.hosts_in(&pools),
            unselected_hosts: self.hosts_in(&unselected_pools),
            pools,
            unselected_pools,
        })
    }

    fn hosts_in<'a>(&'a self, pools: &[&'a InventoryPool]) -> Vec<HostWithPool<'a>> {
        let placed = self.hosts.values().filter_map(|host| {
            let index = pools.binary_search_by(|pool| pool.name.as_str().cmp(&host.pool));
            Some((host, pools[index.ok()?]))
        });
        let mut hosts: Vec<HostWithPool<'_>> = placed.collect();
        // Keep only the newest claim of each block. Claims are read one after the other, so the inventory can have both
        // the former and the new holder of a block.
        hosts.sort_by_cached_key(|(host, _)| (host.block, u64::MAX - host.generation));
        hosts.dedup_by_key(|(host, _)| host.block);
        hosts
    }

    /// Whether an output with this space and selector covers the pool of that name.
    pub(crate) fn is_selected(&self, pool: &str, space: &Name, selector: &PoolSelector) -> bool {
        let pool = self.pools.get(pool);
        pool.is_some_and(|it| it.space == *space && self.pool_matches_selector(it, selector))
    }

    /// Whether the pool's labels match the selector. A pool also has the labels of its ancestors, so that hosts stay
    /// selected when a new child pool takes them over.
    fn pool_matches_selector(&self, pool: &InventoryPool, selector: &PoolSelector) -> bool {
        let value_of = |key: &String| {
            let lineage = successors(Some(pool), |pool| self.pools.get(pool.parent.as_ref()?));
            // Limit the number of ancestors, because a pool list that was read during renames can contain a cycle of
            // parents.
            let mut lineage = lineage.take(self.pools.len());
            lineage.find_map(|pool| pool.labels.get(key))
        };
        let mut pairs = selector.match_labels.0.iter();
        pairs.all(|(key, value)| value_of(key) == Some(value))
            && selector.match_expressions.iter().all(|test| {
                let value = value_of(&test.key);
                let is_listed = value.is_some_and(|value| test.values.contains(value));
                match test.operator {
                    MatchOperator::In => is_listed,
                    MatchOperator::NotIn => !is_listed,
                    MatchOperator::Exists => value.is_some(),
                    MatchOperator::DoesNotExist => value.is_none(),
                }
            })
    }

    /// Whether the claim has addresses of a DHCP range, so that it affects what can be leased.
    pub(crate) fn is_in_dhcp_range(&self, claim: &Claim) -> bool {
        let block = Range::from(claim.status.allocated_cidr.0);
        let pool = self.pools.get(&claim.status.pool.name);
        pool.is_some_and(|pool| pool.dhcp_ranges.iter().any(|it| it.overlaps(block)))
    }

    /// Returns for each of the addresses whether it is claimed, free or unavailable in the space.
    pub(crate) fn address_uses(
        &self,
        space: &Name,
        addresses: &BTreeSet<Address>,
    ) -> BTreeMap<Address, AddressUse> {
        let mut uses: BTreeMap<_, _> = addresses
            .iter()
            .map(|it| (*it, AddressUse::Unavailable))
            .collect();
        let pools = self.pools.values().filter(|pool| pool.space == *space);
        let cidrs = pools.clone().flat_map(|pool| &pool.cidrs);
        let free = cidrs.map(|it| (Range::from(it.cidr.0), AddressUse::Free));
        let reserved = pools.flat_map(InventoryPool::reserved_addresses);
        for (range, usage) in free.chain(reserved.map(|it| (it, AddressUse::Unavailable))) {
            for (_, it) in uses.range_mut(range.first..=range.last) {
                *it = usage.clone();
            }
        }
        for (claim, (pool, block)) in self.claimed.iter().take_while(|_| !addresses.is_empty()) {
            for (_, usage) in uses.range_mut(block.first()..=block.last()) {
                if self.pools.get(pool).is_some_and(|it| it.space == *space) {
                    let host = self.hosts.get(claim);
                    *usage = AddressUse::Claimed(Holder {
                        claim: Some(claim.clone()),
                        name: host.and_then(|it| it.name.clone()?.ok()),
                        mac: host.and_then(|it| it.mac.clone()?.ok()),
                    });
                }
            }
        }
        uses
    }

    pub(crate) fn note_claimed(&mut self, claim: &Claim) {
        let status = &claim.status;
        self.claimed.insert(
            claim.name.clone(),
            (status.pool.name.clone(), status.allocated_cidr.0),
        );
    }

    /// Removes a released claim from `claimed`, unless the claim has another block there. A claim that moves already
    /// has its new block when the event for the release of its old block arrives.
    pub(crate) fn note_released(&mut self, claim: &Claim) {
        if self
            .claimed
            .get(&claim.name)
            .is_some_and(|(_, block)| *block == claim.status.allocated_cidr.0)
        {
            self.claimed.remove(&claim.name);
        }
    }

    /// Whether each host's address lies in the pool that its claim names. If not, the address plan changed between the
    /// reads of the claims and of the pools.
    pub(crate) fn is_consistent(&self) -> bool {
        let mut own = self.hosts.values().filter(|host| !host.is_in_shared_pool());
        own.all(|host| {
            let pool = self.pools.get(&host.pool);
            pool.is_some_and(|pool| pool.cidr_containing(host.block).is_some())
        })
    }
}

impl InventorySelection<'_> {
    /// Returns a selected pool that is closed, if any. While a pool is closed, a recovery has not ended, and hosts or
    /// pools may be missing.
    pub(crate) fn closed_pool(&self) -> Option<&InventoryPool> {
        self.pools.iter().copied().find(|pool| pool.is_closed)
    }

    /// The subset of `addresses` that a DHCP server of the space may lease to any client.
    pub(crate) fn leasable_addresses(&self, addresses: &BTreeSet<Address>) -> BTreeSet<Address> {
        if addresses.is_empty() {
            return BTreeSet::new();
        }
        let hosts = self.hosts.iter().chain(&self.unselected_hosts);
        let labelled = hosts.filter(|(host, _)| host.has_range_label && host.is_reservation);
        let labelled = labelled.map(|(host, pool)| (Range::from(host.block), *pool));
        let pools = self.pools.iter().chain(&self.unselected_pools);
        let ranges = pools.flat_map(|pool| pool.leasable_ranges.iter().map(|it| (*it, *pool)));
        let leasable = ranges.chain(labelled).flat_map(|(range, pool)| {
            let inside = addresses.range(range.first..=range.last).copied();
            inside.filter(|address| {
                !pool
                    .reserved_addresses()
                    .any(|it| it.overlaps(Range::single(*address)))
            })
        });
        leasable.collect()
    }
}

impl AddressUse {
    pub(crate) fn holder(&self) -> Option<&Holder> {
        match self {
            Self::Claimed(holder) => Some(holder),
            Self::Free | Self::Unavailable => None,
        }
    }
}

impl Holder {
    /// Whether the two holders have the same claim name, DNS name or MAC address. An edit can change any of the three,
    /// so one match is enough.
    pub(crate) fn is_same_host(&self, other: &Self) -> bool {
        (self.claim.is_some() && self.claim == other.claim)
            || (self.name.is_some() && self.name == other.name)
            || (self.mac.is_some() && self.mac == other.mac)
    }
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.claim, self.name.as_deref().or(self.mac.as_deref())) {
            (Some(claim), _) => write!(f, "claim {claim}"),
            (None, label) => f.write_str(label.unwrap_or("a host")),
        }
    }
}

impl InventoryPool {
    pub(crate) fn new(pool: views::Pool) -> Self {
        let (status, parent) = (pool.status, pool.parent);
        let parse_ranges = |all: &[String]| all.iter().filter_map(|it| address_range(it)).collect();
        let next_hops = status
            .routes
            .iter()
            .flatten()
            .filter_map(|it| it.gw.as_ref());
        let excluded = pool.exclude.iter().map(|it| &it.addresses);
        let mut conditions = status.conditions.iter();
        let former = status.former_addresses.iter().flatten();
        let former = former.filter(|it| it.was == FormerUse::DhcpRange.as_str());
        let former = former.filter_map(|it| {
            Some(FormerRange {
                range: address_range(&it.addresses)?,
                reclaim_at_ms: it.reclaim_at.map(|time| time.0),
            })
        });
        Self {
            name: pool.name,
            cidrs: status.cidrs,
            dhcp_ranges: parse_ranges(&pool.dhcp_ranges),
            leasable_ranges: parse_ranges(&status.leasable_ranges),
            former_ranges: former.collect(),
            never_leased: next_hops
                .chain(excluded)
                .filter_map(|it| address_range(it))
                .collect(),
            dns: status.dns.unwrap_or_default(),
            routes: status.routes.unwrap_or_default(),
            mtu: status.mtu,
            space: status.space,
            parent: parent.filter(|it| it.tenant.is_none()).map(|it| it.name),
            labels: pool.labels.0,
            is_closed: conditions.any(|it| it.kind == "Closed" && it.status == "True"),
            grace_seconds: pool.grace_seconds.unwrap_or(0),
            reclaim_policy: pool.reclaim_policy.unwrap_or_default(),
            retention_seconds_max: pool.max_retention_seconds.unwrap_or(u32::MAX),
            updated_at_ms: status.updated_at.0,
        }
    }

    /// The addresses that no claim or DHCP client gets: the ends of its subnets, its gateways, next hops and exclusions.
    pub(crate) fn reserved_addresses(&self) -> impl Iterator<Item = Range> {
        let special = self.cidrs.iter().flat_map(|it| {
            [it.subnet.0.first(), it.subnet.0.last()]
                .into_iter()
                .chain(it.gateway)
        });
        special
            .map(Range::single)
            .chain(self.never_leased.iter().copied())
    }

    /// Whether the pool has an address of the range.
    pub(crate) fn overlaps(&self, range: Range) -> bool {
        self.cidrs.iter().any(|it| range.overlaps(it.cidr.0.into()))
    }

    /// The pool's CIDR that contains the block.
    pub(crate) fn cidr_containing(&self, block: Prefix) -> Option<&ResolvedCidr> {
        self.cidrs.iter().find(|one| one.cidr.0.contains(block))
    }
}

impl InventoryHost {
    /// Parses the labels of a claim. Returns `None` if the claim has no label to publish.
    pub(crate) fn new(claim: &Claim) -> Option<Self> {
        let (labels, status) = (&claim.labels.0, &claim.status);
        let label = |key| labels.get(key).filter(|value| !value.is_empty());
        let (name, mac) = (label(DNS_NAME_LABEL), label(MAC_LABEL));
        let has_range_label = labels.contains_key(DHCP_RANGE_LABEL);
        let has_label = name.is_some() || mac.is_some() || has_range_label;
        has_label.then(|| Self {
            claim: claim.name.clone(),
            pool: match &status.pool.tenant {
                Some(tenant) => format!("{tenant}/{}", status.pool.name),
                None => status.pool.name.clone(),
            },
            block: status.allocated_cidr.0,
            name: name.map(|text| parse_dns_name(text)),
            mac: mac.map(|text| parse_mac(text)),
            has_range_label,
            is_reservation: claim.purpose == Some(ClaimPurpose::Reservation),
            reallocated_at_ms: (status.allocated_at != status.first_allocated_at)
                .then_some(status.allocated_at.0),
            allocated_at_ms: status.first_allocated_at.0,
            generation: status.generation,
            grace_seconds: claim.grace_seconds,
            reclaim_policy: claim.reclaim_policy,
        })
    }

    /// Whether the claim's block is from another tenant's pool.
    pub(crate) fn is_in_shared_pool(&self) -> bool {
        self.pool.contains('/')
    }

    /// The claim's DNS name and MAC address, as far as they are valid.
    pub(crate) fn valid_labels(&self) -> impl Iterator<Item = &str> {
        let labels = [&self.name, &self.mac].into_iter();
        labels.filter_map(|it| it.as_ref()?.as_deref().ok())
    }

    /// Returns the claim's record of this kind, or `None` if the claim lacks a valid DNS name or MAC address for it.
    pub(crate) fn record(&self, kind: RecordKind) -> Option<HostRecord> {
        let label = match kind {
            RecordKind::Forward | RecordKind::Reverse => &self.name,
            RecordKind::FixedAddress => &self.mac,
        };
        Some(HostRecord {
            address: self.block.first(),
            label: label.clone()?.ok()?,
            kind,
        })
    }

    /// A key that sorts claims by age, the oldest first.
    pub(crate) fn age_rank(&self) -> (u64, u64) {
        (self.allocated_at_ms, self.generation)
    }

    /// Names this claim, such as "the older claim web", for the warning that `duplicate` has the same DNS name or MAC
    /// address.
    pub(crate) fn describe_for(&self, duplicate: &Self) -> String {
        let kind = if self.age_rank() < duplicate.age_rank() {
            "older"
        } else {
            "published"
        };
        format!("the {kind} claim {}", self.claim)
    }

    /// Returns the value of one of the claim's labels, or `None` if the label is not set. If the value is invalid, or
    /// the claim is not a single address, adds a warning and returns `None`.
    pub(crate) fn valid_label<'a>(
        &self,
        label: Option<&'a Result<String, String>>,
        warnings: &mut Warnings,
    ) -> Option<&'a str> {
        let reason = match label? {
            Ok(value) if self.block.is_single() => return Some(value),
            Ok(_) => LeftOut::NotSingle,
            Err(reason) => LeftOut::InvalidLabel(reason),
        };
        self.leave_out(&reason, warnings);
        None
    }

    /// Adds the warning that the claim is not published.
    pub(crate) fn leave_out(&self, reason: &LeftOut<'_>, warnings: &mut Warnings) {
        warnings.push_at(
            reason.location(),
            format!("claim {} is left out: {reason}", self.claim),
        );
    }
}

/// Returns a warning for each pool whose grace period is so short that a host's address can go to another host while
/// clients still use it. `what` is "TTL" or "lease time", and each host comes with that time in seconds.
pub(crate) fn short_grace_warnings<'a>(
    hosts: impl Iterator<Item = (&'a InventoryHost, &'a InventoryPool, u32)>,
    what: &str,
) -> Vec<String> {
    let mut shortest: BTreeMap<&Name, (u32, u32)> = BTreeMap::new();
    // Skip the reservations: they never have a grace period, so no setting would end the warning.
    for (host, pool, seconds) in hosts.filter(|(host, ..)| !host.is_reservation) {
        let grace = host.grace_seconds.unwrap_or(pool.grace_seconds);
        let kept = match host.reclaim_policy.unwrap_or(pool.reclaim_policy) {
            ReclaimPolicy::Delete => grace,
            ReclaimPolicy::Retain => grace.max(pool.retention_seconds_max),
        };
        if kept < seconds {
            let least = shortest.entry(&pool.name).or_insert((kept, seconds));
            *least = (kept.min(least.0), seconds.max(least.1));
        }
    }
    let warning = |(pool, (kept, seconds))| short_grace_text(pool, u64::from(kept), what, seconds);
    shortest.into_iter().map(warning).collect()
}

pub(crate) fn short_grace_text(pool: &Name, kept: u64, what: &str, seconds: u32) -> String {
    format!("pool {pool}: a grace period of {kept} s is shorter than the {what} of {seconds} s")
}
