//! The reference model's leases and grace periods as they fall due.

use std::collections::BTreeMap;

use crate::prelude::*;

use super::naive::{AllocatorModel, EndedBlocks};

/// A timer action.
#[derive(Debug, Clone, Copy)]
enum TimerAction {
    Warn(usize),
    Expire(usize),
    Reclaim(usize),
}

/// A pending timer.
#[derive(Debug, Clone)]
struct Timer {
    at_ms: u64,
    end_ms: u64,
    action: TimerAction,
    pool: String,
}

impl AllocatorModel {
    /// Chooses a block, after sweeping the pool's expired blocks if that helps.
    pub(super) fn choose_block_with_sweep(
        &mut self,
        pool: &str,
        length: u8,
        within: &[Range],
        ended: &mut EndedBlocks,
        current: &BTreeMap<String, u64>,
    ) -> Option<Prefix> {
        let free =
            |model: &Self| model.choose_free_block(model.pool(pool).unwrap(), length, within);
        if let Some(block) = free(self) {
            return Some(block);
        }
        let (mut swept, mut ended_too) = (self.clone(), ended.clone());
        let over = |model: &Self| {
            let due_timers = model.due_timers().into_iter();
            due_timers
                .filter(|one| {
                    one.pool == pool && one.end_ms < self.now_ms && model.timer_frees_block(one)
                })
                .min_by_key(|one| one.end_ms)
        };
        let mut next = over(&swept)?;
        loop {
            let end_ms = next.end_ms;
            swept.run_timer(next.action, &mut ended_too, current);
            let after = over(&swept);
            // Blocks that ended at the same time are swept together.
            let together = after.as_ref().is_some_and(|after| after.end_ms == end_ms);
            if let (false, Some(block)) = (together, free(&swept)) {
                (*self, *ended) = (swept, ended_too);
                return Some(block);
            }
            next = after?;
        }
    }

    /// Whether its end frees the block, rather than starting a grace period.
    fn timer_frees_block(&self, one: &Timer) -> bool {
        match one.action {
            TimerAction::Warn(_) => false,
            TimerAction::Reclaim(_) => true,
            TimerAction::Expire(position) => {
                self.grace_seconds_for(&self.claims[position]) == Some(0)
            }
        }
    }

    /// All timers, earliest first.
    fn timers(&self) -> Vec<Timer> {
        let mut timers = Vec::new();
        for (position, claim) in self.claims.iter().enumerate() {
            let Some(lease) = claim.lease else { continue };
            let over = lease.expires_ms < self.now_ms;
            timers.push(Timer {
                // Leases here are short, so the warning is a second before the end. An expired lease gets none.
                at_ms: lease.expires_ms - if lease.warned { 0 } else { 1_000 },
                end_ms: lease.expires_ms,
                action: if over {
                    TimerAction::Expire(position)
                } else {
                    TimerAction::Warn(position)
                },
                pool: claim.pool.clone(),
            });
        }
        for (position, kept) in self.grace_blocks.iter().enumerate() {
            timers.extend(kept.reclaim_ms.map(|end_ms| Timer {
                at_ms: end_ms,
                end_ms,
                action: TimerAction::Reclaim(position),
                pool: kept.pool.clone(),
            }));
        }
        timers.sort_by_key(|one| one.at_ms);
        timers
    }

    fn due_timers(&self) -> Vec<Timer> {
        let mut timers = self.timers();
        timers.retain(|one| one.at_ms < self.now_ms);
        timers
    }

    /// Two timers, of leases or grace periods, are due at one moment.
    pub(super) fn has_equal_deadlines(&self) -> bool {
        let timers = self.timers();
        timers.windows(2).any(|pair| pair[0].at_ms == pair[1].at_ms)
    }

    fn run_timer(
        &mut self,
        due: TimerAction,
        ended: &mut EndedBlocks,
        current: &BTreeMap<String, u64>,
    ) {
        match due {
            TimerAction::Warn(position) => {
                let lease = self.claims[position].lease.as_mut().unwrap();
                lease.warned = true;
            }
            TimerAction::Expire(position) => {
                let name = self.claims[position].name.clone();
                let generation = current.get(&name).copied().unwrap_or(0);
                let block = self.end_claim(position);
                ended.insert((name, generation), block);
            }
            TimerAction::Reclaim(position) => {
                self.grace_blocks.remove(position);
            }
        }
    }

    /// Runs an expiry step: the counts of warnings, expiries and reclaims, and whether more is due.
    pub(super) fn expire(
        &mut self,
        most: u32,
        ended: &mut EndedBlocks,
        current: &BTreeMap<String, u64>,
    ) -> (u32, u32, u32, bool) {
        let mut counts = (0, 0, 0, false);
        for _ in 0..most.min(1_000) {
            let Some(one) = self.due_timers().into_iter().next() else {
                if self.delete_expired_empty_pool() {
                    continue;
                }
                return counts;
            };
            match one.action {
                TimerAction::Warn(_) => counts.0 += 1,
                TimerAction::Expire(_) => counts.1 += 1,
                TimerAction::Reclaim(_) => counts.2 += 1,
            }
            self.run_timer(one.action, ended, current);
        }
        counts.3 = !self.due_timers().is_empty() || !self.expired_empty_pools().is_empty();
        counts
    }
}
