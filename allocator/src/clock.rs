//! The log clock: a replicated monotonic clock for leases and grace periods, plus wall time for display.
//!
//! Each log entry is stamped with a leadership (term and node) and the monotonic time in which that leader could commit
//! since its election. `now_ms` advances by the difference from the previous stamp of the same leadership; a new
//! leadership starts at 0. An interval that two leaders both measured is never counted twice. A failed proposal loses
//! no time, because the next stamp includes it.
//!
//! Invariants:
//! 1. `now_ms` never decreases. Wall time decreases only through a [`Correction`], which also fixes the records'
//!    timestamps.
//! 2. An entry that was stamped by one leadership and appended by another does not advance the clock.
//! 3. Wall clocks never affect `now_ms`.
//! 4. The amount by which tests have advanced the clock stays recorded in the state.

use serde::{Deserialize, Serialize};

use crate::planted_bugs::{Bug, planted};
use crate::types::{Position, Stamp};

pub use ipam_types::clock::{Correction, Instant};

/// The largest lead of the state's wall time over an entry's timestamp that counts as jitter. Wall time then pauses
/// until the timestamps catch up.
const CLOCK_JITTER_MAX_MS: u64 = 2_000;
/// The largest lead of the state's wall time over an entry's timestamp at which wall time runs at half speed, so that
/// the timestamps catch up. With a larger lead, wall time runs at full speed.
const SLEWABLE_OFFSET_MAX_MS: u64 = 900_000;
/// The threshold above which a forward step of wall time counts as a jump. The clock remembers the time before a jump,
/// because the nodes' clocks may turn out to be wrong.
const CLOCK_JUMP_MIN_MS: u64 = 3_600_000;
/// How long the clock remembers a forward jump of wall time, measured by the log clock.
const CLOCK_JUMP_RETENTION_MS: u64 = 7 * 86_400_000;

/// The log clock and the wall time, as the replicated state stores them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clock {
    now_ms: u64,
    wall_ms: u64,
    /// The Raft term of the last entry whose timestamp advanced the clock.
    term: u64,
    node: u64,
    mono_ms: u64,
    /// By how much tests have moved `now_ms`.
    advanced_ms: u64,
    /// How far `wall_ms` is ahead of the last entry's timestamp. 0 if the difference is only jitter, or is unknown.
    #[serde(with = "ipam_types::versioned::v4")]
    ahead_ms: u64,
    /// The clock's reading just before the earliest recent forward jump of wall time. `None` if there was no recent
    /// jump.
    #[serde(with = "ipam_types::versioned::v4")]
    before_jump: Option<Instant>,
    /// The log clock time just before the entries' wall time last ran ahead of the log clock, as it does in an outage.
    #[serde(with = "ipam_types::versioned::v9")]
    last_gap_ms: u64,
}

impl Clock {
    /// The log clock: milliseconds measured by leaders since the bootstrap. Leases and grace periods use it.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// Wall time for display: milliseconds since the Unix epoch, or 0 before the first reading.
    pub fn wall_ms(&self) -> u64 {
        self.wall_ms
    }

    /// By how much tests have moved the log's clock since the cluster was formed.
    pub fn advanced_ms(&self) -> u64 {
        self.advanced_ms
    }

    /// How far wall time is ahead of the clocks of the majority, as of the last entry. Always 0 before state version 4.
    pub fn ahead_ms(&self) -> u64 {
        self.ahead_ms
    }

    /// Wall time without recent forward steps. Irreversible decisions use it, so that a wrong date destroys nothing.
    pub(crate) fn wall_without_jumps_ms(&self) -> u64 {
        let wall_ms = self.wall_ms.saturating_sub(self.ahead_ms);
        let steady = self
            .before_jump
            .map(|before| before.extrapolated_wall_ms(self.now_ms));
        steady.map_or(wall_ms, |steady| steady.min(wall_ms))
    }

    pub(crate) fn instant_before_jump(&self) -> Option<Instant> {
        self.before_jump
    }

    /// The log clock time since which the log clock has missed no time: the later of the current leader's election and
    /// its last outage.
    pub(crate) fn complete_since_ms(&self) -> u64 {
        let elected_ms = self.now_ms.saturating_sub(self.mono_ms);
        elected_ms.max(self.last_gap_ms)
    }

    /// Records a gap if the entries' wall time has advanced further than the log clock since `before`.
    pub(crate) fn record_gap_since(&mut self, before: &Self) {
        let stamp_ms = |clock: &Self| clock.wall_ms.saturating_sub(clock.ahead_ms);
        let passed_ms = stamp_ms(self).saturating_sub(stamp_ms(before));
        let counted_ms = self.now_ms.saturating_sub(before.now_ms);
        if passed_ms.saturating_sub(counted_ms) > CLOCK_JITTER_MAX_MS {
            self.last_gap_ms = before.now_ms;
        }
    }

    /// Sets wall time back to the last entry's timestamp, and forgets any forward jump.
    pub(crate) fn reset_wall_time_to_stamp(&mut self) {
        self.wall_ms = self.wall_ms.saturating_sub(self.ahead_ms);
        (self.ahead_ms, self.before_jump) = (0, None);
    }

    /// The earliest wall time at which the log clock can reach `then_ms`.
    pub(crate) fn earliest_wall_ms_at(&self, then_ms: u64) -> u64 {
        self.wall_ms
            .saturating_add(then_ms.saturating_sub(self.now_ms))
    }

