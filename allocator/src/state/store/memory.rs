//! Running totals of the estimated memory of all records, updated with each write.

use crate::record::table;
use crate::types::{MemoryBudget, MemoryUse};

use super::Store;
use super::index::usage::AddOrRemove;
use super::tables::Tables;

/// The memory from which a claim counts as large. A claim with the largest selector takes more than 1 MiB.
const LARGE_CLAIM_BYTES: u64 = 64 << 10;

/// The state's estimated memory in bytes, as sums of the records' footprints.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct MemoryCounts {
    /// The bytes of tenants, pools, classes, allocations, scopes, suspects and credentials.
    pub(crate) objects_bytes: u64,
    /// The bytes of interned texts. They are counted apart from the objects, because any command may intern its actor's
    /// name.
    texts_bytes: u64,
    pub(crate) history_bytes: u64,
    /// The number of live and ended claims that take at least [`LARGE_CLAIM_BYTES`].
    pub(crate) large_claims: u64,
}

impl MemoryCounts {
    /// Computes the totals from all records in the tables.
    pub(crate) fn from_tables(tables: &Tables) -> Self {
        let mut counts = Self::default();
        tables.visit_footprints(|table, bytes| {
            counts.add_or_remove_record(table, bytes, AddOrRemove::Add);
        });
        counts
    }

    /// Counts a record of `bytes` that is added or removed.
    pub(crate) fn add_or_remove_record(&mut self, table: u8, bytes: u64, step: AddOrRemove) {
        let sum = match table {
            table::STRINGS_TABLE_ID => &mut self.texts_bytes,
            table::EVENTS_TABLE_ID
            | table::ENDED_ALLOCATIONS_TABLE_ID
            | table::REPLACED_TABLE_ID => &mut self.history_bytes,
            _ => &mut self.objects_bytes,
        };
        step.apply_to_counter(sum, bytes);
        if bytes >= LARGE_CLAIM_BYTES
            && matches!(
                table,
                table::ALLOCATIONS_TABLE_ID | table::ENDED_ALLOCATIONS_TABLE_ID
            )
        {
            step.apply_to_counter(&mut self.large_claims, 1);
        }
    }

    pub(crate) fn to_memory_use(self) -> MemoryUse {
        MemoryUse {
            objects_bytes: self.objects_bytes.saturating_add(self.texts_bytes),
            history_bytes: self.history_bytes,
        }
    }
}

/// A raised memory alarm, with the objects' memory use and limit at the start of the current command.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MemoryAlarm {
    pub(crate) used_bytes: u64,
    pub(crate) limit_bytes: u64,
}

impl Store {
    /// Returns the state's estimated memory use. Implements [`State::memory_use`](crate::State::memory_use).
    pub(crate) fn memory_use(&self) -> MemoryUse {
        self.memory.to_memory_use()
    }

    /// Returns the smallest budget. Implements [`State::memory_budget`](crate::State::memory_budget).
    pub(crate) fn memory_budget(&self) -> Option<MemoryBudget> {
        let budgets = self.meta.memory_budgets.iter().copied();
        budgets.min_by_key(|budget| budget.bytes)
    }
}
