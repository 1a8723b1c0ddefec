//! Finds what a revision has changed besides the objects that its events name, for clients that keep a copy of a list.

use alloc::vec::Vec;

use crate::record::{EndedAllocation, Event, Pool};
use crate::state::find::{
    claim_find, last_pool_change, pool_find_or_reject, tenant_find_or_reject,
};
use crate::state::reads::list_by_claim::released_blocks_after;
use crate::state::reads::listing::Lists;
use crate::state::reads::outline::PoolOutline;
use crate::state::reads::page::ListPageBuilder;
use crate::state::reads::pool_order::PoolOrder;
use crate::state::store::{State, Store};
use crate::state::views::claims::{claim_view, ended_allocation_claim_view};
use crate::state::views::interned_name;
use crate::state::views::pools::pool_view;
use crate::types::{
    ClaimBlock, Compacted, EventId, EventKind, FreedBy, Name, Page, PoolView, Rejection,
    WatchedObject,
};

use super::events::{EventAllocation, event_allocation_record};
use super::retention::events_reach;
use super::watch::to_watched_event;

/// Maximum number of allocations of one claim name that are examined for one event.
const NAMESAKES_MAX: usize = 256;

/// A reference to an event in the history. The views of the event's objects are built only on demand.
#[derive(Debug, Clone, Copy)]
pub struct EventRef<'s> {
    store: &'s Store,
    event: &'s Event,
}

/// The changed blocks of a claim name, as they were before and after a revision. On both sides, a block has its latest
/// labels and pool.
#[derive(Debug, Default)]
pub struct ClaimBlockChange {
    /// The changed blocks that existed before the revision.
    pub before: Vec<ClaimBlock>,
    /// The changed blocks that exist after the revision.
    pub after: Vec<ClaimBlock>,
}

/// The revisions at which an allocation began, entered its grace period and ended. A revision is `u64::MAX` if that
/// step has not happened.
struct AllocationSpan<'s> {
    record: EventAllocation<'s>,
    generation: u64,
    start: u64,
    release: u64,
    release_serial: u64,
    end: u64,
}

impl State {
    /// The events after a position.
    ///
    /// # Errors
    /// [`Compacted`] if an event after that position was dropped.
    pub fn events_after(
        &self,
        after: EventId,
    ) -> Result<impl Iterator<Item = EventRef<'_>>, Compacted> {
        let store = &self.store;
        events_reach(store, after)?;
        let ring = &store.tables().events;
        let numbers =
            ring.partition_point(|event| event.id() <= after)..ring.next_sequence_number();
        let events = numbers.filter_map(|number| ring.get(number));
        Ok(events.map(|event| EventRef { store, event }))
    }

    /// Whether the last change to a pool or its allocations was at `revision`.
    pub fn pool_last_changed_at(&self, tenant: &Name, pool: &Name, revision: u64) -> bool {
        let store = &self.store;
        let id = pool_find_or_reject(store, tenant, pool);
        id.is_ok_and(|id| last_pool_change(store, id) == revision)
    }
}

impl Lists<'_> {
    /// Lists a tenant's pools that `is_wanted` accepts, by name.
    pub fn pools_by_last_change(
        &self,
        tenant: &Name,
        is_wanted: &dyn Fn(PoolOutline<'_>) -> bool,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<PoolView, Name>, Rejection> {
        let step = &self.step;
        let mut builder = ListPageBuilder::new(limit);
        let (store, tenant) = (step.store, tenant_find_or_reject(step.store, tenant)?);
        let order = PoolOrder::new(step, tenant, after);
        for (name, pool) in order.pools_after(tenant, None, after) {
            if builder.is_full() {
                return Ok(builder.into_page(true));
            }
            let wanted = order.current_id(pool).filter(|&id| {
                let pool = store.pool(id);
                is_wanted(PoolOutline { store, id, pool })
            });
            builder.add_examined_row(name.clone(), wanted.map(|id| pool_view(store, id)));
        }
        Ok(builder.into_page(false))
    }
}

