//! The write layer of the state; all changes go through it.
//!
//! Each write changes one record, updates the digest and the indexes, and adds an entry to the undo journal.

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
pub(super) mod persistence;
pub(super) mod pool_limit;
mod redate;
mod replaced;
mod status;
pub(super) mod suspects;
mod swap;
pub(super) mod tables;

use crate::record::{Allocation, AllocationId, Pool, PoolId, Tenant, TenantId, table};
use crate::rules::VersionedRule;
use crate::types::{Answer, Outcome, Rejection, Swept};

use super::State;
use index::pool::PoolIndex;

pub(super) use journal::{NewEvent, RequestActor, UndoEntry};

impl State {
    /// The current command's revision, which its first write creates.
    pub(crate) fn ensure_command_revision(&mut self) -> u64 {
        if !self.has_new_revision {
            self.has_new_revision = true;
            self.ordinal = 0;
            self.meta.revision = self.meta.revision.saturating_add(1);
            assert!(
                self.meta.revision < 1 << 53_u32,
                "revisions stay below 2^53"
            );
        }
        self.meta.revision
    }

    /// Issues a new generation.
    pub(crate) fn issue_generation(&mut self) -> u64 {
        self.meta.generation = self.meta.generation.saturating_add(1);
        assert!(
            self.meta.generation < 1 << 53_u32,
            "generations stay below 2^53"
        );
        self.meta.generation
    }

    pub(crate) fn tenant_insert(&mut self, tenant: Tenant) -> TenantId {
        let id = self.tables.tenants.next_id();
        self.tenant_insert_at(id, tenant);
        self.record_undo(UndoEntry::TenantInserted(id));
        id
    }

    fn tenant_insert_at(&mut self, id: TenantId, tenant: Tenant) {
        self.interner.add_reference(tenant.text);
        self.index
            .tenant_add(&self.tables, id, &tenant)
            .expect("the change was validated");
        self.add_to_digest_and_memory(table::TENANTS_TABLE_ID, u64::from(id), &tenant);
        self.tables.tenants.insert_at(id, tenant, self.epoch);
    }

    pub(crate) fn tenant_remove(&mut self, id: TenantId) {
        self.access_lost = self.access_lost.saturating_add(1);
        let tenant = self.tables.tenants.remove(id, self.epoch);
        self.index.tenant_remove(id, &tenant);
        self.subtract_from_digest_and_memory(table::TENANTS_TABLE_ID, u64::from(id), &tenant);
        let text = tenant.text;
        self.record_undo(UndoEntry::TenantRemoved(id, tenant));
        self.release_text_reference(text);
    }

    pub(crate) fn pool_insert(&mut self, pool: Pool) -> PoolId {
        let id = self.tables.pools.next_id();
        self.pool_insert_at(id, pool);
        self.record_undo(UndoEntry::PoolInserted(id));
        id
    }

    fn pool_insert_at(&mut self, id: PoolId, pool: Pool) {
        self.interner.add_reference(pool.text);
        self.index
            .pool_add(&self.tables, id, &pool)
            .expect("the change was validated");
        self.add_to_digest_and_memory(table::POOLS_TABLE_ID, u64::from(id), &pool);
        self.tables.pools.insert_at(id, pool, self.epoch);
    }

    pub(crate) fn pool_remove(&mut self, id: PoolId) {
        self.remove_pool_status(id);
        let pool = self.tables.pools.remove(id, self.epoch);
        self.index.pool_remove(&self.tables, id, &pool);
        self.subtract_from_digest_and_memory(table::POOLS_TABLE_ID, u64::from(id), &pool);
        let text = pool.text;
        self.keep_replaced_pool(id, &pool);
        self.record_undo(UndoEntry::PoolRemoved(id, pool));
        self.release_text_reference(text);
    }

