//! openraft's type configuration for this project, with the types for log payloads and cluster members.

use std::fmt;

use bytes::Bytes;
use ipam_types::answer::Answer;
use openraft::alias;

use crate::runtime::Runtime;
use crate::snapshot::SnapshotFile;

openraft::declare_raft_types!(
    /// The types with which this project instantiates openraft.
    pub TypeConfig:
        D = Payload,
        R = Applied,
        NodeId = u64,
        Node = Member,
        AsyncRuntime = Runtime,
);

/// The id of a log entry: the term and node of the leader that appended it, and its index.
pub type LogId = alias::LogIdOf<TypeConfig>;
/// The term and node id of the leader that appended an entry.
pub type CommittedLeaderId = alias::CommittedLeaderIdOf<TypeConfig>;
/// A Raft vote for a candidate in a term. Once the vote is committed, the candidate is that term's leader.
pub type Vote = alias::VoteOf<TypeConfig>;
/// An entry of the log.
pub type LogEntry = alias::EntryOf<TypeConfig>;
/// The voters and learners.
pub type Membership = alias::MembershipOf<TypeConfig>;
/// A membership with the id of the entry that set it.
pub type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// A snapshot's metadata.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
/// A snapshot's metadata and file.
pub type Snapshot = alias::SnapshotOf<TypeConfig, SnapshotFile>;

/// The commands of one log entry, encoded once and shared by the log, its cache and the network.
#[derive(Clone, PartialEq, Eq)]
pub struct Payload(Bytes);

impl Payload {
    /// Wraps bytes from another node or from disk, which [`Payload::decode`] validates.
    pub fn from_bytes(bytes: Bytes) -> Self {
        Self(bytes)
    }

    /// The encoded form.
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }
}

impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Payload({} bytes)", self.0.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The result of applying one log entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Applied {
    /// Index of the entry.
    pub index: u64,
    /// The state's revision after the entry.
    pub revision: u64,
    /// The result of each of the entry's commands, in order. Empty for blank entries and membership entries.
    pub answers: Vec<Answer>,
}

/// A cluster member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Member {
    /// The random id of the member's data directory. A wiped directory gets a new id.
    pub instance: u128,
    /// The host and port on which the member listens for its peers.
    pub peer_address: String,
    /// The URL of the member's HTTP API, for clients and other nodes.
    pub http_url: String,
}