impl<'s> EventRef<'s> {
    /// The event's position in the history.
    pub fn id(self) -> EventId {
        self.event.id()
    }

    /// The kind of change that the event records.
    pub fn kind(self) -> EventKind {
        self.event.kind
    }

    /// Whether the event's object belongs to `tenant`.
    pub fn is_of(self, tenant: &Name) -> bool {
        self.store.tables().text(self.event.tenant) == tenant.as_str()
    }

    /// The name of the event's pool or class, or of its claim's pool; `None` if the event has no such name.
    pub fn name(self) -> Option<Name> {
        Name::new(self.store.tables().text(self.event.pool)).ok()
    }

    /// The event's object, as a watch shows it.
    pub fn object(self) -> WatchedObject {
        to_watched_event(self.store, self.event).object
    }

    /// Whether the event is part of a change of the plan that may have put claims of `tenant` in a pool of another
    /// name.
    pub fn may_transfer_claims_of(self, tenant: &Name) -> bool {
        let is_transfer = match self.kind() {
            EventKind::PoolRenamed | EventKind::PoolSplit | EventKind::PoolMerged => true,
            // A new pool transfers claims only if a change of the plan inserted it, because an inserted pool takes over
            // claims of its parent.
            EventKind::PoolCreated => self
                .pool()
                .is_some_and(|pool| pool.replanned_revision >= self.event.revision),
            _ => false,
        };
        let is_guest = |id| {
            self.store
                .index()
                .cross_tenant
                .allocations_after(id, None)
                .next()
                .is_some()
        };
        is_transfer
            && (self.is_of(tenant) || tenant_find_or_reject(self.store, tenant).is_ok_and(is_guest))
    }

    /// Whether the event deletes a child pool. The history then no longer shows whether that pool had taken in claims.
    pub fn deletes_child_pool(self) -> bool {
        self.kind() == EventKind::PoolDeleted && self.event.ends
    }

    /// Whether the event reports that a recovery rewrote a released block. The block's record then no longer has the
    /// revision of the release.
    pub fn rewrites_released_block(self) -> bool {
        self.kind() == EventKind::ClaimChanged
            && self
                .record()
                .is_some_and(|record| self.span(record).release == self.event.revision)
    }

