//! Corrects event timestamps after wall time ran ahead and was set back.
//!
//! The log clock (the replicated monotonic clock) gives the age of an event, except that it does not count outages.
//! An event since the last outage or election is therefore dated exactly by counting back from now. An earlier
//! event is dated by counting forward from the last correct timestamp, which is exact up to the first outage after that
//! timestamp.

use serde::{Deserialize, Serialize};

/// How far an event's timestamp may exceed what the log clock allows without counting as wrong.
const TIMESTAMP_TOLERANCE_MS: u64 = 2_000;
/// The timestamp tolerance grows by an event's age divided by this number, since monotonic clocks drift by up to 200
/// ppm.
const CLOCK_DRIFT_DIVISOR: u64 = 5_000;
/// The largest possible error at which a corrected timestamp still counts as certain.
const TRUSTED_TIMESTAMP_ERROR_MAX_MS: u64 = 1_000;

/// One moment, as both a wall time and a log clock time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instant {
    /// The wall time, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
    /// The time on the log clock, in milliseconds.
    pub now_ms: u64,
}

/// A correction of wall time. It is stored so that an archive can correct the events that it copied earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    /// When the correction was made, in corrected wall time.
    pub at: Instant,
    /// By how much wall time was set back.
    pub step_ms: u64,
    /// The last instant with a correct timestamp, if one is known.
    pub anchor: Option<Instant>,
    /// The first revision whose timestamp is corrected; 0 if all retained events had wrong timestamps.
    pub first_revision: u64,
    /// The first revision that is dated exactly, by counting back from the time of the correction.
    pub exact_revision: u64,
    /// The last revision whose timestamp is corrected.
    pub last_revision: u64,
}

impl Instant {
    /// Returns the wall time at the log clock time `now_ms`, counting from this instant and assuming that there was no
    /// outage.
    pub fn extrapolated_wall_ms(self, now_ms: u64) -> u64 {
        let ahead = self.wall_ms.saturating_add(now_ms);
        ahead.saturating_sub(self.now_ms)
    }
}

impl Correction {
    /// Returns the corrected wall time of the event at `revision`, which happened before the correction and has the
    /// timestamps `event`.
    pub fn redate(&self, revision: u64, event: Instant) -> u64 {
        if !(self.first_revision..=self.last_revision).contains(&revision) {
            return event.wall_ms;
        }
        let latest = self
            .at
            .extrapolated_wall_ms(event.now_ms)
            .min(self.at.wall_ms);
        match self.anchor {
            None => latest.min(event.wall_ms),
            Some(anchor) if revision >= self.exact_revision => latest.max(anchor.wall_ms),
            Some(anchor) => anchor
                .extrapolated_wall_ms(event.now_ms)
                .min(latest)
                .max(anchor.wall_ms),
        }
    }

    /// Returns the length of the outages between the last correct timestamp (`anchor`) and the correction. Corrected
    /// timestamps may be early by that much. `None` if no correct timestamp is known.
    pub fn uncertainty_ms(&self) -> Option<u64> {
        let anchor = self.anchor?;
        let latest = self.at.extrapolated_wall_ms(anchor.now_ms);
        Some(latest.saturating_sub(anchor.wall_ms))
    }

    /// Whether this correction has left the timestamps of the events around `at_ms` uncertain.
    pub fn is_uncertain_at(&self, at_ms: u64) -> bool {
        let from_ms = self.anchor.map_or(0, |anchor| anchor.wall_ms);
        self.first_revision < self.exact_revision
            && (from_ms..=self.at.wall_ms).contains(&at_ms)
            && self
                .uncertainty_ms()
                .is_none_or(|ms| ms > TRUSTED_TIMESTAMP_ERROR_MAX_MS)
    }

    /// Returns by how much the wall time of `moment` exceeds the latest wall time that its log clock time allows.
    pub fn timestamp_excess_ms(&self, moment: Instant) -> u64 {
        let latest = self.at.extrapolated_wall_ms(moment.now_ms);
        moment.wall_ms.saturating_sub(latest)
    }

    /// Whether an instant has a wrong timestamp. Tests may have advanced the log clock by `advanced_ms`.
    pub fn has_wrong_timestamp(&self, moment: Instant, advanced_ms: u64) -> bool {
        let age_ms = self.at.now_ms.saturating_sub(moment.now_ms);
        let drift_ms = age_ms.checked_div(CLOCK_DRIFT_DIVISOR).unwrap_or(0);
        let tolerance_ms =
            TIMESTAMP_TOLERANCE_MS.saturating_add(drift_ms.min(self.step_ms >> 1_u32));
        moment.wall_ms > self.at.wall_ms
            || self.timestamp_excess_ms(moment) > tolerance_ms.saturating_add(advanced_ms)
    }
}
