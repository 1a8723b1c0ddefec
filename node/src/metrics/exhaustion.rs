//! Logs a warning when a pool is close to exhaustion.
//!
//! 1. The leader warns when a pool's fullness rises past 0.8, 0.9 or 0.95. It reports only the highest threshold passed since
//!    the last check.
//! 2. Every node tracks fullness, so that a new leader does not repeat its predecessor's warnings. A node's first pass over the
//!    pools logs nothing.
//! 3. One check reads a bounded number of pools, so its cost does not grow with their number. A full pass may take several checks.

use std::collections::HashMap;
use std::time::Duration;

use allocator::state::PoolLoad;
use api::scalar::Ratio;
use ipam_types::name::Name;
use raft_store::AppliedState;

use super::pools::{PoolScanCursor, next_pool_page};
use crate::logging::events;

/// The interval between checks.
pub(crate) const EXHAUSTION_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Pages of pools read in one check.
const POOL_PAGES_PER_CHECK: usize = 16;

/// The state kept between checks.
#[derive(Debug, Default)]
pub(crate) struct PoolExhaustionMonitor {
    cursor: PoolScanCursor,
    /// How many fullness thresholds each pool had reached in the last complete pass, by tenant and pool name. Pools
    /// below all thresholds are omitted.
    levels: HashMap<(Name, Name), u8>,
    /// How many fullness thresholds each pool has reached in the current pass over the pools. Replaces `levels` when
    /// the pass ends.
    round_levels: HashMap<(Name, Name), u8>,
    first_round_done: bool,
}

impl PoolExhaustionMonitor {
    /// Checks the next pools and, if `should_log`, logs those that passed a threshold.
    pub(crate) async fn check(&mut self, applied: &AppliedState, should_log: bool) {
        for _ in 0..POOL_PAGES_PER_CHECK {
            for pool in &next_pool_page(applied, &mut self.cursor) {
                let fullness_e4 = pool.fullness_e4.unwrap_or(0);
                if self.crossed_threshold(&pool.tenant, &pool.name, fullness_e4) && should_log {
                    warn_near_exhaustion(pool, fullness_e4);
                }
            }
            if self.cursor.is_none() {
                self.forget_unseen_pools();
                return;
            }
            // Yield between two pages, because requests share this thread.
            tokio::task::yield_now().await;
        }
    }

    /// Whether the pool passed a threshold upwards since it was last seen.
    fn crossed_threshold(&mut self, tenant: &Name, pool: &Name, fullness_e4: u32) -> bool {
        let level = exhaustion_thresholds_reached(fullness_e4);
        if level == 0 {
            return false;
        }
        let key = (tenant.clone(), pool.clone());
        let before = self.levels.get(&key).copied().unwrap_or(0);
        self.round_levels.insert(key, level);
        level > before && self.first_round_done
    }

    /// Ends a pass over the pools. Forgets the pools that the pass did not find above a threshold, because they have
    /// emptied or were deleted.
    fn forget_unseen_pools(&mut self) {
        self.levels = std::mem::take(&mut self.round_levels);
        self.first_round_done = true;
    }
}

/// Returns how many of the thresholds 0.8, 0.9 and 0.95 a fullness reaches. The fullness is in ten-thousandths.
fn exhaustion_thresholds_reached(fullness_e4: u32) -> u8 {
    match fullness_e4 {
        9_500.. => 3,
        9_000.. => 2,
        8_000.. => 1,
        _ => 0,
    }
}

fn warn_near_exhaustion(pool: &PoolLoad, fullness_e4: u32) {
    let capacity = &pool.capacity;
    let (available, total) = match &pool.blocks {
        Some(blocks) => (blocks.available, blocks.total),
        None => (capacity.available, capacity.total),
    };
    events::log_pool_near_exhaustion(
        pool.tenant.as_str(),
        pool.name.as_str(),
        &available.to_string(),
        &total.to_string(),
        &Ratio(pool.utilization_e4).to_string(),
        &Ratio(fullness_e4).to_string(),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exhaustion_warning_is_logged_once_per_threshold_crossed() {
        let (tenant, pool) = (Name::new("t").unwrap(), Name::new("p").unwrap());
        // The fullness in a round, and whether it is logged.
        let rounds: &[(u32, bool)] = &[
            (8_500, false), // The first round: who knows since when.
            (8_500, false),
            (9_000, true),
            (9_499, false),
            (9_500, true),
            (10_000, false),
            (9_100, false),
            (9_600, true),
            (7_999, false),
            (9_700, true), // Three thresholds at once are told once.
            (9_700, false),
        ];
        let mut watch = PoolExhaustionMonitor::default();
        for (index, (fullness_e4, told)) in rounds.iter().enumerate() {
            let passed = watch.crossed_threshold(&tenant, &pool, *fullness_e4);
            assert_eq!(passed, *told, "round {index}");
            watch.forget_unseen_pools();
        }
    }
}
