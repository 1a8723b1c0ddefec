//! One watcher's response stream: tracks its position, and produces the next events when the client is ready for them.

use std::pin::Pin;
use std::time::Duration;

use allocator::view::EventId;
use api::problem::Problem;
use api::views::WatchEvent;
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep_until};

use super::feed::{Next, READ_EVENTS, WatchPermit};
use super::page::EventScope;
use crate::http::access::WatchAuth;
use crate::replica::Replica;

/// Size of the first page that a lagging watcher reads directly. Each further page doubles, up to [`READ_EVENTS`], so a watch that
/// resumes far behind starts quickly, and costs little if it disconnects again.
const FIRST_READ_EVENTS: usize = 8;
/// A line that a reader of events passes over: the connection is alive.
const COMMENT: &[u8] = b": nothing yet\n\n";

/// The state of one watcher's stream.
#[derive(Debug)]
pub(super) struct Watcher {
    replica: Replica,
    seat: WatchPermit,
    reached: watch::Receiver<EventId>,
    lens: EventScope,
    /// Everything up to here has been sent.
    after: EventId,
    /// Events of the next page that it reads by itself.
    page_events: usize,
    /// When the next bookmark is due.
    bookmark_at: Instant,
    /// Fires at or before that time; it is not reset for each event.
    timer: Pin<Box<Sleep>>,
    bookmark_every: Duration,
    standing: WatchAuth,
    ended: bool,
}

impl Watcher {
    /// One that begins behind a place; with a bookmark where `begins_now`.
    pub(super) fn new(
        replica: Replica,
        seat: WatchPermit,
        lens: EventScope,
        after: EventId,
        begins_now: bool,
        bookmark_every: Duration,
        standing: WatchAuth,
    ) -> Self {
        let now = Instant::now();
        let bookmark_at = if begins_now {
            now
        } else {
            now + bookmark_every
        };
        Self {
            replica,
            reached: seat.reached(),
            seat,
            lens,
            after,
            page_events: FIRST_READ_EVENTS,
            bookmark_at,
            timer: Box::pin(sleep_until(bookmark_at)),
            bookmark_every,
            standing,
            ended: false,
        }
    }

    /// The next bytes of the stream; `None` at its end.
    pub(super) async fn next(&mut self) -> Option<Bytes> {
        loop {
            // What comes from here on wakes it.
            self.reached.borrow_and_update();
            let ended = self.ended || self.seat.feed().ended().is_cancelled();
            let is_let_in = self.standing.holds(self.replica.applied());
            if ended || !is_let_in || self.replica.is_damaged() {
                return None;
            }
            let bytes = match self.seat.feed().next(self.after, &self.lens) {
                Next::Told(bytes, reached) => {
                    self.reach(reached);
                    bytes
                }
                Next::Behind => self.read_behind(),
                Next::Head if Instant::now() >= self.bookmark_at => self.bookmark(),
                Next::Head => {
                    self.wait().await;
                    continue;
                }
            };
            // Check the credential again, since the bytes may be from a newer state than the one above.
            if !bytes.is_empty() && self.standing.holds(self.replica.applied()) {
                self.bookmark_at = Instant::now() + self.bookmark_every;
                return Some(bytes);
            }
        }
    }

    fn reach(&mut self, place: EventId) {
        self.after = place;
        self.seat.told(place.revision);
    }

    /// Waits until there may be new events, or a bookmark is due.
    async fn wait(&mut self) {
        if self.timer.is_elapsed() {
            self.timer.as_mut().reset(self.bookmark_at);
        }
        tokio::select! {
            _ = self.reached.changed() => self.seat.turn().await,
            () = self.timer.as_mut() => {}
            () = self.seat.feed().ended().cancelled() => {}
            () = self.standing.end() => {}
        }
    }

    /// A bookmark for a fully sent revision. There is none for a future or partly sent revision.
    fn bookmark(&self) -> Bytes {
        let applied = self.replica.applied();
        let (applied, wall_ms) = applied.read(|state| (state.revision(), state.clock().wall_ms()));
        let revision = self.after.revision;
        if revision > applied || self.after != EventId::end_of(revision) {
            return Bytes::from_static(COMMENT);
        }
        let mut bytes = Vec::new();
        WatchEvent::bookmark(revision, wall_ms).write(Some(self.after), &mut bytes);
        bytes.into()
    }

    /// Reads a page directly from the history, or the final `compacted` event if it is no longer retained.
    fn read_behind(&mut self) -> Bytes {
        let (after, events) = (self.after, self.page_events);
        self.page_events = READ_EVENTS.min(events * 2);
        let (read, wall_ms) = self.replica.applied().read(|state| {
            let read = state.watch(after, &self.lens.filter, events);
            (read, state.clock().wall_ms())
        });
        match read {
            Ok(page) => {
                self.reach(page.reached);
                self.lens.encode(page.items.iter())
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
