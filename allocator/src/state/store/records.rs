//! Inserts, replaces and removes tenants, pools and allocations.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::mem::take;

use crate::record::{Allocation, AllocationId, Pool, PoolId, Tenant, TenantId};
use crate::types::{Address, Name};

use super::Store;
use super::journal::UndoEntry;
use super::txn::Txn;

impl Txn<'_> {
    pub(crate) fn tenant_insert(&mut self, tenant: Tenant) -> TenantId {
        let id = self.store.tables.tenants.next_id();
        self.store.tenant_insert_at(id, tenant);
        self.store.record_undo(UndoEntry::TenantInserted(id));
        id
    }

    pub(crate) fn tenant_remove(&mut self, id: TenantId) {
        self.store.access_lost = self.store.access_lost.saturating_add(1);
        let tenant: Tenant = self.store.remove_record(id);
        self.store.index.tenant_remove(id, &tenant);
        let text = tenant.text;
        self.store.record_undo(UndoEntry::TenantRemoved(id, tenant));
        self.store.release_text_reference(text);
    }

    pub(crate) fn pool_insert(&mut self, pool: Pool) -> PoolId {
        let id = self.store.tables.pools.next_id();
        self.store.pool_insert_at(id, pool);
        self.store.record_undo(UndoEntry::PoolInserted(id));
        id
    }

    pub(crate) fn pool_remove(&mut self, id: PoolId) {
        self.remove_pool_status(id);
        let pool: Pool = self.store.remove_record(id);
        self.store.index.pool_remove(&self.store.tables, id, &pool);
        let text = pool.text;
        self.keep_replaced_pool(id, &pool);
        self.store.record_undo(UndoEntry::PoolRemoved(id, pool));
        self.store.release_text_reference(text);
    }

    /// Replaces a pool with its edited version, which has the same tenant and name.
    pub(crate) fn pool_replace(&mut self, id: PoolId, pool: Pool) {
        let content = self.store.tables.pool_statuses.get(id);
        let step = (
            self.store.tables.pool(id).delete_at_ms(content),
            pool.delete_at_ms(content),
        );
        self.store.index.update_empty_pool_deadline(id, step);
        self.store.index.reindex_edited_pool(
            &self.store.tables,
            id,
            self.store.tables.pool(id),
            &pool,
        );
        let before = self.store.replace_record(id, pool);
        self.keep_replaced_pool(id, &before);
        self.store.record_undo(UndoEntry::PoolReplaced(id, before));
    }

    /// The ids that the next `count` allocations get.
    pub(crate) fn next_allocation_ids(&mut self, count: usize) -> Vec<AllocationId> {
        self.store.tables.allocations.next_ids(count)
    }

    /// Marks the gateways that a pool uses or contains as changed, as a write of the pool does. `take_changed_gateways`
    /// then returns them.
    pub(crate) fn mark_gateways_changed(&mut self, id: PoolId) {
        let root = self.store.pool_index(id).root_tenant;
        let Store { index, tables, .. } = self.store;
        index
            .gateways
            .mark_gateways_changed(tables, tables.pool(id), root);
    }

    /// Returns the addresses that may have become or ceased to be gateways, or changed their gateway role, through the
    /// writes of pools since the last call.
    pub(crate) fn take_changed_gateways(&mut self) -> BTreeSet<(TenantId, Name, Address)> {
        take(&mut self.store.index.gateways.dirty_addresses)
    }

    /// Replaces a tenant with its edited version, which has the same name.
    pub(crate) fn tenant_replace(&mut self, id: TenantId, tenant: Tenant) {
        let before = self.store.replace_record(id, tenant);
        self.store
            .record_undo(UndoEntry::TenantReplaced(id, before));
    }

    pub(crate) fn allocation_insert(&mut self, allocation: Allocation) -> AllocationId {
        self.allocation_insert_with_id(self.store.tables.allocations.next_id(), allocation)
    }

    /// Inserts an allocation at the vacant `id`, and returns `id`.
    pub(crate) fn allocation_insert_with_id(
        &mut self,
        id: AllocationId,
        allocation: Allocation,
    ) -> AllocationId {
        self.store.allocation_insert_at(id, allocation);
        self.store.record_undo(UndoEntry::AllocationInserted(id));
        id
    }

    pub(crate) fn allocation_remove(&mut self, id: AllocationId) {
        let allocation: Allocation = self.store.remove_record(id);
        self.store
            .index
            .allocation_remove(&self.store.tables, id, &allocation);
        if allocation.is_pool_reservation() {
            self.keep_removed_reservation(&allocation);
        }
        if self.store.is_journaling {
            self.store
                .record_undo(UndoEntry::AllocationRemoved(id, allocation));
        }
    }

    /// Replaces a claim's allocation with its next state. The block and pool must not change.
    pub(crate) fn allocation_replace(&mut self, id: AllocationId, allocation: Allocation) {
        let before = self.store.tables.allocation(id);
        let same = (before.block, before.pool) == (allocation.block, allocation.pool);
        assert!(same, "an allocation keeps its block and pool");
        self.store.index.allocation_change_begin(id, before);
        let before = self.store.replace_record(id, allocation);
        self.store
            .index
            .allocation_change_end(&self.store.tables, id, &before);
        self.keep_edited_claim(&before, id);
        self.store
            .record_undo(UndoEntry::AllocationReplaced(id, before));
    }
}

impl Store {
    pub(super) fn tenant_insert_at(&mut self, id: TenantId, tenant: Tenant) {
        self.interner.add_reference(tenant.text);
        self.index
            .tenant_add(&self.tables, id, &tenant)
            .expect("the change was validated");
        self.insert_record(id, tenant);
    }

    pub(super) fn pool_insert_at(&mut self, id: PoolId, pool: Pool) {
        self.interner.add_reference(pool.text);
        self.index
            .pool_add(&self.tables, id, &pool)
            .expect("the change was validated");
        self.insert_record(id, pool);
    }

    pub(super) fn allocation_insert_at(&mut self, id: AllocationId, allocation: Allocation) {
        self.index
            .allocation_add(&self.tables, id, &allocation)
            .expect("the block was checked to be free");
        self.insert_record(id, allocation);
    }
}
