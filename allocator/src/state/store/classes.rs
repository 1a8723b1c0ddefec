//! Inserts and removes class records.

use crate::record::{Class, ClassId};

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
        self.store.insert_record(id, class);
        self.store.record_undo(UndoEntry::ClassInserted(id));
    }

    pub(crate) fn class_remove(&mut self, id: ClassId) {
        let class: Class = self.store.remove_record(id);
        self.store.index.classes.class_remove(&class);
        self.store.record_undo(UndoEntry::ClassRemoved(id, class));
    }
}
