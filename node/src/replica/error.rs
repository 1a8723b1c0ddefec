//! The error types of the replica's operations. A command rejected by the state machine is a normal result, not one of these
//! errors.

use thiserror::Error;

/// Why a command has no answer.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// The queue of commands is full. The command was not proposed.
    #[error("too many commands are waiting")]
    TooBusy,
    /// No leader with a quorum was found in time. The command was not proposed.
    #[error("no leader within the deadline")]
    NoLeader,
    /// The command was proposed but not confirmed: it may still be applied. The caller retries with the same name to get the
    /// result.
    #[error("the outcome is unknown: the command may still be applied")]
    OutcomeUnknown,
    /// The command is larger than an entry may be. It was not proposed.
    #[error("the command is {size} bytes encoded, at most {limit} are allowed")]
    TooLarge {
        /// The command's encoded size in bytes.
        size: u64,
        /// The largest size that is allowed.
        limit: u64,
    },
    /// The command needs a state version that is not active. It was not proposed.
    #[error("this needs state version {needed}, but version {active} is active")]
    NotActive {
        /// The state version that the command needs.
        needed: u32,
        /// The state version that is active.
        active: u32,
    },
    /// This node is stopping and takes no more commands. The command was not proposed.
    #[error("this node is stopping")]
    Stopping,
}

/// Why the newest state version was not activated.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum UpgradeError {
    /// Some members run a binary that does not support the newest state version.
    #[error(
        "{} no state version newer than {known}; install the new binary on {} first",
        format_nodes_know_phrase(nodes),
        pronoun_for_nodes(nodes)
    )]
    NotKnown {
        /// The ids of the members that do not support the newest state version.
        nodes: Vec<u64>,
        /// The newest state version that one of the outdated members supports.
        known: u32,
    },
    /// Some members did not report their supported version.
    #[error(
        "{} not answer, and every member must support the new version; start {them} or remove {them} from the cluster",
        format_nodes_do_phrase(nodes),
        them = pronoun_for_nodes(nodes)
    )]
    NotReachable {
        /// The ids of the members that did not answer.
        nodes: Vec<u64>,
    },
    /// No leader with a quorum was found in time. Nothing was activated.
    #[error("no leader within the deadline")]
    NoLeader,
    /// The activation was proposed but not confirmed.
    #[error("the outcome is unknown: the version may still be activated")]
    OutcomeUnknown,
    /// This node is stopping.
    #[error("this node is stopping")]
    Stopping,
}

fn format_node_list(nodes: &[u64]) -> String {
    let ids: Vec<String> = nodes.iter().map(u64::to_string).collect();
    let word = if nodes.len() == 1 { "node" } else { "nodes" };
    format!("{word} {}", ids.join(", "))
}

fn format_nodes_know_phrase(nodes: &[u64]) -> String {
    let verb = if nodes.len() == 1 { "knows" } else { "know" };
    format!("{} {verb}", format_node_list(nodes))
}

fn format_nodes_do_phrase(nodes: &[u64]) -> String {
    let verb = if nodes.len() == 1 { "does" } else { "do" };
    format!("{} {verb}", format_node_list(nodes))
}

fn pronoun_for_nodes(nodes: &[u64]) -> &'static str {
    if nodes.len() == 1 { "it" } else { "them" }
}

/// Why a read was not granted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ReadError {
    /// A linearizable read found no leader with a quorum behind it before the deadline.
    #[error("no leader within the deadline")]
    NoLeader,
    /// This node's state is older than the caller allows.
    #[error("this node's state is older than the request allows")]
    Stale {
        /// An upper bound on the age of this node's state; `None` if the age is unknown.
        staleness_ms: Option<u64>,
    },
    /// The deadline passed before this node's state reached the minimum revision that the caller asked for.
    #[error("this node has not reached the requested revision")]
    MinRevisionNotReached {
        /// The revision asked for.
        wanted: u64,
        /// The revision that this node has reached.
        reached: u64,
    },
    /// This node is stopping.
    #[error("this node is stopping")]
    Stopping,
}

/// Why the membership was not changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum MemberError {
    /// No leader with a quorum was found in time. Nothing was changed.
    #[error("no leader within the deadline")]
    NoLeader,
    /// The change was proposed but not confirmed.
    #[error("the outcome is unknown: the change may still be applied")]
    OutcomeUnknown,
    /// No member has the requested id.
    #[error("no member has the id {id}")]
    Unknown {
        /// The id that no member has.
        id: u64,
    },
    /// A member with another data directory or address already has this id.
    #[error("{id} is a member already, with another data directory or address; remove it first")]
    AlreadyMember {
        /// The id that is already taken.
        id: u64,
    },
    /// The node to be added or rebuilt did not answer at its address, or did not answer as expected.
    #[error("the node at {address} cannot be added: {reason}")]
    NotReachable {
        /// The peer address of the node that did not answer as expected.
        address: String,
        /// What went wrong in contacting the node, as a clause.
        reason: String,
    },
    /// The learner lacks too many log entries to become a voter.
    #[error("the member {id} is {lag} entries behind; wait until it has caught up")]
    NotCaughtUp {
        /// The learner's id.
        id: u64,
        /// How many log entries the learner lacks.
        lag: u64,
    },
    /// The change would leave no quorum that can answer.
    #[error("refused: {reason}")]
    WouldLoseQuorum {
        /// Which members could not answer, as a clause.
        reason: String,
    },
    /// The node that was asked to become leader has not taken over.
    #[error("node {id} cannot become the leader: {reason}")]
    CannotLead {
        /// The id of the node that was asked to become leader.
        id: u64,
        /// Why the node cannot become leader, as a clause.
        reason: String,
    },
    /// Another change of the membership is in progress.
    #[error("another membership change is in progress")]
    InProgress,
    /// This node is stopping.
    #[error("this node is stopping")]
    Stopping,
}

/// Why a replica did not start. Each message includes the remedy.
#[derive(Debug, Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error("cannot open the data directory")]
    Store(#[source] raft_store::OpenError),
    /// The node cannot tell whether its data directory is marked as that of a second cluster.
    #[error("cannot read the data directory")]
    Mark(#[source] std::io::Error),
    /// The address for peers cannot be bound.
    #[error("cannot listen for peers on {address}")]
    Listen {
        /// The peer address that could not be bound.
        address: String,
        /// The OS error.
        #[source]
        source: std::io::Error,
    },
    /// The options contradict each other.
    #[error("{0}")]
    Options(String),
    /// A backup was restored into this node's data directory, but another node forms the cluster.
    #[error(
        "the data directory has a restored backup, but node {first} forms the cluster, not node {node}; restore it into the directory of node {first}, and empty this one"
    )]
    RestoredElsewhere {
        /// This node's id.
        node: u64,
        /// The id of the node that forms the cluster: the lowest among the initial members.
        first: u64,
    },
    /// The thread for Raft could not be started.
    #[error("cannot start the thread that runs Raft")]
    Thread(#[source] std::io::Error),
    /// Raft refused what it found in the log.
    #[error("Raft cannot start from this log: {0}")]
    Raft(String),
}

/// The failure that stopped a node.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FatalError {
    /// The storage failed. The process must exit, and the next start recovers from the disk.
    #[error("the storage failed: {0}")]
    Storage(String),
    /// Raft stopped by itself.
    #[error("Raft stopped: {0}")]
    Raft(String),
    /// A task of the node stopped on a bug.
    #[error("{0}")]
    Bug(String),
}
