//! The store: the records of the state, their indexes, and the only code that can change them.
//!
//! The fields of [`Store`] are private to this module, and the rest of the state machine gets only shared references to them. A
//! command writes through its [`txn::Txn`]. Each write changes one record, updates the digest, the memory counters and the indexes,
//! and adds an entry to the undo journal. The store therefore keeps invariants 7 to 12 and 18 of [`crate::state`] by itself.

mod classes;
pub(super) mod credentials;
pub(super) mod digest;
mod generations;
mod history;
pub(super) mod index;
pub(super) mod interner;
pub(super) mod journal;
pub(super) mod keys;
pub(super) mod memory;
mod meta;
pub(super) mod oversize;
pub(super) mod persistence;
pub(super) mod pool_limit;
mod records;
mod redate;
mod replaced;
mod slabs;
mod status;
pub(super) mod suspects;
mod swap;
pub(super) mod tables;
pub(super) mod txn;

use alloc::vec::Vec;

use crate::clock::Clock;
use crate::cow_pages::LOADED;
use crate::digest::RecordHasher;
use crate::record::{Allocation, AllocationId, Meta, Pool, PoolId, Tenant, TenantId};
use crate::rules::VersionedRule;

use index::StateIndexes;
use index::pool::PoolIndex;
use interner::StringInterner;
use journal::UndoEntry;
use memory::MemoryCounts;
use oversize::Oversize;
use tables::Tables;

/// The replicated state of the allocator.
#[derive(Debug)]
pub struct State {
    pub(super) store: Store,
}

/// The records of the state, and everything that is derived from them.
#[derive(Debug)]
pub(crate) struct Store {
    meta: Meta,
    tables: Tables,
    index: StateIndexes,
    interner: StringInterner,
    /// The digest, excluding the metadata record.
    digest_sum: u128,
    hasher: RecordHasher,
    memory: MemoryCounts,
    oversize: Oversize,
    /// The epoch that is stamped on changed pages.
    epoch: u64,
    /// Whether a savepoint is open, so that writes are journaled.
    is_journaling: bool,
    /// Whether the current writes undo other writes, and so add nothing to the history.
    is_rolling_back: bool,
    /// How to undo the writes since the outermost savepoint, oldest first.
    journal: Vec<UndoEntry>,
    /// The number of credentials and tenants deleted since this state was loaded.
    access_lost: u64,
}

impl Store {
    /// The store before the first entry.
    pub(crate) fn new() -> Self {
        Self {
            meta: Meta::new(),
            tables: Tables::default(),
            index: StateIndexes::default(),
            interner: StringInterner::default(),
            digest_sum: 0,
            hasher: RecordHasher::default(),
            memory: MemoryCounts::default(),
            oversize: Oversize::default(),
            epoch: LOADED.saturating_add(1),
            is_journaling: false,
            is_rolling_back: false,
            journal: Vec::new(),
            access_lost: 0,
        }
    }

    pub(crate) fn meta(&self) -> &Meta {
        &self.meta
    }

    pub(crate) fn tables(&self) -> &Tables {
        &self.tables
    }

    pub(crate) fn index(&self) -> &StateIndexes {
        &self.index
    }

    pub(crate) fn interner(&self) -> &StringInterner {
        &self.interner
    }

    pub(crate) fn memory_counts(&self) -> MemoryCounts {
        self.memory
    }

    /// The digest, excluding the metadata record.
    pub(crate) fn records_digest(&self) -> u128 {
        self.digest_sum
    }

    /// The number of credentials and tenants deleted since this state was loaded.
    pub(crate) fn access_lost_count(&self) -> u64 {
        self.access_lost
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.meta.clock
    }

    pub(crate) fn tenant(&self, id: TenantId) -> &Tenant {
        self.tables.tenant(id)
    }

    pub(crate) fn pool(&self, id: PoolId) -> &Pool {
        self.tables.pool(id)
    }

    pub(crate) fn allocation(&self, id: AllocationId) -> &Allocation {
        self.tables.allocation(id)
    }

    pub(crate) fn pool_index(&self, id: PoolId) -> &PoolIndex {
        self.index.pool(id).expect("each pool is indexed")
    }

    /// Whether a rule applies at the active version.
    pub(crate) fn is_rule_active(&self, rule: VersionedRule) -> bool {
        rule.is_active_in(self.meta.version)
    }
}
