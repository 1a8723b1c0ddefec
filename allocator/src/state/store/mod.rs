//! The write layer of the state; all changes go through it.
//!
//! Each write changes one record, updates the digest and the indexes, and adds an entry to the undo journal.

mod classes;
pub(super) mod credentials;
pub(super) mod digest;
pub(super) mod index;
pub(super) mod interner;
pub(super) mod journal;
pub(super) mod keys;
pub(super) mod memory;
pub(super) mod persistence;
mod redate;
mod replaced;
pub(super) mod suspects;
mod swap;
pub(super) mod tables;

use alloc::sync::Arc;

use crate::record::{
    Allocation, AllocationId, Content, EVENT_SIZE_BYTES, EndedAllocation, Event, InternedStringId,
    Pool, PoolId, Tenant, TenantId, low_32_bits, table,
};
use crate::rules::VersionedRule;
use crate::types::{Answer, EventKind, Outcome, Prefix, Rejection, Strategy, Swept};

use super::State;
use index::pool::PoolIndex;
use index::usage::AddOrRemove;
use interner::slot_to_string_id;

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

    /// Records that the pool's allocations changed at the current revision.
    pub(crate) fn mark_allocations_changed(&mut self, pool: PoolId) {
        self.refresh_pool_status(pool, None);
    }

    /// Like `mark_allocations_changed`, for a block that the pool's strategy chose.
    pub(crate) fn advance_pool_cursor(&mut self, pool: PoolId, block: Prefix) {
        self.refresh_pool_status(pool, Some(block));
    }

    pub(crate) fn is_exhausted(&self, pool: PoolId) -> bool {
        !self
            .pool_index(pool)
            .has_free_default_block(self.tables.pool(pool))
            || self.are_all_free_addresses_skipped(pool)
    }

    fn refresh_pool_status(&mut self, pool: PoolId, chosen: Option<Prefix>) {
        let revision = self.ensure_command_revision();
        let before = self.tables.pool_statuses.get(pool).copied();
        let wall_ms = self.meta.clock.wall_ms();
        let (record, index) = (self.tables.pool(pool), self.pool_index(pool));
        let was_exhausted_ms = before.and_then(|content| content.exhausted_since_ms);
        let exhausted_since_ms = self
            .is_exhausted(pool)
            .then(|| was_exhausted_ms.unwrap_or(wall_ms));
        let out_of_policy_since_ms = if index.policy_violation_count(record) == 0 {
            None
        } else {
            before
                .and_then(|content| content.out_of_policy_since_ms)
                .or(Some(wall_ms))
        };
        let cursor = match record.spec.strategy {
            Strategy::NextFit => chosen
                .map(Prefix::last)
                .or(before.and_then(|content| content.cursor)),
            Strategy::FirstFit | Strategy::BestFit | Strategy::LeastUtilized => None,
        };
        let is_due_for_deletion = record.spec.keep_empty_seconds.is_some() && index.is_unused();
        let since_ms = before.and_then(|content| content.empty_since_ms);
        let content = Content {
            revision,
            exhausted_since_ms,
            out_of_policy_since_ms,
            cursor,
            empty_since_ms: is_due_for_deletion
                .then(|| since_ms.unwrap_or(self.meta.clock.now_ms())),
            changed_at_ms: self
                .is_rule_active(VersionedRule::PoolContentIsDated)
                .then_some(wall_ms),
        };
        if before != Some(content) {
            self.set_pool_status(pool, before, Some(content));
        }
    }

    /// Delays the deletion of a pool that is deleted when it stays empty.
    pub(crate) fn postpone_empty_pool_deletion(&mut self, pool: PoolId, by_ms: u64) {
        let before = self.tables.pool_statuses.get(pool).copied();
        let after = before.map(|content| Content {
            empty_since_ms: content.empty_since_ms.map(|it| it.saturating_add(by_ms)),
            ..content
        });
        self.set_pool_status(pool, before, after);
    }

    fn set_pool_status(&mut self, pool: PoolId, before: Option<Content>, content: Option<Content>) {
        let index = u64::from(pool);
        let record = self.tables.pool(pool);
        let step = (
            record.delete_at_ms(before.as_ref()),
            record.delete_at_ms(content.as_ref()),
        );
        self.index.update_empty_pool_deadline(pool, step);
        if let Some(before) = &before {
            self.subtract_from_digest_and_memory(table::POOL_STATUS_TABLE_ID, index, before);
        }
        if let Some(content) = &content {
            self.add_to_digest_and_memory(table::POOL_STATUS_TABLE_ID, index, content);
        }
        match (before, content) {
            (None, None) => {}
            (None, Some(content)) => self
                .tables
                .pool_statuses
                .insert_at(pool, content, self.epoch),
            (Some(_), Some(content)) => {
                self.tables.pool_statuses.replace(pool, content, self.epoch);
            }
            (Some(_), None) => {
                self.tables.pool_statuses.remove(pool, self.epoch);
            }
        }
        self.record_undo(UndoEntry::PoolContentSet(pool, before));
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

    /// The id of a text that is about to be referred to.
    pub(crate) fn text_intern(&mut self, text: &str) -> InternedStringId {
        if text.is_empty() {
            return None;
        }
        let existing = self.interner.find(&self.tables, text);
        if existing.is_some() {
            return existing;
        }
        let slot = self.tables.strings.next_id();
        self.text_insert_at(slot, Arc::from(text));
        slot_to_string_id(slot)
    }

    fn text_insert_at(&mut self, slot: u32, text: Arc<str>) {
        self.interner.add(&self.tables, slot, &text);
        self.add_to_digest_and_memory(table::STRINGS_TABLE_ID, u64::from(slot), &text);
        self.tables.strings.insert_at(slot, text, self.epoch);
    }

    fn release_text_reference(&mut self, id: InternedStringId) {
        if !self.interner.release_reference(id) {
            return;
        }
        let slot = id.map_or(0, |number| number.get().saturating_sub(1));
        let text = self.tables.strings.remove(slot, self.epoch);
        self.interner.remove(slot, &text);
        self.subtract_from_digest_and_memory(table::STRINGS_TABLE_ID, u64::from(slot), &text);
        self.record_undo(UndoEntry::TextRemoved(slot, text));
    }

    /// Appends an event at the current revision.
    pub(crate) fn event_push(&mut self, requester: RequestActor<'_>, new_event: NewEvent) {
        let actor = self.text_intern(requester.actor);
        let source = self.text_intern(requester.source);
        let event = Event {
            revision: self.ensure_command_revision(),
            at_ms: self.meta.clock.wall_ms(),
            now_ms: self.meta.clock.now_ms(),
            generation: new_event.generation,
            tenant: new_event.tenant,
            pool: new_event.pool,
            actor,
            source,
            ordinal: self.ordinal,
            given: low_32_bits(self.meta.generation),
            allocation: new_event.allocation,
            kind: new_event.kind,
            ends: new_event.ends,
        };
        for text in event.interned_string_ids() {
            self.interner.add_reference(text);
        }
        self.interner.add_history_tenant_use(event.tenant);
        self.ordinal = self.ordinal.saturating_add(1);
        let number = self.tables.events.next_sequence_number();
        self.index
            .edits
            .update_event(number, &event, AddOrRemove::Add);
        self.add_to_digest_and_memory(table::EVENTS_TABLE_ID, number, &event);
        self.tables.events.push(event, self.epoch);
        self.record_undo(UndoEntry::EventPushed);
    }

    /// The event contents for a claim's allocation. `ends` says whether the event removes an allocation.
    pub(crate) fn build_claim_event(
        &self,
        kind: EventKind,
        id: AllocationId,
        ends: bool,
    ) -> NewEvent {
        let allocation = self.tables.allocation(id);
        let claim = allocation
            .claim()
            .expect("the allocation belongs to a claim");
        let tenant = self.tables.tenant(claim.tenant).text;
        NewEvent {
            generation: allocation.generation,
            allocation: id,
            ends,
            ..NewEvent::for_tenant_or_pool(kind, tenant, self.tables.pool(allocation.pool).text)
        }
    }

    /// The size that the history counts against its byte limit.
    pub(crate) fn history_bytes_used(&self) -> u64 {
        if self.is_rule_active(VersionedRule::HistoryCountsMemory) {
            return self.memory.history_bytes;
        }
        let events = self.tables.events.len().saturating_mul(EVENT_SIZE_BYTES);
        events.saturating_add(self.index.ended.bytes)
    }

    /// The bound on bytes: the setting, or less if memory is short.
    pub(crate) fn events_bytes_max(&self) -> u64 {
        let budget = self.memory_budget();
        let room = budget.map_or(u64::MAX, |it| {
            it.history_bytes_max(self.memory.to_memory_use())
        });
        self.meta.bounds.bytes.min(room)
    }

    /// Drops the oldest event if it exceeds a retention limit.
    fn drop_oldest_expired_event(&mut self) -> Option<Event> {
        let ring = &self.tables.events;
        let (number, count, bounds) = (ring.first_sequence_number(), ring.len(), &self.meta.bounds);
        let bytes = self.history_bytes_used();
        let now_ms = self.meta.clock.now_ms();
        let age_ms = now_ms.saturating_sub(ring.get(number)?.now_ms);
        if count <= bounds.count && bytes <= self.events_bytes_max() && age_ms <= bounds.age_ms {
            return None;
        }
        let event = self.tables.events.pop_oldest(self.epoch)?;
        self.clean_up_dropped_event(number, &event);
        Some(event)
    }

    fn clean_up_dropped_event(&mut self, number: u64, event: &Event) {
        self.subtract_from_digest_and_memory(table::EVENTS_TABLE_ID, number, event);
        self.index
            .edits
            .update_event(number, event, AddOrRemove::Remove);
        self.interner.remove_history_tenant_use(event.tenant);
        for text in event.interned_string_ids() {
            self.release_text_reference(text);
        }
    }

    /// Interns a pool's routing domain, for a record that is about to refer to it.
    pub(crate) fn intern_pool_space(&mut self, pool: PoolId) -> InternedStringId {
        let space = self.tables.pool(pool).space.clone();
        self.text_intern(space.as_str())
    }

    /// Appends the history record of an ended allocation.
    pub(crate) fn push_ended_allocation(&mut self, ended: EndedAllocation) {
        for text in ended.interned_string_ids() {
            self.interner.add_reference(text);
        }
        self.interner.add_history_tenant_use(ended.pool_tenant);
        let number = self.tables.ended.next_sequence_number();
        self.index.ended.add(number, &ended);
        self.add_to_digest_and_memory(table::ENDED_ALLOCATIONS_TABLE_ID, number, &ended);
        self.tables.ended.push(ended, self.epoch);
        self.record_undo(UndoEntry::EndedPushed);
    }

    /// Drops the oldest history record of an ended allocation.
    pub(crate) fn drop_oldest_ended_allocation(&mut self) {
        let number = self.tables.ended.first_sequence_number();
        if let Some(ended) = self.tables.ended.pop_oldest(self.epoch) {
            self.clean_up_dropped_allocation(number, &ended);
        }
    }

    fn clean_up_dropped_allocation(&mut self, number: u64, ended: &EndedAllocation) {
        self.index.ended.remove(number, ended);
        self.subtract_from_digest_and_memory(table::ENDED_ALLOCATIONS_TABLE_ID, number, ended);
        self.interner.remove_history_tenant_use(ended.pool_tenant);
        for text in ended.interned_string_ids() {
            self.release_text_reference(text);
        }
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

    /// Drops up to `most` events that exceed a retention limit, oldest first, with the history records of the
    /// allocations that they ended and of the values that they replaced.
    pub(crate) fn drop_expired_events(&mut self, most: u64) {
        for _ in 0..most {
            let Some(event) = self.drop_oldest_expired_event() else {
                return;
            };
            self.meta.dropped = Some(event.id());
            self.meta.dropped_at_ms = event.at_ms;
            self.drop_replaced_records(event.revision);
            if event.ends {
                self.drop_oldest_ended_allocation();
            }
        }
    }
}
