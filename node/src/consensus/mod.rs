//! The wrapper around openraft: nothing outside this directory uses its `Raft` type.
//!
//! Invariants:
//! 1. An entry passed to [`Consensus::propose`] is reported as not appended only if that is certain. Otherwise it is never proposed
//!    again.
//! 2. Leadership does not survive a restart: a former leader starts as a follower, and leads again only after an election with a
//!    higher term. It may have replicated entries that its own disk lost, and the replicated clock restarts with the process.
//! 3. Snapshots and log purges happen only when the node triggers them.
//! 4. No read and no write relies on a lease for its safety. Leases only prevent needless elections.
//! 5. A leader with a stalled disk, or one that cannot reach a quorum, sends no appends, so that the others can elect a new one.

mod append_window;
mod disk_stall;
mod members;
mod network;
mod quorum_loss;
mod read_index;
pub(crate) mod route;
mod start;
mod status;
mod timers;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use openraft::Raft;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest};
use raft_store::codec::{LogIdRecord, VoteRecord};
use raft_store::types::{
    Applied, LogId, Member, Payload, Snapshot, SnapshotMeta, TypeConfig, Vote,
};
use raft_store::{Machine, SnapshotFile};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::Instant;

use self::network::SnapshotsInFlight;
use self::quorum_loss::QuorumLossDetector;
use crate::metrics::stages;
use crate::peers::wire::{AppendReply, AppendRequest, PeerVoteRequest, VoteReply};

pub(crate) use self::members::MembershipChangeError;
pub(crate) use self::read_index::ReadIndexError;
pub(crate) use self::status::{LeadershipStatus, Members, RaftStatus};
pub use self::timers::Timers;

/// Raft on this node has stopped, and why.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("Raft has stopped: {reason}")]
pub(crate) struct RaftStopped {
    /// Why Raft stopped, as a clause that follows "Raft has stopped:".
    pub(crate) reason: String,
}

impl RaftStopped {
    fn new(reason: &impl fmt::Display) -> RaftStopped {
        RaftStopped {
            reason: reason.to_string(),
        }
    }
}

/// Why a proposal has no result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProposalFailure {
    /// The entry never entered the log, because this node does not lead a quorum.
    NotAppended,
    /// The entry may or may not be committed.
    OutcomeUnknown,
}

/// The result of a proposal.
pub(crate) type ProposalOutcome = Result<Applied, ProposalFailure>;

/// The handle to this node's openraft instance.
#[derive(Clone)]
pub(crate) struct Consensus {
    raft: Raft<TypeConfig, Machine>,
    leadership: watch::Receiver<LeadershipStatus>,
    status: watch::Receiver<Arc<RaftStatus>>,
    quorum: Arc<QuorumLossDetector>,
    snapshots_in_flight: Arc<SnapshotsInFlight>,
}

impl fmt::Debug for Consensus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consensus")
            .field("leadership", &*self.leadership.borrow())
            .finish_non_exhaustive()
    }
}

impl Consensus {
    /// A receiver for changes of the leader and term, which are rare.
    pub(crate) fn leadership_watch(&self) -> watch::Receiver<LeadershipStatus> {
        self.leadership.clone()
    }

    /// This node's current Raft status, which changes constantly.
    pub(crate) fn status(&self) -> Arc<RaftStatus> {
        Arc::clone(&self.status.borrow())
    }

    /// A receiver for changes of this node's Raft status.
    pub(crate) fn status_watch(&self) -> watch::Receiver<Arc<RaftStatus>> {
        self.status.clone()
    }

    /// Resolves when this node is cut off from the quorum or its leader. Requests should then fail, so that clients try another node.
    pub(crate) async fn quorum_lost(&self) {
        self.quorum.lost.notified().await;
    }

    /// The last log index of the oldest snapshot that this node is sending to a peer; `None` if it is sending none. The
    /// peer will need the log from that index on.
    pub(crate) fn oldest_snapshot_in_flight(&self) -> Option<u64> {
        self.snapshots_in_flight.oldest_snapshot_last_index()
    }

