//! Watches: streams of changes to clients, as server-sent events.
//!
//! 1. Events are sent in order, each once. A watch can resume after any event on any node, because events are read from the
//!    replicated state.
//! 2. A watch does not count as a request in flight: it has its own limits, and does not delay a shutdown.

pub(crate) mod feed;
mod page;
mod stream;

use std::sync::Arc;

use axum::body::Body;
use ipam_types::view::EventId;
use ipam_types::watch::EventFilter;

use self::page::WatchEventFilter;
use self::stream::Watcher;
use super::access::WatchAuth;
use super::server::Server;

/// The stream of matching events after a position, starting with a bookmark if `begins_now`. Watches with the same `identity` get
/// the same bytes. `None` if the limit of watches is reached.
pub(super) fn open_watch_stream(
    server: &Server,
    filter: EventFilter,
    identity: String,
    after: EventId,
    begins_now: bool,
    auth: WatchAuth,
) -> Option<Body> {
    let slot = server.event_feed().try_add_watcher(after)?;
    let scope = WatchEventFilter {
        filter,
        identity: Arc::from(identity),
    };
    let every = server.limits().bookmark_interval;
    let replica = server.replica().clone();
    let watcher = Watcher::new(replica, slot, scope, after, begins_now, every, auth);
    Some(Body::from_stream(futures::stream::unfold(
        watcher,
        |mut watcher| async {
            let bytes = watcher.next_chunk().await?;
            Some((Ok::<_, !>(bytes), watcher))
        },
    )))
}
