//! Exchanges many pools and allocations in one write, for changes of the address plan.
//!
//! If such a change wrote one record at a time, the states in between would violate the invariants. The write therefore
//! has three steps: take the old records out of the indexes, exchange all records, and index the new records. A swap
//! with the old records undoes the write.

use alloc::vec::Vec;

use crate::record::InternedStringId;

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
            }
            *pool = self.store.exchange_record(*id, pool.take());
            if let Some(before) = pool {
                self.keep_replaced_pool(*id, before);
                unused.push(before.text);
            }
        }
        for (id, allocation) in &mut swap.allocations {
            *allocation = self.store.exchange_record(*id, allocation.take());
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