    /// Returns the clock for a restored cluster. It keeps the times but forgets the last leader, because the new
    /// cluster's leaders count from 0.
    pub(crate) fn for_restored_cluster(self) -> Self {
        Self {
            term: 0,
            node: 0,
            mono_ms: 0,
            ..self
        }
    }

    /// Moves the log clock forward, for a test.
    pub(crate) fn advance_for_test(&mut self, ms: u64) {
        self.now_ms = self.now_ms.saturating_add(ms);
        self.advanced_ms = self.advanced_ms.saturating_add(ms);
    }

    /// Advances the clock like [`Self::advance`], but keeps wall time running while the entries' timestamps are behind
    /// it, so that later events still get later times.
    pub(crate) fn advance_with_slew(&mut self, at: Position, stamp: &Stamp) {
        let before = Instant {
            wall_ms: self.wall_ms,
            now_ms: self.now_ms,
        };
        self.advance(at, stamp);
        let passed_ms = self.now_ms.saturating_sub(before.now_ms);
        self.before_jump = self
            .before_jump
            .filter(|jump| self.now_ms.saturating_sub(jump.now_ms) <= CLOCK_JUMP_RETENTION_MS);
        let step_ms = self
            .wall_ms
            .saturating_sub(before.extrapolated_wall_ms(self.now_ms));
        if before.wall_ms != 0 && step_ms > CLOCK_JUMP_MIN_MS {
            self.before_jump.get_or_insert(before);
        }
        // Compare wall time only with a timestamp of the current leadership. A timestamp of an earlier one is outdated.
        let is_current = (stamp.clock_term, stamp.clock_node) == (at.term, at.node);
        self.ahead_ms = 0;
        if let Some(stamp_ms) = stamp.wall_ms.filter(|_| is_current) {
            let ahead_ms = self.wall_ms.saturating_sub(stamp_ms);
            if ahead_ms > CLOCK_JITTER_MAX_MS {
                let is_slewed = ahead_ms <= SLEWABLE_OFFSET_MAX_MS;
                let run_ms = passed_ms >> u32::from(is_slewed);
                self.wall_ms = self.wall_ms.saturating_add(run_ms);
                self.ahead_ms = ahead_ms.saturating_add(run_ms);
            }
        }
    }

    /// Advances the log clock and wall time according to a log entry's timestamp.
    pub(crate) fn advance(&mut self, at: Position, stamp: &Stamp) {
        self.wall_ms = self.wall_ms.max(stamp.wall_ms.unwrap_or(0));
        let is_of_another = (stamp.clock_term, stamp.clock_node) != (at.term, at.node);
        if is_of_another && !planted(Bug::TimeCountedTwice) {
            return;
        }
        if (self.term, self.node) != (at.term, at.node) {
            (self.term, self.node, self.mono_ms) = (at.term, at.node, 0);
        }
        let passed_ms = stamp.mono_ms.saturating_sub(self.mono_ms);
        self.now_ms = self.now_ms.saturating_add(passed_ms);
        self.mono_ms = self.mono_ms.max(stamp.mono_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_clock_counts_time_within_one_term_and_never_decreases() {
        // Term and node of the entry, of the stamp, its monotonic and wall time; then both clocks.
        let table = [
            ((1, 1), (1, 1), 1_000, Some(50_000), 1_000, 50_000),
            // Two proposals in flight: the later stamp first.
            ((1, 1), (1, 1), 3_000, Some(52_000), 3_000, 52_000),
            ((1, 1), (1, 1), 2_000, Some(51_000), 3_000, 52_000),
            // No quorum of readings; a wall clock that was set back.
            ((1, 1), (1, 1), 4_000, None, 4_000, 52_000),
            ((1, 1), (1, 1), 4_000, Some(10), 4_000, 52_000),
            // Stamped in term 1, appended in term 2 by the same node, or by another.
            ((2, 1), (1, 1), 9_000, Some(60_000), 4_000, 60_000),
            ((3, 2), (1, 1), 9_500, None, 4_000, 60_000),
            // The new leadership counts from its own start.
            ((3, 2), (3, 2), 700, None, 4_700, 60_000),
            ((3, 2), (3, 2), 700, None, 4_700, 60_000),
            // The wall clock jumps by 65 years; the log's clock does not care.
            (
                (3, 2),
                (3, 2),
                800,
                Some(3_786_912_000_000),
                4_800,
                3_786_912_000_000,
            ),
            // The first node leads again: its time in term 1 is not counted again.
            ((5, 1), (5, 1), 100, Some(1), 4_900, 3_786_912_000_000),
            // Right term, wrong node.
            ((5, 1), (5, 2), 90_000, None, 4_900, 3_786_912_000_000),
        ];
        let mut clock = Clock::default();
        for (row, (entry, stamped, mono_ms, wall_ms, now_after, wall_after)) in
            table.into_iter().enumerate()
        {
            let at = Position {
                term: entry.0,
                node: entry.1,
                index: 1,
            };
            let stamp = Stamp {
                clock_term: stamped.0,
                clock_node: stamped.1,
                mono_ms,
                wall_ms,
            };
            clock.advance(at, &stamp);
            assert_eq!(
                (clock.now_ms(), clock.wall_ms()),
                (now_after, wall_after),
                "row {row}"
            );
        }
    }
}
