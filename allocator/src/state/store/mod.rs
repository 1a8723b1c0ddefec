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
pub(super) mod suspects;
pub(super) mod swap;
pub(super) mod tables;

use alloc::sync::Arc;

use crate::record::{
    Allocation, AllocationId, Content, EVENT_WEIGHT, Ended, Event, Pool, PoolId, Tenant, TenantId,
    TextId, low_half, table,
};
use crate::rules::Rule;
use crate::types::{Answer, EventKind, Outcome, Prefix, Rejection, Strategy, Swept};

use super::State;
use index::pool::PoolIndex;
use interner::id_of;

pub(super) use journal::{Actor, Happened, Undo};

impl State {
    /// The current command's revision, which its first write creates.
    pub(crate) fn revision_open(&mut self) -> u64 {
        if !self.revision_open {
            self.revision_open = true;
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
    pub(crate) fn generation_next(&mut self) -> u64 {
        self.meta.generation = self.meta.generation.saturating_add(1);
        assert!(
            self.meta.generation < 1 << 53_u32,
            "generations stay below 2^53"
        );
        self.meta.generation
    }

    pub(crate) fn tenant_insert(&mut self, tenant: Tenant) -> TenantId {
        let id = self.tables.tenants.next_id();
        self.tenant_put(id, tenant);
        self.note(Undo::TenantInserted(id));
        id
    }

    fn tenant_put(&mut self, id: TenantId, tenant: Tenant) {
        self.texts.refer(tenant.text);
        self.index
            .tenant_add(&self.tables, id, &tenant)
            .expect("a plan only makes what contradicts nothing");
        self.digest_add(table::TENANTS, u64::from(id), &tenant);
        self.tables.tenants.insert_at(id, tenant, self.epoch);
    }

    pub(crate) fn tenant_remove(&mut self, id: TenantId) {
        self.access_lost = self.access_lost.saturating_add(1);
        let tenant = self.tables.tenants.remove(id, self.epoch);
        self.index.tenant_remove(id, &tenant);
        self.digest_subtract(table::TENANTS, u64::from(id), &tenant);
        let text = tenant.text;
        self.note(Undo::TenantRemoved(id, tenant));
        self.text_release(text);
    }

    pub(crate) fn pool_insert(&mut self, pool: Pool) -> PoolId {
        let id = self.tables.pools.next_id();
        self.pool_put(id, pool);
        self.note(Undo::PoolInserted(id));
        id
    }

    fn pool_put(&mut self, id: PoolId, pool: Pool) {
        self.texts.refer(pool.text);
        self.index
            .pool_add(&self.tables, id, &pool)
            .expect("a plan only makes what contradicts nothing");
        self.digest_add(table::POOLS, u64::from(id), &pool);
        self.tables.pools.insert_at(id, pool, self.epoch);
    }

    pub(crate) fn pool_remove(&mut self, id: PoolId) {
        self.content_remove(id);
        let pool = self.tables.pools.remove(id, self.epoch);
        self.index.pool_remove(&self.tables, id, &pool);
        self.digest_subtract(table::POOLS, u64::from(id), &pool);
        let text = pool.text;
        self.note(Undo::PoolRemoved(id, pool));
        self.text_release(text);
    }

    /// Replaces a pool with its edited version, which has the same tenant and name.
    pub(crate) fn pool_replace(&mut self, id: PoolId, pool: Pool) {
        let content = self.tables.contents.get(id);
        let step = (
            self.tables.pool(id).goes_back_ms(content),
            pool.goes_back_ms(content),
        );
        self.index.empty_change(id, step);
        self.index
            .pool_change(&self.tables, id, self.tables.pool(id), &pool);
        self.digest_add(table::POOLS, u64::from(id), &pool);
        let before = self.tables.pools.replace(id, pool, self.epoch);
        self.digest_subtract(table::POOLS, u64::from(id), &before);
        self.note(Undo::PoolReplaced(id, before));
    }

    /// Replaces a tenant with its edited version, which has the same name.
    pub(crate) fn tenant_replace(&mut self, id: TenantId, tenant: Tenant) {
        self.digest_add(table::TENANTS, u64::from(id), &tenant);
        let before = self.tables.tenants.replace(id, tenant, self.epoch);
        self.digest_subtract(table::TENANTS, u64::from(id), &before);
        self.note(Undo::TenantReplaced(id, before));
    }

    /// Records that the pool's allocations changed at the current revision.
    pub(crate) fn content_touch(&mut self, pool: PoolId) {
        self.content_change(pool, None);
    }

    /// Like `content_touch`, for a block that the pool's strategy chose.
    pub(crate) fn content_hand_out(&mut self, pool: PoolId, block: Prefix) {
        self.content_change(pool, Some(block));
    }

    fn content_change(&mut self, pool: PoolId, chosen: Option<Prefix>) {
        let revision = self.revision_open();
        let before = self.tables.contents.get(pool).copied();
        let wall_ms = self.meta.clock.wall_ms();
        let (record, index) = (self.tables.pool(pool), self.pool_index(pool));
        let exhausted_since_ms = if index.has_room(record) {
            None
        } else {
            before
                .and_then(|content| content.exhausted_since_ms)
                .or(Some(wall_ms))
        };
        let out_of_policy_since_ms = if index.out_of_policy(record) == 0 {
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
        let goes_back = record.spec.keep_empty_seconds.is_some() && index.holds_nothing();
        let since_ms = before.and_then(|content| content.empty_since_ms);
        let content = Content {
            revision,
            exhausted_since_ms,
            out_of_policy_since_ms,
            cursor,
            empty_since_ms: goes_back.then(|| since_ms.unwrap_or(self.meta.clock.now_ms())),
        };
        if before != Some(content) {
            self.content_set(pool, before, Some(content));
        }
    }

    fn content_set(&mut self, pool: PoolId, before: Option<Content>, content: Option<Content>) {
        let index = u64::from(pool);
        let record = self.tables.pool(pool);
        let step = (
            record.goes_back_ms(before.as_ref()),
            record.goes_back_ms(content.as_ref()),
        );
        self.index.empty_change(pool, step);
        if let Some(before) = &before {
            self.digest_subtract(table::CONTENTS, index, before);
        }
        if let Some(content) = &content {
            self.digest_add(table::CONTENTS, index, content);
        }
        match (before, content) {
            (None, None) => {}
            (None, Some(content)) => self.tables.contents.insert_at(pool, content, self.epoch),
            (Some(_), Some(content)) => {
                self.tables.contents.replace(pool, content, self.epoch);
            }
            (Some(_), None) => {
                self.tables.contents.remove(pool, self.epoch);
            }
        }
        self.note(Undo::ContentSet(pool, before));
    }

    pub(crate) fn allocation_insert(&mut self, allocation: Allocation) -> AllocationId {
        let id = self.tables.allocations.next_id();
        self.allocation_put(id, allocation);
        self.note(Undo::AllocationInserted(id));
        id
    }

    fn allocation_put(&mut self, id: AllocationId, allocation: Allocation) {
        self.index
            .allocation_add(&self.tables, id, &allocation)
            .expect("a plan only takes what is free");
        self.digest_add(table::HOLDS, u64::from(id), &allocation);
        self.tables
            .allocations
            .insert_at(id, allocation, self.epoch);
    }

    pub(crate) fn allocation_remove(&mut self, id: AllocationId) {
        let allocation = self.tables.allocations.remove(id, self.epoch);
        self.index.allocation_remove(&self.tables, id, &allocation);
        self.digest_subtract(table::HOLDS, u64::from(id), &allocation);
        if self.attempting {
            self.note(Undo::AllocationRemoved(id, allocation));
        }
    }

    /// Replaces a claim's allocation with its next state. The block and pool must not change.
    pub(crate) fn allocation_replace(&mut self, id: AllocationId, allocation: Allocation) {
        let before = self.tables.allocation(id);
        let same = (before.block, before.pool) == (allocation.block, allocation.pool);
        assert!(same, "a hold stays where it is");
        self.index.allocation_change_begin(id, before);
        self.digest_add(table::HOLDS, u64::from(id), &allocation);
        let before = self.tables.allocations.replace(id, allocation, self.epoch);
        self.digest_subtract(table::HOLDS, u64::from(id), &before);
        self.index
            .allocation_change_end(&self.tables, id, self.tables.allocation(id));
        self.note(Undo::AllocationReplaced(id, before));
    }

    /// The id of a text that is about to be referred to.
    pub(crate) fn text_intern(&mut self, text: &str) -> TextId {
        if text.is_empty() {
            return None;
        }
        let there = self.texts.find(&self.tables, text);
        if there.is_some() {
            return there;
        }
        let place = self.tables.texts.next_id();
        self.text_put(place, Arc::from(text));
        id_of(place)
    }

    fn text_put(&mut self, place: u32, text: Arc<str>) {
        self.texts.add(&self.tables, place, &text);
        self.digest_add(table::TEXTS, u64::from(place), &text);
        self.tables.texts.insert_at(place, text, self.epoch);
    }

    fn text_release(&mut self, id: TextId) {
        if !self.texts.release(id) {
            return;
        }
        let place = id.map_or(0, |number| number.get().saturating_sub(1));
        let text = self.tables.texts.remove(place, self.epoch);
        self.texts.remove(place, &text);
        self.digest_subtract(table::TEXTS, u64::from(place), &text);
        self.note(Undo::TextRemoved(place, text));
    }

    /// Appends an event at the current revision.
    pub(crate) fn event_push(&mut self, who: Actor<'_>, happened: Happened) {
        let actor = self.text_intern(who.actor);
        let source = self.text_intern(who.source);
        let event = Event {
            revision: self.revision_open(),
            at_ms: self.meta.clock.wall_ms(),
            now_ms: self.meta.clock.now_ms(),
            generation: happened.generation,
            tenant: happened.tenant,
            pool: happened.pool,
            actor,
            source,
            ordinal: self.ordinal,
            given: low_half(self.meta.generation),
            allocation: happened.allocation,
            kind: happened.kind,
            ends: happened.ends,
        };
        for text in event.texts() {
            self.texts.refer(text);
        }
        self.texts.past_tenant_add(event.tenant);
        self.ordinal = self.ordinal.saturating_add(1);
        self.digest_add(table::EVENTS, self.tables.events.end(), &event);
        self.tables.events.push(event, self.epoch);
        self.note(Undo::EventPushed);
    }

    /// The event contents for a claim's allocation. `ends` says whether the event removes an allocation.
    pub(crate) fn happened(&self, kind: EventKind, id: AllocationId, ends: bool) -> Happened {
        let allocation = self.tables.allocation(id);
        let claim = allocation.claim().expect("a claim's hold has a life");
        let tenant = self.tables.tenant(claim.tenant).text;
        Happened {
            generation: allocation.generation,
            allocation: id,
            ends,
            ..Happened::of(kind, tenant, self.tables.pool(allocation.pool).text)
        }
    }

    /// The size that the history counts against its byte limit.
    pub(crate) fn events_bytes(&self) -> u64 {
        if self.follows(Rule::HistoryCountsMemory) {
            return self.memory.history_bytes;
        }
        let events = self.tables.events.len().saturating_mul(EVENT_WEIGHT);
        events.saturating_add(self.index.ended.bytes)
    }

    /// The bound on bytes: the setting, or less if memory is short.
    pub(crate) fn events_bytes_max(&self) -> u64 {
        let budget = self.memory_budget();
        let room = budget.map_or(u64::MAX, |it| it.history_bytes_max(self.memory.used()));
        self.meta.bounds.bytes.min(room)
    }

    /// Drops the oldest event if it exceeds a retention limit.
    fn event_drop_due(&mut self) -> Option<Event> {
        let ring = &self.tables.events;
        let (number, count, bounds) = (ring.first(), ring.len(), &self.meta.bounds);
        let bytes = self.events_bytes();
        let now_ms = self.meta.clock.now_ms();
        let age_ms = now_ms.saturating_sub(ring.get(number)?.now_ms);
        if count <= bounds.count && bytes <= self.events_bytes_max() && age_ms <= bounds.age_ms {
            return None;
        }
        let event = self.tables.events.pop_oldest(self.epoch)?;
        self.event_gone(number, &event);
        Some(event)
    }

    fn event_gone(&mut self, number: u64, event: &Event) {
        self.digest_subtract(table::EVENTS, number, event);
        self.texts.past_tenant_remove(event.tenant);
        for text in event.texts() {
            self.text_release(text);
        }
    }

    /// Interns a pool's routing domain, for a record that is about to refer to it.
    pub(crate) fn space_text(&mut self, pool: PoolId) -> TextId {
        let space = self.tables.pool(pool).space.clone();
        self.text_intern(space.as_str())
    }

    /// Appends the history record of an ended allocation.
    pub(crate) fn ended_push(&mut self, ended: Ended) {
        for text in ended.texts() {
            self.texts.refer(text);
        }
        self.texts.past_tenant_add(ended.pool_tenant);
        let number = self.tables.ended.end();
        self.index.ended.add(number, &ended);
        self.digest_add(table::ENDED, number, &ended);
        self.tables.ended.push(ended, self.epoch);
        self.note(Undo::EndedPushed);
    }

    /// Drops the oldest history record of an ended allocation.
    pub(crate) fn ended_drop(&mut self) {
        let number = self.tables.ended.first();
        if let Some(ended) = self.tables.ended.pop_oldest(self.epoch) {
            self.ended_gone(number, &ended);
        }
    }

    fn ended_gone(&mut self, number: u64, ended: &Ended) {
        self.index.ended.remove(number, ended);
        self.digest_subtract(table::ENDED, number, ended);
        self.texts.past_tenant_remove(ended.pool_tenant);
        for text in ended.texts() {
            self.text_release(text);
        }
    }

    /// A result at the current revision.
    pub(crate) fn answer(&self, result: Result<Outcome, Rejection>) -> Answer {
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
    /// allocations that they ended.
    pub(crate) fn events_drop(&mut self, most: u64) {
        for _ in 0..most {
            let Some(event) = self.event_drop_due() else {
                return;
            };
            self.meta.dropped = Some(event.id());
            self.meta.dropped_at_ms = event.at_ms;
            if event.ends {
                self.ended_drop();
            }
        }
    }
}
