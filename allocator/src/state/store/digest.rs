//! Updates the state digest, the sum of the hashes of all records, with each write.

use serde::Serialize;

use crate::digest::Digester;
use crate::record::{Footprint, Meta, table};
use crate::state::State;

use super::index::usage::Step;

impl State {
    /// Hash of the state: equal on all nodes that have applied the same entries.
    pub fn digest(&self) -> u128 {
        let meta = self.meta_now();
        self.sum
            .wrapping_add(Digester::default().record(table::META, 0, &meta))
    }

    /// The metadata record, with the current bounds of the history's rings.
    pub(super) fn meta_now(&self) -> Meta {
        Meta {
            events: (self.tables.events.first(), self.tables.events.end()),
            ended: (self.tables.ended.first(), self.tables.ended.end()),
            ..self.meta.clone()
        }
    }

    /// Counts a record that is added, in the digest and in the memory.
    pub(crate) fn digest_add<T: Serialize + Footprint>(
        &mut self,
        table: u8,
        index: u64,
        record: &T,
    ) {
        self.memory.change(table, record, Step::Comes);
        self.sum = self
            .sum
            .wrapping_add(self.digester.record(table, index, record));
    }

    pub(crate) fn digest_subtract<T: Serialize + Footprint>(
        &mut self,
        table: u8,
        index: u64,
        record: &T,
    ) {
        self.memory.change(table, record, Step::Goes);
        self.sum = self
            .sum
            .wrapping_sub(self.digester.record(table, index, record));
    }
}
