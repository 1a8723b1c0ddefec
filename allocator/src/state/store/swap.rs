//! Exchanges many pools and allocations in one write, for changes of the plan.
//!
//! The states between the single records of such a change would contradict the invariants, so the write has three
//! steps: take the old records out of the indexes, exchange all records, and index the new ones. It is undone by a
//! swap with the old records.

use alloc::vec::Vec;

use crate::record::{InternedStringId, table};
use crate::state::State;

use super::journal::UndoEntry;
use super::tables::RecordSwap;

impl State {
    /// Exchanges the records. The result must satisfy invariants 1 to 3.
    pub(crate) fn swap_records(&mut self, mut swap: RecordSwap) {
        let lifted = self.index.record_swap_begin(&self.tables, &swap);
        let mut unused: Vec<InternedStringId> = Vec::new();
        for (id, pool) in &mut swap.pools {
            if let Some(after) = pool {
                self.interner.add_reference(after.text);
                self.add_to_digest_and_memory(table::POOLS_TABLE_ID, u64::from(*id), after);
            }
            *pool = self
                .tables
                .pools
                .set_or_vacate(*id, pool.take(), self.epoch);
            if let Some(before) = pool {
                self.subtract_from_digest_and_memory(table::POOLS_TABLE_ID, u64::from(*id), before);
                self.keep_replaced_pool(*id, before);
                unused.push(before.text);
            }
        }
        for (id, allocation) in &mut swap.allocations {
            if let Some(after) = allocation {
                self.add_to_digest_and_memory(table::ALLOCATIONS_TABLE_ID, u64::from(*id), after);
            }
            let allocations = &mut self.tables.allocations;
            *allocation = allocations.set_or_vacate(*id, allocation.take(), self.epoch);
            if let Some(before) = allocation {
                self.subtract_from_digest_and_memory(
                    table::ALLOCATIONS_TABLE_ID,
                    u64::from(*id),
                    before,
                );
            }
        }
        self.index.record_swap_end(&self.tables, &swap, &lifted);
        self.record_undo(UndoEntry::RecordsSwapped(swap));
        for text in unused {
            self.release_text_reference(text);
        }
    }
}
