//! A reference-counted string interner: each string is stored once, for as long as a record refers to it.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use crate::ordered_index::{IndexKey, OrderedIndex};
use crate::record::InternedStringId;

use super::tables::Tables;

/// The ids and reference counts of the interned strings.
#[derive(Debug, Default)]
pub(crate) struct StringInterner {
    /// The reference count of each string, by its slot in the table of strings.
    references: Vec<u32>,
    /// For each string, how many of its references are from history records that use it as a tenant name.
    history_tenant_uses: Vec<u32>,
    by_text: OrderedIndex,
}

impl StringInterner {
    /// The text's id, if it is interned.
    pub(crate) fn find(&self, tables: &Tables, text: &str) -> InternedStringId {
        slot_to_string_id(self.by_text.get(IndexKey::from_text(0, text), |slot| {
            interned_string_key(tables, slot)
        })?)
    }

    /// Indexes a string that is about to be stored in `slot`.
    pub(crate) fn add(&mut self, tables: &Tables, slot: u32, text: &Arc<str>) {
        let added = self
            .by_text
            .insert(IndexKey::from_text(0, text), slot, |slot| {
                interned_string_key(tables, slot)
            });
        assert!(added, "a text is interned once");
    }

    /// Removes an unreferenced string from the index.
    pub(crate) fn remove(&mut self, slot: u32, text: &Arc<str>) {
        let removed = self.by_text.remove(IndexKey::from_text(0, text), slot);
        assert!(removed, "an interned text is indexed");
    }

    /// Increments a string's reference count.
    pub(crate) fn add_reference(&mut self, id: InternedStringId) {
        increment_count(&mut self.references, id);
    }

    /// Counts a history record that uses the string as a tenant name, in addition to its reference.
    pub(crate) fn add_history_tenant_use(&mut self, id: InternedStringId) {
        increment_count(&mut self.history_tenant_uses, id);
    }

    pub(crate) fn remove_history_tenant_use(&mut self, id: InternedStringId) {
        decrement_count(&mut self.history_tenant_uses, id);
    }

    /// The number of history records that use the string as a tenant name.
    pub(crate) fn history_tenant_use_count(&self, id: InternedStringId) -> u32 {
        count_for_string_id(&self.history_tenant_uses, id)
    }

    /// Decrements a string's reference count, and returns whether it reached zero.
    pub(crate) fn release_reference(&mut self, id: InternedStringId) -> bool {
        decrement_count(&mut self.references, id)
    }

    pub(crate) fn reference_count(&self, id: InternedStringId) -> u32 {
        count_for_string_id(&self.references, id)
    }
}

fn increment_count(counts: &mut Vec<u32>, id: InternedStringId) {
    let Some(slot) = string_id_to_slot(id) else {
        return;
    };
    while counts.len() <= slot {
        counts.push(0);
    }
    if let Some(count) = counts.get_mut(slot) {
        *count = count
            .checked_add(1)
            .expect("there are fewer than 2^32 records");
    }
}

/// Decrements a count, and returns whether it reached zero.
fn decrement_count(counts: &mut [u32], id: InternedStringId) -> bool {
    let count = string_id_to_slot(id).and_then(|slot| counts.get_mut(slot));
    count.is_some_and(|count| {
        *count = count
            .checked_sub(1)
            .expect("a released string was referenced");
        *count == 0
    })
}

fn count_for_string_id(counts: &[u32], id: InternedStringId) -> u32 {
    string_id_to_slot(id)
        .and_then(|slot| counts.get(slot))
        .copied()
        .unwrap_or(0)
}

fn interned_string_key(tables: &Tables, slot: u32) -> IndexKey<'_> {
    IndexKey::from_text(
        0,
        tables
            .strings
            .get(slot)
            .expect("the string index refers to existing strings"),
    )
}

pub(crate) fn slot_to_string_id(slot: u32) -> InternedStringId {
    NonZeroU32::new(slot.saturating_add(1))
}

fn string_id_to_slot(id: InternedStringId) -> Option<usize> {
    usize::try_from(id?.get().checked_sub(1)?).ok()
}
