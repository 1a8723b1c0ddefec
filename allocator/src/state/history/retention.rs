//! Reports how far back the retained history reaches, and by how much that falls short of the configured age.

use crate::state::recovery::{lost_history_error, restore_that_lost};
use crate::state::store::{State, Store};
use crate::types::{Compacted, EventId, Reach};

impl State {
    /// How far back the history reaches.
    pub fn history_reach(&self) -> Reach {
        let store = &self.store;
        let (meta, ring) = (store.meta(), &store.tables().events);
        let wall_ms = meta.clock.wall_ms();
        let oldest = ring.get(ring.first_sequence_number());
        let Some(dropped) = meta.dropped else {
            return Reach {
                since_ms: oldest.map_or(wall_ms, |event| event.at_ms),
                dropped: None,
                shortfall_ms: 0,
            };
        };
        // Estimate the age of the newest dropped event by the wall clock and by the log clock. By either clock, that event
        // is at least as old as the oldest retained event.
        let by_wall = wall_ms.saturating_sub(meta.dropped_at_ms);
        let by_log = oldest.map_or(0, |event| meta.clock.now_ms().saturating_sub(event.now_ms));
        let shortfall_ms = meta.bounds.age_ms.saturating_sub(by_wall.max(by_log));
        // Report a shortfall only if the history has reached seven eighths of its count or byte limit. After a limit is
        // raised, the history is still too short, but it grows again.
        let is_near = |used: u64, limit: u64| used >= limit.saturating_sub(limit >> 3_u32);
        let is_full = is_near(ring.len(), meta.bounds.count)
            || is_near(store.history_bytes_used(), store.events_bytes_max());
        Reach {
            since_ms: meta.dropped_at_ms,
            dropped: Some(dropped),
            shortfall_ms: if is_full { shortfall_ms } else { 0 },
        }
    }
}

/// Returns the position after the newest event.
/// Implements [`State::events_end`](crate::State::events_end).
pub(crate) fn events_end(store: &Store) -> EventId {
    EventId::end_of(store.meta().revision)
}

/// Checks that all events after a position are still retained.
/// Implements [`State::events_reach`](crate::State::events_reach).
pub(crate) fn events_reach(store: &Store, after: EventId) -> Result<(), Compacted> {
    if let Some(restore) = restore_that_lost(store, after.revision) {
        return Err(lost_history_error(store, restore));
    }
    match store.meta().dropped {
        Some(dropped) if after < dropped => Err(Compacted {
            oldest: dropped.revision.saturating_add(1),
        }),
        Some(_) | None => Ok(()),
    }
}
