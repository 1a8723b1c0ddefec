//! The state that all HTTP handlers share, and the server's startup and shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metrics_exporter_prometheus::PrometheusHandle;
use raft_store::env::Env;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::Limits;
use super::access::{AccessControl, AccessOptions};
use super::answer::RevisionHeaders;
use super::budget::{self, ResponseMemoryBudget};
use super::fairness::FairShareLimiter;
use super::request_id::RequestId;
use super::scrapes::Scrapes;
use super::search_lanes::SearchLanes;
use super::watch::feed::EventFeed;
use crate::logging::DroppedLines;
use crate::metrics::allocations::AllocationMetrics;
use crate::metrics::exhaustion::{self, PoolExhaustionMonitor};
use crate::metrics::{self, MetricsError};
use crate::replica::Replica;

/// One replica's HTTP server; cheap to clone.
#[derive(Debug, Clone)]
pub struct Server(Arc<SharedServerState>);

#[derive(Debug)]
struct SharedServerState {
    env: Arc<dyn Env>,
    replica: Replica,
    limits: Limits,
    access: AccessControl,
    in_flight: Semaphore,
    fairness: FairShareLimiter,
    /// The memory for request bodies in progress, with one permit per byte.
    bodies: Semaphore,
    budget: ResponseMemoryBudget,
    /// The memory for the copies of the state that running backups keep, with one permit per KiB.
    backups: Arc<Semaphore>,
    searches: SearchLanes,
    scrapes: Scrapes,
    feed: Arc<EventFeed>,
    prometheus: &'static PrometheusHandle,
    allocations: AllocationMetrics,
    dropped_lines: Option<DroppedLines>,
    /// The prefix of generated request ids, which a number follows. It is random, so that ids are unique across the
    /// cluster's processes.
    request_id_prefix: String,
    request_id_next: AtomicU64,
}

impl Server {
    /// A server that reads and proposes through `replica`. `dropped_lines` counts dropped log lines, if there is a log.
    ///
    /// # Errors
    /// [`MetricsError`] if another metrics recorder is installed.
    pub fn new(
        env: Arc<dyn Env>,
        replica: Replica,
        limits: Limits,
        dropped_lines: Option<DroppedLines>,
        access: AccessOptions,
    ) -> Result<Self, MetricsError> {
        let prometheus = metrics::get_or_install_recorder()?;
        let in_flight = Semaphore::new(limits.requests_in_flight_max.min(Semaphore::MAX_PERMITS));
        // Raise the total if needed, so that one body of the maximum size always fits.
        let bodies = limits.bodies_bytes_max.max(limits.body_bytes_max);
        let bodies = Semaphore::new(bodies.min(Semaphore::MAX_PERMITS));
        let budget = ResponseMemoryBudget::new(limits.responses_bytes_max);
        let backups = Arc::new(Semaphore::new(
            bytes_to_kib(limits.backups_bytes_max as u64) as usize,
        ));
        let feed = EventFeed::new(limits.watches_max, &budget);
        let request_id_prefix = format!("{:016x}-", env.random_u64());
        let fairness = FairShareLimiter::new(&limits, replica.requester_activity());
        let access = AccessControl::new(Arc::clone(&env), replica.clone(), access);
        Ok(Self(Arc::new(SharedServerState {
            access,
            fairness,
            env,
            replica,
            limits,
            in_flight,
            bodies,
            budget,
            backups,
            scrapes: Scrapes::default(),
            searches: SearchLanes::new(),
            feed,
            prometheus,
            allocations: AllocationMetrics::new(),
            dropped_lines,
            request_id_prefix,
            request_id_next: AtomicU64::new(0),
        })))
    }

    pub(crate) fn replica(&self) -> &Replica {
        &self.0.replica
    }

    pub(crate) fn access(&self) -> &AccessControl {
        &self.0.access
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.0.limits
    }

    pub(super) fn allocation_metrics(&self) -> &AllocationMetrics {
        &self.0.allocations
    }

    /// The memory for responses.
    pub(crate) fn response_budget(&self) -> &ResponseMemoryBudget {
        &self.0.budget
    }

    /// The shared event buffer for watches.
    pub(crate) fn event_feed(&self) -> &Arc<EventFeed> {
        &self.0.feed
    }

    /// Monotonic time of this process.
    pub(crate) fn monotonic_now(&self) -> Duration {
        self.0.env.monotonic()
    }

    /// Returns 128 random bits, for example to generate a name that the client left to the server.
    pub(crate) fn random_u128(&self) -> u128 {
        self.0.env.random_u128()
    }

