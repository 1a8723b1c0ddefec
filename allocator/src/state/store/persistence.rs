//! Takes a snapshot of the state, and rebuilds a state with its indexes from a snapshot's pages.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ordered_index::IndexKey;
use crate::planted_bugs::{Bug, planted};
use crate::record::{Holder, InternedStringId, Meta, table};
use crate::snapshot::{Body, HashedPages, LoadError, LoadJob, Page, PageKey, Snapshot};

use super::index::StateIndexes;
use super::index::edits::EditIndex;
use super::index::ended::EndedAllocationIndex;
use super::interner::{StringInterner, slot_to_string_id};
use super::memory::MemoryCounts;
use super::tables::{InconsistencyReason, Tables};
use super::{State, Store};

impl State {
    /// Takes a snapshot between two entries, in microseconds at any size. While the snapshot exists, pages are copied
    /// before they change.
    pub fn snapshot(&mut self) -> Snapshot {
        let snapshot = self.store.current_snapshot();
        self.store.epoch = self.store.epoch.saturating_add(1);
        snapshot
    }

    /// Builds a state from the pages of one snapshot, in any order. Rebuilds the indexes and verifies the digest.
    ///
    /// # Errors
    /// [`LoadError`]: a page is missing, duplicated or corrupt.
    pub fn from_pages(pages: impl IntoIterator<Item = (PageKey, Page)>) -> Result<Self, LoadError> {
        let mut hashed = HashedPages::default();
        for (key, page) in pages {
            hashed.push(key, page);
        }
        let run_in_turn = |jobs: Vec<LoadJob<'_>>| jobs.into_iter().for_each(|job| job());
        Self::from_hashed_pages(Vec::from([hashed]), &run_in_turn)
    }

    /// Like [`Self::from_pages`], for a caller that has threads. `parts` together have each page once. `run_jobs` must
    /// run all jobs that it gets before it returns, in any order or in parallel.
    ///
    /// # Errors
    /// [`LoadError`]: a page is missing, duplicated or corrupt.
    pub fn from_hashed_pages(
        parts: Vec<HashedPages>,
        run_jobs: &dyn Fn(Vec<LoadJob<'_>>),
    ) -> Result<Self, LoadError> {
        let mut store = Store::new();
        let mut counters = None;
        store.digest_sum = (parts.iter()).fold(0, |sum, part| part.digest.sum.wrapping_add(sum));
        for (key, page) in parts.into_iter().flat_map(|part| part.pages) {
            let placed = match page.0 {
                Body::Meta(found) => {
                    let first = counters.replace(*found).is_none();
                    (first
                        && key
                            == PageKey {
                                table: table::META_TABLE_ID,
                                index: 0,
                            })
                    .then_some(())
                }
                body => store.tables.insert_loaded_page(key, body),
            };
            placed.ok_or(LoadError::PageMisplaced(key))?;
        }
        let (meta, written) = counters.ok_or(LoadError::MetaMissing)?;
        store.restore_history_sequence_range(&meta)?;
        store.meta = meta;
        let found = store.digest();
        if found != written {
            return Err(LoadError::DigestMismatch { written, found });
        }
        store
            .rebuild_all_indexes(run_jobs)
            .map_err(|what| LoadError::Inconsistent(String::from(what)))?;
        if planted(Bug::LeaseForgotten) {
            store.inject_lease_forgotten_bug();
        }
        Ok(Self { store })
    }
}

impl Store {
    pub(crate) fn current_snapshot(&self) -> Snapshot {
        Snapshot {
            epoch: self.epoch,
            digest: self.digest(),
            meta: self.current_meta_record(),
            tables: self.tables.snapshot_pages(),
        }
    }

    /// The planted bug `LeaseForgotten`: removes one live allocation from the indexes of deadlines.
    fn inject_lease_forgotten_bug(&mut self) {
        let tables = &self.tables;
        let lifecycle = &mut self.index.lifecycle;
        let first = lifecycle
            .by_deadline
            .iter_after(IndexKey::from_number(0), tables.deadline_key_fn())
            .find(|id| tables.allocation(*id).grace_period().is_none());
        if let Some(id) = first {
            lifecycle.remove(id, tables.allocation(id));
        }
    }

    fn restore_history_sequence_range(&mut self, meta: &Meta) -> Result<(), LoadError> {
        let broken = |what: &str| LoadError::Inconsistent(format!("the {what} have gaps"));
        self.tables
            .events
            .set_bounds(meta.events.0, meta.events.1)
            .ok_or_else(|| broken("events"))?;
        self.tables
            .replaced
            .set_bounds(meta.replaced.0, meta.replaced.1)
            .ok_or_else(|| broken("replaced records"))?;
        self.tables
            .ended
            .set_bounds(meta.ended.0, meta.ended.1)
            .ok_or_else(|| broken("ended holdings"))
    }

