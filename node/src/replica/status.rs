//! The types in which a replica reports its health and its view of the cluster.

use ipam_types::answer::Answer;

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposed {
    /// The state machine's result.
    pub answer: Answer,
    /// The log index of the command's entry. For a dry run, the index of the last applied entry.
    pub index: u64,
    /// The id of the leader that proposed the command.
    pub leader: u64,
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Reads this node's own state, which may lag behind the leader's.
    Local {
        /// If set, the read waits until the local state has reached this revision.
        min_revision: Option<u64>,
        /// If set, the read is refused when the local state may be older than this.
        max_staleness_ms: Option<u64>,
    },
    /// Includes every write that any node acknowledged before the read began.
    Linearizable,
}

/// A node's Raft position, cheap enough to poll often.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaPosition {
    /// The node's Raft vote: the term, and the id of the node for which it voted.
    pub vote: (u64, u64),
    /// The id of the leader, which may be this node; `None` if no leader is known.
    pub leader: Option<u64>,
    /// The index of the last entry in the node's log.
    pub last_log_index: u64,
}

/// Proof that the local state is fresh enough to read now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadStamp {
    /// The leader, if one is known.
    pub leader: Option<u64>,
    /// An upper bound on the age of the state that is read. `None` for a linearizable read, and for a local read if no
    /// leader has confirmed this node's state yet.
    pub staleness_ms: Option<u64>,
}

/// The cluster as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterStatus {
    /// The cluster's id; `None` before it is formed or joined.
    pub cluster_id: Option<u128>,
    /// This node's id.
    pub node_id: u64,
    /// The id of this node's data directory.
    pub instance: u128,
    /// The leader, if one is known.
    pub leader: Option<u64>,
    /// The current term.
    pub term: u64,
    /// Index of the last entry in this node's log.
    pub last_log_index: u64,
    /// Index of the last entry applied here.
    pub applied_index: u64,
    /// The members, by id.
    pub members: Vec<MemberStatus>,
}

/// One member of the cluster as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberStatus {
    /// The member's node id.
    pub id: u64,
    /// Whether the member is a voter or a learner.
    pub role: MemberRole,
    /// The address at which peers reach the member.
    pub peer_address: String,
    /// The URL at which clients reach the member.
    pub http_url: String,
    /// The instance ID of the member's data directory.
    pub instance: u128,
    /// The member's last log index, as far as this node knows. The leader uses what the member has acknowledged, and
    /// other nodes what it last reported.
    pub matched_index: Option<u64>,
    /// Milliseconds since this node last heard from the member; 0 for this node itself, and `None` if it never has.
    pub last_contact_ms: Option<u64>,
    /// The newest state version that the member's binary supports; `None` if this node is not connected to the member.
    pub knows_version: Option<u32>,
    /// The version of the member's binary; `None` if this node is not connected to the member.
    pub version: Option<String>,
    /// Why this node has no connection to the member although the member is reachable.
    pub connection_error: Option<String>,
}

/// A member's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberRole {
    /// A member that votes and counts towards the quorum.
    Voter,
    /// A member that receives the log, but does not vote.
    Learner,
}

/// A node's liveness and readiness, with the reasons for any failure, and its warnings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// Why the process should be ended; empty when it is alive.
    pub not_live: Vec<String>,
    /// Why no requests should be sent here; empty when it is ready.
    pub not_ready: Vec<String>,
    /// Conditions that need attention, although the node works.
    pub warnings: Vec<String>,
}

impl Health {
    /// Whether the process should be left running.
    pub fn is_live(&self) -> bool {
        self.not_live.is_empty()
    }

    /// Whether requests should be sent here.
    pub fn is_ready(&self) -> bool {
        self.not_live.is_empty() && self.not_ready.is_empty()
    }
}
