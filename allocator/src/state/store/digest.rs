//! Updates the state digest, the sum of the hashes of all records, with each write.

use serde::Serialize;

use crate::digest::RecordHasher;
use crate::record::{MemoryFootprint, Meta, table};

use super::Store;
use super::index::usage::AddOrRemove;

impl Store {
    /// Returns the sum of the hashes of all records. Implements [`State::digest`](crate::State::digest).
    pub(crate) fn digest(&self) -> u128 {
        let meta = self.current_meta_record();
        self.digest_sum
            .wrapping_add(RecordHasher::default().hash_record(table::META_TABLE_ID, 0, &meta))
    }

    /// The metadata record, with the current range of sequence numbers of each history table.
    pub(super) fn current_meta_record(&self) -> Meta {
        Meta {
            events: (
                self.tables.events.first_sequence_number(),
                self.tables.events.next_sequence_number(),
            ),
            ended: (
                self.tables.ended.first_sequence_number(),
                self.tables.ended.next_sequence_number(),
            ),
            replaced: (
                self.tables.replaced.first_sequence_number(),
                self.tables.replaced.next_sequence_number(),
            ),
            ..self.meta.clone()
        }
    }

    /// Adds a new record's hash to the digest, and its size to the memory counters.
    pub(super) fn add_to_digest_and_memory<T: Serialize + MemoryFootprint>(
        &mut self,
        table: u8,
        index: u64,
        record: &T,
    ) {
        self.memory
            .add_or_remove_record(table, record.footprint(), AddOrRemove::Add);
        self.digest_sum = self
            .digest_sum
            .wrapping_add(self.hasher.hash_record(table, index, record));
        self.measure_hashed_record(table, AddOrRemove::Add);
    }

    pub(super) fn subtract_from_digest_and_memory<T: Serialize + MemoryFootprint>(
        &mut self,
        table: u8,
        index: u64,
        record: &T,
    ) {
        self.memory
            .add_or_remove_record(table, record.footprint(), AddOrRemove::Remove);
        self.digest_sum = self
            .digest_sum
            .wrapping_sub(self.hasher.hash_record(table, index, record));
        self.measure_hashed_record(table, AddOrRemove::Remove);
    }
}
