//! The timestamps that the leader puts on log entries: the monotonic time in which it could commit since it became leader,
//! and the majority's wall time.
//!
//! Invariants:
//! 1. The monotonic part counts from a moment at which this node was already leader in that term, so no time is counted twice or
//!    from before its leadership.
//! 2. The wall time never comes from one node alone, except in a cluster with one voter.

mod outages;
mod wall;

use std::sync::Arc;
use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use ipam_types::command::Stamp;
use parking_lot::Mutex;
use raft_store::env::Env;

pub(crate) use self::outages::CommitProgress;
use self::outages::Outages;
pub(crate) use self::wall::{MajorityWallClock, WallClockReading};

/// One period of leadership.
#[derive(Debug, Clone, Copy)]
struct LeaderTerm {
    term: u64,
    started_at: Duration,
    outages: Outages,
}

/// Produces the timestamps that this node puts on log entries while it is leader.
#[derive(Debug)]
pub(crate) struct LogClock {
    env: Arc<dyn Env>,
    node_id: u64,
    /// How long the leader may lack evidence that it can commit before the clock stops.
    patience: Duration,
    leader_term: Mutex<Option<LeaderTerm>>,
    wall: Mutex<MajorityWallClock>,
    /// This node's previous period of leadership, kept until the current period's first timestamp. Only a planted bug
    /// reads it.
    #[cfg(feature = "planted-bugs")]
    previous_term: Mutex<Option<LeaderTerm>>,
}

impl LogClock {
    /// Creates the clock of a node that is not the leader yet.
    pub(crate) fn new(env: Arc<dyn Env>, node_id: u64, patience: Duration) -> LogClock {
        LogClock {
            env,
            node_id,
            patience,
            leader_term: Mutex::default(),
            wall: Mutex::default(),
            #[cfg(feature = "planted-bugs")]
            previous_term: Mutex::default(),
        }
    }

    /// Records that this node is leader in `term`, and whether it can commit. The clock stops unless this is called
    /// several times within its patience.
    pub(crate) fn observe(&self, term: u64, progress: CommitProgress) {
        self.with_term(term, |current, now| current.outages.observe(now, progress));
    }

    /// The stamp of an entry that is proposed now by this node as the leader of `term`.
    pub(crate) fn stamp(&self, term: u64) -> Stamp {
        let (started_at, outages, now) = self.with_term(term, |current, now| {
            (current.started_at, current.outages.settle(now), now)
        });
        let mut measured = self.monotonic_unless_planted_bug(now);
        if !planted(Bug::OutageCounted) {
            measured = measured.saturating_sub(outages);
        }
        #[cfg(feature = "planted-bugs")]
        let (term, started_at) = self
            .planted_bug_recounted_term()
            .map_or((term, started_at), |it| (it.term, it.started_at));
        Stamp {
            clock_term: term,
            clock_node: self.node_id,
            mono_ms: duration_to_ms(measured.saturating_sub(started_at)),
            wall_ms: self.wall.lock().majority_time_at(now),
        }
    }

    /// Calls `update` with this node's leadership in `term`, and with the monotonic time. A new leadership begins now.
    fn with_term<T>(&self, term: u64, update: impl FnOnce(&mut LeaderTerm, Duration) -> T) -> T {
        let now = self.env.monotonic();
        let mut leader_term = self.leader_term.lock();
        if leader_term.is_some_and(|current| current.term != term) {
            #[cfg(feature = "planted-bugs")]
            if planted(Bug::TimeCountedTwice) {
                *self.previous_term.lock() = *leader_term;
            }
            *leader_term = None;
        }
        let current = leader_term.get_or_insert_with(|| LeaderTerm {
            term,
            started_at: self.monotonic_unless_planted_bug(now),
            outages: Outages::new(now, self.patience),
        });
        update(current, now)
    }

    /// For the planted bug `TimeCountedTwice`: returns the previous period of leadership, whose time the bug counts
    /// again.
    #[cfg(feature = "planted-bugs")]
    fn planted_bug_recounted_term(&self) -> Option<LeaderTerm> {
        planted(Bug::TimeCountedTwice)
            .then(|| self.previous_term.lock().take())
            .flatten()
    }

