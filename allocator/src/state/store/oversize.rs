//! Measures by how much the writes make records exceed [`RECORD_BYTES_MAX`]. `size_limits` enforces the limit.
//!
//! A record's size is that of the encoding which the digest hashes. Every write produces that encoding anyway, so the
//! measurement costs one comparison, and covers every field of every table.

use core::mem::take;

use crate::record::table;

use super::Store;
use super::index::usage::AddOrRemove;
use super::txn::Txn;

/// Maximum size of a record. It has room for the largest pool that one request creates, and for the ordinary recovery
/// reports of 5,000 hosts.
pub const RECORD_BYTES_MAX: u64 = 4 << 20;

/// The bytes beyond [`RECORD_BYTES_MAX`] in the records that some writes stored and removed.
#[derive(Debug, Default)]
#[expect(clippy::struct_field_names, reason = "units go last")]
pub(crate) struct Oversize {
    stored_bytes: u64,
    removed_bytes: u64,
    /// The whole size of the largest stored record that exceeds the limit.
    largest_record_bytes: u64,
}

impl Oversize {
    /// The size of the largest record, if the records exceed the limit by more than before the writes.
    pub(crate) fn enlarged_record_bytes(&self) -> Option<u64> {
        (self.stored_bytes > self.removed_bytes).then_some(self.largest_record_bytes)
    }
}

impl Txn<'_> {
    /// Returns the measurement of the writes since the last call.
    pub(crate) fn take_oversize(&mut self) -> Oversize {
        take(&mut self.store.oversize)
    }
}

impl Store {
    /// Counts the record that was hashed last. The history's copies of records are left out, or a record that is too
    /// large could neither shrink nor be deleted.
    pub(super) fn measure_hashed_record(&mut self, table: u8, step: AddOrRemove) {
        let bytes = self.hasher.last_record_bytes();
        if bytes <= RECORD_BYTES_MAX
            || matches!(
                table,
                table::REPLACED_TABLE_ID | table::ENDED_ALLOCATIONS_TABLE_ID
            )
        {
            return;
        }
        let oversize = &mut self.oversize;
        let sum = match step {
            AddOrRemove::Add => {
                oversize.largest_record_bytes = oversize.largest_record_bytes.max(bytes);
                &mut oversize.stored_bytes
            }
            AddOrRemove::Remove => &mut oversize.removed_bytes,
        };
        *sum = sum.saturating_add(bytes.saturating_sub(RECORD_BYTES_MAX));
    }
}
