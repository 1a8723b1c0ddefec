//! Aggregates a fault test's operations into a bounded number of time buckets, for the timeline chart.

use super::stats::{HistoryStats, OperationOutcome};

/// Maximum number of intervals in a timeline.
const TIMELINE_BUCKETS_MAX: u64 = 150;

/// Lengths of an interval in milliseconds.
const BUCKET_WIDTHS_MS: [u64; 13] = [
    10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 300_000,
];

#[derive(Debug)]
pub(super) struct Timeline {
    pub(super) width_us: u64,
    pub(super) buckets: Vec<TimelineBucket>,
    /// The total length of all intervals, in microseconds.
    pub(super) length_us: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct TimelineBucket {
    /// How many operations ended in it, by outcome.
    pub(super) outcomes: [u64; 4],
}

impl Timeline {
    pub(super) fn from_stats(stats: &HistoryStats) -> Self {
        let fits = |width_ms: &u64| stats.end_us / (width_ms * 1_000) < TIMELINE_BUCKETS_MAX;
        let found = BUCKET_WIDTHS_MS.into_iter().find(fits);
        // For runs of half a day or more.
        let width_us = match found {
            Some(width_ms) => width_ms * 1_000,
            None => stats.end_us.div_ceil(TIMELINE_BUCKETS_MAX) + 1,
        };
        let index = |us: u64| usize::try_from(us / width_us).unwrap_or(0);
        let count = index(stats.end_us) + 1;
        let mut buckets = vec![TimelineBucket::default(); count];
        for done in &stats.completed {
            buckets[index(done.at_us)].outcomes[done.outcome.index()] += 1;
        }
        Self {
            width_us,
            length_us: width_us * u64::try_from(count).unwrap_or(u64::MAX),
            buckets,
        }
    }

    /// The most operations of one interval; 1 where there are none.
    pub(super) fn max_operations_per_bucket(&self) -> u64 {
        let counts = self.buckets.iter().map(TimelineBucket::operation_count);
        counts.max().unwrap_or(0).max(1)
    }
}

impl TimelineBucket {
    pub(super) fn operation_count(&self) -> u64 {
        self.outcomes.iter().sum()
    }

    pub(super) fn count_with_outcome(&self, outcome: OperationOutcome) -> u64 {
        self.outcomes[outcome.index()]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::stats::OperationTimelinePoint;

    fn sample_timeline(end_us: u64, times_us: &[u64]) -> Timeline {
        let done = times_us.iter().map(|at_us| OperationTimelinePoint {
            at_us: *at_us,
            outcome: OperationOutcome::Refused,
            latency_us: 0,
            is_write: true,
        });
        Timeline::from_stats(&HistoryStats {
            end_us,
            completed: done.collect(),
            ..HistoryStats::default()
        })
    }

    #[test]
    fn timeline_bucket_count_is_bounded() {
        for end_us in [
            0,
            1,
            1_499_999,
            1_500_000,
            120_000_000,
            600_000_000,
            90_000_000_000,
        ] {
            let timeline = sample_timeline(end_us, &[end_us]);
            assert!(timeline.buckets.len() <= 150, "{end_us}");
            assert!(timeline.length_us > end_us, "{end_us}");
        }
        assert_eq!(sample_timeline(600_000_000, &[]).width_us, 5_000_000);
    }

    #[test]
    fn operations_are_bucketed_by_completion_time() {
        let timeline = sample_timeline(600_000_000, &[0, 4_999_999, 5_000_000, 600_000_000]);
        let counts: Vec<u64> = timeline
            .buckets
            .iter()
            .map(TimelineBucket::operation_count)
            .collect();
        assert_eq!((counts[0], counts[1], counts.last()), (2, 1, Some(&1)));
        assert_eq!(
            timeline.buckets[0].count_with_outcome(OperationOutcome::Refused),
            2
        );
        assert_eq!(timeline.max_operations_per_bucket(), 2);
    }
}
