//! Bounds the staleness of this node's state: the time since it last requested a read index that it has since applied.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raft_store::AppliedState;
use tokio::time::{Instant, sleep};

use super::read_index_batch::{ReadIndexBatcher, ReadIndexResult};

/// The greatest staleness at which a node is still ready. If a leader confirmed the node's applied state within this
/// time, there is a leader with a quorum, and the node keeps up with it.
pub(super) const READY_STALENESS_MAX: Duration = Duration::from_secs(3);
/// The interval between read index requests while there are reads.
const READ_INDEX_INTERVAL: Duration = Duration::from_millis(100);
/// The interval between read index requests while there are no reads. The node keeps asking, so that it knows whether
/// it keeps up with the leader.
const READ_INDEX_IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of one read index request.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum read indexes that wait to be applied.
const PENDING_READ_INDEXES_MAX: usize = 64;

/// Tracks the age of the local state.
#[derive(Debug, Clone, Default)]
pub(super) struct FreshnessTracker {
    shared: Arc<FreshnessTrackerState>,
}

#[derive(Debug, Default)]
struct FreshnessTrackerState {
    refresh_requested: AtomicBool,
    progress: Mutex<ReadIndexProgress>,
}

#[derive(Debug, Default)]
struct ReadIndexProgress {
    /// Read indexes that are not applied here yet, oldest first.
    unapplied: VecDeque<ReadIndexResult>,
    /// The send time of the latest read index request whose index is applied.
    fresh_at: Option<Instant>,
}

impl ReadIndexProgress {
    /// Records a read index that the leader returned. `applied` is the last log index that this node has applied.
    fn record_read_index(&mut self, point: ReadIndexResult, applied: Option<u64>) {
        // Drop the read indexes that have been applied meanwhile. There may be no read to do so for a long time.
        self.record_applied(applied);
        // If the queue is full, drop the new read index and keep the older ones. A node that lags steadily learns its
        // staleness when it applies the older ones, and never would if newer ones kept replacing them.
        if self.unapplied.len() < PENDING_READ_INDEXES_MAX {
            self.unapplied.push_back(point);
        }
    }

    /// Records that the log is applied up to an index.
    fn record_applied(&mut self, index: Option<u64>) {
        while let Some(point) = self.unapplied.front()
            && Some(point.index) <= index
        {
            self.fresh_at = self.fresh_at.max(Some(point.sent_at));
            self.unapplied.pop_front();
        }
    }
}

impl FreshnessTracker {
    /// Returns an upper bound on the age of this node's state, or `None` if the age is unknown. Also asks the
    /// background task to fetch a new read index.
    pub(super) fn staleness_and_request_refresh(&self, applied: &AppliedState) -> Option<Duration> {
        self.shared.refresh_requested.store(true, Ordering::Relaxed);
        self.staleness_bound(applied)
    }

    /// An upper bound on the age of this node's state; `None` if the node has not applied any read index yet.
    pub(super) fn staleness_bound(&self, applied: &AppliedState) -> Option<Duration> {
        let index = applied.at().index;
        let mut known = self.shared.progress.lock();
        known.record_applied(index);
        known.fresh_at.map(|at| at.elapsed())
    }

    /// Records that this node has applied a read index that it requested at `sent_at`.
    pub(super) fn record_fresh_as_of(&self, sent_at: Instant) {
        let mut known = self.shared.progress.lock();
        known.fresh_at = known.fresh_at.max(Some(sent_at));
    }

    /// Keeps asking the leader for read indexes: every `READ_INDEX_INTERVAL` while there are reads, and once a second
    /// otherwise. Runs until it is cancelled.
    pub(super) async fn run(self, read_index: ReadIndexBatcher, applied: Arc<AppliedState>) {
        let mut asked_at: Option<Instant> = None;
        loop {
            sleep(READ_INDEX_INTERVAL).await;
            let idle = asked_at.is_none_or(|at| at.elapsed() >= READ_INDEX_IDLE_INTERVAL);
            if self.shared.refresh_requested.swap(false, Ordering::Relaxed) || idle {
                asked_at = Some(Instant::now());
                if let Some(point) = read_index
                    .next_read_index(Instant::now() + READ_INDEX_TIMEOUT)
                    .await
                {
                    let index = applied.at().index;
                    self.shared.progress.lock().record_read_index(point, index);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_index_sent_at(index: u64, started: Instant) -> Instant {
        started + READ_INDEX_INTERVAL * u32::try_from(index).unwrap()
    }

    fn sample_read_index(index: u64, started: Instant) -> ReadIndexResult {
        ReadIndexResult {
            index,
            sent_at: read_index_sent_at(index, started),
            leader: 1,
        }
    }

    #[test]
    fn caught_up_node_stays_fresh_without_reads() {
        let started = Instant::now();
        let mut known = ReadIndexProgress::default();
        for index in 0..1_000 {
            known.record_read_index(sample_read_index(index, started), Some(index));
        }
        known.record_applied(Some(999));
        assert_eq!(known.fresh_at, Some(read_index_sent_at(999, started)));
    }

    #[test]
    fn staleness_under_constant_lag_is_never_understated() {
        let started = Instant::now();
        let mut known = ReadIndexProgress::default();
        // Always 100 requests behind, which is more than are remembered.
        for index in 0..1_000 {
            known.record_read_index(sample_read_index(index, started), index.checked_sub(100));
        }
        let last = 899;
        let fresh_at = known.fresh_at.unwrap();
        assert!(
            fresh_at <= read_index_sent_at(last, started),
            "staleness is never understated"
        );
        assert!(
            fresh_at >= read_index_sent_at(last - 100, started),
            "and not as ever older"
        );
    }
}
