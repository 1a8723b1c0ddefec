//! Metrics for the claims and releases that this node handled, by pool.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ipam_types::name::Name;
use ipam_types::owners::PoolTally;
use ipam_types::prefix::Family;
use metrics::{Counter, Histogram, Unit};
use parking_lot::RwLock;

use super::cardinality::{OTHER_POOLS_LABEL, POOLS_WITH_OWN_SERIES_MAX};

const ALLOCATIONS_METRIC: &str = "ipam_allocations_total";
const RELEASES_METRIC: &str = "ipam_releases_total";
const ALLOCATION_LATENCY_METRIC: &str = "ipam_allocation_latency_seconds";

/// Counters of claims and releases. The first [`POOLS_WITH_OWN_SERIES_MAX`] pools that this node counts get their own
/// series.
#[derive(Debug)]
pub(crate) struct AllocationMetrics {
    counters: RwLock<CountersByPool>,
    latency: Histogram,
    conflicts: Counter,
}

#[derive(Debug, Default)]
struct CountersByPool {
    /// The counters by tenant, then by pool. The maps are nested so that a lookup need not build a key.
    pools: HashMap<Name, HashMap<Name, Arc<PoolCounters>>>,
    count: usize,
}

#[derive(Debug)]
struct PoolCounters {
    tenant: String,
    pool: String,
    family: &'static str,
    allocated: Counter,
    released: Counter,
}

impl AllocationMetrics {
    /// Creates the metrics. Call this only after the recorder is installed.
    pub(crate) fn new() -> Self {
        Self {
            counters: RwLock::default(),
            latency: metrics::histogram!(ALLOCATION_LATENCY_METRIC),
            conflicts: super::http::conflicts_counter(),
        }
    }

    /// Counts a claim that got a block, and records its latency.
    pub(crate) fn record_allocation(
        &self,
        tenant: &Name,
        pool: &Name,
        family: Family,
        latency: Duration,
    ) {
        self.get_or_create_counters(tenant, pool, family)
            .allocated
            .increment(1);
        self.latency.record(latency.as_secs_f64());
    }

    /// Counts the release of one claim.
    pub(crate) fn count_release(&self, tenant: &Name, pool: &Name, family: Family) {
        self.get_or_create_counters(tenant, pool, family)
            .released
            .increment(1);
    }

    /// Counts the blocks of one pool that a single command released.
    pub(crate) fn count_bulk_release(&self, tally: &PoolTally) {
        self.get_or_create_counters(&tally.tenant, &tally.pool, tally.family)
            .released
            .increment(tally.released);
    }

    /// Counts a refused claim by error code. `family` returns `None` if the pool does not exist. The refusal then
    /// counts under `other`, since arbitrary pool names must not create series.
    pub(crate) fn record_refusal(
        &self,
        pool: Option<&(Name, Name)>,
        reason: &'static str,
        latency: Duration,
        family: impl FnOnce(&(Name, Name)) -> Option<Family>,
    ) {
        self.latency.record(latency.as_secs_f64());
        let known = pool.and_then(|pool| {
            let counters = self.existing_counters(&pool.0, &pool.1);
            counters.or_else(|| {
                family(pool).map(|family| self.get_or_create_counters(&pool.0, &pool.1, family))
            })
        });
        match known {
            Some(counters) => {
                allocations_counter(
                    &counters.tenant,
                    &counters.pool,
                    counters.family,
                    "failure",
                    reason,
                )
                .increment(1);
            }
            None => {
                allocations_counter(OTHER_POOLS_LABEL, OTHER_POOLS_LABEL, "", "failure", reason)
                    .increment(1);
            }
        }
    }

    /// Counts an operation inside a batch that was refused with 409 or 412.
    pub(crate) fn count_conflict(&self) {
        self.conflicts.increment(1);
    }

    fn existing_counters(&self, tenant: &Name, pool: &Name) -> Option<Arc<PoolCounters>> {
        let named = self.counters.read();
        named
            .pools
            .get(tenant)
            .and_then(|pools| pools.get(pool))
            .map(Arc::clone)
    }

    fn get_or_create_counters(
        &self,
        tenant: &Name,
        pool: &Name,
        family: Family,
    ) -> Arc<PoolCounters> {
        if let Some(counters) = self.existing_counters(tenant, pool) {
            return counters;
        }
        let mut named = self.counters.write();
        let named = &mut *named;
        if named.count >= POOLS_WITH_OWN_SERIES_MAX {
            return Arc::new(PoolCounters::new(
                OTHER_POOLS_LABEL,
                OTHER_POOLS_LABEL,
                family,
            ));
        }
        let pools = named.pools.entry(tenant.clone()).or_default();
        let counters = pools.entry(pool.clone()).or_insert_with(|| {
            named.count += 1;
            Arc::new(PoolCounters::new(tenant.as_str(), pool.as_str(), family))
        });
        Arc::clone(counters)
    }
}

impl PoolCounters {
    fn new(tenant: &str, pool: &str, family: Family) -> Self {
        let family = family_label(family);
        Self {
            tenant: tenant.to_owned(),
            pool: pool.to_owned(),
            family,
            allocated: allocations_counter(tenant, pool, family, "success", ""),
            released: metrics::counter!(
                RELEASES_METRIC, "tenant" => tenant.to_owned(), "pool" => pool.to_owned(), "family" => family
            ),
        }
    }
}

/// The value of the metric label `family` for an address family.
pub(super) const fn family_label(family: Family) -> &'static str {
    match family {
        Family::IPv4 => "IPv4",
        Family::IPv6 => "IPv6",
    }
}

fn allocations_counter(
    tenant: &str,
    pool: &str,
    family: &'static str,
    status: &'static str,
    reason: &'static str,
) -> Counter {
    metrics::counter!(
        ALLOCATIONS_METRIC,
        "tenant" => tenant.to_owned(),
        "pool" => pool.to_owned(),
        "family" => family,
        "status" => status,
        "reason" => reason,
    )
}

pub(super) fn describe_metrics() {
    metrics::describe_counter!(
        ALLOCATIONS_METRIC,
        "Claim requests handled by this node, by pool. The label `status` is `success` or `failure`, and `reason` is the error code of a failure."
    );
    metrics::describe_counter!(
        RELEASES_METRIC,
        "Blocks released by requests that this node handled, by pool."
    );
    metrics::describe_histogram!(
        ALLOCATION_LATENCY_METRIC,
        Unit::Seconds,
        "Time from receiving a claim request to sending its response."
    );
}
