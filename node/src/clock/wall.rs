//! Estimates the cluster's wall time as the lower median of the voters' clocks.
//!
//! Given readings from a quorum, most of them correct, the lower median is never ahead of every correct clock. So one clock set to
//! another year has no effect, even while another of three nodes is down and only two readings remain.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a reading of a node's wall clock, or the median of such readings, stays valid.
const CLOCK_READING_TTL: Duration = Duration::from_secs(5);
/// The largest jump of the majority's wall time that is accepted at once. A larger jump needs a second reading.
const UNCONFIRMED_JUMP_MS_MAX: u64 = 3_600_000;
/// The minimum time between the first reading of a large clock jump and the reading that confirms the jump.
const CLOCK_JUMP_RECHECK_DELAY: Duration = Duration::from_secs(5);
/// How far the reading that confirms a clock jump may differ from the first reading, after allowing for the time
/// between the two.
const CLOCK_JUMP_TOLERANCE_MS: u64 = 10_000;

/// A node's wall time, and when it was read by this node's monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WallClockReading {
    /// Milliseconds since the Unix epoch.
    pub(crate) wall_ms: u64,
    /// This node's monotonic time when the wall clock was read.
    pub(crate) read_at: Duration,
}

impl WallClockReading {
    /// The reading extrapolated to `now`.
    fn extrapolated(self, now: Duration) -> u64 {
        let passed =
            u64::try_from(now.saturating_sub(self.read_at).as_millis()).unwrap_or(u64::MAX);
        self.wall_ms.saturating_add(passed)
    }
}

/// The majority's wall time.
#[derive(Debug, Default)]
pub(crate) struct MajorityWallClock {
    readings: BTreeMap<u64, WallClockReading>,
    accepted: Option<WallClockReading>,
    pending_jump: Option<UnconfirmedClockJump>,
}

/// A large jump of the majority's wall time that a second reading has not confirmed yet.
#[derive(Debug)]
struct UnconfirmedClockJump {
    reading: WallClockReading,
    seen_by: BTreeSet<u64>,
}

impl MajorityWallClock {
    /// Records a reading of a node's clock.
    pub(crate) fn record_reading(&mut self, node: u64, reading: WallClockReading) {
        self.readings.insert(node, reading);
    }

    /// The majority's time now; `None` if no quorum was heard lately.
    pub(crate) fn majority_time_at(&self, now: Duration) -> Option<u64> {
        let settled = self.accepted?;
        (now.saturating_sub(settled.read_at) <= CLOCK_READING_TTL)
            .then(|| settled.extrapolated(now))
    }

    /// Recomputes the majority's wall time from the voters' recent readings. The first reading after a start is accepted
    /// at once: after a long outage, waiting for a second one would date the first events before that outage.
    pub(crate) fn update_majority_time(&mut self, voters: &[u64], now: Duration) {
        self.readings
            .retain(|_, reading| now.saturating_sub(reading.read_at) <= CLOCK_READING_TTL);
        let heard: BTreeMap<u64, u64> = voters
            .iter()
            .filter_map(|id| Some((*id, self.readings.get(id)?.extrapolated(now))))
            .collect();
        if heard.len() <= voters.len() / 2 {
            return;
        }
        let median = WallClockReading {
            wall_ms: lower_median(&heard),
            read_at: now,
        };
        let known = self.accepted.map(|settled| settled.extrapolated(now));
        if known.is_none_or(|known| known.abs_diff(median.wall_ms) <= UNCONFIRMED_JUMP_MS_MAX) {
            self.accepted = Some(median);
            self.pending_jump = None;
            return;
        }
        let seen_by: BTreeSet<u64> = heard.into_keys().collect();
        match &self.pending_jump {
            Some(step) if step.is_confirmed_by(median, &seen_by) => {
                self.accepted = Some(median);
                self.pending_jump = None;
            }
            Some(step) if step.matches_reading(median, &seen_by) => {}
            _ => {
                self.pending_jump = Some(UnconfirmedClockJump {
                    reading: median,
                    seen_by,
                });
            }
        }
    }
}

impl UnconfirmedClockJump {
    fn matches_reading(&self, reading: WallClockReading, by: &BTreeSet<u64>) -> bool {
        self.seen_by == *by
            && self
                .reading
                .extrapolated(reading.read_at)
                .abs_diff(reading.wall_ms)
                <= CLOCK_JUMP_TOLERANCE_MS
    }

    fn is_confirmed_by(&self, reading: WallClockReading, by: &BTreeSet<u64>) -> bool {
        self.matches_reading(reading, by)
            && reading.read_at.saturating_sub(self.reading.read_at) >= CLOCK_JUMP_RECHECK_DELAY
    }
}

