//! The audit log: lists which client made which change, for as long as the events are retained.

use alloc::vec::Vec;

use crate::record::Event;
use crate::state::find::LIST_ROWS_EXAMINED_MAX;
use crate::state::past_claims::events_of_revision;
use crate::state::reads::listing::Lists;
use crate::state::reads::page::{ListPageBuilder, passes_optional_filter};
use crate::state::store::{State, Store};
use crate::state::views::requester_of_event;
use crate::types::{ChangeFilter, ChangeView, EventId, EventKind, Name, Page, Succession};

use super::events::{EventAllocation, event_allocation_record};
use super::past_allocations::{event_record, succession_of_record};

impl Lists<'_> {
    /// Lists the changes after an event, or from the oldest. Examines at most 2,000 events.
    pub fn changes(
        &self,
        filter: &ChangeFilter,
        after: Option<&EventId>,
        limit: usize,
    ) -> Page<ChangeView, EventId> {
        let (store, revision) = (self.step.store, self.step.listing().revision);
        let ring = &store.tables().events;
        let first = ring.partition_point(|event| {
            after.is_some_and(|after| event.id() <= *after)
                || filter.since_ms.is_some_and(|since| event.at_ms < since)
        });
        let mut builder = ListPageBuilder::new(limit.min(LIST_ROWS_EXAMINED_MAX));
        let mut more = false;
        for number in first..ring.next_sequence_number() {
            let Some(event) = ring.get(number).filter(|event| event.revision <= revision) else {
                break;
            };
            if builder.is_full() {
                more = true;
                break;
            }
            let text = |id| store.tables().text(id);
            let is_wanted = passes_optional_filter(filter.tenant.as_ref(), |name| {
                text(event.tenant) == name.as_str()
            }) && passes_optional_filter(filter.actor.as_ref(), |actor| {
                text(event.actor) == &**actor
            });
            builder.add_examined_row(
                event.id(),
                is_wanted.then(|| audit_change_view(store, event)),
            );
        }
        builder.into_page(more)
    }
}

impl State {
    /// The newest `count` changes, oldest first.
    pub fn last_changes(&self, count: u64) -> Vec<ChangeView> {
        let store = &self.store;
        let ring = &store.tables().events;
        let end = ring.next_sequence_number();
        let numbers = end.saturating_sub(count).max(ring.first_sequence_number())..end;
        let events = numbers.filter_map(|number| ring.get(number));
        events
            .map(|event| audit_change_view(store, event))
            .collect()
    }
}

pub(super) fn audit_change_view(store: &Store, event: &Event) -> ChangeView {
    let name = |id| Name::new(store.tables().text(id)).ok();
    let claim = event_allocation_record(store, event).map(|holding| match holding {
        EventAllocation::Live(allocation, claim) => (claim.name.clone(), allocation.block),
        EventAllocation::Ended(ended) => (ended.holder_name().clone(), ended.block),
    });
    ChangeView {
        id: event.id(),
        kind: event.kind,
        at_ms: event.at_ms,
        by: requester_of_event(store, event),
        tenant: name(event.tenant),
        name: name(event.pool),
        claim,
        generation: (event.generation != 0).then_some(event.generation),
        part_of: succession_of_event(store, event),
    }
}

/// Returns the growth, handover, rename or move that an event is a part of, if any. The first event in the revision of
/// a rename or move is a release.
pub(super) fn succession_of_event(store: &Store, event: &Event) -> Option<Succession> {
    match (event.kind, event.ordinal) {
        (EventKind::ClaimGrown, _) => Some(Succession::Growth),
        (EventKind::ClaimHandedOver, _) => Some(Succession::Handover),
        (EventKind::ClaimSuperseded, _) | (EventKind::Released, 0) => {
            succession_of_record(store, event_record(store, event)?)
        }
        (EventKind::Allocated | EventKind::Returned | EventKind::Confirmed, 1..) => {
            event_record(store, event)?.lifecycle()?.returned?;
            let first = events_of_revision(store, event.revision).next();
            succession_of_event(
                store,
                first.filter(|start| start.kind == EventKind::Released)?,
            )
        }
        _ => None,
    }
}
