//! Events, watch, history. Changes nothing.

pub(super) mod changes;
pub(super) mod events;
pub(super) mod feed;
pub(super) mod history;
pub(super) mod lookup;
pub(super) mod reach;
pub(super) mod watch;
