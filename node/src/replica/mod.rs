//! The replica: this node's copy of the Raft-replicated state, with the interface for proposing commands and reading.
//!
//! Invariants:
//! 1. A command that was proposed to the log is never proposed again, by any node. If its result is not known, the outcome is
//!    reported as unknown.
//! 2. A linearizable read sees every write that any node acknowledged before the read began.
//! 3. Raft, replication and peer connections run on a runtime that HTTP load cannot delay for long. Work done for a request runs on
//!    the request's runtime.
//! 4. Every wait has a deadline, which the caller sets.

pub(crate) mod active_tenants;
mod addresses;
mod backup_times;
mod damage;
mod dedicated_runtime;
mod divergence;
mod error;
mod freshness;
mod gauges;
mod health;
mod lost_claims;
mod maintenance;
mod member_change;
mod memory;
mod memory_report;
mod observer;
mod options;
mod propose;
mod read;
mod read_index_batch;
mod rebuild;
mod rebuild_stage;
mod reports;
mod second_cluster;
mod service;
mod shutdown;
mod shutdown_lock;
mod start;
mod state_check;
mod status;
mod stopping_nodes;
mod transfer_leadership;
mod upgrade;
mod wall_time;

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ipam_types::command::Envelope;
use parking_lot::Mutex;
use raft_store::{AppliedState, StoreControl, StoreFailure, StoreTasks};
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

pub(crate) use crate::peers::NOT_PEER_PORT;
pub(crate) use crate::peers::wire::Rebuilding;
pub(crate) use wall_time::time_ahead_warning;

pub use crate::consensus::Timers;
pub use crate::peers::wire::MemberChange;
pub use error::{FatalError, MemberError, ProposeError, ReadError, StartError, UpgradeError};
pub use options::{PeerListen, Placement, ReplicaOptions};
pub use status::{
    ClusterStatus, Consistency, Health, MemberRole, MemberStatus, Proposed, ReadStamp,
    ReplicaPosition,
};

use self::active_tenants::ClusterRequesterActivity;
use self::backup_times::BackupTracker;
use self::damage::StateCheckResult;
use self::dedicated_runtime::DedicatedRuntime;
use self::freshness::FreshnessTracker;
use self::memory_report::LastMemoryCheck;
use self::read_index_batch::ReadIndexBatcher;
use self::rebuild_stage::StateRebuildProgress;
use self::reports::PeerReports;
use self::second_cluster::SecondClusterMark;
use self::stopping_nodes::ShutdownLock;
use crate::batcher::Batcher;
use crate::clock::LogClock;
use crate::consensus::Consensus;
use crate::consensus::route::LeaderRouter;
use crate::formation::{FormationState, LocalNode};
use crate::members::MembershipLock;
use crate::peers::PeerLinkRegistry;

/// A handle on this node's replica; cheap to clone. Dropping the last one aborts the replica's tasks; use [`Replica::stop`] for a
/// graceful shutdown.
#[derive(Clone, Debug)]
pub struct Replica {
    inner: Arc<ReplicaInner>,
    _ends_tasks: Arc<DropGuard>,
}

/// The state shared by the handles and the tasks.
struct ReplicaInner {
    local: Arc<LocalNode>,
    applied: Arc<AppliedState>,
    failure: watch::Receiver<Option<StoreFailure>>,
    crashed: watch::Receiver<Option<String>>,
    consensus: Consensus,
    router: Arc<LeaderRouter>,
    peers: Arc<PeerLinkRegistry>,
    batcher: Batcher,
    read_index: ReadIndexBatcher,
    freshness: FreshnessTracker,
    clock: Arc<LogClock>,
    reports: PeerReports,
    backups: Arc<BackupTracker>,
    shutdown_lock: ShutdownLock,
    active_tenants: Arc<ClusterRequesterActivity>,
    check: StateCheckResult,
    rebuild: StateRebuildProgress,
    second_cluster_mark: SecondClusterMark,
    memory: LastMemoryCheck,
    members: Arc<MembershipLock>,
    /// A fair lock that keeps appends in their order while they wait for the apply backlog.
    append_queue: tokio::sync::Mutex<()>,
    formation_state: watch::Receiver<FormationState>,
    started: Instant,
    /// Cancelling this token ends all of the replica's tasks.
    stop: CancellationToken,
    /// Cancelled when this node is about to stop and must give up leadership. Also cancelled with `stop`.
    resign_requested: CancellationToken,
    /// Set once leadership has been given up.
    resigned: OnceCell<()>,
    tasks: TaskTracker,
    runtime: Handle,
    /// The runtime for requests, separate from Raft's.
    request_runtime: Handle,
    /// Slots for the dry runs that peers request.
    dry_runs: Arc<Semaphore>,
    own_runtime: Mutex<Option<DedicatedRuntime>>,
    store: Mutex<Option<StoreKeepAlive>>,
}

