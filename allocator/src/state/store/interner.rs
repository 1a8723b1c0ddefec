//! A reference-counted string interner: each string is stored once, for as long as a record refers to it.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use crate::ordered_index::{Key, OrderedIndex};
use crate::record::TextId;

use super::tables::Tables;

/// The ids and reference counts of the interned strings.
#[derive(Debug, Default)]
pub(crate) struct TextIndex {
    /// Reference counts by id.
    references: Vec<u32>,
    /// How many of those references are from history records that use the string as a tenant name.
    past_tenants: Vec<u32>,
    order: OrderedIndex,
}

impl TextIndex {
    /// The text's id, if it is interned.
    pub(crate) fn find(&self, tables: &Tables, text: &str) -> TextId {
        id_of(
            self.order
                .get(Key::text(0, text), |place| key_of(tables, place))?,
        )
    }

    /// Indexes a string that is about to be stored under an id.
    pub(crate) fn add(&mut self, tables: &Tables, place: u32, text: &Arc<str>) {
        let added = self
            .order
            .insert(Key::text(0, text), place, |place| key_of(tables, place));
        assert!(added, "a text is interned once");
    }

    /// Removes an unreferenced string from the index.
    pub(crate) fn remove(&mut self, place: u32, text: &Arc<str>) {
        let removed = self.order.remove(Key::text(0, text), place);
        assert!(removed, "an interned text is indexed");
    }

    /// Increments a string's reference count.
    pub(crate) fn refer(&mut self, id: TextId) {
        add(&mut self.references, id);
    }

    /// Counts a history record that uses the string as a tenant name, in addition to its reference.
    pub(crate) fn past_tenant_add(&mut self, id: TextId) {
        add(&mut self.past_tenants, id);
    }

    pub(crate) fn past_tenant_remove(&mut self, id: TextId) {
        subtract(&mut self.past_tenants, id);
    }

    /// The number of history records that use the string as a tenant name.
    pub(crate) fn past_tenants(&self, id: TextId) -> u32 {
        of_place(&self.past_tenants, id)
    }

    /// Decrements a string's reference count, and returns whether it reached zero.
    pub(crate) fn release(&mut self, id: TextId) -> bool {
        subtract(&mut self.references, id)
    }

    pub(crate) fn references(&self, id: TextId) -> u32 {
        of_place(&self.references, id)
    }
}

fn add(counts: &mut Vec<u32>, id: TextId) {
    let Some(place) = place_of(id) else {
        return;
    };
    while counts.len() <= place {
        counts.push(0);
    }
    if let Some(count) = counts.get_mut(place) {
        *count = count
            .checked_add(1)
            .expect("there are fewer than 2^32 records");
    }
}

/// Decrements a count, and returns whether it reached zero.
fn subtract(counts: &mut [u32], id: TextId) -> bool {
    let count = place_of(id).and_then(|place| counts.get_mut(place));
    count.is_some_and(|count| {
        *count = count
            .checked_sub(1)
            .expect("what releases a text referred to it");
        *count == 0
    })
}

fn of_place(counts: &[u32], id: TextId) -> u32 {
    place_of(id)
        .and_then(|place| counts.get(place))
        .copied()
        .unwrap_or(0)
}

fn key_of(tables: &Tables, place: u32) -> Key<'_> {
    Key::text(
        0,
        tables
            .texts
            .get(place)
            .expect("the index of texts leads to texts"),
    )
}

pub(crate) fn id_of(place: u32) -> TextId {
    NonZeroU32::new(place.saturating_add(1))
}

fn place_of(id: TextId) -> Option<usize> {
    usize::try_from(id?.get().checked_sub(1)?).ok()
}
