//! Proposes a command to the Raft log, retrying until there is a result or the deadline passes. Also runs dry runs.

use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use ipam_types::command::{Command, Envelope};
use raft_store::codec::{EncodeError, EncodedCommand};
use tokio::time::Instant;

use super::{ProposeError, Proposed, ReplicaInner};
use crate::batcher::{
    COMMAND_BYTES_MAX, CommandResponse, ProposalError, REPLY_GRACE_PER_HOP,
    call_error_to_proposal_error, forward_reply_to_result, remaining_ms,
    unexpected_reply_to_proposal_error, wait_until_applied,
};
use crate::consensus::route::LeaderRoute;
use crate::peers::PeerLink;
use crate::peers::wire::{DryRunRequest, NotProposed, Reply, Request};

/// The pause before retrying a command that was certainly not proposed.
const RETRY_DELAY: Duration = Duration::from_millis(20);

impl ReplicaInner {
    pub(super) async fn propose(
        &self,
        envelope: Envelope,
        deadline: Instant,
    ) -> Result<Proposed, ProposeError> {
        let command = self.encode_for_all_members(&envelope, deadline).await?;
        drop(envelope);
        let Ok(_guard) = self
            .lock_for_large_answer(self.needs_large_answer_lock(&command))
            .await
        else {
            return Err(ProposeError::TooBusy);
        };
        loop {
            self.refuse_if_stopping()?;
            match self.batcher.propose(command.clone(), deadline).await {
                Ok(answered) => return Ok(to_proposal_result(answered)),
                Err(ProposalError::OutcomeUnknown)
                    if planted(Bug::ForwardedTwice)
                        && !matches!(self.router.route(), LeaderRoute::Local(_)) =>
                {
                    let again = ProposalError::NotProposed(NotProposed::NotLeader);
                    self.wait_if_retryable(again, deadline).await?;
                }
                Err(reason) => self.wait_if_retryable(reason, deadline).await?,
            }
        }
    }

    pub(super) async fn dry_run(
        &self,
        envelope: Envelope,
        deadline: Instant,
    ) -> Result<Proposed, ProposeError> {
        self.encode_for_all_members(&envelope, deadline).await?;
        loop {
            self.refuse_if_stopping()?;
            let result = match self.router.route() {
                LeaderRoute::Local(_) => self.dry_run_as_leader(&envelope, deadline).await,
                LeaderRoute::Peer(leader, link) => {
                    let request = Request::DryRun(DryRunRequest {
                        envelope: envelope.clone(),
                        remaining_ms: remaining_ms(deadline, Instant::now()),
                    });
                    forward_dry_run(&link, &request, leader, deadline).await
                }
                LeaderRoute::NoLeader => Err(ProposalError::NotProposed(NotProposed::NotLeader)),
            };
            match result {
                Ok(answered) => return Ok(to_proposal_result(answered)),
                // A dry run changes nothing, so it can always be retried.
                Err(ProposalError::OutcomeUnknown) => {
                    self.wait_if_retryable(
                        ProposalError::NotProposed(NotProposed::NotLeader),
                        deadline,
                    )
                    .await?;
                }
                Err(reason) => self.wait_if_retryable(reason, deadline).await?,
            }
        }
    }

    /// Encodes the command for a log entry, in a format that every member can read.
    async fn encode_for_all_members(
        &self,
        envelope: &Envelope,
        deadline: Instant,
    ) -> Result<EncodedCommand, ProposeError> {
        match self.encode_for_active_version(envelope) {
            // Catch up with the leader before refusing the command for its state version. This node may lag, as after a
            // restart, and clients treat the refusal as final.
            Err(ProposeError::NotActive { .. }) => {
                let caught_up = self.await_read_barrier(super::Consistency::Linearizable, deadline);
                caught_up.await.map_err(|_| ProposeError::NoLeader)?;
                self.encode_for_active_version(envelope)
            }
            result => result,
        }
    }

