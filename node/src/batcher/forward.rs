//! Forwards a follower's queued commands to the leader in one message, and distributes the results in its reply.

use std::sync::Arc;
use std::time::Duration;

use raft_store::AppliedState;
use tokio::time::{Instant, timeout_at};

use super::completion::{CommandResult, ResultSender};
use super::intake::QueuedCommand;
use super::queue::{BatchQueueItem, PIPELINE_DELAY};
use super::{CommandResponse, ProposalError, REPLY_GRACE_PER_HOP};
use crate::metrics::stages;
use crate::peers::wire::{ForwardReply, NotProposed, Proposal, Reply, Request};
use crate::peers::{CallError, PeerLink};

/// How long a follower that has the leader's reply waits to apply the commands itself, before it responds anyway.
const LOCAL_APPLY_TIMEOUT: Duration = Duration::from_millis(50);

/// How many messages of forwarded commands may be in flight without a delay between them. Further commands collect for
/// the next message, which avoids a wake-up per command.
const FORWARD_BURST_MAX: usize = 4;
/// Maximum number of messages of forwarded commands in flight. Beyond `FORWARD_BURST_MAX`, messages are sent
/// `PIPELINE_DELAY` apart, like a leader's entries to a distant quorum.
const FORWARDS_IN_FLIGHT_MAX: usize = 16;

/// Tracks the messages of forwarded commands that are in flight to the current leader. The count resets when the leader
/// changes, so that unanswered messages to the old leader do not block messages to the new leader.
#[derive(Debug, Default)]
pub(super) struct ForwardWindow {
    leader: u64,
    groups: usize,
    /// When the latest message was sent.
    last_sent_at: Option<Instant>,
    /// How often the leader has changed.
    leader_epoch: u64,
}

impl ForwardWindow {
    /// Records the current leader.
    pub(super) fn set_leader(&mut self, leader: u64) {
        if self.leader != leader {
            *self = Self {
                leader,
                groups: 0,
                last_sent_at: None,
                leader_epoch: self.leader_epoch + 1,
            };
        }
    }

    /// When another message may be sent; `None` if the maximum is in flight.
    pub(super) fn next_send_at(&self, now: Instant) -> Option<Instant> {
        match self.groups {
            0..FORWARD_BURST_MAX => Some(now),
            FORWARD_BURST_MAX..FORWARDS_IN_FLIGHT_MAX => {
                Some(self.last_sent_at.map_or(now, |at| at + PIPELINE_DELAY))
            }
            _ => None,
        }
    }

    /// Whether another message may be sent now.
    pub(super) fn can_send(&self, now: Instant) -> bool {
        self.next_send_at(now).is_some_and(|at| at <= now)
    }

    /// Records a sent message. Returns the current leader epoch, to pass to [`Self::record_reply`] when the message
    /// completes.
    pub(super) fn record_send(&mut self, now: Instant) -> u64 {
        self.groups += 1;
        self.last_sent_at = Some(now);
        self.leader_epoch
    }

    /// Records that a message has completed, with or without a reply.
    pub(super) fn record_reply(&mut self, leader_epoch: u64) {
        if self.leader_epoch == leader_epoch {
            self.groups -= 1;
        }
    }
}

/// Commands in one message to the leader.
pub(super) struct ForwardedBatch {
    leader: u64,
    link: PeerLink,
    request: Request,
    result_senders: Vec<Option<ResultSender>>,
    last_deadline: Instant,
}

impl ForwardedBatch {
    pub(super) fn new(
        leader: u64,
        link: PeerLink,
        batch: Vec<BatchQueueItem<QueuedCommand>>,
    ) -> ForwardedBatch {
        let now = Instant::now();
        let mut last_deadline = now;
        let mut proposals = Vec::with_capacity(batch.len());
        let mut result_senders = Vec::with_capacity(batch.len());
        let waits = stages::follower_queue_wait_histogram();
        for item in batch {
            waits.record(now - item.command.queued_at);
            last_deadline = last_deadline.max(item.deadline);
            proposals.push(Proposal {
                command: item.command.command,
                remaining_ms: remaining_ms(item.deadline, now),
            });
            result_senders.push(item.command.result_sender);
        }
        ForwardedBatch {
            leader,
            link,
            request: Request::Propose(proposals),
            result_senders,
            last_deadline,
        }
    }

    /// Sends the commands, and completes each with the leader's result once this node has applied it.
    pub(super) async fn send(self, applied: Arc<AppliedState>) {
        let started = Instant::now();
        let called = self
            .link
            .call(&self.request, self.last_deadline + REPLY_GRACE_PER_HOP);
        let called = called.await;
        let answered = stages::record_forward_round_trip(started);
        let ended = forwarded_results_from_reply(called, self.leader, self.result_senders.len());
        let last = ended.iter().flatten().map(|answered| answered.index).max();
        if let Some(last) = last {
            wait_until_applied(&applied, last, answered + LOCAL_APPLY_TIMEOUT).await;
            stages::record_forward_apply_wait(answered);
        }
        for (done, ended) in self.result_senders.into_iter().zip(ended) {
            if let Some(done) = done {
                done.complete(ended);
            }
        }
    }
}

