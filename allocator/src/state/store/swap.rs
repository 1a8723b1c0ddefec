//! Exchanges many pools and allocations in one write, for changes of the plan.
//!
//! The states between the single records of such a change would contradict the invariants, so the write has three
//! steps: take the old records out of the indexes, exchange all records, and index the new ones. It is undone by a
//! swap with the old records.

use alloc::vec::Vec;

use crate::record::{Allocation, AllocationId, Pool, PoolId, TextId, table};
use crate::state::State;

use super::journal::Undo;

/// The new content of some ids; `None` vacates one. Each id appears once.
#[derive(Debug, Default)]
pub(crate) struct Swap {
    /// A pool that stays keeps its tenant, its strategy and its default prefix length. One that goes has no content
    /// record.
    pub(crate) pools: Vec<(PoolId, Option<Pool>)>,
    /// A claim's allocation may differ only in its pool. Only those of child pools may appear or vanish.
    pub(crate) allocations: Vec<(AllocationId, Option<Allocation>)>,
}

impl State {
    /// Exchanges the records. The result must satisfy invariants 1 to 3.
    pub(crate) fn swap(&mut self, mut swap: Swap) {
        let lifted = self.index.swap_begin(&self.tables, &swap);
        let mut unused: Vec<TextId> = Vec::new();
        for (id, pool) in &mut swap.pools {
            if let Some(after) = pool {
                self.texts.refer(after.text);
                self.digest_add(table::POOLS, u64::from(*id), after);
            }
            *pool = self.tables.pools.exchange(*id, pool.take(), self.epoch);
            if let Some(before) = pool {
                self.digest_subtract(table::POOLS, u64::from(*id), before);
                unused.push(before.text);
            }
        }
        for (id, allocation) in &mut swap.allocations {
            if let Some(after) = allocation {
                self.digest_add(table::HOLDS, u64::from(*id), after);
            }
            let allocations = &mut self.tables.allocations;
            *allocation = allocations.exchange(*id, allocation.take(), self.epoch);
            if let Some(before) = allocation {
                self.digest_subtract(table::HOLDS, u64::from(*id), before);
            }
        }
        self.index.swap_end(&self.tables, &swap, &lifted);
        self.note(Undo::Swapped(swap));
        for text in unused {
            self.text_release(text);
        }
    }

    /// Removes the content record of a pool that is about to go.
    pub(crate) fn content_remove(&mut self, pool: PoolId) {
        self.content_set(pool, self.tables.contents.get(pool).copied(), None);
    }
}
