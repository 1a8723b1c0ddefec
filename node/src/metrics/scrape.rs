//! Renders the `/metrics` response: the recorded metrics, followed by pool gauges computed from the state.

use allocator::state::PoolLoad;
use ipam_types::count::Count;
use ipam_types::name::Name;
use ipam_types::prefix::Family;
use metrics::{counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use raft_store::AppliedState;

use super::allocations::family_label;
use super::cardinality::{OTHER_POOLS_LABEL, POOLS_WITH_OWN_SERIES_MAX};
use super::pools::{count_to_gauge_value, for_each_pool};
use crate::logging::DroppedLines;

const DROPPED_LINES_METRIC: &str = "ipam_log_lines_dropped_total";
const WATCHES_METRIC: &str = "ipam_watches";
const WATCH_LAG_METRIC: &str = "ipam_watch_lag_revisions";
const POD_CONFLICTS_METRIC: &str = "ipam_pod_address_conflicts";

/// The gauges of one pool, or the combined gauges of all pools that have no series of their own.
#[derive(Debug)]
struct PoolGauges {
    tenant: Name,
    pool: Name,
    family: Family,
    total_blocks: Option<f64>,
    available_blocks: Option<f64>,
    allocated_blocks: f64,
    released_blocks: f64,
    largest_free_prefix_length: Option<u8>,
    fragmentation: f64,
    utilization: f64,
    /// The pool's fullness, or the highest fullness among combined pools. `None` if claims cannot exhaust the pool.
    fullness: Option<f64>,
    /// Whether the pool is draining. `None` for combined pools.
    draining: Option<bool>,
}

/// The definition of a pool gauge: its name, its help text and the function that returns its value.
type PoolGaugeDefinition = (&'static str, &'static str, fn(&PoolGauges) -> Option<f64>);

const POOL_GAUGE_DEFINITIONS: &[PoolGaugeDefinition] = &[
    (
        "ipam_total_blocks",
        "Number of blocks of the pool's default prefix length that fit in the pool, whether allocated or free.",
        |pool| pool.total_blocks,
    ),
    (
        "ipam_available_blocks",
        "Number of blocks of the pool's default prefix length that can still be claimed.",
        |pool| pool.available_blocks,
    ),
    (
        "ipam_allocated_blocks",
        "Number of blocks, of any size, that the pool has allocated to claims and child pools.",
        |pool| Some(pool.allocated_blocks),
    ),
    (
        "ipam_released_blocks",
        "Number of the pool's blocks that were released, but are not free yet because they are in their grace period.",
        |pool| Some(pool.released_blocks),
    ),
    (
        "ipam_largest_free_prefix_length",
        "Prefix length of the pool's largest free block. Absent if the pool has no free address.",
        |pool| pool.largest_free_prefix_length.map(f64::from),
    ),
    (
        "ipam_fragmentation_ratio",
        "How scattered the pool's free addresses are: 1 - (size of the largest free block / all free addresses). 0 means that they form a single block.",
        |pool| Some(pool.fragmentation),
    ),
    (
        "ipam_utilization_ratio",
        "Share of the pool's unreserved addresses that are allocated or in their grace period, from 0 to 1. Unlike fullness, it counts every child pool as allocated.",
        |pool| Some(pool.utilization),
    ),
    (
        "ipam_fullness_ratio",
        "How full the pool is, from 0 to 1, where 1 means that no block is left for a new claim. Absent for a pool that claims cannot exhaust, such as one that only contains child pools.",
        |pool| pool.fullness,
    ),
    (
        "ipam_draining",
        "1 while the pool is draining and accepts no new claims.",
        |pool| pool.draining.map(f64::from),
    ),
];

/// Renders the text of `/metrics`. `watches` is the number of open watches, and the lag of the slowest in revisions.
pub(crate) fn render_all_metrics(
    recorded: &PrometheusHandle,
    applied: &AppliedState,
    (watches, watch_lag): (usize, u64),
    dropped: Option<&DroppedLines>,
) -> String {
    let pools = read_pool_gauges(applied);
    let conflicts = applied.read(allocator::State::host_conflict_count);
    // Each scrape has its own recorder, so a deleted pool leaves no series behind, and no claim waits for its locks.
    let computed = PrometheusBuilder::new().build_recorder();
    metrics::with_local_recorder(&computed, || {
        describe_scrape_metrics();
        if let Some(dropped) = dropped {
            counter!(DROPPED_LINES_METRIC).absolute(dropped.count() as u64);
        }
        let set = |name, value: u64| gauge!(name).set(count_to_gauge_value(value.into()));
        set(WATCHES_METRIC, watches as u64);
        set(WATCH_LAG_METRIC, watch_lag);
        set(POD_CONFLICTS_METRIC, conflicts);
        pools.iter().for_each(PoolGauges::record);
    });
    recorded.render() + &computed.handle().render()
}

/// Describes the metrics that are computed at scrape time.
pub(crate) fn describe_scrape_metrics() {
    describe_counter!(
        DROPPED_LINES_METRIC,
        "Log lines that this node dropped because the program that reads its stderr was too slow."
    );
    describe_gauge!(WATCHES_METRIC, "Open watches on this node.");
    describe_gauge!(
        WATCH_LAG_METRIC,
        "Number of revisions by which the slowest watch client of this node is behind the node's current revision."
    );
    describe_gauge!(
        POD_CONFLICTS_METRIC,
        "Addresses that running pods use but that ipamd cannot allocate to them, for example because another claim has the address. The pods' hosts report these conflicts."
    );
    for (name, help, _) in POOL_GAUGE_DEFINITIONS {
        describe_gauge!(*name, *help);
    }
}

/// The gauges of the first [`POOLS_WITH_OWN_SERIES_MAX`] pools, and of the others together, by family.
fn read_pool_gauges(applied: &AppliedState) -> Vec<PoolGauges> {
    let mut gathered = PoolGaugeCollector::new();
    for_each_pool(applied, |pool| {
        gathered.add(pool, POOLS_WITH_OWN_SERIES_MAX);
    });
    gathered.finish()
}

/// Collects the pools' gauges during a scan over all pools.
#[derive(Debug)]
struct PoolGaugeCollector {
    labeled_pools: Vec<PoolGauges>,
    ipv4: OtherPoolsTotals,
    ipv6: OtherPoolsTotals,
}

impl PoolGaugeCollector {
    fn new() -> Self {
        Self {
            labeled_pools: Vec::new(),
            ipv4: OtherPoolsTotals::new(Family::IPv4),
            ipv6: OtherPoolsTotals::new(Family::IPv6),
        }
    }

    /// Adds a pool. The first `named_max` pools get their own gauges, and the rest are summed by address family.
    fn add(&mut self, pool: &PoolLoad, named_max: usize) {
        // Add the pool `other` of the tenant `other` to the sum of the remaining pools. It would have the same labels
        // as that sum, and duplicate series are invalid.
        let is_other = [&pool.tenant, &pool.name]
            .iter()
            .all(|name| name.as_str() == OTHER_POOLS_LABEL);
        if self.labeled_pools.len() < named_max && !is_other {
            self.labeled_pools.push(PoolGauges::from_pool(pool));
        } else {
            match pool.family {
                Family::IPv4 => self.ipv4.add(pool),
                Family::IPv6 => self.ipv6.add(pool),
            }
        }
    }

    fn finish(self) -> Vec<PoolGauges> {
        let others = [self.ipv4, self.ipv6]
            .into_iter()
            .filter_map(OtherPoolsTotals::gauges);
        self.labeled_pools.into_iter().chain(others).collect()
    }
}

impl PoolGauges {
    fn record(&self) {
        let labels = [
            ("tenant", self.tenant.to_string()),
            ("pool", self.pool.to_string()),
            ("family", family_label(self.family).to_owned()),
        ];
        for (name, _, value) in POOL_GAUGE_DEFINITIONS {
            if let Some(value) = value(self) {
                gauge!(*name, &labels).set(value);
            }
        }
    }

    fn from_pool(pool: &PoolLoad) -> Self {
        Self {
            tenant: pool.tenant.clone(),
            pool: pool.name.clone(),
            family: pool.family,
            total_blocks: pool.blocks.map(|blocks| count_to_gauge_value(blocks.total)),
            available_blocks: pool
                .blocks
                .map(|blocks| count_to_gauge_value(blocks.available)),
            allocated_blocks: count_to_gauge_value(Count::from(pool.claims.allocated))
                + count_to_gauge_value(Count::from(pool.children)),
            released_blocks: count_to_gauge_value(Count::from(pool.claims.released)),
            largest_free_prefix_length: pool.largest_free_prefix_length,
            fragmentation: f64::from(pool.fragmentation_e4) / 10_000.0,
            utilization: f64::from(pool.utilization_e4) / 10_000.0,
            fullness: pool.fullness_e4.map(|it| f64::from(it) / 10_000.0),
            draining: Some(pool.is_draining),
        }
    }
}

/// Sums over the pools that have no gauges of their own.
#[derive(Debug)]
struct OtherPoolsTotals {
    sum: PoolGauges,
    pools: u64,
    free: f64,
    largest_free: f64,
    used: f64,
    capacity: f64,
}

impl OtherPoolsTotals {
    fn new(family: Family) -> Self {
        let other = Name::new(OTHER_POOLS_LABEL).expect("the label is a name");
        let sum = PoolGauges {
            tenant: other.clone(),
            pool: other,
            family,
            total_blocks: Some(0.0),
            available_blocks: Some(0.0),
            allocated_blocks: 0.0,
            released_blocks: 0.0,
            largest_free_prefix_length: None,
            fragmentation: 0.0,
            utilization: 0.0,
            fullness: None,
            draining: None,
        };
        Self {
            sum,
            pools: 0,
            free: 0.0,
            largest_free: 0.0,
            used: 0.0,
            capacity: 0.0,
        }
    }

    fn add(&mut self, load: &PoolLoad) {
        let one = PoolGauges::from_pool(load);
        let add =
            |sum: Option<f64>, value: Option<f64>| Some(sum.unwrap_or(0.0) + value.unwrap_or(0.0));
        self.pools += 1;
        self.sum.total_blocks = add(self.sum.total_blocks, one.total_blocks);
        self.sum.available_blocks = add(self.sum.available_blocks, one.available_blocks);
        self.sum.allocated_blocks += one.allocated_blocks;
        self.sum.released_blocks += one.released_blocks;
        // Keep the highest fullness, since a sum would hide one full pool among many. Like the alerts, skip draining
        // pools and pools of a single block, which are meant to be full.
        let is_single_block = load.blocks.is_some_and(|it| it.total == Count::new(1));
        if !load.is_draining && !is_single_block && one.fullness > self.sum.fullness {
            self.sum.fullness = one.fullness;
        }
        if let Some(length) = one.largest_free_prefix_length {
            let largest = self
                .sum
                .largest_free_prefix_length
                .map_or(length, |so_far| so_far.min(length));
            self.sum.largest_free_prefix_length = Some(largest);
            self.largest_free = self
                .largest_free
                .max(2_f64.powi(i32::from(load.family.bits() - length)));
        }
        let capacity = &load.capacity;
        self.free += count_to_gauge_value(capacity.available);
        self.used +=
            count_to_gauge_value(capacity.allocated) + count_to_gauge_value(capacity.released);
        self.capacity +=
            count_to_gauge_value(capacity.total) - count_to_gauge_value(capacity.reserved);
    }

    /// Returns the combined gauges of the summed pools, or `None` if no pool was added.
    fn gauges(self) -> Option<PoolGauges> {
        if self.pools == 0 {
            return None;
        }
        let mut sum = self.sum;
        if self.free > 0.0 {
            sum.fragmentation = (1.0 - self.largest_free / self.free).clamp(0.0, 1.0);
        }
        if self.capacity > 0.0 {
            sum.utilization = (self.used / self.capacity).clamp(0.0, 1.0);
        }
        Some(sum)
    }
}

#[cfg(test)]
mod tests {
    use allocator::State;
    use ipam_types::command::{
        Command, Entry, Envelope, PoolCidr, PoolSource, PoolSpec, Position, Stamp, TenantSpec,
    };
    use ipam_types::name::Labels;

    use super::*;

    /// Pools of a /24 each, with addresses as their blocks. The second is drained; of the last one nothing is free.
    fn sample_pools(count: u8) -> Vec<PoolLoad> {
        let tenant = Name::new("t").unwrap();
        let mut commands = vec![Command::TenantCreate(Box::new(TenantSpec {
            name: tenant.clone(),
            labels: Labels::new(),
            annotations: Labels::new(),
            description: "".into(),
            quota: ipam_types::command::Quota::default(),
        }))];
        for index in 0..count {
            let cidr = format!("10.0.{index}.0/24").parse().unwrap();
            commands.push(Command::PoolCreate(Box::new(PoolSpec {
                min_prefix_length: Some(24),
                max_prefix_length: Some(32),
                default_prefix_length: Some(32),
                drain: index == 1,
                ..PoolSpec::new(
                    tenant.clone(),
                    Name::new(&format!("p{index}")).unwrap(),
                    PoolSource::Root {
                        space: None,
                        cidrs: vec![PoolCidr {
                            cidr,
                            subnet: None,
                            gateway: None,
                        }],
                    },
                )
            })));
        }
        let last = Name::new(&format!("p{}", count - 1)).unwrap();
        commands.push(Command::ClaimCreate(Box::new(
            ipam_types::command::ClaimSpec {
                prefix_length: Some(24),
                ..ipam_types::command::ClaimSpec::new(
                    tenant.clone(),
                    Name::new("c").unwrap(),
                    ipam_types::command::PoolRef {
                        tenant: None,
                        name: last,
                    },
                )
            },
        )));
        let envelope = |command| Envelope {
            credential: None,
            actor: "".into(),
            source: "".into(),
            command,
        };
        let versions = allocator::rules::FIRST + 1..=allocator::rules::NEWEST;
        let activations = versions.map(|version| Command::ActivateVersion { version });
        let entry = Entry {
            stamp: Stamp::default(),
            commands: activations.chain(commands).map(envelope).collect(),
        };
        let mut state = State::new();
        for answer in state.apply(
            Position {
                term: 1,
                node: 1,
                index: 1,
            },
            &entry,
        ) {
            answer.result.unwrap();
        }
        state.pool_loads(None, 100).items
    }

    #[test]
    fn pools_over_the_series_limit_are_summed_as_other() {
        let mut gathered = PoolGaugeCollector::new();
        for pool in &sample_pools(5) {
            gathered.add(pool, 2);
        }
        let gauges = gathered.finish();
        let names: Vec<_> = gauges.iter().map(|pool| pool.pool.as_str()).collect();
        assert_eq!(names, ["p0", "p1", "other"]);
        let draining: Vec<_> = gauges.iter().map(|pool| pool.draining).collect();
        assert_eq!(draining, [Some(false), Some(true), None]);
        let other = &gauges[2];
        assert_eq!(other.fullness, Some(1.0));
        assert_eq!(other.total_blocks, Some(768.0));
        assert_eq!(other.available_blocks, Some(512.0));
        assert_eq!(other.allocated_blocks.to_string(), "1");
        assert_eq!(other.largest_free_prefix_length, Some(24));
        assert_eq!(
            format!("{:.4} {:.4}", other.utilization, other.fragmentation),
            "0.3333 0.5000"
        );
    }
}
