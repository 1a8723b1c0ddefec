//! Exchanges many pools and allocations in one write, for changes of the address plan.
//!
//! If such a change wrote one record at a time, the states in between would violate the invariants. The write therefore
//! has three steps: take the old records out of the indexes, exchange all records, and index the new records. A swap
//! with the old records undoes the write.

use alloc::vec::Vec;

use crate::record::{InternedStringId, table};

use super::journal::UndoEntry;
use super::tables::RecordSwap;
use super::txn::Txn;

impl Txn<'_> {
    /// Stores and removes all records of `swap` in one write. The result must satisfy invariants 1 to 3 of
    /// [`crate::state`].
    pub(crate) fn swap_records(&mut self, mut swap: RecordSwap) {
        let lifted = self
            .store
            .index
            .record_swap_begin(&self.store.tables, &swap);
        let mut unused: Vec<InternedStringId> = Vec::new();
        for (id, pool) in &mut swap.pools {
            if let Some(after) = pool {
                self.store.interner.add_reference(after.text);
                self.store
                    .add_to_digest_and_memory(table::POOLS_TABLE_ID, u64::from(*id), after);
            }
            *pool = self
                .store
                .tables
                .pools
                .set_or_vacate(*id, pool.take(), self.store.epoch);
            if let Some(before) = pool {
                self.store.subtract_from_digest_and_memory(
                    table::POOLS_TABLE_ID,
                    u64::from(*id),
                    before,
                );
                self.keep_replaced_pool(*id, before);
                unused.push(before.text);
            }
        }
        for (id, allocation) in &mut swap.allocations {
            if let Some(after) = allocation {
                self.store.add_to_digest_and_memory(
                    table::ALLOCATIONS_TABLE_ID,
                    u64::from(*id),
                    after,
                );
            }
            let allocations = &mut self.store.tables.allocations;
            *allocation = allocations.set_or_vacate(*id, allocation.take(), self.store.epoch);
            if let Some(before) = allocation {
                self.store.subtract_from_digest_and_memory(
                    table::ALLOCATIONS_TABLE_ID,
                    u64::from(*id),
                    before,
                );
            }
        }
        self.store
            .index
            .record_swap_end(&self.store.tables, &swap, &lifted);
        self.store.record_undo(UndoEntry::RecordsSwapped(swap));
        for text in unused {
            self.store.release_text_reference(text);
        }
    }
}
