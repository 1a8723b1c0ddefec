//! The event feed for external archives: every event of every tenant, each with the allocation that it refers to.

use alloc::boxed::Box;

use crate::record::{Closure, Event, Extras};
use crate::state::find::pool_find_or_reject;
use crate::state::past_pools::{pool_named_at, values_known_from};
use crate::state::reads::page::ListPageBuilder;
use crate::state::space_moves::space_moves_in_revisions;
use crate::state::store::{State, Store};
use crate::state::views::interned_name;
use crate::state::views::pools::pool_view_without_usage;
use crate::types::{
    EarlierValues, EventId, EventKind, FeedEvent, HoldingView, Page, Phase, PoolView, WatchedKind,
};

use super::allocations::holding_view;
use super::changes::audit_change_view;
use super::past_allocations::{allocation_at, event_record};

impl State {
    /// Returns up to `limit` retained events after the position `after`, for the event feed.
    pub fn feed(&self, after: EventId, limit: usize) -> Page<FeedEvent, EventId> {
        let store = &self.store;
        let ring = &store.tables().events;
        let mut numbers =
            ring.partition_point(|event| event.id() <= after)..ring.next_sequence_number();
        let mut builder = ListPageBuilder::new(limit);
        while !builder.is_full()
            && let Some(event) = numbers.next().and_then(|number| ring.get(number))
        {
            builder.add_examined_row(event.id(), Some(to_feed_event(store, event)));
        }
        builder.into_page(!numbers.is_empty())
    }
}

/// Returns the revision before the event's revision; `None` if the history does not know the values of that time.
pub(super) fn known_revision_before(store: &Store, event: &Event) -> Option<u64> {
    let oldest = store.meta().dropped.map_or(0, |dropped| dropped.revision);
    event
        .revision
        .checked_sub(1)
        .filter(|previous| *previous >= oldest.max(values_known_from(store)))
}

fn pool_around_event(store: &Store, event: &Event) -> Option<[Option<Box<PoolView>>; 2]> {
    let is_of_block = matches!(
        event.kind,
        EventKind::PoolBlockAdded | EventKind::PoolBlockRemoved
    );
    if is_of_block || event.kind.concerns() != Some(WatchedKind::Pool) {
        return None;
    }
    let (tenant, name) = (
        interned_name(store, event.tenant),
        interned_name(store, event.pool),
    );
    Some(
        [known_revision_before(store, event)?, event.revision].map(|revision| {
            let (_, pool) = pool_named_at(store, &tenant, &name, revision)?;
            Some(Box::new(pool_view_without_usage(store, pool)))
        }),
    )
}

fn to_feed_event(store: &Store, event: &Event) -> FeedEvent {
    let allocation = allocation_view_at_event(store, event);
    let mut recorded =
        space_moves_in_revisions(store, event.revision..event.revision.saturating_add(1));
    let moved = recorded
        .next()
        .filter(|_| event.kind == EventKind::PoolMoved);
    let pool = match (&allocation, moved) {
        (Some(view), _) => Some((view.tenant.clone(), view.pool.clone())),
        (None, Some(_)) => Some((
            interned_name(store, event.tenant),
            interned_name(store, event.pool),
        )),
        (None, None) => None,
    };
    let in_recovery = pool.is_some_and(|(tenant, pool)| {
        let pool = pool_find_or_reject(store, &tenant, &pool).ok();
        let closure = pool.map(|id| store.pool(id).closure);
        let restore = store.meta().restores.last();
        restore.is_some_and(|restore| event.revision >= restore.revision)
            && match closure {
                None => store.meta().recovering,
                Some(Closure::Never) => false,
                Some(Closure::Closed { .. }) => true,
                Some(Closure::Reopened { at_ms, .. }) => event.now_ms <= at_ms,
            }
    });
    FeedEvent {
        moved: moved.cloned(),
        pool: pool_around_event(store, event),
        change: audit_change_view(store, event),
        clock_ms: event.now_ms,
        frees: allocation.is_some() && event.ends && event.kind != EventKind::Returned,
        allocation,
        in_recovery,
    }
}

fn allocation_view_at_event(store: &Store, event: &Event) -> Option<HoldingView> {
    let record = event_record(store, event)?;
    // The block of a range claim is reported by the events of the claim's carved pool instead.
    if record.optional_fields().is_some_and(Extras::is_range_claim) {
        return None;
    }
    let view_at = |revision| holding_view(store, &allocation_at(store, record, revision)?);
    let mut view = view_at(event.revision)?;
    if event.kind == EventKind::ClaimChanged
        && let Some(earlier) = known_revision_before(store, event)
    {
        let before = view_at(earlier).unwrap_or_else(|| view.clone());
        view.earlier.push(EarlierValues {
            to_ms: event.at_ms,
            to_revision: event.revision,
            labels: before.labels,
            description: before.description,
        });
    }
    let has_begun_to_end = matches!(
        event.kind,
        EventKind::Released
            | EventKind::Expired
            | EventKind::Reclaimed
            | EventKind::PoolDeleted
            | EventKind::PoolBlockRemoved
            | EventKind::ClaimSuperseded
    );
    view.end = view.end.filter(|_| has_begun_to_end);
    let is_in_use = record
        .lifecycle()
        .is_some_and(|lifecycle| lifecycle.was_confirmed_by_revision(event.revision));
    view.phase = match (has_begun_to_end, is_in_use) {
        (true, _) => Phase::Released,
        (false, true) => Phase::InUse,
        (false, false) => Phase::Allocated,
    };
    Some(view)
}
