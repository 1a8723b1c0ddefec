//! The batcher: groups write commands into Raft log entries on the leader, and forwards them in groups from a follower.
//!
//! Invariants:
//! 1. A command is proposed at most once. If it was not proposed, its caller learns that and may resubmit it; otherwise the caller
//!    gets a result or "unknown". A forwarded command counts as proposed unless the leader says otherwise.
//! 2. A command past its deadline is never proposed.
//! 3. Each command has its own result, independent of the others in its batch.
//! 4. The first command of a cluster is the one that forms it; nothing is proposed before.
//! 5. A command forwarded by another node is proposed here or not at all: there is only one hop.

mod capacity;
mod completion;
mod driver;
mod expiries;
mod forward;
mod intake;
mod queue;
mod returning_clients;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raft_store::codec::EncodedCommand;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use self::capacity::{QueueCapacity, QueuePermit};
use self::completion::ResultSender;
use self::intake::{QueuedCommand, SubmissionQueue};
use self::queue::BatchQueueItem;
use crate::metrics::stages;
use crate::peers::wire::NotProposed;

pub(crate) use completion::{CommandResponse, ProposalError};
pub(crate) use driver::{BatcherDriver, BatcherDriverDependencies};
pub(crate) use forward::{
    call_error_to_proposal_error, forward_reply_to_result, remaining_ms,
    unexpected_reply_to_proposal_error, wait_until_applied,
};

/// Maximum bytes of an encoded command: 1.25 MiB.
pub(crate) const COMMAND_BYTES_MAX: usize = 1_280 << 10;

/// Maximum total size of queued commands: 64 MiB, which small commands never reach.
const QUEUED_COMMAND_BYTES_MAX: usize = 64 << 20;

/// How long to wait past a command's deadline for each network hop to the leader. The leader knows only at the deadline
/// whether it proposed the command, and that result has to travel back.
pub(crate) const REPLY_GRACE_PER_HOP: Duration = Duration::from_millis(100);

/// The handle through which commands are submitted.
#[derive(Debug, Clone)]
pub(crate) struct Batcher {
    intake: Arc<SubmissionQueue>,
    driver: mpsc::Sender<()>,
    capacity: QueueCapacity,
    paused: Arc<AtomicBool>,
}

impl Batcher {
    /// Creates a batcher that queues up to `waiting_max` commands, and its task.
    pub(crate) fn new(
        waiting_max: usize,
        parts: BatcherDriverDependencies,
    ) -> (Batcher, BatcherDriver) {
        let intake = Arc::new(SubmissionQueue::new());
        let (driver, woken) = mpsc::channel(1);
        let paused = Arc::new(AtomicBool::new(false));
        let batcher = Batcher {
            intake: Arc::clone(&intake),
            driver,
            capacity: QueueCapacity::new(waiting_max, QUEUED_COMMAND_BYTES_MAX),
            paused: Arc::clone(&paused),
        };
        (batcher, BatcherDriver::new(parts, intake, woken, paused))
    }

    /// Pauses or resumes proposing. While a leader is paused, commands stay queued until it resumes or another node
    /// becomes leader.
    pub(crate) fn set_paused(&self, paused: bool) {
        self.paused.store(paused, Ordering::Release);
    }

    /// Proposes a command, here or through the leader, and waits for the result. Dropping the future does not withdraw the command.
    pub(crate) async fn propose(
        &self,
        command: EncodedCommand,
        deadline: Instant,
    ) -> Result<CommandResponse, ProposalError> {
        let permit = self.validate_and_reserve(&command)?;
        let (done, ended) = ResultSender::channel();
        let item = new_queue_item(command, deadline, done, permit, false);
        self.intake.push([item], &self.driver);
        // Wait past the deadline for two hops at most: to the leader, and back.
        match timeout_at(deadline + REPLY_GRACE_PER_HOP * 2, ended).await {
            Ok(Ok(ended)) => ended,
            Ok(Err(_)) | Err(_) => Err(ProposalError::OutcomeUnknown),
        }
    }

    /// Proposes commands that another node forwarded, each with its deadline. Returns the results in order.
    pub(crate) async fn propose_forwarded(
        &self,
        proposals: impl ExactSizeIterator<Item = (EncodedCommand, Instant)>,
    ) -> Vec<Result<CommandResponse, ProposalError>> {
        let started = Instant::now();
        let mut last_deadline = started;
        let (parts, gathered) = ResultSender::group_channel(proposals.len());
        let mut items = Vec::with_capacity(parts.len());
        for ((command, deadline), done) in proposals.zip(parts) {
            last_deadline = last_deadline.max(deadline);
            match self.validate_and_reserve(&command) {
                Ok(permit) => items.push(new_queue_item(command, deadline, done, permit, true)),
                Err(reason) => done.complete(Err(reason)),
            }
        }
        if !items.is_empty() {
            self.intake.push(items, &self.driver);
        }
        let ended = gathered
            .wait_until(last_deadline + REPLY_GRACE_PER_HOP)
            .await;
        stages::record_forward_handling_time(started);
        ended
    }

    /// Reserves a slot in the queue, if the command is valid for a log entry.
    fn validate_and_reserve(&self, command: &EncodedCommand) -> Result<QueuePermit, ProposalError> {
        let not_proposed = |reason| Err(ProposalError::NotProposed(reason));
        if command.size() > COMMAND_BYTES_MAX {
            return not_proposed(NotProposed::TooLarge {
                size: command.size() as u64,
                limit: COMMAND_BYTES_MAX as u64,
            });
        }
        if !command.is_known() {
            // This binary does not know the command, which comes from another release. Reply `NotLeader`, so that the
            // sender retries: a leader of that release will accept the command.
            return not_proposed(NotProposed::NotLeader);
        }
        let permit = self.capacity.try_reserve(command.size());
        permit.map_or_else(|| not_proposed(NotProposed::TooBusy), Ok)
    }
}

fn new_queue_item(
    command: EncodedCommand,
    deadline: Instant,
    done: ResultSender,
    permit: QueuePermit,
    is_forwarded: bool,
) -> BatchQueueItem<QueuedCommand> {
    BatchQueueItem {
        bytes: command.size(),
        deadline,
        command: QueuedCommand {
            command,
            queued_at: Instant::now(),
            result_sender: Some(done),
            _permit: Some(permit),
            is_forwarded,
        },
    }
}
