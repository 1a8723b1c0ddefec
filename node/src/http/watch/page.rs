//! A page of consecutive events, encoded once and shared by all watchers with the same filters.

use std::sync::Arc;

use api::problem::Viewer;
use api::views::WatchEvent;
use bytes::Bytes;
use ipam_types::view::EventId;
use ipam_types::watch::{EventFilter, WatchedEvent};
use parking_lot::Mutex;

use crate::http::page_size::page_memory_bytes;

/// The maximum number of encodings that one page of events caches, one for each filter. Beyond this number or the
/// cache's size limit, the page is encoded for each watcher.
const PAGE_ENCODINGS_CACHED_MAX: usize = 64;

/// Which events a watcher gets, and how they are shown.
#[derive(Debug, Clone)]
pub(super) struct WatchEventFilter {
    pub(super) filter: EventFilter,
    /// The key for cached encodings. It is equal for watchers that get the same bytes.
    pub(super) identity: Arc<str>,
}

/// All events between two positions.
#[derive(Debug)]
pub(super) struct EventFeedPage {
    after: EventId,
    last_event: EventId,
    events: Vec<WatchedEvent>,
    /// The maximum total size of the page's cached encodings.
    rendered_bytes_max: usize,
    rendered: Mutex<Vec<(Arc<str>, Bytes)>>,
}

impl WatchEventFilter {
    /// Encodes the events that pass the filter as server-sent events.
    pub(super) fn encode<'a>(&self, events: impl Iterator<Item = &'a WatchedEvent>) -> Bytes {
        let viewer = match &self.filter.tenant {
            Some(tenant) => Viewer::Tenant(tenant),
            None => Viewer::Admin,
        };
        let mut bytes = Vec::new();
        for event in events.filter(|event| self.filter.passes(event)) {
            WatchEvent::of(event, viewer).write(Some(event.id), &mut bytes);
        }
        bytes.into_boxed_slice().into()
    }
}

impl EventFeedPage {
    /// A page of the unfiltered events between two positions.
    pub(super) fn new(after: EventId, last_event: EventId, events: Vec<WatchedEvent>) -> Self {
        Self {
            after,
            last_event,
            rendered_bytes_max: 2 * page_memory_bytes(&events),
            events,
            rendered: Mutex::new(Vec::new()),
        }
    }

    /// The most memory that the page's events and their cached encodings take.
    pub(super) fn memory_bytes_max(&self) -> usize {
        self.rendered_bytes_max / 2 * 3
    }

    /// The position at which the page ends. Every event up to this position is in this page or an earlier one.
    pub(super) fn end_position(&self) -> EventId {
        self.last_event
    }

    /// The page's events after a position, encoded for one watcher; empty if none matches.
    pub(super) fn encode_events_after(&self, scope: &WatchEventFilter, after: EventId) -> Bytes {
        if after > self.after {
            let first = self.events.partition_point(|event| event.id <= after);
            return scope.encode(self.events.iter().skip(first));
        }
        let known = |rendered: &[(Arc<str>, Bytes)]| {
            let found = rendered
                .iter()
                .find(|(identity, _)| **identity == *scope.identity);
            found.map(|(_, bytes)| bytes.clone())
        };
        if let Some(bytes) = known(&self.rendered.lock()) {
            return bytes;
        }
        let bytes = scope.encode(self.events.iter());
        let mut rendered = self.rendered.lock();
        let cached: usize = rendered.iter().map(|(_, bytes)| bytes.len()).sum();
        let has_room = cached + bytes.len() <= self.rendered_bytes_max;
        if has_room && rendered.len() < PAGE_ENCODINGS_CACHED_MAX && known(&rendered).is_none() {
            rendered.push((Arc::clone(&scope.identity), bytes.clone()));
        }
        bytes
    }
}
