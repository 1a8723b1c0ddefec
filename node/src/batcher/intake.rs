//! The thread-safe entry to the batcher's queue, shared by request handlers and the driver task.
//!
//! Invariants:
//! 1. The driver is woken only when it has work to do, not for each command: most commands wait for a batch.
//! 2. Commands submitted after the driver has stopped are rejected.

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use raft_store::codec::EncodedCommand;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::ProposalError;
use super::capacity::QueuePermit;
use super::completion::{CommandResult, ResultSender};
use super::queue::{BatchQueue, BatchQueueItem};
use crate::peers::wire::NotProposed;

/// The shared queue.
#[derive(Debug)]
pub(super) struct SubmissionQueue {
    shared: Mutex<SubmissionQueueState>,
}

#[derive(Debug)]
struct SubmissionQueueState {
    queue: BatchQueue<QueuedCommand>,
    /// When the sleeping driver will wake without being signalled.
    wakes_at: Option<Instant>,
    is_closed: bool,
}

impl SubmissionQueue {
    pub(super) fn new() -> SubmissionQueue {
        SubmissionQueue {
            shared: Mutex::new(SubmissionQueueState {
                queue: BatchQueue::new(),
                wakes_at: None,
                is_closed: false,
            }),
        }
    }

    /// Submits commands that arrived together.
    pub(super) fn push(
        &self,
        items: impl IntoIterator<Item = BatchQueueItem<QueuedCommand>>,
        driver: &mpsc::Sender<()>,
    ) {
        let now = Instant::now();
        let mut shared = self.shared.lock();
        if shared.is_closed {
            drop(shared);
            return refuse_commands(items, NotProposed::NotLeader);
        }
        for item in items {
            shared.queue.push(now, item);
        }
        // The driver's timer is coarse, so wake it for anything that is due now.
        let wakes_at = shared.wakes_at.filter(|at| *at > now);
        let due_at = shared.queue.next_ready_or_expiry_time(now);
        let is_due = wakes_at.is_none_or(|at| due_at.is_some_and(|due| due < at));
        drop(shared);
        if is_due {
            // A wake-up that is already pending is enough.
            driver.try_send(()).ok();
        }
    }

    /// Locks the queue for the driver, which blocks submissions.
    pub(super) fn lock_queue(&self) -> MappedMutexGuard<'_, BatchQueue<QueuedCommand>> {
        MutexGuard::map(self.shared.lock(), |shared| &mut shared.queue)
    }

    /// Marks the driver as awake.
    pub(super) fn mark_driver_awake(&self) {
        self.shared.lock().wakes_at = None;
    }

    /// Marks the driver as asleep until a time that is computed from the queue.
    pub(super) fn mark_driver_asleep(
        &self,
        until: impl FnOnce(&BatchQueue<QueuedCommand>) -> Instant,
    ) -> Instant {
        let mut shared = self.shared.lock();
        let until = until(&shared.queue);
        shared.wakes_at = Some(until);
        until
    }

    /// The driver has ended.
    pub(super) fn close(&self) {
        let mut shared = self.shared.lock();
        shared.is_closed = true;
        let waiting = shared.queue.drain();
        drop(shared);
        refuse_commands(waiting, NotProposed::NotLeader);
    }
}

/// Reports to the caller that the command was not proposed, and why.
pub(super) fn refuse_commands(
    items: impl IntoIterator<Item = BatchQueueItem<QueuedCommand>>,
    reason: NotProposed,
) {
    for item in items {
        item.command
            .complete(Err(ProposalError::NotProposed(reason)));
    }
}

/// A queued command.
#[derive(Debug)]
pub(super) struct QueuedCommand {
    pub(super) command: EncodedCommand,
    /// When it was queued.
    pub(super) queued_at: Instant,
    /// `None` for an internal command.
    pub(super) result_sender: Option<ResultSender>,
    /// Its slot in the queue, released when it leaves. Internal commands take none.
    pub(super) _permit: Option<QueuePermit>,
    /// Whether another node forwarded it.
    pub(super) is_forwarded: bool,
}

impl QueuedCommand {
    pub(super) fn complete(self, ended: CommandResult) {
        if let Some(done) = self.result_sender {
            done.complete(ended);
        }
    }
}
