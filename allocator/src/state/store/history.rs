//! Appends events and ended allocations to the history, drops them at the retention limits, and interns their texts.

use alloc::sync::Arc;

use crate::record::{
    AllocationId, EVENT_SIZE_BYTES, EndedAllocation, Event, InternedStringId, PoolId, low_32_bits,
    table,
};
use crate::rules::VersionedRule;
use crate::types::EventKind;

use super::Store;
use super::index::usage::AddOrRemove;
use super::interner::slot_to_string_id;
use super::journal::{NewEvent, UndoEntry};
use super::txn::Txn;

impl Txn<'_> {
    /// Interns a text and returns its id, which is `None` for the empty text. The caller must then store a record that
    /// refers to the text, because this adds no reference.
    pub(crate) fn text_intern(&mut self, text: &str) -> InternedStringId {
        if text.is_empty() {
            return None;
        }
        let existing = self.store.interner.find(&self.store.tables, text);
        if existing.is_some() {
            return existing;
        }
        let slot = self.store.tables.strings.next_id();
        self.store.text_insert_at(slot, Arc::from(text));
        slot_to_string_id(slot)
    }

    /// Appends an event at the command's revision, and creates that revision if necessary.
    pub(crate) fn event_push(&mut self, new_event: NewEvent) {
        let requester = self.actor();
        let actor = self.text_intern(requester.actor);
        let source = self.text_intern(requester.source);
        let event = Event {
            revision: self.ensure_command_revision(),
            at_ms: self.store.meta.clock.wall_ms(),
            now_ms: self.store.meta.clock.now_ms(),
            generation: new_event.generation,
            tenant: new_event.tenant,
            pool: new_event.pool,
            actor,
            source,
            ordinal: self.ordinal,
            given: low_32_bits(self.store.meta.generation),
            allocation: new_event.allocation,
            kind: new_event.kind,
            ends: new_event.ends,
        };
        for text in event.interned_string_ids() {
            self.store.interner.add_reference(text);
        }
        self.store.interner.add_history_tenant_use(event.tenant);
        self.ordinal = self.ordinal.saturating_add(1);
        let number = self.store.tables.events.next_sequence_number();
        self.store
            .index
            .edits
            .update_event(number, &event, AddOrRemove::Add);
        self.store
            .add_to_digest_and_memory(table::EVENTS_TABLE_ID, number, &event);
        self.store.tables.events.push(event, self.store.epoch);
        self.store.record_undo(UndoEntry::EventPushed);
    }

    /// Interns the name of a pool's space, for a record that is about to refer to it.
    pub(crate) fn intern_pool_space(&mut self, pool: PoolId) -> InternedStringId {
        let space = self.store.tables.pool(pool).space.clone();
        self.text_intern(space.as_str())
    }

    /// Appends the history record of an ended allocation.
    pub(crate) fn push_ended_allocation(&mut self, ended: EndedAllocation) {
        for text in ended.interned_string_ids() {
            self.store.interner.add_reference(text);
        }
        self.store
            .interner
            .add_history_tenant_use(ended.pool_tenant);
        let number = self.store.tables.ended.next_sequence_number();
        self.store.index.ended.add(number, &ended);
        self.store
            .add_to_digest_and_memory(table::ENDED_ALLOCATIONS_TABLE_ID, number, &ended);
        self.store.tables.ended.push(ended, self.store.epoch);
        self.store.record_undo(UndoEntry::EndedPushed);
    }
}

impl Store {
    pub(super) fn text_insert_at(&mut self, slot: u32, text: Arc<str>) {
        self.interner.add(&self.tables, slot, &text);
        self.insert_record(slot, text);
    }

    pub(super) fn release_text_reference(&mut self, id: InternedStringId) {
        if !self.interner.release_reference(id) {
            return;
        }
        let slot = id.map_or(0, |number| number.get().saturating_sub(1));
        let text: Arc<str> = self.remove_record(slot);
        self.interner.remove(slot, &text);
        self.record_undo(UndoEntry::TextRemoved(slot, text));
    }

    /// Builds an event of `kind` for the claim's allocation `id`. `ends` says whether the event removes an allocation.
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

    /// The history's limit in bytes: the setting, or less if the memory budget leaves less room.
    pub(crate) fn events_bytes_max(&self) -> u64 {
        let budget = self.memory_budget();
        let room = budget.map_or(u64::MAX, |budget| {
            budget.history_bytes_max(self.memory.to_memory_use())
        });
        self.meta.bounds.bytes.min(room)
    }

    /// Drops up to `most` events that exceed a retention limit, oldest first. Also drops the history records of the
    /// allocations that those events ended, and of the values that they replaced.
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

    pub(super) fn clean_up_dropped_event(&mut self, number: u64, event: &Event) {
        self.subtract_from_digest_and_memory(table::EVENTS_TABLE_ID, number, event);
        self.index
            .edits
            .update_event(number, event, AddOrRemove::Remove);
        self.interner.remove_history_tenant_use(event.tenant);
        for text in event.interned_string_ids() {
            self.release_text_reference(text);
        }
    }

    /// Drops the oldest history record of an ended allocation.
    fn drop_oldest_ended_allocation(&mut self) {
        let number = self.tables.ended.first_sequence_number();
        if let Some(ended) = self.tables.ended.pop_oldest(self.epoch) {
            self.clean_up_dropped_allocation(number, &ended);
        }
    }

    pub(super) fn clean_up_dropped_allocation(&mut self, number: u64, ended: &EndedAllocation) {
        self.index.ended.remove(number, ended);
        self.subtract_from_digest_and_memory(table::ENDED_ALLOCATIONS_TABLE_ID, number, ended);
        self.interner.remove_history_tenant_use(ended.pool_tenant);
        for text in ended.interned_string_ids() {
            self.release_text_reference(text);
        }
    }
}