    /// Whether this node has any Raft log entry or has voted.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn is_initialized(&self) -> Result<bool, RaftStopped> {
        self.raft
            .is_initialized()
            .await
            .map_err(|error| RaftStopped::new(&error))
    }

    /// Writes the first membership of a new cluster into an empty log, and starts an election.
    ///
    /// # Errors
    /// The log is not empty, or Raft has stopped.
    pub(crate) async fn initialize_cluster(
        &self,
        members: BTreeMap<u64, Member>,
    ) -> Result<(), RaftStopped> {
        self.raft
            .initialize(members)
            .await
            .map_err(|error| RaftStopped::new(&error))
    }

    /// Proposes an entry. The returned future resolves when it is applied or its outcome becomes unknowable; it may never resolve.
    ///
    /// # Errors
    /// Raft has stopped, and the entry was not proposed.
    pub(crate) async fn propose(
        &self,
        payload: Payload,
    ) -> Result<impl Future<Output = ProposalOutcome> + Send + 'static, RaftStopped> {
        let (responder, written) = ProgressResponder::complete_only();
        self.raft
            .client_write_ff(payload, Some(responder))
            .await
            .map_err(|error| RaftStopped::new(&error))?;
        let quorum = Arc::clone(&self.quorum);
        Ok(async move {
            let written = tokio::select! {
                biased;
                written = written => written,
                () = quorum.lost.notified() => return Err(ProposalFailure::OutcomeUnknown),
            };
            match written {
                Ok(Ok(response)) => Ok(response.data),
                // `ForwardToLeader` proves that the entry was never appended: for an entry that was appended and later
                // dropped, openraft returns `LogEntryDiscarded`.
                Ok(Err(ClientWriteError::ForwardToLeader(_))) => Err(ProposalFailure::NotAppended),
                Ok(Err(_)) | Err(_) => Err(ProposalFailure::OutcomeUnknown),
            }
        })
    }

    /// Passes a leader's append request to Raft, and returns this node's reply.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn handle_append_request(
        &self,
        append: AppendRequest,
    ) -> Result<AppendReply, RaftStopped> {
        let begun = (!append.entries.is_empty()).then(Instant::now);
        let request = AppendEntriesRequest {
            vote: append.vote.into(),
            prev_log_id: append.previous.map(Into::into),
            entries: append.entries.into_iter().map(Into::into).collect(),
            leader_commit: append.committed.map(Into::into),
        };
        let response = self
            .raft
            .append_entries(request)
            .await
            .map_err(|error| RaftStopped::new(&error))?;
        begun.inspect(|begun| stages::record_append_duration(*begun));
        Ok(match response {
            Ok(_) => AppendReply::Success,
            Err(AppendError::Conflict { .. }) => AppendReply::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendReply::HigherVote(vote.into()),
        })
    }

    /// Answers a pre-vote request without changing any state. Returns true if this node hears no leader, and its log is
    /// not ahead of the candidate's log, which ends with `last`.
    pub(crate) async fn would_grant_pre_vote(&self, last: Option<LogIdRecord>) -> bool {
        // The pre-vote message carries no term, so pass the highest term, which openraft never rejects as outdated. A
        // candidate that is behind learns the current term from the real vote.
        let request = VoteRequest::new(Vote::new(u64::MAX, 0), last.map(LogId::from));
        let response = self.raft.pre_vote(request).await;
        response.is_ok_and(|response| response.vote_granted)
    }

    /// Handles a candidate's vote request.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn handle_vote_request(
        &self,
        vote: PeerVoteRequest,
    ) -> Result<VoteReply, RaftStopped> {
        // If this node is the leader, mark the request as a leadership transfer, so that openraft may grant the vote
        // despite the leader lease. The candidate won a pre-vote or was asked to take over, and its higher term deposes
        // this leader anyway.
        let leadership = self.leadership.borrow().clone();
        let own_vote = Vote::new_committed(leadership.term, *self.raft.node_id());
        let request = VoteRequest {
            vote: vote.vote.into(),
            last_log_id: vote.last.map(Into::into),
            leadership_transfer_from: leadership.is_me.then_some(own_vote),
        };
        let response = self
            .raft
            .vote(request)
            .await
            .map_err(|error| RaftStopped::new(&error))?;
        Ok(VoteReply {
            vote: response.vote.into(),
            granted: response.vote_granted,
            last: response.last_log_id.map(LogIdRecord::from),
        })
    }

    /// Returns this node's Raft vote if it is newer than `vote`, in which case a snapshot sent under `vote` is refused.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn own_vote_if_newer_than(
        &self,
        vote: VoteRecord,
    ) -> Result<Option<VoteRecord>, RaftStopped> {
        let ours = self.current_vote().await?;
        Ok((Vote::from(ours) > vote.into()).then_some(ours))
    }

    /// Installs a snapshot that the store has verified, and returns this node's vote.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn install_snapshot(
        &self,
        vote: VoteRecord,
        meta: SnapshotMeta,
        file: SnapshotFile,
    ) -> Result<VoteRecord, RaftStopped> {
        let snapshot = Snapshot {
            meta,
            snapshot: file,
        };
        let response = self
            .raft
            .install_full_snapshot(vote.into(), snapshot)
            .await
            .map_err(|error| RaftStopped::new(&error))?;
        Ok(response.vote.into())
    }

    /// Triggers a snapshot build, unless one is running.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn trigger_snapshot_build(&self) -> Result<(), RaftStopped> {
        self.raft
            .trigger()
            .snapshot()
            .await
            .map_err(|error| RaftStopped::new(&error))
    }

    /// Triggers a log purge up to and including an index that a snapshot covers.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn trigger_log_purge(&self, index: u64) -> Result<(), RaftStopped> {
        self.raft
            .trigger()
            .purge_log(index)
            .await
            .map_err(|error| RaftStopped::new(&error))
    }

    /// Starts an election now, without a pre-vote.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn start_election(&self) -> Result<(), RaftStopped> {
        self.raft
            .trigger()
            .elect(false)
            .await
            .map_err(|error| RaftStopped::new(&error))
    }

    /// Stops starting elections. A leader remains leader.
    pub(crate) fn disable_elections(&self) {
        self.raft.runtime_config().elect(false);
    }

    /// Stops sending heartbeats and starting elections, so that another node becomes leader.
    pub(crate) fn step_down(&self) {
        self.raft.runtime_config().heartbeat(false);
        self.raft.runtime_config().elect(false);
    }

    /// Undoes [`Consensus::step_down`].
    pub(crate) fn cancel_step_down(&self) {
        self.raft.runtime_config().heartbeat(true);
        self.raft.runtime_config().elect(true);
    }

    /// Ends Raft on this node.
    pub(crate) async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(%error, "Raft did not shut down cleanly");
        }
    }
}
