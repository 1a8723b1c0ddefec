//! The state that all HTTP handlers share, and the server's startup and shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusHandle;
use raft_store::env::Env;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::Limits;
use super::access::{Access, AccessOptions};
use super::answer::Stamp;
use super::fairness::Fairness;
use super::request_id::RequestId;
use super::watch::feed::Feed;
use crate::logging::DroppedLines;
use crate::metrics::allocations::AllocationMetrics;
use crate::metrics::exhaustion::{self, ExhaustionWatch};
use crate::metrics::{self, MetricsError};
use crate::replica::Replica;

/// One replica's HTTP server; cheap to clone.
#[derive(Debug, Clone)]
pub struct Server(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    env: Arc<dyn Env>,
    replica: Replica,
    limits: Limits,
    access: Access,
    in_flight: Semaphore,
    fairness: Fairness,
    /// Bytes of their bodies.
    bodies: Semaphore,
    searches: Arc<Semaphore>,
    feed: Arc<Feed>,
    recorded: &'static PrometheusHandle,
    allocations: AllocationMetrics,
    dropped_lines: Option<DroppedLines>,
    /// Request ids are this and a number, unique over the cluster's processes.
    request_id_prefix: String,
    request_id_next: AtomicU64,
}

impl Server {
    /// A server that reads and proposes through `replica`. `dropped_lines` is what the process's log
    /// has dropped, where it has one.
    ///
    /// # Errors
    /// [`MetricsError`] when the process has a recorder of metrics that is not ours.
    pub fn new(
        env: Arc<dyn Env>,
        replica: Replica,
        limits: Limits,
        dropped_lines: Option<DroppedLines>,
        access: AccessOptions,
    ) -> Result<Self, MetricsError> {
        let recorded = metrics::recorder()?;
        let in_flight = Semaphore::new(limits.requests_in_flight_max.min(Semaphore::MAX_PERMITS));
        // A body of the largest size always has room when nothing else is there.
        let bodies = limits.bodies_bytes_max.max(limits.body_bytes_max);
        let bodies = Semaphore::new(bodies.min(Semaphore::MAX_PERMITS));
        let feed = Feed::new(limits.watches_max);
        let request_id_prefix = format!("{:016x}-", env.random_u64());
        let fairness = Fairness::new(&limits, replica.crowds());
        let access = Access::new(Arc::clone(&env), replica.clone(), access);
        Ok(Self(Arc::new(Shared {
            access,
            fairness,
            env,
            replica,
            limits,
            in_flight,
            bodies,
            searches: Arc::new(Semaphore::new(1)),
            feed,
            recorded,
            allocations: AllocationMetrics::new(),
            dropped_lines,
            request_id_prefix,
            request_id_next: AtomicU64::new(0),
        })))
    }

    pub(crate) fn replica(&self) -> &Replica {
        &self.0.replica
    }

    pub(crate) fn access(&self) -> &Access {
        &self.0.access
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.0.limits
    }

    pub(super) fn allocations(&self) -> &AllocationMetrics {
        &self.0.allocations
    }

    /// The shared event buffer for watches.
    pub(crate) fn feed(&self) -> &Arc<Feed> {
        &self.0.feed
    }

    /// Monotonic time of this process.
    pub(crate) fn now(&self) -> Duration {
        self.0.env.monotonic()
    }

    /// 128 bits for a name that the client left to the server.
    pub(crate) fn random(&self) -> u128 {
        self.0.env.random_u128()
    }

    /// What is known without asking anybody.
    pub(super) fn stamp(&self) -> Stamp {
        let revision = self.0.replica.applied().at().revision;
        Stamp {
            revision,
            leader: self.0.replica.status().leader,
            staleness_ms: None,
        }
    }

    /// Whether this node has applied anything, and so has a revision to report.
    pub(super) fn has_state(&self) -> bool {
        self.0.replica.applied().at().index.is_some()
    }

    /// The shares of each tenant and token.
    pub(super) fn fairness(&self) -> &Fairness {
        &self.0.fairness
    }

    /// A slot among the requests in flight; `None` if there is none left.
    pub(super) fn slot(&self) -> Option<SemaphorePermit<'_>> {
        self.0.in_flight.try_acquire().ok()
    }

    /// Waits in order for the next free slot; `None` on timeout.
    pub(super) async fn slot_within(&self, most: Duration) -> Option<SemaphorePermit<'_>> {
        let acquired = timeout(most, self.0.in_flight.acquire()).await;
        acquired.ok()?.ok()
    }

    /// The turn of a search, for as long as it lasts; `None` if it does not come in time.
    pub(super) async fn search_turn(&self) -> Option<OwnedSemaphorePermit> {
        let turn = Arc::clone(&self.0.searches).acquire_owned();
        let turn = timeout(self.0.limits.request_deadline, turn).await;
        turn.ok()?.ok()
    }

    /// Room for a body of so many bytes; `None` when there is none left.
    pub(crate) fn body_room(&self, bytes: usize) -> Option<SemaphorePermit<'_>> {
        let bytes = bytes.min(self.0.limits.body_bytes_max);
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.0.bodies.try_acquire_many(bytes).ok()
    }

    /// More room for a request that has room for its body already, so that it has `bytes` in all, or all there is.
    pub(super) fn answer_room(
        &self,
        body_bytes: usize,
        bytes: usize,
    ) -> Option<SemaphorePermit<'_>> {
        let more = bytes
            .min(self.0.limits.bodies_bytes_max)
            .saturating_sub(body_bytes);
        self.0
            .bodies
            .try_acquire_many(u32::try_from(more).ok()?)
            .ok()
    }

    /// An id for a request that brought none.
    pub(crate) fn request_id(&self) -> RequestId {
        let number = self.0.request_id_next.fetch_add(1, Ordering::Relaxed);
        RequestId::numbered(&self.0.request_id_prefix, number)
    }

    /// The text of `/metrics`.
    pub(super) fn metrics(&self) -> String {
        let applied = self.0.replica.applied();
        let watches = self.0.feed.lag(applied.at().revision);
        metrics::scrape(
            self.0.recorded,
            applied,
            watches,
            self.0.dropped_lines.as_ref(),
        )
    }

    /// Folds metrics and looks for pools that fill up, for as long as it is polled.
    pub(super) async fn housekeeping(&self) {
        let looking = async {
            let mut watch = ExhaustionWatch::default();
            let mut ticks = tokio::time::interval(exhaustion::INTERVAL);
            ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let status = self.0.replica.status();
                watch.look(
                    self.0.replica.applied(),
                    status.leader == Some(status.node_id),
                );
            }
        };
        tokio::join!(
            looking,
            metrics::upkeep(self.0.recorded),
            self.0.access.upkeep(),
            self.0.feed.run(self.0.replica.applied())
        );
    }
}
