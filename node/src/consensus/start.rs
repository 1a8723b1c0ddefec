//! Starts openraft, with the tasks that run next to it.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::{Config, Raft, SnapshotPolicy};
use tokio::sync::Notify;

use super::disk_stall::DiskStallDetector;
use super::network::PeerNetworkFactory;
use super::quorum_loss::QuorumLossDetector;
use super::{Consensus, RaftStopped, Timers, status};
use crate::peers::PeerLinkRegistry;

/// openraft's timeout for installing a whole snapshot. The peer protocol has its own timeout for each chunk.
const SNAPSHOT_INSTALL_TIMEOUT: Duration = Duration::from_mins(10);

impl Consensus {
    /// Starts Raft on the current runtime. The caller must spawn the returned future, which publishes this node's
    /// status until Raft stops.
    ///
    /// # Errors
    /// Raft rejected the stored log.
    pub(crate) async fn start(
        node_id: u64,
        timers: Timers,
        allow_log_reversion: bool,
        peers: Arc<PeerLinkRegistry>,
        log: raft_store::LogStore,
        machine: raft_store::Machine,
        store: raft_store::StoreControl,
    ) -> Result<(Consensus, impl Future<Output = ()> + Send + 'static), RaftStopped> {
        let config = build_raft_config(timers, allow_log_reversion)?;
        let snapshots_in_flight = Arc::default();
        let disk = DiskStallDetector {
            syncs: log.sync_monitor(),
            timers,
        };
        let quorum = Arc::new(QuorumLossDetector {
            node_id,
            timers,
            peers: Arc::clone(&peers),
            status: OnceLock::new(),
            lost: Notify::new(),
        });
        let networks = PeerNetworkFactory {
            peers,
            timers,
            store,
            disk: disk.clone(),
            quorum: Arc::clone(&quorum),
            snapshots_in_flight: Arc::clone(&snapshots_in_flight),
        };
        let raft = Raft::new(node_id, Arc::new(config), networks, log, machine)
            .await
            .map_err(|error| RaftStopped::new(&error))?;
        let (publisher, leadership, status) = status::status_publisher(raft.metrics());
        quorum.status.get_or_init(|| status.clone());
        let consensus = Consensus {
            raft,
            leadership,
            status,
            quorum: Arc::clone(&quorum),
            snapshots_in_flight,
        };
        let tasks = async move {
            tokio::select! {
                biased;
                () = publisher => {}
                never = disk.warn_of_stalls() => match never {},
                never = quorum.announce_losses() => match never {},
            }
        };
        Ok((consensus, tasks))
    }
}

fn build_raft_config(timers: Timers, allow_log_reversion: bool) -> Result<Config, RaftStopped> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let (election_min, election_max) = timers.election();
    Config {
        cluster_name: "ipam".to_owned(),
        heartbeat_interval: millis(timers.heartbeat()),
        // Skip the heartbeat to a follower that has acknowledged an append within this interval. Heartbeats that
        // confirm a linearizable read are always sent.
        heartbeat_min_interval: Some(millis(timers.heartbeat() / 5)),
        election_timeout_min: millis(election_min),
        election_timeout_max: millis(election_max),
        install_snapshot_timeout: millis(SNAPSHOT_INSTALL_TIMEOUT),
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // Use pre-votes, so that a partitioned or briefly stalled node cannot raise the term and depose a healthy
        // leader.
        enable_pre_vote: Some(true),
        // Do not restore leadership after a restart, because that would be an election without a pre-vote.
        enable_leader_restore: Some(false),
        allow_log_reversion: Some(allow_log_reversion),
        ..Config::default()
    }
    .validate()
    .map_err(|error| RaftStopped::new(&error))
}
