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

/// The batcher's command queue behind a lock, shared by request handlers and the driver task.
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
            // Ignore a full channel: the driver then already has a pending wake-up.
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

    /// Closes the queue when the driver stops, and refuses the commands that are still queued.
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
    /// When the command was queued.
    pub(super) queued_at: Instant,
    /// Delivers the result to the command's caller. `None` for an internal command, such as `Tick`, which has no
    /// caller.
    pub(super) result_sender: Option<ResultSender>,
    /// The command's slot in the queue, which is released when the command leaves the queue. `None` for an internal
    /// command.
    pub(super) _permit: Option<QueuePermit>,
    /// Whether another node forwarded the command to this node.
    pub(super) is_forwarded: bool,
}

impl QueuedCommand {
    pub(super) fn complete(self, ended: CommandResult) {
        if let Some(done) = self.result_sender {
            done.complete(ended);
        }
    }
}
