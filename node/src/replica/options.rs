//! The options with which a replica is started.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::consensus::Timers;

/// The options with which a replica is started.
#[derive(Debug)]
pub struct ReplicaOptions {
    /// This node's id, above 0.
    pub node_id: u64,
    /// The data directory, and the settings of the store in it.
    pub store: raft_store::StoreOptions,
    /// Where this node listens for connections from peers.
    pub peer_listen: PeerListen,
    /// The initial members' peer addresses (`HOST:PORT`) by node id, including this node. They are used to form the
    /// cluster, and by a node that waits to be added. A node that lists only itself forms a cluster of one.
    pub cluster: BTreeMap<u64, String>,
    /// The URL under which clients reach this node, as other nodes show it.
    pub http_url: String,
    /// Raft's heartbeat interval and election timeouts.
    pub timers: Timers,
    /// Maximum number of commands that wait on this node to be proposed. Further commands are refused as too busy.
    pub queue_commands_max: usize,
    /// The runtime on which Raft and the peer connections run.
    pub placement: Placement,
    /// Whether a leader resends entries that a follower acknowledged and then lost, as after a rollback of its disk. Otherwise
    /// that loss fails a debug assertion of openraft, on which the simulation relies.
    pub allow_log_reversion: bool,
    /// Overrides the interval of the state checks, which is a minute.
    pub state_check_interval: Option<Duration>,
}

/// Where a replica listens for connections from peers.
#[derive(Debug)]
pub enum PeerListen {
    /// Bind this `HOST:PORT`.
    Address(String),
    /// Use this listener, which the caller has bound: tests bind port 0.
    Bound(std::net::TcpListener),
}

/// Where Raft, replication and the peers run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// Raft and the peer connections get their own runtime and thread, so that HTTP load cannot delay heartbeats.
    OwnThread,
    /// Raft and the peer connections run on the caller's runtime. The simulation uses this, because it has one runtime
    /// for everything.
    Caller,
}