    /// The local revision and leader, without waiting.
    pub(super) fn revision_headers(&self) -> RevisionHeaders {
        let revision = self.0.replica.applied().at().revision;
        RevisionHeaders {
            revision,
            leader: self.0.replica.status().leader,
            staleness_ms: None,
        }
    }

    /// Whether this node has applied anything, and so has a revision to report.
    pub(super) fn has_applied_entries(&self) -> bool {
        self.0.replica.applied().at().index.is_some()
    }

    /// The shares of each tenant and token.
    pub(super) fn fair_share_limiter(&self) -> &FairShareLimiter {
        &self.0.fairness
    }

    /// A slot among the requests in flight; `None` if there is none left.
    pub(super) fn try_acquire_slot(&self) -> Option<SemaphorePermit<'_>> {
        self.0.in_flight.try_acquire().ok()
    }

    /// Waits in order for the next free slot; `None` on timeout.
    pub(super) async fn acquire_slot_within(&self, most: Duration) -> Option<SemaphorePermit<'_>> {
        let acquired = timeout(most, self.0.in_flight.acquire()).await;
        acquired.ok()?.ok()
    }

    /// Waits until a search that examines `record_count` records may run. Returns `None` on timeout.
    pub(super) async fn acquire_search_permit(
        &self,
        record_count: u64,
    ) -> Option<OwnedSemaphorePermit> {
        let wait_max = self.0.limits.request_deadline;
        self.0.searches.turn(record_count, wait_max).await
    }

    /// Reserves memory for a backup's copy of the state; `None` on timeout. One backup always fits.
    pub(super) async fn reserve_backup_memory(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let wanted = bytes_to_kib(bytes.min(self.0.limits.backups_bytes_max as u64));
        let slots = Arc::clone(&self.0.backups).acquire_many_owned(wanted);
        timeout(budget::MEMORY_WAIT_TIMEOUT, slots).await.ok()?.ok()
    }

    /// Reserves memory for a request body, or returns `None` if none is left. A small body needs no reservation, so
    /// large batches that wait for the response budget cannot block single claims.
    pub(crate) fn try_reserve_body_memory(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let bytes_max = self.0.limits.body_bytes_max;
        let bytes = bytes.min(bytes_max).saturating_sub(bytes_max / 256);
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.0.bodies.try_acquire_many(bytes).ok()
    }

    /// Generates an id for a request whose client sent none.
    pub(crate) fn generate_request_id(&self) -> RequestId {
        let number = self.0.request_id_next.fetch_add(1, Ordering::Relaxed);
        RequestId::from_prefix_and_number(&self.0.request_id_prefix, number)
    }

    /// The text of `/metrics`; `None` if rendering it has panicked.
    pub(super) async fn metrics_text(&self) -> Option<Bytes> {
        let server = self.clone();
        let render = move || server.render_metrics();
        self.0.scrapes.text(&self.0.budget, render).await
    }

    fn render_metrics(&self) -> String {
        let (applied, budget) = (self.0.replica.applied(), &self.0.budget);
        let watches = self.0.feed.watcher_count_and_lag(applied.at().revision);
        let (held_bytes, waiting) = budget.held_bytes_and_waiters();
        metrics::memory::set_response_budget_gauges(budget.capacity(), held_bytes, waiting);
        let dropped = self.0.dropped_lines.as_ref();
        metrics::render_all_metrics(self.0.prometheus, applied, watches, dropped)
    }

    /// Runs the server's background tasks: the check for pools that fill up, the upkeep of metrics, access control's
    /// tasks and the event feed.
    pub(super) async fn run_background_tasks(&self) {
        let looking = async {
            let mut watch = PoolExhaustionMonitor::default();
            let mut ticks = tokio::time::interval(exhaustion::EXHAUSTION_CHECK_INTERVAL);
            ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let status = self.0.replica.status();
                watch
                    .check(
                        self.0.replica.applied(),
                        status.leader == Some(status.node_id),
                    )
                    .await;
            }
        };
        tokio::join!(
            looking,
            metrics::histogram_upkeep_loop(self.0.prometheus),
            self.0.access.run_background_tasks(),
            self.0.feed.run(self.0.replica.applied())
        );
    }
}

/// Converts bytes to whole KiB, the unit of the semaphore for backups.
fn bytes_to_kib(bytes: u64) -> u32 {
    u32::try_from(bytes >> 10).unwrap_or(u32::MAX)
}
