//! Watches: what happens, told as it happens, as server-sent events.
//!
//! 1. Events are told in order, each once, and a watch can go on behind any of them on any node: they
//!    are read from the state, which all nodes share.
//! 2. A watch is no request in flight: its bounds are of its own, and it does not hold a stop up.

pub(super) mod feed;
mod page;
mod stream;

use std::convert::Infallible;
use std::sync::Arc;

use allocator::view::EventId;
use allocator::watch::EventFilter;
use axum::body::Body;

use self::page::EventScope;
use self::stream::Watcher;
use super::access::WatchAuth;
use super::server::Server;

/// The stream of what passes a filter behind a place; it begins with a bookmark where `begins_now`. Those of one `identity` are
/// told the same. `None` when there are as many watches as may be.
pub(super) fn stream(
    server: &Server,
    filter: EventFilter,
    identity: String,
    after: EventId,
    begins_now: bool,
    standing: WatchAuth,
) -> Option<Body> {
    let seat = server.feed().seat(after)?;
    let lens = EventScope {
        filter,
        identity: Arc::from(identity),
    };
    let every = server.limits().bookmark_interval;
    let replica = server.replica().clone();
    let watcher = Watcher::new(replica, seat, lens, after, begins_now, every, standing);
    Some(Body::from_stream(futures::stream::unfold(
        watcher,
        |mut watcher| async {
            let bytes = watcher.next().await?;
            Some((Ok::<_, Infallible>(bytes), watcher))
        },
    )))
}
