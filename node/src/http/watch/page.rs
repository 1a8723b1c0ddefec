//! A page of consecutive events, encoded once and shared by all watchers with the same filters.

use std::sync::Arc;

use allocator::view::EventId;
use allocator::watch::{EventFilter, WatchedEvent};
use api::problem::Viewer;
use api::views::WatchEvent;
use bytes::Bytes;
use parking_lot::Mutex;

/// Maximum cached encodings of one page. Beyond that, it is encoded for each watcher.
const RENDERED_MAX: usize = 64;

/// Which events a watcher gets, and how they are shown.
#[derive(Debug, Clone)]
pub(super) struct EventScope {
    pub(super) filter: EventFilter,
    /// Equal for watchers that get the same bytes.
    pub(super) identity: Arc<str>,
}

/// All events between two positions.
#[derive(Debug)]
pub(super) struct Page {
    after: EventId,
    reached: EventId,
    events: Vec<WatchedEvent>,
    rendered: Mutex<Vec<(Arc<str>, Bytes)>>,
}

impl EventScope {
    /// Events as the bytes of the stream.
    pub(super) fn encode<'a>(&self, events: impl Iterator<Item = &'a WatchedEvent>) -> Bytes {
        let viewer = match &self.filter.tenant {
            Some(tenant) => Viewer::Tenant(tenant),
            None => Viewer::Admin,
        };
        let mut bytes = Vec::new();
        for event in events.filter(|event| self.filter.passes(event)) {
            WatchEvent::of(event, viewer).write(Some(event.id), &mut bytes);
        }
        bytes.into()
    }
}

impl Page {
    /// A page of the unfiltered events between two positions.
    pub(super) fn new(after: EventId, reached: EventId, events: Vec<WatchedEvent>) -> Self {
        Self {
            after,
            reached,
            events,
            rendered: Mutex::new(Vec::new()),
        }
    }

    /// All events up to here are in it or before it.
    pub(super) fn reached(&self) -> EventId {
        self.reached
    }

    /// The page's events after a position, encoded for one watcher; empty if none matches.
    pub(super) fn tell(&self, lens: &EventScope, after: EventId) -> Bytes {
        if after > self.after {
            let first = self.events.partition_point(|event| event.id <= after);
            return lens.encode(self.events.iter().skip(first));
        }
        let known = |rendered: &[(Arc<str>, Bytes)]| {
            let found = rendered
                .iter()
                .find(|(identity, _)| **identity == *lens.identity);
            found.map(|(_, bytes)| bytes.clone())
        };
        if let Some(bytes) = known(&self.rendered.lock()) {
            return bytes;
        }
        let bytes = lens.encode(self.events.iter());
        let mut rendered = self.rendered.lock();
        if rendered.len() < RENDERED_MAX && known(&rendered).is_none() {
            rendered.push((Arc::clone(&lens.identity), bytes.clone()));
        }
        bytes
    }
}
