//! The shared event buffer for watches: the newest events are read from the state once for all watchers.
//!
//! 1. The buffer is a contiguous window of events. A watcher that is behind it reads the event history directly, a page at a time
//!    and at its own pace, so nothing is buffered for a slow reader.
//! 2. Nothing is read while there are no watchers.
//! 3. A few watchers are notified at once. Many are notified in turn, each once per [`ROUND`]: a notification costs the same for
//!    one event as for many, and no request should wait for all of them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use allocator::view::EventId;
use allocator::watch::EventFilter;
use bytes::Bytes;
use parking_lot::Mutex;
use raft_store::AppliedState;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::page::{EventScope, Page};

/// Least time between two looks at the state.
const STEP: Duration = Duration::from_millis(4);
/// How long a round lasts, and from how many watchers on there are any.
const ROUND: Duration = Duration::from_millis(45);
const MANY: usize = 64;
/// Maximum events read under one hold of the state's lock.
pub(crate) const READ_EVENTS: usize = 128;
/// Events from which on a page of the window is full.
const PAGE_EVENTS: usize = 256;
/// Pages in the window: what a watcher may lie behind without reading by itself.
const PAGES_MAX: usize = 32;

/// The window of recent events, and the positions of the watchers.
#[derive(Debug)]
pub(crate) struct Feed {
    window: Mutex<Window>,
    /// There is something new up to here.
    reached: watch::Sender<EventId>,
    /// How many watch.
    count: watch::Sender<usize>,
    seats: Arc<Semaphore>,
    positions: Mutex<Positions>,
    /// When the first round began.
    began: Instant,
    /// All streams are to end.
    end: CancellationToken,
}

#[derive(Debug)]
struct Window {
    pages: VecDeque<Arc<Page>>,
    /// The window has all events after this position …
    start: EventId,
    /// … up to this one.
    end: EventId,
}

/// How far each watcher has come.
#[derive(Debug, Default)]
struct Positions {
    next: u64,
    revisions: BTreeMap<u64, Arc<AtomicU64>>,
}

/// The events after a position.
#[derive(Debug)]
pub(super) enum Next {
    /// Encoded events up to a position; empty if none matches the watcher's filter.
    Told(Bytes, EventId),
    /// Nothing is known yet.
    Head,
    /// The position is before the window.
    Behind,
}

/// A slot for one watcher.
#[derive(Debug)]
pub(crate) struct WatchPermit {
    feed: Arc<Feed>,
    number: u64,
    revision: Arc<AtomicU64>,
    _permit: OwnedSemaphorePermit,
}

impl Feed {
    pub(in crate::http) fn new(watchers_max: usize) -> Arc<Self> {
        let nowhere = EventId::end_of(0);
        Arc::new(Self {
            window: Mutex::new(Window {
                pages: VecDeque::new(),
                start: nowhere,
                end: nowhere,
            }),
            reached: watch::Sender::new(nowhere),
            count: watch::Sender::new(0),
            seats: Arc::new(Semaphore::new(watchers_max.min(Semaphore::MAX_PERMITS))),
            positions: Mutex::default(),
            began: Instant::now(),
            end: CancellationToken::new(),
        })
    }

    /// Ends all streams, and lets none begin.
    pub(in crate::http) fn end(&self) {
        self.end.cancel();
    }

    pub(crate) fn ended(&self) -> &CancellationToken {
        &self.end
    }

    /// The number of watchers, and by how many revisions the slowest is behind.
    pub(in crate::http) fn lag(&self, revision: u64) -> (usize, u64) {
        let positions = self.positions.lock();
        let told = positions.revisions.values();
        let last = told.map(|told| told.load(Ordering::Relaxed)).min();
        let lag = last.map_or(0, |last| revision.saturating_sub(last));
        (positions.revisions.len(), lag)
    }