/// Keeps the store running until dropped.
struct StoreKeepAlive {
    control: StoreControl,
    tasks: StoreTasks,
}

impl fmt::Debug for ReplicaInner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplicaInner")
            .field("node", &self.local.node_id())
            .finish_non_exhaustive()
    }
}

impl Replica {
    /// Waits until this node's storage, Raft or an essential task fails, and returns the failure. The process then
    /// exits with code 1. Never returns on a node that was asked to stop.
    pub async fn fatal(&self) -> FatalError {
        let mut failure = self.inner.failure.clone();
        let mut crashed = self.inner.crashed.clone();
        let mut leadership = self.inner.consensus.leadership_watch();
        loop {
            if self.inner.resign_requested.is_cancelled() {
                return std::future::pending().await;
            }
            if let Some(failure) = &*failure.borrow_and_update() {
                return FatalError::Storage(failure.to_string());
            }
            if let Some(reason) = leadership.borrow_and_update().stopped.clone() {
                return FatalError::Raft(reason);
            }
            if let Some(reason) = crashed.borrow_and_update().clone() {
                return FatalError::Bug(reason);
            }
            tokio::select! {
                biased;
                Ok(()) = failure.changed() => {}
                Ok(()) = crashed.changed() => {}
                Ok(()) = leadership.changed() => {}
                else => return std::future::pending().await,
            }
        }
    }

    /// Proposes a command, through the leader if necessary, and waits for its result. A follower also waits up to 50 ms
    /// until it has applied the command itself.
    ///
    /// # Errors
    /// Only after [`ProposeError::OutcomeUnknown`] may the command still be applied.
    pub async fn propose(
        &self,
        envelope: Envelope,
        deadline: Duration,
    ) -> Result<Proposed, ProposeError> {
        self.inner
            .propose(envelope, Instant::now() + deadline)
            .await
    }

    /// Returns the result that a command would get now, without changing anything.
    ///
    /// # Errors
    /// No leader within the deadline, or a command that is too large.
    pub async fn dry_run(
        &self,
        envelope: Envelope,
        deadline: Duration,
    ) -> Result<Proposed, ProposeError> {
        self.inner
            .dry_run(envelope, Instant::now() + deadline)
            .await
    }

    /// Waits until the local state is fresh enough. Then read it with [`Replica::applied`].
    ///
    /// # Errors
    /// The state did not become fresh enough within the deadline.
    pub async fn read_ready(
        &self,
        consistency: Consistency,
        deadline: Duration,
    ) -> Result<ReadStamp, ReadError> {
        self.inner
            .await_read_barrier(consistency, Instant::now() + deadline)
            .await
    }

    /// The applied state.
    pub fn applied(&self) -> &AppliedState {
        &self.inner.applied
    }

    /// The store, unless the replica has stopped.
    pub(crate) fn store(&self) -> Option<StoreControl> {
        Some(self.inner.store.lock().as_ref()?.control.clone())
    }

    /// When the cluster was last backed up.
    pub(crate) fn backups(&self) -> &Arc<BackupTracker> {
        &self.inner.backups
    }

    /// The cluster as this node sees it.
    pub fn status(&self) -> ClusterStatus {
        self.inner.status()
    }