/// Waits until this node has applied the log entry at `index`. Returns false if the deadline passes first.
pub(crate) async fn wait_until_applied(
    applied: &AppliedState,
    index: u64,
    deadline: Instant,
) -> bool {
    let mut applied = applied.watch();
    let reached = applied.wait_for(|at| at.index >= Some(index));
    matches!(timeout_at(deadline, reached).await, Ok(Ok(_)))
}

/// The milliseconds left until `deadline`. Nodes send deadlines in this form, because they share no clock.
pub(crate) fn remaining_ms(deadline: Instant, now: Instant) -> u32 {
    u32::try_from(deadline.saturating_duration_since(now).as_millis()).unwrap_or(u32::MAX)
}

/// The result of each of `count` commands in the leader's reply.
fn forwarded_results_from_reply(
    reply: Result<Reply, CallError>,
    leader: u64,
    count: usize,
) -> Vec<CommandResult> {
    let of_all = match reply {
        Ok(Reply::Proposed(replies)) if replies.len() == count => {
            let ended = replies
                .into_iter()
                .map(|reply| forward_reply_to_result(reply, leader));
            return ended.collect();
        }
        Ok(reply) => unexpected_reply_to_proposal_error(&reply),
        Err(error) => call_error_to_proposal_error(&error),
    };
    vec![Err(of_all); count]
}

/// Converts the leader's result for one command.
pub(crate) fn forward_reply_to_result(
    reply: ForwardReply,
    leader: u64,
) -> Result<CommandResponse, ProposalError> {
    match reply {
        ForwardReply::Answered { answer, index } => Ok(CommandResponse {
            answer,
            index,
            leader,
        }),
        ForwardReply::NotProposed(reason) => Err(ProposalError::NotProposed(reason)),
        ForwardReply::OutcomeUnknown => Err(ProposalError::OutcomeUnknown),
    }
}

/// The result of a command when the reply is of an unexpected type.
pub(crate) fn unexpected_reply_to_proposal_error(reply: &Reply) -> ProposalError {
    match reply {
        // A node replies `Unable` when it is stopping. It has not processed the command, so the caller may retry.
        Reply::Unable { .. } => ProposalError::NotProposed(NotProposed::NotLeader),
        _ => ProposalError::OutcomeUnknown,
    }
}

/// The result of a command whose call got no reply.
pub(crate) fn call_error_to_proposal_error(error: &CallError) -> ProposalError {
    match error {
        CallError::NoReply(_) => ProposalError::OutcomeUnknown,
        CallError::Congested => ProposalError::NotProposed(NotProposed::TooBusy),
        CallError::NotSent(_) | CallError::Refused(_) => {
            ProposalError::NotProposed(NotProposed::NotLeader)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends as many messages as are allowed at once, and returns a token for each.
    fn fill_forward_window(forwards: &mut ForwardWindow, now: Instant) -> Vec<u64> {
        let mut turns = Vec::new();
        while forwards.can_send(now) {
            turns.push(forwards.record_send(now));
        }
        turns
    }

    #[test]
    fn unanswered_forwards_to_old_leader_do_not_block_new_leader() {
        let now = Instant::now();
        let mut forwards = ForwardWindow::default();
        forwards.set_leader(1);
        let before = fill_forward_window(&mut forwards, now);
        assert_eq!(before.len(), FORWARD_BURST_MAX);
        forwards.set_leader(1);
        assert!(!forwards.can_send(now), "the same one still owes them");
        forwards.set_leader(2);
        let after = fill_forward_window(&mut forwards, now);
        assert_eq!(after.len(), FORWARD_BURST_MAX);
        for leader_epoch in before {
            forwards.record_reply(leader_epoch);
        }
        assert!(!forwards.can_send(now), "late replies of the one before");
        forwards.record_reply(after[0]);
        assert!(forwards.can_send(now));
    }

    #[test]
    fn forwards_are_paced_while_the_leader_is_slow_to_reply() {
        let now = Instant::now();
        let mut forwards = ForwardWindow::default();
        forwards.set_leader(1);
        let mut went = Vec::new();
        for millisecond in 0..100 {
            let at = now + Duration::from_millis(millisecond);
            let turns = fill_forward_window(&mut forwards, at);
            went.extend(turns.iter().map(|_| millisecond));
        }
        assert_eq!(went.len(), FORWARDS_IN_FLIGHT_MAX);
        assert_eq!(went[..6], [0, 0, 0, 0, 3, 6]);
        assert_eq!(forwards.next_send_at(now), None);
    }
}
