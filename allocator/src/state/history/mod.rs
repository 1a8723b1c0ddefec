//! Read-only queries over the retained events: watches, the audit log, allocation history and point-in-time lookups.

pub(super) mod allocations;
mod candidates;
pub(super) mod change_log;
pub(super) mod changes;
mod edits;
pub(super) mod effects;
pub(super) mod events;
pub(super) mod feed;
pub(super) mod list;
pub(super) mod lookup;
mod past_allocations;
pub(super) mod past_search;
pub(super) mod released;
pub(super) mod retention;
pub(super) mod search_order;
pub(super) mod watch;