    /// Replaces a pool with its edited version, which has the same tenant and name.
    pub(crate) fn pool_replace(&mut self, id: PoolId, pool: Pool) {
        let content = self.tables.pool_statuses.get(id);
        let step = (
            self.tables.pool(id).delete_at_ms(content),
            pool.delete_at_ms(content),
        );
        self.index.update_empty_pool_deadline(id, step);
        self.index
            .reindex_edited_pool(&self.tables, id, self.tables.pool(id), &pool);
        self.add_to_digest_and_memory(table::POOLS_TABLE_ID, u64::from(id), &pool);
        let before = self.tables.pools.replace(id, pool, self.epoch);
        self.subtract_from_digest_and_memory(table::POOLS_TABLE_ID, u64::from(id), &before);
        self.keep_replaced_pool(id, &before);
        self.record_undo(UndoEntry::PoolReplaced(id, before));
    }

    /// Replaces a tenant with its edited version, which has the same name.
    pub(crate) fn tenant_replace(&mut self, id: TenantId, tenant: Tenant) {
        self.add_to_digest_and_memory(table::TENANTS_TABLE_ID, u64::from(id), &tenant);
        let before = self.tables.tenants.replace(id, tenant, self.epoch);
        self.subtract_from_digest_and_memory(table::TENANTS_TABLE_ID, u64::from(id), &before);
        self.record_undo(UndoEntry::TenantReplaced(id, before));
    }

    pub(crate) fn allocation_insert(&mut self, allocation: Allocation) -> AllocationId {
        let id = self.tables.allocations.next_id();
        self.allocation_insert_at(id, allocation);
        self.record_undo(UndoEntry::AllocationInserted(id));
        id
    }

    fn allocation_insert_at(&mut self, id: AllocationId, allocation: Allocation) {
        self.index
            .allocation_add(&self.tables, id, &allocation)
            .expect("the block was checked to be free");
        self.add_to_digest_and_memory(table::ALLOCATIONS_TABLE_ID, u64::from(id), &allocation);
        self.tables
            .allocations
            .insert_at(id, allocation, self.epoch);
    }

    pub(crate) fn allocation_remove(&mut self, id: AllocationId) {
        let allocation = self.tables.allocations.remove(id, self.epoch);
        self.index.allocation_remove(&self.tables, id, &allocation);
        self.subtract_from_digest_and_memory(
            table::ALLOCATIONS_TABLE_ID,
            u64::from(id),
            &allocation,
        );
        if allocation.is_pool_reservation() {
            self.keep_removed_reservation(&allocation);
        }
        if self.is_journaling {
            self.record_undo(UndoEntry::AllocationRemoved(id, allocation));
        }
    }

    /// Replaces a claim's allocation with its next state. The block and pool must not change.
    pub(crate) fn allocation_replace(&mut self, id: AllocationId, allocation: Allocation) {
        let before = self.tables.allocation(id);
        let same = (before.block, before.pool) == (allocation.block, allocation.pool);
        assert!(same, "an allocation keeps its block and pool");
        self.index.allocation_change_begin(id, before);
        self.add_to_digest_and_memory(table::ALLOCATIONS_TABLE_ID, u64::from(id), &allocation);
        let before = self.tables.allocations.replace(id, allocation, self.epoch);
        self.subtract_from_digest_and_memory(table::ALLOCATIONS_TABLE_ID, u64::from(id), &before);
        self.index.allocation_change_end(&self.tables, id, &before);
        self.keep_edited_claim(&before, id);
        self.record_undo(UndoEntry::AllocationReplaced(id, before));
    }

    /// A result at the current revision.
    pub(crate) fn answer_at_current_revision(&self, result: Result<Outcome, Rejection>) -> Answer {
        Answer {
            revision: self.meta.revision,
            swept: if result.is_ok() {
                self.swept
            } else {
                Swept::default()
            },
            result,
        }
    }

    pub(crate) fn pool_index(&self, id: PoolId) -> &PoolIndex {
        self.index.pool(id).expect("each pool is indexed")
    }

    /// Whether a rule applies at the active version.
    pub(crate) fn is_rule_active(&self, rule: VersionedRule) -> bool {
        rule.is_active_in(self.meta.version)
    }
}
