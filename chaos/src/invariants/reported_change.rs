//! One event as a node reports it, in the form that the simulation's invariants compare across nodes.

use ipam_types::prefix::Prefix;
use ipam_types::view::{EventKind, EventView};

/// An event as a node reported it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportedEvent {
    /// Its revision and ordinal.
    pub id: (u64, u32),
    /// The change.
    pub change: ReplicatedChange,
    /// When it happened by the log clock, as precisely as was observed.
    pub clock: LogClockBounds,
}

/// The part of an event that all nodes must always report identically. Wall time is excluded, because a clock
/// correction rewrites it; the digests show that all nodes do so alike.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicatedChange {
    /// What happened.
    pub kind: EventKind,
    /// The pool.
    pub pool: String,
    /// The claim, block and generation, if it affects a claim.
    pub allocation: Option<(String, Prefix, u64)>,
    /// The source of the command that caused it.
    pub source: String,
}

/// Bounds of a time by the log's clock, in milliseconds, both inclusive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogClockBounds {
    /// Not before.
    pub from_ms: u64,
    /// Not after.
    pub to_ms: u64,
}

impl ReportedEvent {
    /// Converts an event.
    pub fn from_view(event: EventView, clock: LogClockBounds) -> Self {
        let allocation = event
            .claim
            .map(|claim| (claim.spec.name.to_string(), claim.block, claim.generation));
        Self {
            id: (event.id.revision, event.id.ordinal),
            change: ReplicatedChange {
                kind: event.kind,
                pool: event.pool.map_or_default(|pool| pool.to_string()),
                allocation,
                source: event.source.into(),
            },
            clock,
        }
    }
}

#[cfg(test)]
pub(crate) fn sample_reported_event(
    revision: u64,
    kind: EventKind,
    held: (&str, &str, u64),
    at_ms: u64,
) -> ReportedEvent {
    let (name, block, generation) = held;
    let block = block.parse().expect("a CIDR");
    ReportedEvent {
        id: (revision, 0),
        change: ReplicatedChange {
            kind,
            pool: "p".to_owned(),
            allocation: Some((name.to_owned(), block, generation)),
            source: format!("s{revision}"),
        },
        clock: LogClockBounds {
            from_ms: at_ms,
            to_ms: at_ms,
        },
    }
}
