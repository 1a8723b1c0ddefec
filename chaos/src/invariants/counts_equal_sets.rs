//! Simulation invariant: a pool's counters of allocated and released blocks match the allocations that its events
//! describe.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use ipam_types::view::EventKind;

use super::ReportedEvent;

/// A pool's own counters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolCounts {
    /// Its name.
    pub pool: String,
    /// Active claims.
    pub claims: u64,
    /// Blocks in their grace period.
    pub grace_blocks: u64,
}

/// The allocations that follow from each pool's events.
#[derive(Debug)]
pub(super) struct PoolCountersInvariant {
    grace_ms: fn(&str) -> u64,
    /// By pool and block: whether it is allocated or in its grace period.
    blocks: BTreeMap<(String, String), bool>,
}

impl PoolCountersInvariant {
    pub(super) fn new(grace_ms: fn(&str) -> u64) -> Self {
        Self {
            grace_ms,
            blocks: BTreeMap::new(),
        }
    }

    /// Processes an event that no node has reported before.
    pub(super) fn record_event(&mut self, reported: &ReportedEvent) {
        let Some((_, block, _)) = &reported.change.allocation else {
            return;
        };
        let key = (reported.change.pool.clone(), block.to_string());
        let is_kept = (self.grace_ms)(&reported.change.pool) > 0;
        match reported.change.kind {
            EventKind::Allocated | EventKind::Returned => {
                self.blocks.insert(key, true);
            }
            EventKind::Released | EventKind::Expired if is_kept => {
                self.blocks.insert(key, false);
            }
            EventKind::Released | EventKind::Expired | EventKind::Reclaimed => {
                self.blocks.remove(&key);
            }
            _ => {}
        }
    }

    /// Compares with what a node shows.
    pub(super) fn check(&self, counts: &[PoolCounts]) -> Result<()> {
        for PoolCounts {
            pool,
            claims,
            grace_blocks,
        } in counts
        {
            let count = |is_held: bool| {
                let of_pool = self
                    .blocks
                    .iter()
                    .filter(|((of, _), claims)| of == pool && **claims == is_held);
                of_pool.count() as u64
            };
            let (holds, keeps) = (count(true), count(false));
            ensure!(
                (*claims, *grace_blocks) == (holds, keeps),
                "pool {pool} counts {claims} held and {grace_blocks} kept; its events come to {holds} and {keeps}"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::reported_change::sample_reported_event;
    use super::*;

    #[test]
    fn wrong_pool_counter_is_detected() -> Result<()> {
        let mut invariant = PoolCountersInvariant::new(|_| 500);
        let (a, b) = (("a", "10.0.0.0/32", 1), ("b", "10.0.0.1/32", 2));
        let shows = |claims, grace_blocks| {
            [PoolCounts {
                pool: "p".to_owned(),
                claims,
                grace_blocks,
            }]
        };
        for (kind, claims, after) in [
            (EventKind::Allocated, a, (1, 0)),
            (EventKind::Allocated, b, (2, 0)),
            (EventKind::Released, a, (1, 1)),
            (EventKind::Expired, b, (0, 2)),
            (EventKind::Reclaimed, b, (0, 1)),
            (EventKind::Returned, a, (1, 0)),
        ] {
            invariant.record_event(&sample_reported_event(1, kind, claims, 0));
            invariant.check(&shows(after.0, after.1))?;
            assert!(invariant.check(&shows(after.0 + 1, after.1)).is_err());
            assert!(invariant.check(&shows(after.0, after.1 + 1)).is_err());
        }
        Ok(())
    }
}
