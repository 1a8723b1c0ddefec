//! Inserts and removes class records.

use crate::record::{Class, ClassId, table};

use super::journal::UndoEntry;
use super::txn::Txn;

impl Txn<'_> {
    /// Stores a class under a vacant id.
    pub(crate) fn class_insert_at(&mut self, id: ClassId, class: Class) {
        self.store
            .index
            .classes
            .class_add(id, &class)
            .expect("the change was validated");
        self.store
            .add_to_digest_and_memory(table::CLASSES_TABLE_ID, u64::from(id), &class);
        self.store
            .tables
            .classes
            .insert_at(id, class, self.store.epoch);
        self.store.record_undo(UndoEntry::ClassInserted(id));
    }

    pub(crate) fn class_remove(&mut self, id: ClassId) {
        let class = self.store.tables.classes.remove(id, self.store.epoch);
        self.store.index.classes.class_remove(&class);
        self.store
            .subtract_from_digest_and_memory(table::CLASSES_TABLE_ID, u64::from(id), &class);
        self.store.record_undo(UndoEntry::ClassRemoved(id, class));
    }
}
