//! The stored record of an event: a fixed-size entry in the history of changes.

use serde::{Deserialize, Serialize};

use crate::clock::Instant;
use crate::types::{EventId, EventKind};

/// The id of an interned string; `None` is the empty string.
pub(crate) type InternedStringId = Option<core::num::NonZeroU32>;

/// An event in the history. Its names are interned strings, and its allocation, active or ended, is looked up by
/// generation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) revision: u64,
    /// The wall time of the event, for display.
    pub(crate) at_ms: u64,
    /// The time of the event on the log clock, from which its age is computed.
    pub(crate) now_ms: u64,
    /// The generation of the affected allocation; 0 if there is none.
    pub(crate) generation: u64,
    pub(crate) tenant: InternedStringId,
    pub(crate) pool: InternedStringId,
    pub(crate) actor: InternedStringId,
    pub(crate) source: InternedStringId,
    pub(crate) ordinal: u32,
    /// The low 32 bits of the state's generation counter at the time of the event.
    pub(crate) given: u32,
    /// The id of the allocation's record. After the allocation ends, the id may be vacant or reused.
    pub(crate) allocation: u32,
    pub(crate) kind: EventKind,
    /// Whether the event removed an allocation, whose history record is then retained as long as the event. For
    /// `Returned` this is the previous allocation; otherwise it is the event's own.
    pub(crate) ends: bool,
}

/// The size counted for an event against the history's byte limit.
pub(crate) const EVENT_SIZE_BYTES: u64 = 64;

impl Event {
    pub(crate) fn id(&self) -> EventId {
        EventId {
            revision: self.revision,
            ordinal: self.ordinal,
        }
    }

    /// The time of the event, as wall time and on the log clock.
    pub(crate) fn instant(&self) -> Instant {
        Instant {
            wall_ms: self.at_ms,
            now_ms: self.now_ms,
        }
    }

    /// The ids of the interned strings that the event refers to.
    pub(crate) fn interned_string_ids(&self) -> [InternedStringId; 4] {
        [self.tenant, self.pool, self.actor, self.source]
    }
}

/// The low 32 bits of a counter, as events store it.
pub(crate) fn low_32_bits(counter: u64) -> u32 {
    u32::try_from(counter & u64::from(u32::MAX)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_has_at_most_64_bytes() {
        assert!(size_of::<Option<Event>>() <= 64);
    }
}
