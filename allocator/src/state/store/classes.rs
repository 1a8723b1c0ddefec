//! Inserts and removes class records.

use crate::record::{Class, ClassId, table};
use crate::state::State;

use super::journal::Undo;

impl State {
    /// Stores a class under a vacant id.
    pub(crate) fn class_put(&mut self, id: ClassId, class: Class) {
        self.index
            .classes
            .class_add(id, &class)
            .expect("a plan only makes what contradicts nothing");
        self.digest_add(table::CLASSES, u64::from(id), &class);
        self.tables.classes.insert_at(id, class, self.epoch);
        self.note(Undo::ClassInserted(id));
    }

    pub(crate) fn class_remove(&mut self, id: ClassId) {
        let class = self.tables.classes.remove(id, self.epoch);
        self.index.classes.class_remove(&class);
        self.digest_subtract(table::CLASSES, u64::from(id), &class);
        self.note(Undo::ClassRemoved(id, class));
    }
}
