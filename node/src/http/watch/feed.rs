//! The shared event buffer for watches: the newest events are read from the state once for all watchers.
//!
//! 1. The buffer is a contiguous window of events. A watcher that is behind it reads the event history directly, a page
//!    at a time and at its own pace, so nothing is buffered for a slow reader.
//! 2. Nothing is read while there are no watchers.
//! 3. A few watchers are notified at once. If there are many, they are notified in turn, each once per
//!    [`STAGGERED_NOTIFY_PERIOD`]: a notification costs the same for one event as for many, and no request should have
//!    to wait until all watchers are served.
//! 4. The buffer is charged to the response budget, and takes at most an eighth of it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use allocator::memory::PAGE_VIEW_BYTES;
use bytes::Bytes;
use ipam_types::view::EventId;
use ipam_types::watch::EventFilter;
use parking_lot::Mutex;
use raft_store::AppliedState;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::page::{EventFeedPage, WatchEventFilter};
use crate::http::budget::{BudgetAccount, MemoryCharge, ResponseMemoryBudget};
use crate::http::page_size::total_view_bytes;

/// The minimum time between two reads of the state.
const FEED_READ_INTERVAL_MIN: Duration = Duration::from_millis(4);
/// The period over which notifications are spread once there are `STAGGERED_WATCHERS_MIN` watchers. Each watcher is
/// then woken at most once per period.
const STAGGERED_NOTIFY_PERIOD: Duration = Duration::from_millis(45);
const STAGGERED_WATCHERS_MIN: usize = 64;
/// Maximum events read under one hold of the state's lock.
pub(crate) const EVENTS_PER_LOCK: usize = 128;
/// The number of events at which a page of the buffer of recent events is full.
const EVENTS_PER_PAGE: usize = 256;
/// The maximum number of pages in the buffer of recent events. A watcher that is further behind reads the history
/// itself.
const EVENT_WINDOW_PAGES_MAX: usize = 32;

/// The window of recent events, and the positions of the watchers.
#[derive(Debug)]
pub(crate) struct EventFeed {
    window: Mutex<RecentEventWindow>,
    /// The position of the newest event.
    latest_event: watch::Sender<EventId>,
    /// The number of watchers.
    count: watch::Sender<usize>,
    slots: Arc<Semaphore>,
    /// A single permit, which each stream that reads the history itself holds for one round of the scheduler.
    catch_up_permits: Arc<Semaphore>,
    positions: Mutex<WatcherPositions>,
    /// When the first period of staggered notifications began.
    started_at: Instant,
    /// Cancelled when the server shuts down, which ends all watch streams.
    shutdown: CancellationToken,
}

#[derive(Debug)]
struct RecentEventWindow {
    pages: VecDeque<Arc<EventFeedPage>>,
    /// The position after which the window's events begin.
    start: EventId,
    /// The position up to which the window has all events.
    end: EventId,
    charge: MemoryCharge,
    bytes_max: usize,
}

/// The position of each watcher.
#[derive(Debug, Default)]
struct WatcherPositions {
    next: u64,
    revisions: BTreeMap<u64, Arc<AtomicU64>>,
}

/// The result of asking the buffer of recent events for the events after a position.
#[derive(Debug)]
pub(super) enum NextEvents {
    /// The encoded events, and the position that they reach. The bytes are empty if no event matches the watcher's
    /// filter.
    Events(Bytes, EventId),
    /// The buffer has no events after the position yet.
    UpToDate,
    /// The position is before the buffer's window, so the watcher must read the history itself.
    Behind,
}

/// A slot for one watcher.
#[derive(Debug)]
pub(crate) struct WatchPermit {
    feed: Arc<EventFeed>,
    number: u64,
    revision: Arc<AtomicU64>,
    _permit: OwnedSemaphorePermit,
}

impl EventFeed {
    pub(in crate::http) fn new(watchers_max: usize, budget: &ResponseMemoryBudget) -> Arc<Self> {
        let nowhere = EventId::end_of(0);
        Arc::new(Self {
            window: Mutex::new(RecentEventWindow {
                pages: VecDeque::new(),
                start: nowhere,
                end: nowhere,
                charge: budget.empty_charge(BudgetAccount::Caches),
                bytes_max: budget.capacity() / 8,
            }),
            latest_event: watch::Sender::new(nowhere),
            count: watch::Sender::new(0),
            slots: Arc::new(Semaphore::new(watchers_max.min(Semaphore::MAX_PERMITS))),
            catch_up_permits: Arc::new(Semaphore::new(1)),
            positions: Mutex::default(),
            started_at: Instant::now(),
            shutdown: CancellationToken::new(),
        })
    }

    /// Closes all streams, and refuses new ones.
    pub(in crate::http) fn shutdown(&self) {
        self.shutdown.cancel();
    }

    pub(crate) fn shutdown_token(&self) -> &CancellationToken {
        &self.shutdown
    }

    /// The number of watchers, and by how many revisions the slowest is behind.
    pub(in crate::http) fn watcher_count_and_lag(&self, revision: u64) -> (usize, u64) {
        let positions = self.positions.lock();
        let position = positions.revisions.values();
        let last = position
            .map(|position| position.load(Ordering::Relaxed))
            .min();
        let lag = last.map_or(0, |last| revision.saturating_sub(last));
        (positions.revisions.len(), lag)
    }