    fn encode_for_active_version(
        &self,
        envelope: &Envelope,
    ) -> Result<EncodedCommand, ProposeError> {
        let active = self.applied.version();
        let command = encode_within_size_limit(envelope)?;
        let flags = matches!(envelope.command, Command::ActivateVersion { .. });
        if command.version() > active && !flags {
            return Err(ProposeError::NotActive {
                needed: command.version(),
                active,
            });
        }
        Ok(command)
    }

    /// Runs a dry run on this node, after confirming that it is the leader.
    pub(super) async fn dry_run_as_leader(
        &self,
        envelope: &Envelope,
        deadline: Instant,
    ) -> Result<CommandResponse, ProposalError> {
        let point = self
            .read_index
            .next_read_index(deadline)
            .await
            .ok_or(ProposalError::NotProposed(NotProposed::Late))?;
        if point.leader != self.local.node_id()
            || !self.wait_until_applied(point.index, deadline).await
        {
            return Err(ProposalError::NotProposed(NotProposed::NotLeader));
        }
        let answer = self.applied.dry_run(envelope);
        Ok(CommandResponse {
            answer,
            index: self.applied.at().index.unwrap_or(0),
            leader: self.local.node_id(),
        })
    }

    /// Waits until this node has applied the log entry at `index`. Returns false if the deadline passes first.
    pub(super) async fn wait_until_applied(&self, index: u64, deadline: Instant) -> bool {
        wait_until_applied(&self.applied, index, deadline).await
    }

    async fn wait_if_retryable(
        &self,
        reason: ProposalError,
        deadline: Instant,
    ) -> Result<(), ProposeError> {
        match reason {
            ProposalError::OutcomeUnknown => Err(ProposeError::OutcomeUnknown),
            ProposalError::NotProposed(NotProposed::TooBusy) => Err(ProposeError::TooBusy),
            ProposalError::NotProposed(NotProposed::TooLarge { size, limit }) => {
                Err(ProposeError::TooLarge { size, limit })
            }
            ProposalError::NotProposed(NotProposed::Late) => Err(ProposeError::NoLeader),
            ProposalError::NotProposed(NotProposed::NotLeader) => {
                if Instant::now() >= deadline {
                    return Err(ProposeError::NoLeader);
                }
                tokio::select! {
                    biased;
                    () = self.consensus.quorum_lost() => Err(ProposeError::NoLeader),
                    () = self.router.wait_for_leader_change(RETRY_DELAY, deadline) => Ok(()),
                }
            }
        }
    }

    fn refuse_if_stopping(&self) -> Result<(), ProposeError> {
        if self.stop.is_cancelled() {
            return Err(ProposeError::Stopping);
        }
        Ok(())
    }
}

/// Encodes a command, and fails with `TooLarge` if it exceeds `COMMAND_BYTES_MAX`.
fn encode_within_size_limit(envelope: &Envelope) -> Result<EncodedCommand, ProposeError> {
    let limit = COMMAND_BYTES_MAX as u64;
    match EncodedCommand::encode(envelope) {
        Ok(encoded) if encoded.size() <= COMMAND_BYTES_MAX => Ok(encoded),
        Ok(encoded) => Err(ProposeError::TooLarge {
            size: encoded.size() as u64,
            limit,
        }),
        Err(EncodeError::TooLarge { size, .. }) => Err(ProposeError::TooLarge {
            size: size as u64,
            limit,
        }),
        Err(error @ (EncodeError::Encoder(_) | EncodeError::Command(_))) => {
            tracing::error!(%error, "a command could not be encoded");
            Err(ProposeError::TooLarge { size: 0, limit })
        }
    }
}

async fn forward_dry_run(
    link: &PeerLink,
    request: &Request,
    leader: u64,
    deadline: Instant,
) -> Result<CommandResponse, ProposalError> {
    match link.call(request, deadline + REPLY_GRACE_PER_HOP).await {
        Ok(Reply::TriedOut(reply)) => forward_reply_to_result(reply, leader),
        Ok(reply) => Err(unexpected_reply_to_proposal_error(&reply)),
        Err(error) => Err(call_error_to_proposal_error(&error)),
    }
}

fn to_proposal_result(answered: CommandResponse) -> Proposed {
    Proposed {
        answer: answered.answer,
        index: answered.index,
        leader: answered.leader,
    }
}
