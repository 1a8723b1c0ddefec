//! Lists the retained events, each with the allocation that it refers to.

use alloc::boxed::Box;

use crate::record::{Allocation, Claim, EndedAllocation, Event, Extras};
use crate::state::store::{State, Store};
use crate::state::views::claims::{claim_view, ended_allocation_claim_view};
use crate::types::{ClaimView, Compacted, EventId, EventView, Name, Page};

use super::past_allocations::{AllocationRecord, event_record};
use super::retention::events_reach;

/// The allocation that an event affects.
pub(crate) enum EventAllocation<'a> {
    Live(&'a Allocation, &'a Claim),
    Ended(&'a EndedAllocation),
}

impl EventAllocation<'_> {
    /// Whether the allocation's use was confirmed at or before `revision`.
    pub(crate) fn was_confirmed_by_revision(&self, revision: u64) -> bool {
        let lifecycle = match self {
            Self::Live(allocation, _) => allocation.lifecycle(),
            Self::Ended(ended) => ended.lifecycle(),
        };
        lifecycle.is_some_and(|lifecycle| lifecycle.was_confirmed_by_revision(revision))
    }

    /// The holder's owner, labels and other optional fields.
    pub(crate) fn optional_fields(&self) -> Option<&Extras> {
        match self {
            Self::Live(_, claim) => claim.extras.as_deref(),
            Self::Ended(ended) => ended.optional_fields(),
        }
    }
}

impl State {
    /// Lists the events after the position `after`, or from the oldest event if it is `None`.
    ///
    /// # Errors
    /// [`Compacted`] if an event after that position was dropped.
    pub fn events(
        &self,
        after: Option<EventId>,
        limit: usize,
    ) -> Result<Page<EventView, EventId>, Compacted> {
        let store = &self.store;
        let ring = &store.tables().events;
        let first = match after {
            None => ring.first_sequence_number(),
            Some(after) => {
                events_reach(store, after)?;
                store
                    .tables()
                    .events
                    .partition_point(|event| event.id() <= after)
            }
        };
        let mut items = alloc::vec::Vec::new();
        let mut number = first;
        while items.len() < limit
            && let Some(event) = ring.get(number)
        {
            // Skip the events that no watch shows: those of credentials, which appear only in the audit log, and
            // `ClaimSuperseded`.
            let is_watched = event.kind.concerns().is_some();
            items.extend(is_watched.then(|| event_view(store, event)));
            number = number.saturating_add(1);
        }
        let more = number < ring.next_sequence_number();
        let next = items.last().filter(|_| more).map(|event| event.id);
        Ok(Page { items, next })
    }
}

pub(super) fn event_view(store: &Store, event: &Event) -> EventView {
    let name = |id| Name::new(store.tables().text(id)).ok();
    EventView {
        id: event.id(),
        kind: event.kind,
        at_ms: event.at_ms,
        tenant: name(event.tenant).expect("every event is of a tenant"),
        pool: name(event.pool),
        generation: (event.generation != 0).then_some(event.generation),
        claim: event_claim_view(store, event).map(Box::new),
        actor: Box::from(store.tables().text(event.actor)),
        source: Box::from(store.tables().text(event.source)),
    }
}

fn event_claim_view(store: &Store, event: &Event) -> Option<ClaimView> {
    match event_allocation_record(store, event)? {
        EventAllocation::Live(allocation, claim) => Some(claim_view(store, allocation, claim)),
        EventAllocation::Ended(ended) => ended_allocation_claim_view(store, ended),
    }
}

/// Returns the allocation that an event affects, in its current or final state. Returns `None` if the event has no
/// known allocation, or if an existing child pool holds the allocation.
pub(super) fn event_allocation_record<'s>(
    store: &'s Store,
    event: &Event,
) -> Option<EventAllocation<'s>> {
    Some(match event_record(store, event)? {
        AllocationRecord::Live(allocation) => {
            EventAllocation::Live(allocation, allocation.claim()?)
        }
        AllocationRecord::Ended(ended) => EventAllocation::Ended(ended),
    })
}
