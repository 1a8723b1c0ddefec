//! The thread-safe entry to the batcher's queue, shared by request handlers and the driver task.
//!
//! Invariants:
//! 1. The driver is woken only when it has work to do, not for each command: most commands wait for a batch.
//! 2. Commands submitted after the driver has stopped are rejected.

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::queue::{Item, Queue};
use super::{Unanswered, Waiting};
use crate::peers::wire::NotProposed;

/// The shared queue.
#[derive(Debug)]
pub(super) struct Intake {
    shared: Mutex<Shared>,
}

#[derive(Debug)]
struct Shared {
    queue: Queue<Waiting>,
    /// When the sleeping driver will wake without being signalled.
    looks_at: Option<Instant>,
    is_closed: bool,
}

impl Intake {
    pub(super) fn new() -> Intake {
        Intake {
            shared: Mutex::new(Shared {
                queue: Queue::new(),
                looks_at: None,
                is_closed: false,
            }),
        }
    }

    /// Submits commands that arrived together.
    pub(super) fn push(
        &self,
        items: impl IntoIterator<Item = Item<Waiting>>,
        driver: &mpsc::Sender<()>,
    ) {
        let now = Instant::now();
        let mut shared = self.shared.lock();
        if shared.is_closed {
            drop(shared);
            return refuse(items, NotProposed::NotLeader);
        }
        for item in items {
            shared.queue.push(now, item);
        }
        // The driver's timer is coarse, so wake it for anything that is due now.
        let wakes_at = shared.looks_at.filter(|at| *at > now);
        let due_at = shared.queue.due_at(now);
        let is_due = wakes_at.is_none_or(|at| due_at.is_some_and(|due| due < at));
        drop(shared);
        if is_due {
            // A wake-up that is already pending is enough.
            driver.try_send(()).ok();
        }
    }

    /// Locks the queue for the driver, which blocks submissions.
    pub(super) fn queue(&self) -> MappedMutexGuard<'_, Queue<Waiting>> {
        MutexGuard::map(self.shared.lock(), |shared| &mut shared.queue)
    }

    /// Marks the driver as awake.
    pub(super) fn driver_wakes(&self) {
        self.shared.lock().looks_at = None;
    }

    /// Marks the driver as asleep until a time that is computed from the queue.
    pub(super) fn driver_sleeps(&self, until: impl FnOnce(&Queue<Waiting>) -> Instant) -> Instant {
        let mut shared = self.shared.lock();
        let until = until(&shared.queue);
        shared.looks_at = Some(until);
        until
    }

    /// The driver has ended.
    pub(super) fn close(&self) {
        let mut shared = self.shared.lock();
        shared.is_closed = true;
        let waiting = shared.queue.drain();
        drop(shared);
        refuse(waiting, NotProposed::NotLeader);
    }
}

/// Reports to the caller that the command was not proposed, and why.
pub(super) fn refuse(items: impl IntoIterator<Item = Item<Waiting>>, why: NotProposed) {
    for item in items {
        item.command.end(Err(Unanswered::NotProposed(why)));
    }
}