    /// A slot for another watcher; `None` if all are taken.
    pub(crate) fn try_add_watcher(self: &Arc<Self>, after: EventId) -> Option<WatchPermit> {
        let permit = Arc::clone(&self.slots).try_acquire_owned().ok()?;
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

    /// Waits for a stream's turn to read the state directly. Only one such stream proceeds in each round of the
    /// scheduler, so that a claim does not wait for hundreds of streams at each of its await points.
    pub(crate) async fn throttle_history_read(&self) {
        let steps = Arc::clone(&self.catch_up_permits);
        // Hold the permit in a separate task. A stream is not polled while it waits for the response budget, and would
        // keep the permit meanwhile.
        let step = tokio::spawn(async move {
            let _guard = steps.acquire().await;
            tokio::task::yield_now().await;
        });
        step.await.ok();
    }

    /// The events after a position, filtered by `scope`.
    pub(super) fn events_after(&self, after: EventId, scope: &WatchEventFilter) -> NextEvents {
        let page = {
            let window = self.window.lock();
            if after >= window.end {
                return NextEvents::UpToDate;
            }
            if after < window.start {
                return NextEvents::Behind;
            }
            let first = window
                .pages
                .partition_point(|page| page.end_position() <= after);
            Arc::clone(&window.pages[first])
        };
        NextEvents::Events(page.encode_events_after(scope, after), page.end_position())
    }

    /// Reads new events from the state into the buffer while there are watchers. Runs in the background until it is
    /// dropped.
    pub(in crate::http) async fn run(&self, applied: &AppliedState) {
        let (mut changes, mut watchers) = (applied.watch(), self.count.subscribe());
        while watchers.wait_for(|count| *count > 0).await.is_ok() {
            self.reset_window(applied);
            loop {
                changes.borrow_and_update();
                self.read_new_events(applied).await;
                if *watchers.borrow_and_update() == 0 {
                    break;
                }
                sleep(FEED_READ_INTERVAL_MIN).await;
                tokio::select! {
                    Ok(()) = changes.changed() => {}
                    Ok(()) = watchers.changed() => {}
                    else => return,
                }
            }
            self.window.lock().clear();
        }
    }

    /// Restarts the window at the current end of the history.
    fn reset_window(&self, applied: &AppliedState) {
        let end = applied.read(allocator::State::events_end);
        {
            let mut window = self.window.lock();
            window.end = end;
            window.clear();
        }
        self.latest_event.send_replace(end);
    }

    /// Reads the new events.
    async fn read_new_events(&self, applied: &AppliedState) {
        let everything = EventFilter::default();
        let mut is_end = false;
        while !is_end {
            let after = self.window.lock().end;
            let (mut reached, mut events) = (after, Vec::new());
            while !is_end
                && events.len() < EVENTS_PER_PAGE
                && total_view_bytes(&events) < PAGE_VIEW_BYTES
            {
                let read = applied.read(|state| state.watch(reached, &everything, EVENTS_PER_LOCK));
                let Ok(read) = read else {
                    // Restart the window: this node has installed a snapshot whose history begins after the window's
                    // end.
                    return self.reset_window(applied);
                };
                (reached, is_end) = (read.reached, read.is_end);
                events.extend(read.items);
                tokio::task::yield_now().await;
            }
            if reached > after {
                let page = EventFeedPage::new(after, reached, events);
                self.window.lock().push_page_and_evict(page);
                self.latest_event.send_replace(reached);
            }
        }
    }
}

impl RecentEventWindow {
    fn clear(&mut self) {
        self.pages.clear();
        self.charge.force_resize(0);
        self.start = self.end;
    }

    fn push_page_and_evict(&mut self, page: EventFeedPage) {
        self.end = page.end_position();
        self.pages.push_back(Arc::new(page));
        let mut bytes: usize = self.pages.iter().map(|page| page.memory_bytes_max()).sum();
        while (self.pages.len() > EVENT_WINDOW_PAGES_MAX || bytes > self.bytes_max)
            && let Some(page) = self.pages.pop_front()
        {
            self.start = page.end_position();
            bytes -= page.memory_bytes_max();
        }
        self.charge.force_resize(bytes);
    }
}

impl WatchPermit {
    pub(crate) fn feed(&self) -> &EventFeed {
        &self.feed
    }

    /// Subscribes to the position of the newest event.
    pub(crate) fn subscribe_latest_event(&self) -> watch::Receiver<EventId> {
        self.feed.latest_event.subscribe()
    }

    /// Waits until it is this watcher's turn.
    pub(crate) async fn wait_for_staggered_wakeup(&self) {
        if *self.feed.count.borrow() < STAGGERED_WATCHERS_MIN {
            return;
        }
        let round = STAGGERED_NOTIFY_PERIOD.as_millis();
        let now = self.feed.started_at.elapsed().as_millis() % round;
        let own = u128::from(self.number) % round;
        let until = u64::try_from((own + round - now) % round).unwrap_or_default();
        sleep(Duration::from_millis(until)).await;
    }

    /// Records that the watcher has been sent all events up to `revision`.
    pub(crate) fn set_position(&self, revision: u64) {
        self.revision.store(revision, Ordering::Relaxed);
    }
}

impl Drop for WatchPermit {
    fn drop(&mut self) {
        self.feed.positions.lock().revisions.remove(&self.number);
        self.feed.count.send_modify(|count| *count -= 1);
    }
}
