//! Measures the time in which a leader cannot commit, which the log clock must not count: no holder can renew a lease
//! in that time.
//!
//! A leader keeps its role without a quorum, so it needs evidence that time should count. It cannot commit if no quorum
//! has answered it recently, or if an entry of its log has waited too long. The second condition covers stalled disks,
//! and followers that answer but still need a snapshot. Evidence expires, so the time for which the leader's process
//! was suspended is an outage too.
//!
//! Invariants:
//! 1. Time that one timestamp left out is never counted by a later one. Otherwise a lease that began in an outage would
//!    end early.
//! 2. At most `patience` of each outage is counted, because the leader needs that long to notice an outage.

use std::time::Duration;

/// What a leader knows about its ability to commit, at one moment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommitProgress {
    /// How long ago a quorum last confirmed this leader; `None` if no quorum has confirmed it yet.
    pub(crate) quorum_silence: Option<Duration>,
    /// The index of the last entry in the leader's log.
    pub(crate) last_index: Option<u64>,
    /// The index of the last entry that the leader has applied.
    pub(crate) applied_index: Option<u64>,
}

/// The outages of one leadership. All times are readings of the leader's monotonic clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outages {
    /// How long the quorum may be silent, or an entry may wait, before that is an outage.
    patience: Duration,
    /// The length of all outages before `settled_at`.
    total: Duration,
    settled_at: Duration,
    quorum_heard_at: Duration,
    /// The index of an entry that was not applied yet, and when that entry was first seen.
    waiting: Option<(u64, Duration)>,
}

impl Outages {
    /// Starts to measure a leadership that begins at `now`.
    pub(super) fn new(now: Duration, patience: Duration) -> Self {
        Self {
            patience,
            total: Duration::ZERO,
            settled_at: now,
            quorum_heard_at: now,
            waiting: None,
        }
    }

    /// Records new evidence. The leader must do so several times within `patience`.
    pub(super) fn observe(&mut self, now: Duration, progress: CommitProgress) {
        // Without an outage, leave the latest time unsettled: the quorum may be gone already.
        if self.outage_start(now).is_some() {
            self.settle(now);
        }
        if let Some(silence) = progress.quorum_silence {
            self.quorum_heard_at = now.saturating_sub(silence);
        }
        let newest = progress.last_index.map(|index| (index, now));
        let mut entries = self.waiting.into_iter().chain(newest);
        self.waiting = entries.find(|(index, _)| Some(*index) > progress.applied_index);
    }

    /// Decides finally which of the time before `now` was an outage, and returns the length of all outages.
    pub(super) fn settle(&mut self, now: Duration) -> Duration {
        if let Some(start) = self.outage_start(now) {
            self.total += now.saturating_sub(start.max(self.settled_at));
        }
        self.settled_at = now;
        self.total
    }

    /// When the current outage began; `None` if the leader can commit.
    fn outage_start(&self, now: Duration) -> Option<Duration> {
        let silent = (self.quorum_heard_at + self.patience < now).then_some(self.quorum_heard_at);
        // Count the first part of an entry's wait, or no lease would ever end in a cluster that is always slow.
        let overdue = self.waiting.map(|(_, since)| since + self.patience);
        let stalled = overdue.filter(|overdue| *overdue < now);
        silent.into_iter().chain(stalled).min()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PATIENCE_MS: u64 = 400;
    const STEP_MS: u64 = 50;

    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    enum Period {
        Working,
        NoQuorum,
        StalledDisks,
        Suspended,
    }

    fn any_period() -> impl Strategy<Value = (Period, u64)> {
        use Period::{NoQuorum, StalledDisks, Suspended, Working};
        let kinds = proptest::sample::select(vec![Working, NoQuorum, StalledDisks, Suspended]);
        (kinds, 1..100_u64)
    }

    proptest! {
        #[test]
        fn only_time_with_a_working_majority_is_counted(
            periods in proptest::collection::vec(any_period(), 1..20),
            stamp_every in 1..40_u64,
        ) {
            let ms = Duration::from_millis;
            let mut outages = Outages::new(ms(0), ms(PATIENCE_MS));
            let (mut now, mut heard_at, mut applied, mut counted) = (0, 0, 0, ms(0));
            let (mut working_ms, mut outage_count) = (0, 0);
            for (period, steps) in periods {
                outage_count += u64::from(period != Period::Working);
                for _ in 0..steps {
                    now += STEP_MS;
                    match period {
                        Period::Working => {
                            (heard_at, applied) = (now, now);
                            working_ms += STEP_MS;
                        }
                        Period::StalledDisks => heard_at = now,
                        Period::NoQuorum => {}
                        Period::Suspended => continue,
                    }
                    outages.observe(ms(now), CommitProgress {
                        quorum_silence: Some(ms(now - heard_at)),
                        last_index: Some(now),
                        applied_index: Some(applied),
                    });
                    if (now / STEP_MS).is_multiple_of(stamp_every) {
                        let stamp = ms(now).saturating_sub(outages.settle(ms(now)));
                        prop_assert!(stamp >= counted, "the clock never goes back");
                        counted = stamp;
                    }
                }
            }
            let counted = ms(now).saturating_sub(outages.settle(ms(now)));
            prop_assert!(counted <= ms(working_ms + outage_count * (PATIENCE_MS + STEP_MS)));
            prop_assert!(counted + ms(outage_count * STEP_MS) >= ms(working_ms));
        }
    }

    #[test]
    fn idle_leader_counts_nothing_after_the_last_answer_of_its_quorum() {
        let ms = Duration::from_millis;
        let mut outages = Outages::new(ms(0), ms(PATIENCE_MS));
        for now in (0..=17_000_u64).step_by(50) {
            let progress = CommitProgress {
                quorum_silence: Some(ms(now.saturating_sub(1_000))),
                last_index: Some(7),
                applied_index: Some(7),
            };
            outages.observe(ms(now), progress);
        }
        assert_eq!(outages.settle(ms(17_000)), ms(16_000));
    }
}
