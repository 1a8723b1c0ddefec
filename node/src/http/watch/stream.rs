//! One watcher's response stream: tracks its position, and produces the next events when the client is ready for them.

use std::pin::Pin;
use std::time::Duration;

use api::problem::Problem;
use api::views::WatchEvent;
use bytes::Bytes;
use ipam_types::view::EventId;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep_until};

use super::feed::{EVENTS_PER_LOCK, NextEvents, WatchPermit};
use super::page::WatchEventFilter;
use crate::http::access::WatchAuth;
use crate::replica::Replica;

/// Size of the first page that a lagging watcher reads directly. Each further page doubles, up to [`EVENTS_PER_LOCK`], so a watch that
/// resumes far behind starts quickly, and costs little if it disconnects again.
const FIRST_CATCH_UP_PAGE_EVENTS: usize = 8;
/// An SSE comment, which keeps the connection alive.
const SSE_KEEPALIVE_COMMENT: &[u8] = b": nothing yet\n\n";

/// The state of one watcher's stream.
#[derive(Debug)]
pub(super) struct Watcher {
    replica: Replica,
    slot: WatchPermit,
    latest_event: watch::Receiver<EventId>,
    scope: WatchEventFilter,
    /// The position up to which all events have been sent.
    sent_up_to: EventId,
    /// How many events the watcher reads the next time that it reads the history directly.
    page_events: usize,
    /// When the next bookmark is due.
    bookmark_at: Instant,
    /// The bookmark timer. It may fire before `bookmark_at`, because it is not reset for each event.
    timer: Pin<Box<Sleep>>,
    bookmark_every: Duration,
    auth: WatchAuth,
    ended: bool,
}

impl Watcher {
    /// A watcher that starts after a position, with a bookmark if `begins_now`.
    pub(super) fn new(
        replica: Replica,
        slot: WatchPermit,
        scope: WatchEventFilter,
        sent_up_to: EventId,
        begins_now: bool,
        bookmark_every: Duration,
        auth: WatchAuth,
    ) -> Self {
        let now = Instant::now();
        let bookmark_at = if begins_now {
            now
        } else {
            now + bookmark_every
        };
        Self {
            replica,
            latest_event: slot.subscribe_latest_event(),
            slot,
            scope,
            sent_up_to,
            page_events: FIRST_CATCH_UP_PAGE_EVENTS,
            bookmark_at,
            timer: Box::pin(sleep_until(bookmark_at)),
            bookmark_every,
            auth,
            ended: false,
        }
    }

    /// The next bytes of the stream; `None` at its end.
    pub(super) async fn next_chunk(&mut self) -> Option<Bytes> {
        loop {
            // Mark the latest event as seen before reading, so that any later event wakes this watcher.
            self.latest_event.borrow_and_update();
            let ended = self.ended || self.slot.feed().shutdown_token().is_cancelled();
            let is_accepted = self.auth.is_valid(self.replica.applied());
            if ended || !is_accepted || self.replica.is_damaged() {
                return None;
            }
            let bytes = match self.slot.feed().events_after(self.sent_up_to, &self.scope) {
                NextEvents::Events(bytes, reached) => {
                    self.advance_to(reached);
                    bytes
                }
                NextEvents::Behind => {
                    self.slot.feed().throttle_history_read().await;
                    self.read_page_from_history()
                }
                NextEvents::UpToDate if Instant::now() >= self.bookmark_at => {
                    self.encode_bookmark()
                }
                NextEvents::UpToDate => {
                    self.wait_for_events_or_timer().await;
                    continue;
                }
            };
            // Check the credential again, since the bytes may come from a newer state than the last check saw.
            if !bytes.is_empty() && self.auth.is_valid(self.replica.applied()) {
                self.bookmark_at = Instant::now() + self.bookmark_every;
                return Some(bytes);
            }
        }
    }

    fn advance_to(&mut self, position: EventId) {
        self.sent_up_to = position;
        self.slot.set_position(position.revision);
    }

    /// Waits until there may be new events, or a bookmark is due.
    async fn wait_for_events_or_timer(&mut self) {
        if self.timer.is_elapsed() {
            self.timer.as_mut().reset(self.bookmark_at);
        }
        tokio::select! {
            _ = self.latest_event.changed() => self.slot.wait_for_staggered_wakeup().await,
            () = self.timer.as_mut() => {}
            () = self.slot.feed().shutdown_token().cancelled() => {}
            () = self.auth.wait_for_expiry() => {}
        }
    }

    /// Encodes a bookmark for the watcher's position. If that revision is only partly sent, or this node has not
    /// applied it yet, returns a keep-alive comment instead.
    fn encode_bookmark(&self) -> Bytes {
        let applied = self.replica.applied();
        let (applied, wall_ms) = applied.read(|state| (state.revision(), state.clock().wall_ms()));
        let revision = self.sent_up_to.revision;
        if revision > applied || self.sent_up_to != EventId::end_of(revision) {
            return Bytes::from_static(SSE_KEEPALIVE_COMMENT);
        }
        let mut bytes = Vec::new();
        WatchEvent::bookmark(revision, wall_ms).write(Some(self.sent_up_to), &mut bytes);
        bytes.into()
    }

    /// Reads and encodes a page of events directly from the history. If the history no longer has them, returns the
    /// `compacted` event that ends the stream.
    fn read_page_from_history(&mut self) -> Bytes {
        let (after, events) = (self.sent_up_to, self.page_events);
        self.page_events = EVENTS_PER_LOCK.min(events * 2);
        let (read, wall_ms) = self.replica.applied().read(|state| {
            let read = state.watch(after, &self.scope.filter, events);
            (read, state.clock().wall_ms())
        });
        match read {
            Ok(page) => {
                self.advance_to(page.reached);
                self.scope.encode(page.items.iter())
            }
            Err(compacted) => {
                self.ended = true;
                let problem = Problem::compacted(after.revision, compacted.oldest);
                let mut bytes = Vec::new();
                WatchEvent::compacted(after.revision, wall_ms, problem).write(None, &mut bytes);
                bytes.into()
            }
        }
    }
}
