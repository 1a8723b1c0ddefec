//! Read-only queries over the retained events: watches, the audit log, allocation history and point-in-time lookups.

pub(super) mod allocations;
pub(super) mod changes;
pub(super) mod effects;
pub(super) mod events;
pub(super) mod feed;
pub(super) mod lookup;
pub(super) mod retention;
mod spaces;
pub(super) mod watch;
