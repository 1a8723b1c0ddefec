//! Keeps the records that a write replaces, so that the history can show an object's values at any past time.
//!
//! 1. The store's own writes call this module, so no command can omit it.
//! 2. A revision keeps each record once, as it was before that revision.
//! 3. Nothing is kept if the later record still shows the earlier state, as after a confirmation or a release. The old
//!    deadline of a renewed lease is not kept either. Nor is a claim's former pool, which follows from the pools of
//!    that time.

use alloc::boxed::Box;

use crate::record::{
    Allocation, AllocationId, Pool, PoolId, Replaced, ReplacedRecord, TenantId, table,
};

use super::Store;
use super::index::edits::ReplacedKey;
use super::index::usage::AddOrRemove;
use super::journal::UndoEntry;
use super::txn::Txn;

impl Txn<'_> {
    /// Saves `before` in the history, if the write that has just replaced it at the allocation `id` edited the claim.
    pub(super) fn keep_edited_claim(&mut self, before: &Allocation, id: AllocationId) {
        let after = self.store.tables.allocation(id);
        let (Some(old), Some(new)) = (before.claim(), after.claim()) else {
            return;
        };
        let confirmation = |allocation: &Allocation| allocation.lifecycle()?.in_use_revision;
        let times = |allocation: &Allocation| allocation.lifecycle()?.returned;
        let is_edited = old.extras != new.extras
            || old.asked != new.asked
            || old.requested_lifecycle() != new.requested_lifecycle()
            // Also compare the values below, because a recovery may rewrite them.
            || times(before) != times(after)
            || before.length_before_growth() != after.length_before_growth()
            || confirmation(before).is_some_and(|revision| Some(revision) != confirmation(after))
            || (before.grace_period().is_some() && before.revision != after.revision);
        if is_edited && before.generation == after.generation {
            let key = ReplacedKey::Generation(before.generation);
            self.keep(old.tenant, before.allocated_revision(), Some(key), || {
                ReplacedRecord::Claim(before.clone())
            });
        }
    }

    /// Saves the old record of a pool in the history, after the pool was replaced or removed.
    pub(super) fn keep_replaced_pool(&mut self, id: PoolId, before: &Pool) {
        // Do not save the pool if only its closed state or its slice record changed. A restore closes and opens every
        // pool, and each write of a `SliceConfig` changes its pool, so those copies would displace the rest of the
        // history.
        let is_same = |after: &Pool| {
            *before
                == Pool {
                    closure: before.closure,
                    slice: before.slice.clone(),
                    revision: before.revision,
                    updated_at_ms: before.updated_at_ms,
                    ..after.clone()
                }
        };
        if !self.store.tables.pools.get(id).is_some_and(is_same) {
            let record = || ReplacedRecord::Pool(id, Box::new(before.clone()));
            self.keep(
                before.tenant,
                before.created_revision,
                Some(ReplacedKey::Pool(id)),
                record,
            );
        }
    }

    /// Saves in the history a pool's own reservation that was just removed.
    pub(super) fn keep_removed_reservation(&mut self, before: &Allocation) {
        let pool = self.store.tables.pool(before.pool);
        let record = ReplacedRecord::Reservation(
            pool.spec.tenant.clone(),
            pool.space.clone(),
            before.clone(),
        );
        self.keep(pool.tenant, before.revision, None, || record);
    }

    fn keep(
        &mut self,
        tenant: TenantId,
        created_revision: u64,
        key: Option<ReplacedKey>,
        record: impl FnOnce() -> ReplacedRecord,
    ) {
        if self.store.meta.keeps_replaced_after.is_none() || self.store.is_rolling_back {
            return;
        }
        let revision = self.ensure_command_revision();
        let kept = key.and_then(|key| {
            self.store
                .index
                .edits
                .replaced_after(&self.store.tables, key, revision.saturating_sub(1))
                .next()
        });
        if created_revision == revision || kept.is_some() {
            return;
        }
        let replaced = Replaced {
            revision,
            tenant_serial: self.store.tables.tenant(tenant).serial,
            record: record(),
        };
        let number = self.store.tables.replaced.next_sequence_number();
        self.store
            .index
            .edits
            .update_replaced(number, &replaced, AddOrRemove::Add);
        self.store
            .add_to_digest_and_memory(table::REPLACED_TABLE_ID, number, &replaced);
        self.store.tables.replaced.push(replaced, self.store.epoch);
        self.store.record_undo(UndoEntry::ReplacedPushed);
    }
}

impl Store {
    /// Drops the records that were replaced up to a revision.
    pub(super) fn drop_replaced_records(&mut self, revision: u64) {
        while let number = self.tables.replaced.first_sequence_number()
            && self
                .tables
                .replaced
                .get(number)
                .is_some_and(|oldest| oldest.revision <= revision)
            && let Some(replaced) = self.tables.replaced.pop_oldest(self.epoch)
        {
            self.clean_up_replaced_record(number, &replaced);
        }
    }

    pub(super) fn clean_up_replaced_record(&mut self, number: u64, replaced: &Replaced) {
        self.index
            .edits
            .update_replaced(number, replaced, AddOrRemove::Remove);
        self.subtract_from_digest_and_memory(table::REPLACED_TABLE_ID, number, replaced);
    }
}