    /// Builds all derived data from the records, and reports any contradiction between them.
    fn rebuild_all_indexes(
        &mut self,
        run_jobs: &dyn Fn(Vec<LoadJob<'_>>),
    ) -> Result<(), InconsistencyReason> {
        let (tables, index) = (&self.tables, &mut self.index);
        let (mut names, mut holders) = (StateIndexes::default(), StateIndexes::default());
        let (mut ended, mut edits) = (EndedAllocationIndex::default(), EditIndex::default());
        let mut results = [Err("an index was not built"); 5];
        let [
            objects_built,
            names_built,
            holders_built,
            history_built,
            rest_built,
        ] = &mut results;
        // List the longest jobs first, so that the shorter ones can run while the long ones finish.
        let jobs: [LoadJob<'_>; 5] = [
            Box::new(|| {
                *names_built = (tables.allocations.iter())
                    .try_for_each(|(id, allocation)| names.claim_name_add(tables, id, allocation));
            }),
            Box::new(|| *objects_built = build_object_indexes(tables, index)),
            Box::new(|| {
                *holders_built = (tables.allocations.iter()).try_for_each(|(id, allocation)| {
                    holders.claim_holder_add(tables, id, allocation)
                });
            }),
            Box::new(|| {
                *history_built = build_history_indexes(tables, &mut self.interner, &mut ended);
            }),
            Box::new(|| {
                (edits, self.memory) = (
                    EditIndex::from_tables(tables),
                    MemoryCounts::from_tables(tables),
                );
                *rest_built = Ok(());
            }),
        ];
        run_jobs(jobs.into());
        results.into_iter().collect::<Result<(), _>>()?;
        (index.claim_names, index.claims) = (names.claim_names, names.claims);
        index.owners.claims = holders.owners.claims;
        index.owners.grace_blocks = holders.owners.grace_blocks;
        (index.lifecycle, index.ended, index.edits) = (holders.lifecycle, ended, edits);
        index.gateways.dirty_addresses.clear();
        Ok(())
    }
}

/// Indexes the current objects, but not the names, owners and lifecycles of claims.
fn build_object_indexes(
    tables: &Tables,
    index: &mut StateIndexes,
) -> Result<(), InconsistencyReason> {
    for (id, tenant) in tables.tenants.iter() {
        index.tenant_add(tables, id, tenant)?;
    }
    for (id, pool) in tables.pools.iter() {
        index.pool_add(tables, id, pool)?;
        for (_, allocation) in pool.allocations_in_parent() {
            let carved = tables
                .allocations
                .get(allocation)
                .is_some_and(|allocation| {
                    allocation.holder == Holder::Child { pool: id }
                        && Some(allocation.pool) == pool.parent_id()
                });
            if !carved {
                return Err("a child pool is not held from its parent");
            }
        }
    }
    for (id, allocation) in tables.allocations.iter() {
        if let Holder::Child { pool } = allocation.holder
            && tables.pools.get(pool).is_none_or(|child| {
                !child
                    .allocations_in_parent()
                    .any(|(_, carved)| carved == id)
            })
        {
            return Err("a block is held for a child pool that is not there");
        }
        index.allocation_place(tables, id, allocation)?;
    }
    for (id, content) in tables.pool_statuses.iter() {
        let pool = tables.pools.get(id).ok_or("a content record has no pool")?;
        index.update_empty_pool_deadline(id, (None, pool.delete_at_ms(Some(content))));
    }
    for (id, scope) in tables.scopes.iter() {
        if tables.tenants.get(scope.tenant).is_none() {
            return Err("a scope has no tenant");
        }
        index.suspects.scope_add(tables, id, scope)?;
    }
    for (id, suspect) in tables.suspects.iter() {
        index.suspects.suspect_add(tables, id, suspect)?;
    }
    for (id, credential) in tables.credentials.iter() {
        index.credentials.add(id, credential)?;
    }
    for (id, class) in tables.classes.iter() {
        index.classes.class_add(id, class)?;
    }
    Ok(())
}

/// Indexes the interned strings, their references, and the ended allocations.
pub(crate) fn build_history_indexes(
    tables: &Tables,
    interner: &mut StringInterner,
    index: &mut EndedAllocationIndex,
) -> Result<(), InconsistencyReason> {
    for (slot, text) in tables.strings.iter() {
        if interner.find(tables, text).is_some() {
            return Err("two texts are the same");
        }
        interner.add(tables, slot, text);
    }
    let refer = |interner: &mut StringInterner, ids: &[InternedStringId]| {
        for id in ids {
            let there = id
                .is_none_or(|number| tables.strings.get(number.get().saturating_sub(1)).is_some());
            if !there {
                return Err("a text is missing");
            }
            interner.add_reference(*id);
        }
        Ok(())
    };
    for (_, tenant) in tables.tenants.iter() {
        refer(interner, &[tenant.text])?;
    }
    for (_, pool) in tables.pools.iter() {
        refer(interner, &[pool.text])?;
    }
    for (_, event) in tables.events.iter() {
        refer(interner, &event.interned_string_ids())?;
        interner.add_history_tenant_use(event.tenant);
    }
    for (number, ended) in tables.ended.iter() {
        refer(interner, &ended.interned_string_ids())?;
        interner.add_history_tenant_use(ended.pool_tenant);
        if index.find_by_generation(tables, ended.generation).is_some() {
            return Err("two ended allocations have the same generation");
        }
        index.add(number, ended);
    }
    for (slot, _) in tables.strings.iter() {
        if interner.reference_count(slot_to_string_id(slot)) == 0 {
            return Err("an interned string has no references");
        }
    }
    Ok(())
}
