//! The digest: the sum over all records, kept up to date with each write.

use serde::Serialize;

use crate::digest::Digester;
use crate::record::{Meta, table};
use crate::state::State;

impl State {
    /// Hash of the state: equal on all nodes that have applied the same entries.
    pub fn digest(&self) -> u128 {
        let meta = self.meta_now();
        self.sum
            .wrapping_add(Digester::default().record(table::META, 0, &meta))
    }

    /// The counters, with the bounds of the rings as they are now.
    pub(super) fn meta_now(&self) -> Meta {
        Meta {
            events: (self.tables.events.first(), self.tables.events.end()),
            ended: (self.tables.ended.first(), self.tables.ended.end()),
            ..self.meta.clone()
        }
    }

    pub(crate) fn digest_add<T: Serialize>(&mut self, table: u8, index: u64, record: &T) {
        self.sum = self
            .sum
            .wrapping_add(self.digester.record(table, index, record));
    }

    pub(crate) fn digest_subtract<T: Serialize>(&mut self, table: u8, index: u64, record: &T) {
        self.sum = self
            .sum
            .wrapping_sub(self.digester.record(table, index, record));
    }
}
