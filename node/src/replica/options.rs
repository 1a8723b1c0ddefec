//! The options with which a replica is started.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::consensus::Timers;

/// The options with which a replica is started.
#[derive(Debug)]
pub struct ReplicaOptions {
    /// This node's id, above 0.
    pub node_id: u64,
    /// The data directory and how it is kept.
    pub store: raft_store::StoreOptions,
    /// Where peers connect to.
    pub peer_listen: PeerListen,
    /// Where the other members are: id to `HOST:PORT`, this node included. Read at formation, and
    /// by a node that waits to be added. A node that names only itself forms a cluster of one.
    pub cluster: BTreeMap<u64, String>,
    /// The URL under which clients reach this node, as other nodes show it.
    pub http_url: String,
    /// Heartbeats and elections.
    pub timers: Timers,
    /// Maximum commands that wait for the log on this node; one more is refused as too busy.
    pub queue_commands_max: usize,
    /// Where Raft and the peers run.
    pub placement: Placement,
    /// Whether a leader resends entries that a follower acknowledged and then lost, as after a rollback of its disk. Otherwise
    /// that loss fails a debug assertion of openraft, on which the simulation relies.
    pub allow_log_reversion: bool,
    /// Overrides the interval of the state checks, which is a minute.
    pub state_check_interval: Option<Duration>,
}

/// Where peers connect to.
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
    /// On a runtime and a thread of their own, so that HTTP load cannot delay heartbeats.
    OwnThread,
    /// On the caller's runtime: the simulation has one for everything.
    Caller,
}
