//! The wrapper around openraft: nothing outside this directory uses its `Raft` type.
//!
//! Invariants:
//! 1. An entry passed to [`Consensus::propose`] is never proposed again: one that was appended and then truncated fails with the
//!    same error as one that was never appended.
//! 2. Leadership does not survive a restart: a former leader starts as a follower, and leads again only after an election with a
//!    higher term.
//! 3. Elections, snapshots and log purges happen only when the node triggers them.

mod election;
mod last_contact;
mod log;
mod members;
mod network;
mod read_index;
pub(crate) mod route;
mod start;
mod status;
mod step_down;
mod timers;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use openraft::Raft;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest};
use parking_lot::Mutex;
use raft_store::codec::{LogIdRecord, VoteRecord};
use raft_store::types::{Applied, LogId, Member, Payload, Snapshot, SnapshotMeta, TypeConfig};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::Instant;

use self::network::SnapshotsInFlight;
use self::step_down::{ElectionsEnabled, StepDownControl};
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
    /// Why, as a clause.
    pub(crate) reason: String,
}

impl RaftStopped {
    fn new(reason: &impl fmt::Display) -> RaftStopped {
        RaftStopped {
            reason: reason.to_string(),
        }
    }
}

/// The result of a proposal: what was applied, or `None` if that is unknown.
pub(crate) type ProposalOutcome = Option<Applied>;

/// Raft on this node.
#[derive(Clone)]
pub(crate) struct Consensus {
    raft: Raft<TypeConfig>,
    leadership: watch::Receiver<LeadershipStatus>,
    status: watch::Receiver<Arc<RaftStatus>>,
    timers: Timers,
    leader_contact_at: Arc<Mutex<Option<Instant>>>,
    may_campaign: ElectionsEnabled,
    step_down: StepDownControl,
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
    /// The current leader, which rarely changes and can be awaited.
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

    /// When the current leader was last heard from. On the leader itself: when a quorum was.
    pub(crate) fn last_leader_contact(&self) -> Option<Instant> {
        let status = self.status.borrow();
        if status.leadership.is_me {
            return status.quorum_contact_at;
        }
        *self.leader_contact_at.lock()
    }

    /// The last index of the oldest snapshot that this node is sending to another: that one needs the
    /// log from there on.
    pub(crate) fn oldest_snapshot_in_flight(&self) -> Option<u64> {
        self.snapshots_in_flight.oldest_snapshot_last_index()
    }

    /// Whether there is anything in the log, or a vote.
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
        let written = self
            .raft
            .client_write_ff(payload)
            .await
            .map_err(|error| RaftStopped::new(&error))?;
        Ok(async move {
            match written.await {
                Ok(Ok(response)) => Some(response.data),
                // openraft returns the same error whether the entry was refused or truncated later.
                Ok(Err(_)) | Err(_) => None,
            }
        })
    }

    /// Takes a leader's entries.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn handle_append_request(
        &self,
        append: AppendRequest,
    ) -> Result<AppendReply, RaftStopped> {
        // Recorded on arrival, since a slow local disk says nothing about the leader.
        if append.vote.committed && append.vote.term >= self.leadership.borrow().term {
            *self.leader_contact_at.lock() = Some(Instant::now());
        }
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
            AppendEntriesResponse::Success => AppendReply::Success,
            AppendEntriesResponse::PartialSuccess(last) => {
                AppendReply::Partial(last.map(Into::into))
            }
            AppendEntriesResponse::Conflict => AppendReply::Conflict,
            AppendEntriesResponse::HigherVote(vote) => AppendReply::HigherVote(vote.into()),
        })
    }

    /// The pre-vote: whether this node hears no leader, and its log is not longer than one that ends with `last`.
    pub(crate) fn would_grant_pre_vote(&self, last: Option<LogIdRecord>) -> bool {
        let lease = self.timers.election().1;
        let status = self.status();
        let hears_one = self
            .last_leader_contact()
            .is_some_and(|heard| heard.elapsed() < lease);
        !hears_one && last.map(LogId::from) >= status.last_log
    }

    /// Handles a candidate's vote request.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn handle_vote_request(
        &self,
        vote: PeerVoteRequest,
    ) -> Result<VoteReply, RaftStopped> {
        let request = VoteRequest {
            vote: vote.vote.into(),
            last_log_id: vote.last.map(Into::into),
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

    /// This node's vote, if it is newer than `vote`. Snapshots sent under `vote` are then refused.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn own_vote_if_newer_than(
        &self,
        vote: VoteRecord,
    ) -> Result<Option<VoteRecord>, RaftStopped> {
        let ours = self.current_vote().await?;
        Ok((raft_store::types::Vote::from(ours) > vote.into()).then_some(ours))
    }

    /// Installs a snapshot that the store has verified, and returns this node's vote.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn install_snapshot(
        &self,
        vote: VoteRecord,
        meta: SnapshotMeta,
        file: Box<raft_store::SnapshotFile>,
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

    /// Waits until Raft has processed all earlier requests.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn wait_for_queue_drain(&self) -> Result<(), RaftStopped> {
        self.raft
            .with_raft_state(|_| ())
            .await
            .map_err(|error| RaftStopped::new(&error))
    }

    /// Starts an election now.
    ///
    /// # Errors
    /// Raft has stopped.
    pub(crate) async fn start_election(&self) -> Result<(), RaftStopped> {
        self.raft
            .trigger()
            .elect()
            .await
            .map_err(|error| RaftStopped::new(&error))
    }

    /// Stops starting elections. A leader remains leader.
    pub(crate) fn disable_elections(&self) {
        self.may_campaign.set(false);
    }

    /// Stops sending heartbeats and starting elections, so that another node becomes leader.
    pub(crate) fn step_down(&self) {
        self.step_down.set_requested(true);
        self.may_campaign.set(false);
    }

    /// Undoes [`Consensus::step_down`].
    pub(crate) fn cancel_step_down(&self) {
        self.step_down.set_requested(false);
        self.may_campaign.set(true);
    }

    /// Ends Raft on this node.
    pub(crate) async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::error!(%error, "Raft did not shut down cleanly");
        }
    }
}
