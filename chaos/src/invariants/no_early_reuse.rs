//! Simulation invariant: during its grace period, a released block can be allocated only to its previous holder.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ipam_types::view::EventKind;

use super::ReportedEvent;

/// The blocks in their grace period.
#[derive(Debug)]
pub(super) struct GracePeriodInvariant {
    grace_ms: fn(&str) -> u64,
    grace_blocks: BTreeMap<String, BlockInGracePeriod>,
}

#[derive(Debug)]
struct BlockInGracePeriod {
    name: String,
    /// The grace period lasts at least through this millisecond.
    free_at_ms: u64,
}

impl GracePeriodInvariant {
    pub(super) fn new(grace_ms: fn(&str) -> u64) -> Self {
        Self {
            grace_ms,
            grace_blocks: BTreeMap::new(),
        }
    }

    /// Processes an event that no node has reported before.
    pub(super) fn check(&mut self, reported: &ReportedEvent) -> Result<()> {
        let Some((name, block, _)) = &reported.change.allocation else {
            return Ok(());
        };
        let block = block.to_string();
        match reported.change.kind {
            EventKind::Released | EventKind::Expired => {
                let grace_ms = (self.grace_ms)(&reported.change.pool);
                if grace_ms > 0 {
                    let kept = BlockInGracePeriod {
                        name: name.clone(),
                        free_at_ms: reported.clock.from_ms + grace_ms,
                    };
                    self.grace_blocks.insert(block, kept);
                }
            }
            EventKind::Allocated | EventKind::Returned | EventKind::Reclaimed => {
                if let Some(kept) = self.grace_blocks.remove(&block) {
                    let returns = reported.change.kind == EventKind::Returned && kept.name == *name;
                    ensure!(
                        returns || reported.clock.to_ms > kept.free_at_ms,
                        "{block} was kept for {} until {} ms, and is {:?} ({name}) at {} ms at the latest",
                        kept.name,
                        kept.free_at_ms,
                        reported.change.kind,
                        reported.clock.to_ms
                    );
                }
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
    fn block_reused_one_millisecond_early_is_detected() -> Result<()> {
        for (name, kind, at_ms, holds) in [
            ("b", EventKind::Allocated, 1_501, true),
            ("b", EventKind::Allocated, 1_500, false),
            ("a", EventKind::Reclaimed, 1_500, false),
            ("a", EventKind::Returned, 1_001, true),
            ("b", EventKind::Returned, 1_001, false),
        ] {
            let mut invariant = GracePeriodInvariant::new(|_| 500);
            let block = "10.0.0.0/32";
            invariant.check(&sample_reported_event(
                1,
                EventKind::Released,
                ("a", block, 1),
                1_000,
            ))?;
            let checked = invariant.check(&sample_reported_event(2, kind, (name, block, 2), at_ms));
            assert_eq!(
                checked.is_ok(),
                holds,
                "{kind:?} {name} {at_ms}: {checked:?}"
            );
        }
        Ok(())
    }
}