    /// Returns the monotonic time `now`, or the wall time if the planted bug `WallClockForExpiry` is on.
    fn monotonic_unless_planted_bug(&self, now: Duration) -> Duration {
        if planted(Bug::WallClockForExpiry) {
            return Duration::from_millis(self.env.wall_ms());
        }
        now
    }

    /// Records a reading of a node's wall clock.
    pub(crate) fn record_wall_reading(&self, node: u64, reading: WallClockReading) {
        self.wall.lock().record_reading(node, reading);
    }

    /// Reads this node's wall clock, and recomputes the majority's wall time from all voters' readings. Called about
    /// once a second.
    pub(crate) fn update_majority_time(&self, voters: &[u64]) {
        let now = self.env.monotonic();
        let own = WallClockReading {
            wall_ms: self.env.wall_ms(),
            read_at: now,
        };
        let mut wall = self.wall.lock();
        wall.record_reading(self.node_id, own);
        wall.update_majority_time(voters, now);
    }

    /// Whether this node has a recent estimate of the majority's wall time.
    pub(crate) fn knows_wall_time(&self) -> bool {
        self.wall
            .lock()
            .majority_time_at(self.env.monotonic())
            .is_some()
    }

    /// The majority's wall time in Unix milliseconds; `None` without recent clock readings from a quorum.
    pub(crate) fn majority_wall_ms(&self) -> Option<u64> {
        self.wall.lock().majority_time_at(self.env.monotonic())
    }

    /// How far this node's wall clock is from the majority's, in seconds, ahead being positive.
    pub(crate) fn skew_seconds(&self) -> Option<f64> {
        let median = self.wall.lock().majority_time_at(self.env.monotonic())?;
        let apart = i128::from(self.env.wall_ms()) - i128::from(median);
        Some(skew_to_seconds(apart))
    }

    /// This node's monotonic time, which counts from an arbitrary fixed moment.
    pub(crate) fn monotonic(&self) -> Duration {
        self.env.monotonic()
    }

    /// This node's own wall clock.
    pub(crate) fn own_wall_ms(&self) -> u64 {
        self.env.wall_ms()
    }
}

#[expect(clippy::cast_precision_loss, reason = "a metric for people")]
fn skew_to_seconds(skew_ms: i128) -> f64 {
    skew_ms as f64 / 1_000.0
}

pub(crate) fn duration_to_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use raft_store::env::sim::{SimEnv, SimFs};
    use tokio::time::advance;

    use super::*;

    /// Longer than these tests, so that they see no outage.
    const PATIENCE: Duration = Duration::from_hours(1);

    #[tokio::test(start_paused = true)]
    async fn leader_clock_restarts_with_each_term() {
        let clock = LogClock::new(Arc::new(SimEnv::new(1, SimFs::new(1))), 7, PATIENCE);
        advance(Duration::from_mins(1)).await;
        assert_eq!(clock.stamp(3).mono_ms, 0);
        advance(Duration::from_secs(5)).await;
        let stamp = clock.stamp(3);
        assert_eq!(
            (stamp.clock_term, stamp.clock_node, stamp.mono_ms),
            (3, 7, 5_000)
        );
        advance(Duration::from_secs(1)).await;
        assert_eq!(clock.stamp(3).mono_ms, 6_000);
        assert_eq!(clock.stamp(5).mono_ms, 0);
        advance(Duration::from_secs(2)).await;
        assert_eq!(clock.stamp(5).mono_ms, 2_000);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_single_voter_stamps_entries_with_its_own_wall_time() {
        let env = Arc::new(SimEnv::new(1, SimFs::new(1)));
        let clock = LogClock::new(Arc::clone(&env) as Arc<dyn Env>, 1, PATIENCE);
        assert_eq!(clock.stamp(1).wall_ms, None, "nothing was read yet");
        clock.update_majority_time(&[1, 2, 3]);
        assert_eq!(clock.stamp(1).wall_ms, None, "one of three is no majority");
        clock.update_majority_time(&[1]);
        assert_eq!(clock.stamp(1).wall_ms, Some(env.wall_ms()));
        env.wall_jump_ms(20_000);
        let apart = clock.skew_seconds().expect("there is a majority");
        assert!((apart - 20.0).abs() < 0.1, "{apart}");
    }
}