fn lower_median(heard: &BTreeMap<u64, u64>) -> u64 {
    let mut values: Vec<u64> = heard.values().copied().collect();
    values.sort_unstable();
    values[(values.len() - 1) / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    const TODAY_UNIX_MS: u64 = 1_790_000_000_000;
    const YEAR_2090_UNIX_MS: u64 = 3_790_000_000_000;

    /// Name, voters, clocks by node, expected time.
    type WallTimeCase<'a> = (&'a str, &'a [u64], &'a [(u64, u64)], Option<u64>);

    fn majority_time_from_clocks(voters: &[u64], clocks: &[(u64, u64)]) -> Option<u64> {
        let mut wall = MajorityWallClock::default();
        for (node, wall_ms) in clocks {
            wall.record_reading(
                *node,
                WallClockReading {
                    wall_ms: *wall_ms,
                    read_at: Duration::ZERO,
                },
            );
        }
        wall.update_majority_time(voters, Duration::ZERO);
        wall.majority_time_at(Duration::ZERO)
    }

    #[test]
    fn wall_time_is_the_lower_median_of_a_quorum() {
        let three = [1, 2, 3];
        let cases: [WallTimeCase<'_>; 9] = [
            (
                "all",
                &three,
                &[
                    (1, TODAY_UNIX_MS),
                    (2, TODAY_UNIX_MS + 2),
                    (3, TODAY_UNIX_MS + 1),
                ],
                Some(TODAY_UNIX_MS + 1),
            ),
            (
                "one in 2090",
                &three,
                &[
                    (1, YEAR_2090_UNIX_MS),
                    (2, TODAY_UNIX_MS),
                    (3, TODAY_UNIX_MS + 1),
                ],
                Some(TODAY_UNIX_MS + 1),
            ),
            (
                "one in 2090, another down",
                &three,
                &[(1, YEAR_2090_UNIX_MS), (2, TODAY_UNIX_MS)],
                Some(TODAY_UNIX_MS),
            ),
            (
                "one in 1970",
                &three,
                &[(1, 0), (2, TODAY_UNIX_MS), (3, TODAY_UNIX_MS + 1)],
                Some(TODAY_UNIX_MS),
            ),
            ("no quorum", &three, &[(1, TODAY_UNIX_MS)], None),
            (
                "a learner does not count",
                &three,
                &[(1, TODAY_UNIX_MS), (9, TODAY_UNIX_MS)],
                None,
            ),
            ("alone", &[1], &[(1, TODAY_UNIX_MS)], Some(TODAY_UNIX_MS)),
            (
                "alone, and heard by a learner",
                &[2],
                &[(1, 0), (2, TODAY_UNIX_MS)],
                Some(TODAY_UNIX_MS),
            ),
            (
                "two of four are none",
                &[1, 2, 3, 4],
                &[(1, TODAY_UNIX_MS), (2, TODAY_UNIX_MS)],
                None,
            ),
        ];
        for (name, voters, clocks, expected) in cases {
            assert_eq!(
                majority_time_from_clocks(voters, clocks),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn large_clock_step_needs_a_second_reading_from_the_same_majority() {
        let hours = |hours: u64| hours * 3_600_000;
        let seconds = Duration::from_secs;
        let mut wall = MajorityWallClock::default();
        let at = |wall: &mut MajorityWallClock, second: u64, nodes: &[u64], base: u64| {
            for node in nodes {
                let reading = WallClockReading {
                    wall_ms: base + second * 1_000,
                    read_at: seconds(second),
                };
                wall.record_reading(*node, reading);
            }
            wall.update_majority_time(&[1, 2, 3], seconds(second));
            wall.majority_time_at(seconds(second))
        };
        assert_eq!(
            at(&mut wall, 0, &[1, 2], TODAY_UNIX_MS),
            Some(TODAY_UNIX_MS)
        );
        let stepped = TODAY_UNIX_MS + hours(3);
        assert_eq!(
            at(&mut wall, 1, &[1, 2], stepped),
            Some(TODAY_UNIX_MS + 1_000),
            "the previous time keeps advancing"
        );
        assert_eq!(
            at(&mut wall, 5, &[1, 2], stepped),
            Some(TODAY_UNIX_MS + 5_000),
            "too soon"
        );
        assert_eq!(at(&mut wall, 6, &[1, 2], stepped), Some(stepped + 6_000));
    }

    #[test]
    fn clock_step_is_not_confirmed_by_a_different_majority() {
        let mut wall = MajorityWallClock::default();
        let stepped = TODAY_UNIX_MS + 10 * UNCONFIRMED_JUMP_MS_MAX;
        wall.accepted = Some(WallClockReading {
            wall_ms: TODAY_UNIX_MS,
            read_at: Duration::ZERO,
        });
        for (second, nodes) in [(10, [1, 2]), (20, [1, 3]), (24, [1, 3])] {
            let read_at = Duration::from_secs(second);
            for node in nodes {
                wall.record_reading(
                    node,
                    WallClockReading {
                        wall_ms: stepped + second * 1_000,
                        read_at,
                    },
                );
            }
            wall.update_majority_time(&[1, 2, 3], read_at);
            assert_eq!(wall.majority_time_at(read_at), None, "after {second} s");
        }
    }

    #[test]
    fn stale_clock_readings_are_ignored() {
        let mut wall = MajorityWallClock::default();
        wall.record_reading(
            2,
            WallClockReading {
                wall_ms: TODAY_UNIX_MS,
                read_at: Duration::ZERO,
            },
        );
        let later = CLOCK_READING_TTL + Duration::from_secs(1);
        wall.record_reading(
            1,
            WallClockReading {
                wall_ms: TODAY_UNIX_MS,
                read_at: later,
            },
        );
        wall.update_majority_time(&[1, 2, 3], later);
        assert_eq!(wall.majority_time_at(later), None);
    }
}