    /// Returns the claim names whose blocks the event changes. There can be several, because a block can return to its
    /// owner under another name.
    pub fn claim_names(self) -> Vec<&'s Name> {
        let (name, block) = match self.record() {
            Some(EventAllocation::Live(allocation, claim)) => (&claim.name, allocation.block),
            Some(EventAllocation::Ended(ended)) => (ended.holder_name(), ended.block),
            None => return Vec::new(),
        };
        if self.kind() != EventKind::Returned {
            return Vec::from([name]);
        }
        let (ring, revision) = (&self.store.tables().ended, self.event.revision);
        let numbers = ring.partition_point(|ended| ended.gone < revision)
            ..ring.partition_point(|ended| ended.gone <= revision);
        let ended = numbers.filter_map(|number| ring.get(number));
        let former =
            ended.filter(|ended| ended.freed == Some(FreedBy::Return) && ended.block == block);
        former
            .map(EndedAllocation::holder_name)
            .chain([name])
            .collect()
    }

    /// Returns how the event's revision changed the blocks of a claim name. Returns `None` if the event's allocation is
    /// unknown, or if the name has had too many allocations since that revision.
    pub fn block_change(self, name: &'s Name) -> Option<ClaimBlockChange> {
        let (spans, revision) = (self.namesakes(name)?, self.event.revision);
        // For each allocation, yields `(is_released, is_superseded)` for its block at a revision, or `None` if the
        // block does not exist then.
        let statuses_at = |revision: u64| {
            let exists =
                move |span: &AllocationSpan<'_>| (span.start..span.end).contains(&revision);
            let existing = spans.iter().filter(|span| exists(span));
            let latest = existing.max_by_key(|span| (span.release > revision, span.release_serial));
            let latest = latest.map(|span| span.generation);
            spans.iter().map(move |span| {
                exists(span).then_some((span.release <= revision, latest != Some(span.generation)))
            })
        };
        let statuses = statuses_at(revision.saturating_sub(1)).zip(statuses_at(revision));
        let mut change = ClaimBlockChange::default();
        for (span, (before, after)) in spans.iter().zip(statuses) {
            if before != after || span.generation == self.event.generation {
                change
                    .before
                    .extend(before.and_then(|status| self.block(span, status)));
                change
                    .after
                    .extend(after.and_then(|status| self.block(span, status)));
            }
        }
        Some(change)
    }

    /// Returns the allocations of the tenant's claims named `name` that had not ended before this event's revision.
    /// Returns `None` if the event's own allocation is unknown, or if there are more than [`NAMESAKES_MAX`].
    fn namesakes(self, name: &'s Name) -> Option<Vec<AllocationSpan<'s>>> {
        let (store, tables) = (self.store, self.store.tables());
        let holder_tenant = match self.record()? {
            EventAllocation::Live(_, claim) => {
                let tenant = tables.tenant(claim.tenant);
                (tenant.text, tenant.serial)
            }
            EventAllocation::Ended(ended) => (ended.tenant, ended.tenant_serial),
        };
        let tenant = tenant_find_or_reject(store, &interned_name(store, self.event.tenant));
        let live = tenant.into_iter().flat_map(|tenant| {
            let released = released_blocks_after(store, tenant, name.as_str(), 0);
            let released = released.map_while(|(other, _, id)| (other == name).then_some(id));
            released.chain(claim_find(store, tenant, name))
        });
        let live = live.map(|id| tables.allocation(id));
        let live = live
            .filter_map(|allocation| Some(EventAllocation::Live(allocation, allocation.claim()?)));
        let ended = store
            .index()
            .ended
            .all_by_claim_name(tables, holder_tenant, name);
        let ended = ended.take_while(|ended| ended.gone >= self.event.revision);
        let mut spans = live
            .chain(ended.map(EventAllocation::Ended))
            .map(|record| self.span(record));
        let examined = spans.by_ref().take(NAMESAKES_MAX).collect();
        spans.next().is_none().then_some(examined)
    }

    fn span(self, record: EventAllocation<'s>) -> AllocationSpan<'s> {
        let (generation, lifecycle, revision, end) = match record {
            EventAllocation::Live(allocation, _) => (
                allocation.generation,
                allocation.lifecycle(),
                allocation.revision,
                u64::MAX,
            ),
            EventAllocation::Ended(ended) => (
                ended.generation,
                ended.lifecycle(),
                ended.revision,
                ended.gone,
            ),
        };
        let kept = lifecycle.and_then(|lifecycle| lifecycle.kept);
        AllocationSpan {
            record,
            generation,
            start: self
                .store
                .allocation_start_revision(generation)
                .unwrap_or(0),
            release: kept.map_or(u64::MAX, |_| revision),
            release_serial: kept.map_or(0, |grace| grace.serial),
            end,
        }
    }

    fn block(
        self,
        span: &AllocationSpan<'_>,
        (is_released, is_superseded): (bool, bool),
    ) -> Option<ClaimBlock> {
        let view = match span.record {
            EventAllocation::Live(allocation, claim) => claim_view(self.store, allocation, claim),
            EventAllocation::Ended(ended) => ended_allocation_claim_view(self.store, ended)?,
        };
        let kind = if is_released {
            EventKind::Released
        } else {
            EventKind::ClaimChanged
        };
        let was_in_use = span.record.was_confirmed_by_revision(self.event.revision);
        Some(ClaimBlock {
            view: view.rewind_to_event(self.id(), kind, was_in_use),
            is_superseded,
        })
    }

    fn record(self) -> Option<EventAllocation<'s>> {
        event_allocation_record(self.store, self.event)
    }

    fn pool(self) -> Option<&'s Pool> {
        let tenant = interned_name(self.store, self.event.tenant);
        let id = pool_find_or_reject(self.store, &tenant, &self.name()?).ok()?;
        Some(self.store.tables().pool(id))
    }
}
