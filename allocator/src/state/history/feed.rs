//! The event feed for external archives: every event of every tenant, each with the allocation that it refers to.

use crate::record::{Closure, Event, Extras};
use crate::state::State;
use crate::types::{EventId, EventKind, FeedEvent, HoldingView, Page, Phase};

use super::events::EventAllocation;

impl State {
    /// Up to `limit` retained events after the given one.
    pub fn feed(&self, after: EventId, limit: usize) -> Page<FeedEvent, EventId> {
        let ring = &self.tables.events;
        let mut numbers =
            ring.partition_point(|event| event.id() <= after)..ring.next_sequence_number();
        let events = numbers.by_ref().take(limit);
        let events = events.filter_map(|number| ring.get(number));
        let items: alloc::vec::Vec<_> = events.map(|event| self.to_feed_event(event)).collect();
        let last = items.last().map(|event| event.change.id);
        Page {
            next: last.filter(|_| !numbers.is_empty()),
            items,
        }
    }

    fn to_feed_event(&self, event: &Event) -> FeedEvent {
        let allocation = self.allocation_view_at_event(event);
        let mut recorded =
            self.space_moves_in_revisions(event.revision..event.revision.saturating_add(1));
        let moved = recorded
            .next()
            .filter(|_| event.kind == EventKind::PoolMoved);
        let pool = match (&allocation, moved) {
            (Some(view), _) => Some((view.tenant.clone(), view.pool.clone())),
            (None, Some(_)) => Some((
                self.interned_name(event.tenant),
                self.interned_name(event.pool),
            )),
            (None, None) => None,
        };
        let in_recovery = pool.is_some_and(|(tenant, pool)| {
            let pool = self.pool_find_or_reject(&tenant, &pool).ok();
            let closure = pool.map(|id| self.tables.pool(id).closure);
            let restore = self.meta.restores.last();
            restore.is_some_and(|restore| event.revision >= restore.revision)
                && match closure {
                    None => self.meta.recovering,
                    Some(Closure::Never) => false,
                    Some(Closure::Closed { .. }) => true,
                    Some(Closure::Reopened { at_ms, .. }) => event.now_ms <= at_ms,
                }
        });
        FeedEvent {
            moved: moved.cloned(),
            change: self.audit_change_view(event),
            clock_ms: event.now_ms,
            frees: allocation.is_some() && event.ends && event.kind != EventKind::Returned,
            allocation,
            in_recovery,
        }
    }

    fn allocation_view_at_event(&self, event: &Event) -> Option<HoldingView> {
        // The events of its carved pool report the block of a range claim.
        let holding = self.event_allocation_record(event);
        let extras = holding.as_ref().and_then(EventAllocation::optional_fields);
        if event.generation == 0 || extras.is_some_and(Extras::is_range_claim) {
            return None;
        }
        let live = self.tables.allocations.get(event.allocation);
        let mut view = if let Some(allocation) =
            live.filter(|allocation| allocation.generation == event.generation)
        {
            HoldingView {
                space: self.block_space_at_revision(
                    allocation.pool,
                    allocation.block,
                    event.revision,
                ),
                ..self.live_history_view(allocation)?
            }
        } else {
            let ended = self
                .index
                .ended
                .find_by_generation(&self.tables, event.generation)?;
            HoldingView {
                space: self.ended_allocation_space_at(ended, event.revision),
                ..self.ended_history_view(ended)
            }
        };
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
        let is_in_use =
            holding.is_some_and(|record| record.was_confirmed_by_revision(event.revision));
        view.phase = match (has_begun_to_end, is_in_use) {
            (true, _) => Phase::Released,
            (false, true) => Phase::InUse,
            (false, false) => Phase::Allocated,
        };
        Some(view)
    }
}
