//! Simulation invariant: a lease does not expire early by the replicated log clock, and a claim without a lease never
//! expires.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ipam_types::view::EventKind;

use super::ReportedEvent;

/// The millisecond after which each lease may end.
#[derive(Debug)]
pub(super) struct NoEarlyExpiryInvariant {
    ttl_ms: fn(&str) -> Option<u64>,
    ends_at_ms: BTreeMap<u64, u64>,
}

impl NoEarlyExpiryInvariant {
    pub(super) fn new(ttl_ms: fn(&str) -> Option<u64>) -> Self {
        Self {
            ttl_ms,
            ends_at_ms: BTreeMap::new(),
        }
    }

    /// Processes an event that no node has reported before.
    pub(super) fn check(&mut self, reported: &ReportedEvent) -> Result<()> {
        let Some((name, block, generation)) = &reported.change.allocation else {
            return Ok(());
        };
        match reported.change.kind {
            EventKind::Allocated | EventKind::Returned | EventKind::Renewed => {
                if let Some(ttl_ms) = (self.ttl_ms)(name) {
                    self.ends_at_ms
                        .insert(*generation, reported.clock.from_ms + ttl_ms);
                }
            }
            EventKind::Expired => {
                let ends_at_ms = self.ends_at_ms.remove(generation);
                ensure!(
                    ends_at_ms.is_some_and(|ends_at_ms| reported.clock.to_ms > ends_at_ms),
                    "{name}'s lease of {block} runs until {ends_at_ms:?} ms, and was ended at {} ms at the latest",
                    reported.clock.to_ms
                );
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::sample_reported_event;
    use super::*;

    #[test]
    fn lease_expiring_one_millisecond_early_is_detected() -> Result<()> {
        let lease = ("l", "10.0.0.0/32", 1);
        let ends = |at_ms| -> Result<()> {
            let mut invariant = NoEarlyExpiryInvariant::new(|name| (name == "l").then_some(500));
            invariant.check(&sample_reported_event(
                1,
                EventKind::Allocated,
                lease,
                1_000,
            ))?;
            invariant.check(&sample_reported_event(2, EventKind::Renewed, lease, 1_200))?;
            invariant.check(&sample_reported_event(3, EventKind::Expired, lease, at_ms))
        };
        ends(1_701)?;
        assert!(ends(1_700).is_err());
        let mut invariant = NoEarlyExpiryInvariant::new(|_| None);
        invariant.check(&sample_reported_event(
            1,
            EventKind::Allocated,
            lease,
            1_000,
        ))?;
        assert!(
            invariant
                .check(&sample_reported_event(2, EventKind::Expired, lease, 9_000))
                .is_err()
        );
        Ok(())
    }
}
