//! Running totals of the estimated memory of all records, updated with each write.

use crate::record::{Footprint, table};
use crate::types::MemoryUse;

use super::index::usage::Step;
use super::tables::Tables;

/// Sums of [`Footprint`]s.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::struct_field_names, reason = "units go last")]
pub(crate) struct MemoryCounts {
    /// Tenants, pools, classes, allocations, scopes, suspects and credentials.
    pub(crate) objects_bytes: u64,
    /// Interned texts. They are apart from the objects, since any command may add its actor.
    texts_bytes: u64,
    pub(crate) history_bytes: u64,
}

impl MemoryCounts {
    /// Counts all records.
    pub(crate) fn of(tables: &Tables) -> Self {
        let mut counts = Self::default();
        counts.add_all(table::TENANTS, tables.tenants.iter());
        counts.add_all(table::POOLS, tables.pools.iter());
        counts.add_all(table::CONTENTS, tables.contents.iter());
        counts.add_all(table::HOLDS, tables.allocations.iter());
        counts.add_all(table::TEXTS, tables.texts.iter());
        counts.add_all(table::EVENTS, tables.events.iter());
        counts.add_all(table::ENDED, tables.ended.iter());
        counts.add_all(table::SCOPES, tables.scopes.iter());
        counts.add_all(table::SUSPECTS, tables.suspects.iter());
        counts.add_all(table::PASSES, tables.credentials.iter());
        counts.add_all(table::CLASSES, tables.classes.iter());
        counts
    }

    /// Counts a record that is added or removed.
    pub(crate) fn change(&mut self, table: u8, record: &impl Footprint, step: Step) {
        let sum = match table {
            table::TEXTS => &mut self.texts_bytes,
            table::EVENTS | table::ENDED => &mut self.history_bytes,
            _ => &mut self.objects_bytes,
        };
        step.number(sum, record.footprint());
    }

    pub(crate) fn used(self) -> MemoryUse {
        MemoryUse {
            objects_bytes: self.objects_bytes.saturating_add(self.texts_bytes),
            history_bytes: self.history_bytes,
        }
    }

    fn add_all<'a, I, T: Footprint + 'a>(
        &mut self,
        table: u8,
        records: impl Iterator<Item = (I, &'a T)>,
    ) {
        for (_, record) in records {
            self.change(table, record, Step::Comes);
        }
    }
}
