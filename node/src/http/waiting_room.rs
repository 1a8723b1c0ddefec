//! A bounded resource for connections whose clients have begun to send a request and may never finish it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::sleep;

/// Places that connections take in turn. A stalled connection keeps its places only while no other connection waits, so
/// stalled clients delay the others but cannot lock them out.
#[derive(Debug)]
pub(super) struct WaitingRoom {
    places: Arc<Semaphore>,
    places_total: usize,
    waiting: AtomicUsize,
    /// How long a connection keeps its places even if others wait.
    turn: Duration,
}

impl WaitingRoom {
    pub(super) fn new(places: usize, turn: Duration) -> Arc<Self> {
        Arc::new(Self {
            places: Arc::new(Semaphore::new(places.min(Semaphore::MAX_PERMITS))),
            places_total: places,
            waiting: AtomicUsize::new(0),
            turn,
        })
    }

    /// Whether as many connections wait as there are places.
    pub(super) fn is_crowded(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) >= self.places_total
    }

    /// Waits for `places` places, in the order of arrival.
    pub(super) async fn enter(self: Arc<Self>, places: u32) -> OwnedSemaphorePermit {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiter(&self.waiting);
        let entered = Arc::clone(&self.places).acquire_many_owned(places).await;
        entered.expect("the semaphore is never closed")
    }

    /// Returns when a connection that has just entered must make room for another.
    pub(super) async fn displaced(self: Arc<Self>) {
        sleep(self.turn).await;
        while self.waiting.load(Ordering::Relaxed) == 0 {
            sleep(self.turn).await;
        }
    }
}

/// Counts a connection as waiting until it enters or closes.
struct Waiter<'a>(&'a AtomicUsize);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
