//! Events, watch, history. Changes nothing.

pub(super) mod allocations;
pub(super) mod changes;
pub(super) mod events;
pub(super) mod feed;
pub(super) mod lookup;
pub(super) mod retention;
pub(super) mod watch;
