//! Completion handles, which deliver a command's result to its waiting caller, singly or as part of a forwarded group.
//!
//! Invariant: each command is completed once. A handle that is dropped without a result reports an unknown outcome.

use std::sync::Arc;

use ipam_types::answer::Answer;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::peers::wire::NotProposed;

/// The result of one command.
pub(super) type CommandResult = Result<CommandResponse, ProposalError>;

/// The sending side of a command's result.
#[derive(Debug)]
pub(super) struct ResultSender(Option<ResultRecipient>);

#[derive(Debug)]
enum ResultRecipient {
    Single(oneshot::Sender<CommandResult>),
    GroupMember(Arc<SharedResults>, usize),
}

impl ResultSender {
    /// A completion handle for one command, and its receiver.
    pub(super) fn channel() -> (ResultSender, oneshot::Receiver<CommandResult>) {
        let (done, ended) = oneshot::channel();
        (ResultSender(Some(ResultRecipient::Single(done))), ended)
    }

    /// Completion handles for `count` commands, and one receiver for all results.
    pub(super) fn group_channel(count: usize) -> (Vec<ResultSender>, ResultsReceiver) {
        let (all, complete) = oneshot::channel();
        let results = Arc::new(SharedResults(Mutex::new(PartialResults {
            results: vec![Err(ProposalError::OutcomeUnknown); count],
            pending_count: count,
            on_complete: Some(all),
        })));
        let part = |position| {
            ResultSender(Some(ResultRecipient::GroupMember(
                Arc::clone(&results),
                position,
            )))
        };
        let parts = (0..count).map(part).collect();
        (parts, ResultsReceiver { results, complete })
    }

    /// Delivers the command's result to the caller that waits for it.
    pub(super) fn complete(mut self, ended: CommandResult) {
        self.deliver(ended);
    }

    fn deliver(&mut self, ended: CommandResult) {
        match self.0.take() {
            // Ignore a failed send: the caller may have been cancelled.
            Some(ResultRecipient::Single(done)) => drop(done.send(ended)),
            Some(ResultRecipient::GroupMember(results, position)) => {
                results.store_result_at(position, ended);
            }
            None => {}
        }
    }
}

impl Drop for ResultSender {
    fn drop(&mut self) {
        self.deliver(Err(ProposalError::OutcomeUnknown));
    }
}

#[derive(Debug)]
struct SharedResults(Mutex<PartialResults>);

#[derive(Debug)]
struct PartialResults {
    results: Vec<CommandResult>,
    pending_count: usize,
    on_complete: Option<oneshot::Sender<()>>,
}

impl SharedResults {
    fn store_result_at(&self, position: usize, ended: CommandResult) {
        let mut ends = self.0.lock();
        // The slot is gone if the caller's deadline has passed, because `wait_until` has then taken the results.
        if let Some(slot) = ends.results.get_mut(position) {
            *slot = ended;
        }
        ends.pending_count -= 1;
        if ends.pending_count == 0
            && let Some(all) = ends.on_complete.take()
        {
            // Ignore a failed send: the caller may have been cancelled.
            all.send(()).ok();
        }
    }
}

/// Waits for the results of several commands.
#[derive(Debug)]
pub(super) struct ResultsReceiver {
    results: Arc<SharedResults>,
    complete: oneshot::Receiver<()>,
}

impl ResultsReceiver {
    /// All results, in order. A command that is not complete by the deadline has an unknown outcome.
    pub(super) async fn wait_until(self, deadline: Instant) -> Vec<CommandResult> {
        // Return the results so far, whether all commands completed or the deadline passed.
        drop(timeout_at(deadline, self.complete).await);
        std::mem::take(&mut self.results.0.lock().results)
    }
}

/// The result of an applied command, with the log entry and the leader that carried the command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CommandResponse {
    /// The state machine's result.
    pub(crate) answer: Answer,
    /// The Raft log index of the entry that contains the command.
    pub(crate) index: u64,
    /// The ID of the leader that proposed the command.
    pub(crate) leader: u64,
}

/// Why a command has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProposalError {
    /// The command was not proposed to Raft, and will not be.
    NotProposed(NotProposed),
    /// The command may have been proposed to Raft, and its result is unknown.
    OutcomeUnknown,
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::peers::wire::NotProposed;

    const TOO_BUSY_RESULT: CommandResult = Err(ProposalError::NotProposed(NotProposed::TooBusy));
    const TOO_LATE_TO_PROPOSE: CommandResult = Err(ProposalError::NotProposed(NotProposed::Late));
    const OUTCOME_UNKNOWN_RESULT: CommandResult = Err(ProposalError::OutcomeUnknown);

    #[tokio::test(start_paused = true)]
    async fn results_keep_the_order_of_their_commands() {
        let (mut parts, gathered) = ResultSender::group_channel(3);
        let (last, first) = (parts.pop().unwrap(), parts.remove(0));
        last.complete(TOO_LATE_TO_PROPOSE);
        first.complete(TOO_BUSY_RESULT);
        drop(parts);
        let started = Instant::now();
        let ended = gathered.wait_until(started + Duration::from_secs(1)).await;
        assert_eq!(
            ended,
            [TOO_BUSY_RESULT, OUTCOME_UNKNOWN_RESULT, TOO_LATE_TO_PROPOSE],
            "the one in the middle was lost"
        );
        assert_eq!(started.elapsed(), Duration::ZERO, "all have ended");
    }

    #[tokio::test(start_paused = true)]
    async fn result_after_the_deadline_is_outcome_unknown() {
        let (mut parts, gathered) = ResultSender::group_channel(2);
        parts.remove(0).complete(TOO_BUSY_RESULT);
        let started = Instant::now();
        let wait = Duration::from_secs(1);
        assert_eq!(
            gathered.wait_until(started + wait).await,
            [TOO_BUSY_RESULT, OUTCOME_UNKNOWN_RESULT]
        );
        assert_eq!(started.elapsed(), wait);
        parts.remove(0).complete(TOO_LATE_TO_PROPOSE);
    }

    #[tokio::test]
    async fn dropped_completion_reports_outcome_unknown() {
        let (done, ended) = ResultSender::channel();
        drop(done);
        assert_eq!(ended.await, Ok(OUTCOME_UNKNOWN_RESULT));
        let (done, ended) = ResultSender::channel();
        done.complete(TOO_LATE_TO_PROPOSE);
        assert_eq!(ended.await, Ok(TOO_LATE_TO_PROPOSE));
    }
}
