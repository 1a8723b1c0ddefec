//! The types of one JSON line in a fault test's history: a request, response, fault, leader change, watch event or
//! final state.

use serde::{Deserialize, Serialize};

/// One line of a history, with its time on the recorder's clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryLine {
    /// Microseconds since the start of the run, by a monotonic clock.
    pub at_us: u64,
    /// What happened.
    #[serde(flatten)]
    pub what: HistoryEvent,
}

/// What happened.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum HistoryEvent {
    /// The first line.
    Run {
        /// Version of this format: 1.
        format: u32,
        /// The seed of the workload and the faults.
        seed: u64,
        /// The nodes.
        nodes: Vec<u64>,
        /// The pools, which belong to one tenant and exist before the first operation.
        pools: Vec<PoolConfig>,
    },
    /// A client sends a request. Each id is invoked once, and completes at most once.
    Invoke {
        /// Pairs a request with its response.
        id: u64,
        /// The client, which has one request in flight at a time.
        client: u64,
        /// The node that receives the request.
        node: u64,
        /// The operation.
        op: ClientOp,
    },
    /// The state machine answered, with a result or a rejection.
    Ok {
        /// The request's id.
        id: u64,
        /// The response.
        reply: Reply,
    },
    /// The operation definitely had no effect.
    Fail {
        /// The request's id.
        id: u64,
        /// The API's error code, or the connection error.
        code: String,
    },
    /// The operation may have taken effect, or may do so later. A request without any response means the same.
    Unknown {
        /// The request's id.
        id: u64,
        /// The API's error code, or the connection error.
        code: String,
    },
    /// A fault starts or ends.
    Fault {
        /// What kind of fault.
        kind: String,
        /// The affected nodes.
        nodes: Vec<u64>,
        /// Whether it begins, ends, or does both at once.
        stage: FaultStage,
        /// Set at the end of a fault that no node noticed, such as a full disk that needed no space.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        no_effect: bool,
    },
    /// The harness saw a violation that no operation shows, such as a node that exited by itself.
    Violation {
        /// What the harness saw.
        message: String,
    },
    /// A node was observed to be the leader.
    Leader {
        /// The node.
        node: u64,
        /// The term in which it leads.
        term: u64,
    },
    /// A watch starts or resumes, and must receive every event after this revision.
    Watching {
        /// The watch's id, which stays the same if it moves to another node.
        watch: u64,
        /// The node that serves it.
        node: u64,
        /// The last revision that the watcher has seen.
        from_revision: u64,
    },
    /// A watch received an event.
    Watched {
        /// The watch.
        watch: u64,
        /// The revision of the change.
        revision: u64,
        /// Its index among the changes of that revision, from 0.
        ordinal: u64,
        /// The change; absent for a bookmark, which only says that all events up to this revision were delivered.
        change: Option<AllocationChange>,
    },
    /// A reader has paged through a list.
    Listed(Listing),
    /// At the end: the digest of a node's state at a revision.
    Digest {
        /// The node.
        node: u64,
        /// The requested revision.
        revision: u64,
        /// The first log index at which the state had it.
        index: u64,
        /// 32 hexadecimal digits.
        digest: String,
    },
    /// At the end: all claims, as a node lists them.
    Claims {
        /// The node.
        node: u64,
        /// The revision that is listed.
        revision: u64,
        /// The claims, by name.
        claims: Vec<ClaimedBlock>,
    },
}

/// The pages of one listing, and the objects that they must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// The name of the list.
    pub list: String,
    /// The objects that existed from before the first page until after the last.
    pub throughout: Vec<String>,
    /// The objects on the pages, in order.
    pub listed: Vec<String>,
}

/// The properties of a pool that the checkers need.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolConfig {
    /// Its name.
    pub name: String,
    /// Its CIDRs.
    pub cidrs: Vec<String>,
    /// The prefix length for claims that name no CIDR.
    pub prefix_length: u8,
    /// The grace period, during which a released block can go only to its previous name or owner.
    pub grace_ms: u64,
}

