//! Simulation invariant: the replicated log clock never runs ahead of elapsed time, so leases can expire late but never
//! early.

use anyhow::{Result, ensure};

use super::NodeObservation;

/// The check is stateless.
#[derive(Debug)]
pub(super) struct LogClockNotAheadInvariant;

impl LogClockNotAheadInvariant {
    /// Compares the log clock with the elapsed simulated time.
    #[expect(clippy::unused_self, reason = "as its neighbours")]
    pub(super) fn check(&self, at_ms: u64, observation: &NodeObservation) -> Result<()> {
        ensure!(
            observation.clock_ms <= at_ms,
            "the log's clock of node {} has counted {} ms, {at_ms} ms after the world began",
            observation.node,
            observation.clock_ms
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::sample_observation;

    #[test]
    fn log_clock_ahead_of_real_time_is_detected() -> Result<()> {
        let at = |clock_ms| NodeObservation {
            clock_ms,
            ..sample_observation(1)
        };
        LogClockNotAheadInvariant.check(500, &at(500))?;
        assert!(LogClockNotAheadInvariant.check(500, &at(501)).is_err());
        Ok(())
    }
}