    /// A slot for another watcher; `None` if all are taken.
    pub(crate) fn seat(self: &Arc<Self>, after: EventId) -> Option<WatchPermit> {
        let permit = Arc::clone(&self.seats).try_acquire_owned().ok()?;
        let revision = Arc::new(AtomicU64::new(after.revision));
        let number = {
            let mut positions = self.positions.lock();
            positions.next += 1;
            let number = positions.next;
            positions.revisions.insert(number, Arc::clone(&revision));
            number
        };
        self.count.send_modify(|count| *count += 1);
        Some(WatchPermit {
            feed: Arc::clone(self),
            number,
            revision,
            _permit: permit,
        })
    }

    /// The events after a position, filtered by `lens`.
    pub(super) fn next(&self, after: EventId, lens: &EventScope) -> Next {
        let page = {
            let window = self.window.lock();
            if after >= window.end {
                return Next::Head;
            }
            if after < window.start {
                return Next::Behind;
            }
            let first = window.pages.partition_point(|page| page.reached() <= after);
            Arc::clone(&window.pages[first])
        };
        Next::Told(page.tell(lens, after), page.reached())
    }

    /// Follows the state for as long as it is polled.
    pub(in crate::http) async fn run(&self, applied: &AppliedState) {
        let (mut changes, mut watchers) = (applied.watch(), self.count.subscribe());
        while watchers.wait_for(|count| *count > 0).await.is_ok() {
            self.restart(applied);
            loop {
                changes.borrow_and_update();
                self.follow(applied).await;
                if *watchers.borrow_and_update() == 0 {
                    break;
                }
                sleep(STEP).await;
                tokio::select! {
                    Ok(()) = changes.changed() => {}
                    Ok(()) = watchers.changed() => {}
                    else => return,
                }
            }
            self.window.lock().empty();
        }
    }

    /// Restarts the window at the current end of the history.
    fn restart(&self, applied: &AppliedState) {
        let end = applied.read(allocator::State::events_end);
        {
            let mut window = self.window.lock();
            window.end = end;
            window.empty();
        }
        self.reached.send_replace(end);
    }

    /// Reads what is new.
    async fn follow(&self, applied: &AppliedState) {
        let everything = EventFilter::default();
        let mut is_end = false;
        while !is_end {
            let after = self.window.lock().end;
            let (mut reached, mut events) = (after, Vec::new());
            while !is_end && events.len() < PAGE_EVENTS {
                let read = applied.read(|state| state.watch(reached, &everything, READ_EVENTS));
                let Ok(read) = read else {
                    // A snapshot was installed whose events begin later.
                    return self.restart(applied);
                };
                (reached, is_end) = (read.reached, read.is_end);
                events.extend(read.items);
                tokio::task::yield_now().await;
            }
            if reached > after {
                let page = Page::new(after, reached, events);
                self.window.lock().extend(page);
                self.reached.send_replace(reached);
            }
        }
    }
}

impl Window {
    fn empty(&mut self) {
        self.pages.clear();
        self.start = self.end;
    }

    fn extend(&mut self, page: Page) {
        self.end = page.reached();
        self.pages.push_back(Arc::new(page));
        if self.pages.len() > PAGES_MAX
            && let Some(page) = self.pages.pop_front()
        {
            self.start = page.reached();
        }
    }
}

impl WatchPermit {
    pub(crate) fn feed(&self) -> &Feed {
        &self.feed
    }

    /// Tells when there is something new.
    pub(crate) fn reached(&self) -> watch::Receiver<EventId> {
        self.feed.reached.subscribe()
    }

    /// Waits until it is this watcher's turn.
    pub(crate) async fn turn(&self) {
        if *self.feed.count.borrow() < MANY {
            return;
        }
        let round = ROUND.as_millis();
        let now = self.feed.began.elapsed().as_millis() % round;
        let own = u128::from(self.number) % round;
        let until = u64::try_from((own + round - now) % round).unwrap_or_default();
        sleep(Duration::from_millis(until)).await;
    }

    /// Records that the watcher has been sent everything up to that revision.
    pub(crate) fn told(&self, revision: u64) {
        self.revision.store(revision, Ordering::Relaxed);
    }
}

impl Drop for WatchPermit {
    fn drop(&mut self) {
        self.feed.positions.lock().revisions.remove(&self.number);
        self.feed.count.send_modify(|count| *count -= 1);
    }
}
