//! Bounds the staleness of this node's state: the time since it last requested a read index that it has since applied.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use raft_store::AppliedState;
use tokio::time::{Instant, sleep};

use super::read_index_batch::{ReadIndexBatcher, ReadPoint};

/// How often the leader is asked while reads come.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// How often it is asked although nobody reads, so that this node knows whether it keeps up.
const ASK_IDLE_EVERY: Duration = Duration::from_secs(1);
/// How long one question is waited for.
const ASK_MAX: Duration = Duration::from_secs(1);
/// Maximum answers that wait to be applied here.
const POINTS_MAX: usize = 64;

/// What is known about the age of the state.
#[derive(Debug, Clone, Default)]
pub(super) struct Freshness {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    wanted: AtomicBool,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// Read indexes that are not applied here yet, oldest first.
    ahead: VecDeque<ReadPoint>,
    /// The send time of the latest read index request whose index is applied.
    fresh_at: Option<Instant>,
}

impl Known {
    /// Notes an answer; all up to `applied` is applied here.
    fn learned(&mut self, point: ReadPoint, applied: Option<u64>) {
        // There may be no reads for a long time, so drop the points that have been applied meanwhile.
        self.reached(applied);
        // Keep the older points when full. A node that lags steadily learns its staleness from them, and never would if newer ones
        // replaced them.
        if self.ahead.len() < POINTS_MAX {
            self.ahead.push_back(point);
        }
    }

    /// All up to an index is applied here.
    fn reached(&mut self, index: Option<u64>) {
        while let Some(point) = self.ahead.front()
            && Some(point.index) <= index
        {
            self.fresh_at = self.fresh_at.max(Some(point.sent_at));
            self.ahead.pop_front();
        }
    }
}

impl Freshness {
    /// An upper bound on the age of the state. Also triggers a refresh.
    pub(super) fn staleness(&self, applied: &AppliedState) -> Option<Duration> {
        self.shared.wanted.store(true, Ordering::Relaxed);
        self.age(applied)
    }

    /// How old the state may be at most.
    pub(super) fn age(&self, applied: &AppliedState) -> Option<Duration> {
        let index = applied.at().index;
        let mut known = self.shared.known.lock();
        known.reached(index);
        known.fresh_at.map(|at| at.elapsed())
    }

    /// A question of that time has been answered, and the answer is applied here.
    pub(super) fn confirmed(&self, sent_at: Instant) {
        let mut known = self.shared.known.lock();
        known.fresh_at = known.fresh_at.max(Some(sent_at));
    }

    /// Asks the leader while reads come, and once a second otherwise. Runs until it is cancelled.
    pub(super) async fn run(self, rounds: ReadIndexBatcher, applied: Arc<AppliedState>) {
        let mut asked_at: Option<Instant> = None;
        loop {
            sleep(ASK_EVERY).await;
            let idle = asked_at.is_none_or(|at| at.elapsed() >= ASK_IDLE_EVERY);
            if self.shared.wanted.swap(false, Ordering::Relaxed) || idle {
                asked_at = Some(Instant::now());
                if let Some(point) = rounds.point(Instant::now() + ASK_MAX).await {
                    let index = applied.at().index;
                    self.shared.known.lock().learned(point, index);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent_at(index: u64, begun: Instant) -> Instant {
        begun + ASK_EVERY * u32::try_from(index).unwrap()
    }

    fn point(index: u64, begun: Instant) -> ReadPoint {
        ReadPoint {
            index,
            sent_at: sent_at(index, begun),
            leader: 1,
        }
    }

    #[test]
    fn a_node_that_keeps_up_is_fresh_however_long_nobody_has_read_from_it() {
        let begun = Instant::now();
        let mut known = Known::default();
        for index in 0..1_000 {
            known.learned(point(index, begun), Some(index));
        }
        known.reached(Some(999));
        assert_eq!(known.fresh_at, Some(sent_at(999, begun)));
    }

    #[test]
    fn a_node_that_is_steadily_far_behind_knows_how_far() {
        let begun = Instant::now();
        let mut known = Known::default();
        // 100 questions behind all the time, which is more than are remembered.
        for index in 0..1_000 {
            known.learned(point(index, begun), index.checked_sub(100));
        }
        let last = 899;
        let fresh_at = known.fresh_at.unwrap();
        assert!(
            fresh_at <= sent_at(last, begun),
            "not told as fresher than it is"
        );
        assert!(
            fresh_at >= sent_at(last - 100, begun),
            "and not as ever older"
        );
    }
}