/// An allocated block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimedBlock {
    /// The claim.
    pub name: String,
    /// The block, a CIDR.
    pub block: String,
    /// The allocation's generation.
    pub generation: u64,
}

/// A client's operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "snake_case")]
pub enum ClientOp {
    /// Claims a block for a name, or returns its existing one. All claims of one name are identical.
    Claim {
        /// The name.
        name: String,
        /// The pool.
        pool: String,
        /// Exactly this block.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cidr: Option<String>,
        /// The length of the lease, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ttl_ms: Option<u64>,
    },
    /// Releases an allocation.
    Release {
        /// The name.
        name: String,
        /// The allocation's generation.
        generation: u64,
    },
    /// Renews a lease.
    Renew {
        /// The name.
        name: String,
        /// The allocation's generation.
        generation: u64,
        /// The new length of the lease.
        ttl_ms: u64,
    },
    /// An atomic batch of claims and releases.
    Batch {
        /// In order.
        operations: Vec<ClientOp>,
    },
    /// Reads a claim by name.
    Get {
        /// The name.
        name: String,
        /// How fresh the answer must be.
        consistency: Consistency,
    },
    /// Looks up the holder of a block.
    Lookup {
        /// The block, a CIDR.
        block: String,
        /// How fresh the answer must be.
        consistency: Consistency,
    },
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "read", rename_all = "snake_case")]
pub enum Consistency {
    /// It sees every operation that completed before it began.
    Linearizable,
    /// It returns a state with at least this revision.
    Local {
        /// The minimum revision; 0 accepts any state.
        min_revision: u64,
    },
}

/// The state machine's response. Except inside a batch, each has the revision of the state that it reflects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "was", rename_all = "snake_case")]
pub enum Reply {
    /// The claim has this block, newly or from before.
    Holds {
        /// The block.
        block: String,
        /// The allocation's generation.
        generation: u64,
        /// Whether this request allocated it.
        new: bool,
        /// The state's revision.
        revision: u64,
    },
    /// The allocation has ended, through this request or earlier.
    Released {
        /// The allocation's generation.
        generation: u64,
        /// The state's revision.
        revision: u64,
    },
    /// The lease was renewed.
    Renewed {
        /// The allocation's generation.
        generation: u64,
        /// The state's revision.
        revision: u64,
    },
    /// All operations of a batch were done.
    Batch {
        /// One for each, in order.
        replies: Vec<Reply>,
        /// The state's revision.
        revision: u64,
    },
    /// The claim exists.
    Found {
        /// The block.
        block: String,
        /// The allocation's generation.
        generation: u64,
        /// The state's revision.
        revision: u64,
    },
    /// A block is held by this name.
    HeldBy {
        /// The name.
        name: String,
        /// The allocation's generation.
        generation: u64,
        /// The state's revision.
        revision: u64,
    },
    /// The claim does not exist, or the block has no holder.
    Nothing {
        /// The state's revision.
        revision: u64,
    },
    /// The operation, or its whole batch, was rejected and changed nothing.
    Refused {
        /// The API's error code, as listed in `docs/reference/errors.md`.
        code: String,
        /// The state's revision.
        revision: u64,
    },
}

impl Reply {
    /// The revision of the state that was shown.
    pub fn revision(&self) -> u64 {
        match self {
            Self::Holds { revision, .. }
            | Self::Released { revision, .. }
            | Self::Renewed { revision, .. }
            | Self::Batch { revision, .. }
            | Self::Found { revision, .. }
            | Self::HeldBy { revision, .. }
            | Self::Nothing { revision }
            | Self::Refused { revision, .. } => *revision,
        }
    }
}

/// Whether a fault begins or ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultStage {
    /// The fault starts.
    Begins,
    /// The fault ends.
    Ends,
    /// The fault is instantaneous, such as a kill or a clock jump.
    Happens,
}

/// A change to an allocation, as a watch reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllocationChange {
    /// The event's type in the API: `allocated`, `returned`, `released`, `renewed`, `expiring`, `reclaimed` and so on.
    pub kind: String,
    /// The block.
    pub block: String,
    /// The claim's name, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The allocation's generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
}