    /// This node's Raft position: the cheap part of [`Replica::status`].
    pub fn position(&self) -> ReplicaPosition {
        let status = self.inner.consensus.status();
        ReplicaPosition {
            vote: status.vote,
            leader: status.leadership.leader,
            last_log_index: status.last_log_index.unwrap_or(0),
        }
    }

    /// This node's liveness, readiness and warnings.
    pub fn health(&self) -> Health {
        self.inner.health()
    }

    /// Changes the membership: adds a learner (after asking it for its data directory's id), promotes a learner (waiting until the
    /// deadline for it to catch up), or removes a member, even one whose directory is lost. A change that is already in effect
    /// succeeds. If the leader is lost, the change is retried on the next one until the deadline.
    ///
    /// # Errors
    /// Nothing was changed, except perhaps after [`MemberError::OutcomeUnknown`].
    pub async fn member_change(
        &self,
        change: MemberChange,
        deadline: Duration,
    ) -> Result<(), MemberError> {
        self.inner
            .change_membership(change, Instant::now() + deadline)
            .await
    }

    /// Returns the cluster's status with the members that `change` would result in. Changes nothing.
    ///
    /// # Errors
    /// The same errors as the real change would have.
    pub async fn member_dry_run(
        &self,
        change: MemberChange,
        deadline: Duration,
    ) -> Result<ClusterStatus, MemberError> {
        self.inner
            .dry_run_member_change(change, Instant::now() + deadline)
            .await
    }

    /// Activates the newest state version that this binary supports, unless it is active. Returns the previously active version.
    ///
    /// # Errors
    /// A member does not support it, or does not respond. Nothing was activated, except perhaps after
    /// [`UpgradeError::OutcomeUnknown`].
    pub async fn upgrade(&self, dry_run: bool, deadline: Duration) -> Result<u32, UpgradeError> {
        self.inner
            .upgrade_state_version(dry_run, Instant::now() + deadline)
            .await
    }

    /// Starts rebuilding a member's state from another node's, and returns the progress. Call it again until the rebuild has ended.
    ///
    /// # Errors
    /// There is no such member, or it does not answer.
    pub(crate) async fn start_or_poll_rebuild(
        &self,
        node: u64,
        dry_run: bool,
        deadline: Duration,
    ) -> Result<Rebuilding, MemberError> {
        let deadline = Instant::now() + deadline;
        self.inner
            .start_or_poll_rebuild(node, dry_run, deadline)
            .await
    }

    /// Transfers leadership to the voter `node`. Returns once this node sees that voter as the leader.
    ///
    /// # Errors
    /// `node` is not a voter, or has not taken over. After [`MemberError::OutcomeUnknown`], another node may lead for a
    /// moment.
    pub async fn lead(
        &self,
        node: u64,
        dry_run: bool,
        deadline: Duration,
    ) -> Result<(), MemberError> {
        self.inner
            .transfer_leadership_to(node, dry_run, Instant::now() + deadline)
            .await
    }

    /// The active tenants and tokens on all nodes.
    pub(crate) fn requester_activity(&self) -> Arc<ClusterRequesterActivity> {
        Arc::clone(&self.inner.active_tenants)
    }

    /// Whether this node's state is damaged and must not be served; [`Replica::health`] says why.
    pub fn is_damaged(&self) -> bool {
        self.inner.check.is_damaged()
    }

    /// Whether this node has stopped because it formed a second cluster. It then also counts as damaged.
    pub(crate) fn is_second_cluster(&self) -> bool {
        self.inner.check.is_second_cluster()
    }

    /// Waits, for at most `longest`, until this node can stop without breaking the quorum. The node keeps serving
    /// meanwhile.
    pub async fn await_shutdown_lock(&self, longest: Duration) {
        self.inner.await_shutdown_lock(longest).await;
    }

    /// Transfers leadership if this node has it. Commands wait meanwhile and go to the next leader, so none fails. This node then
    /// serves only as a follower. Call this before draining the HTTP server.
    pub async fn retire(&self) {
        self.inner.resign_leadership().await;
    }

    /// Stops the replica: transfers leadership if necessary, then stops Raft, the peer connections and the store.
    pub async fn stop(&self) {
        self.inner.stop().await;
    }
}
