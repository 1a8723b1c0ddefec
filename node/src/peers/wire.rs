//! The request and reply types of the peer protocol, encoded with the store's codec.
//!
//! Every message carries its schema version, so that a later release can read an earlier one's. Existing encodings never change: a
//! new variant goes at the end, and a new field is marked (`ipam_types::versioned`). Log entries are sent as stored, without being
//! decoded.

use bytes::Bytes;
use ipam_types::answer::Answer;
use ipam_types::command::Envelope;
use raft_store::codec::{
    EncodedCommand, EntryRecord, LogIdRecord, MemberRecord, MembershipRecord, Record,
    STATE_VERSION, SnapshotMetaRecord, VoteRecord,
};
use serde::{Deserialize, Serialize};

use super::frame::MESSAGE_BYTES_MAX;
use super::handshake::{Hello, Refusal, Welcome};

/// Maximum encoded size of a handshake message: a `Hello`, `Welcome` or `Refusal`.
pub(super) const HELLO_BYTES_MAX: usize = 64 << 10;

impl Record for Hello {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = HELLO_BYTES_MAX;
}

impl Record for Welcome {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = HELLO_BYTES_MAX;
}

impl Record for Refusal {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = HELLO_BYTES_MAX;
}

/// A request to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Entries for the follower's log, or none as a heartbeat.
    Append(AppendRequest),
    /// A candidate asks for a vote.
    Vote(PeerVoteRequest),
    /// A pre-vote, from a node that has lost contact with its leader. It is not binding.
    WouldVote {
        /// The last entry of the sender's log.
        last: Option<LogIdRecord>,
    },
    /// Commands for the leader.
    Propose(Vec<Proposal>),
    /// Asks the leader for a dry run of a command.
    DryRun(DryRunRequest),
    /// Asks the leader for a read index.
    ReadIndex {
        /// The sender's Raft vote. If the sender and the leader form a quorum, the leader needs no other confirmation
        /// of its leadership.
        follower: FollowerVote,
        /// The sender's remaining timeout.
        remaining_ms: u32,
    },
    /// The sender's periodic status report. The receiver replies with its own report.
    Report(NodeStatusReport),
    /// A change of the membership, for the leader.
    Member {
        /// The change.
        change: MemberChange,
        /// Whether the membership change is made, or is only a dry run.
        mode: MemberMode,
        /// The sender's remaining timeout.
        remaining_ms: u32,
    },
    /// The leader is stopping, and asks the receiver to start an election now.
    TakeOver,
    /// The first message of a snapshot.
    SnapshotBegin {
        /// The Raft vote of the leader that sends the snapshot.
        vote: VoteRecord,
        /// The snapshot's metadata, such as its last log entry and its membership.
        meta: SnapshotMetaRecord,
        /// The snapshot's size in bytes.
        bytes: u64,
    },
    /// The next bytes of a snapshot.
    SnapshotChunk {
        /// The offset of `data` in the snapshot.
        offset: u64,
        /// The bytes of this chunk.
        data: Bytes,
    },
    /// The last message of a snapshot: all of its bytes have been sent.
    SnapshotEnd {
        /// CRC-32C of all bytes.
        crc: u32,
    },
    /// Asks for the state digest after an entry.
    DigestAfter {
        /// The log index of the entry after which the digest is wanted.
        index: u64,
    },
    /// Asks the receiver to send its state to the sender, over a snapshot connection.
    StateSend,
    /// Asks the receiver to rebuild its state from another node's.
    StateRebuild,
    /// Asks the leader whether the sender may shut down now.
    MayLeave,
    /// Announces that the sender has permission to shut down, and does so now.
    ShutdownLock,
    /// Asks the leader to transfer leadership to a node.
    Lead {
        /// The id of the node that should become leader.
        node: u64,
    },
    /// The tenants and tokens that are active on the sender.
    ActiveTenants {
        /// Which tenants are active on the sender: 0 for none, 1 for several, or else the hash of the only active
        /// tenant. See `replica::active_tenants`.
        tenants: u64,
        /// Which tokens are active on the sender, encoded like `tenants`.
        tokens: u64,
    },
    /// The sender's version and address, which the hello cannot carry.
    Introduce(NodeVersionAndAddress),
    /// Like `StateSend`, but the state must include an entry beyond this index.
    StateSendBeyond {
        /// The last entry that the sender has applied.
        index: u64,
    },
    /// The times of the latest backups that the sender knows of.
    BackedUp(BackupTimes),
}

/// The wall times of the cluster's latest backups; 0 if there was none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupTimes {
    /// When a client last downloaded a full backup.
    pub(crate) full_ms: u64,
    /// Up to when a continuous backup is complete.
    pub(crate) mark_ms: u64,
}

/// A reply to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// The reply to `Request::Append`.
    Append(AppendReply),
    /// The reply to `Request::Vote`.
    Vote(VoteReply),
    /// The reply to the pre-vote `Request::WouldVote`.
    WouldVote {
        /// Whether the pre-vote is granted: the replying node hears no leader, and its log is not ahead of the
        /// candidate's.
        yes: bool,
    },
    /// The reply to `Request::DryRun`.
    TriedOut(ForwardReply),
    /// The reply to `Request::ReadIndex`.
    ReadIndex(ReadIndexReply),
    /// The reply to `Request::Report`: the replying node's own status.
    Report(NodeStatusReport),
    /// The reply to `Request::Member`, a change of the membership.
    Member(MemberReply),
    /// The reply to `Request::TakeOver`: the receiver has started an election.
    TakingOver,
    /// The receiver has all snapshot bytes sent so far, and waits for the next message.
    SnapshotGoOn,
    /// The snapshot is installed, or the receiver does not want it because it knows a newer leader.
    SnapshotDone {
        /// The receiver's vote.
        vote: VoteRecord,
    },
    /// The node cannot answer: it is stopping, or its storage has failed.
    Unable {
        /// Why the node cannot answer, as a clause such as "too many requests are in progress".
        reason: String,
    },
    /// The reply to `Request::Propose`: one result for each command, in the same order.
    Proposed(Vec<ForwardReply>),
    /// The reply to `Request::DigestAfter`: the state's digest after the entry. `None` if the entry is not applied yet,
    /// or is too old.
    DigestAfter(Option<u128>),
    /// The state was sent, and the requester has installed it.
    StateSent,
    /// The progress of a state rebuild.
    StateRebuild(Rebuilding),
    /// The reply to `Request::MayLeave`, which says whether the requesting node may stop.
    MayLeave {
        /// Why the node must not stop yet, such as "node 2 has stopped and is not back yet". `None` if it may stop now.
        wait_for: Option<String>,
    },
    /// The receiver has recorded the message.
    Noted,
}

macro_rules! message_record {
    ($($name:ty),*) => {
        $(impl Record for $name {
            const VERSION: u8 = STATE_VERSION;
            const SIZE_MAX: usize = MESSAGE_BYTES_MAX;
        })*
    };
}

message_record!(Request, Reply);

/// Entries for a follower's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AppendRequest {
    /// The Raft vote of the leader that sends the entries.
    pub(crate) vote: VoteRecord,
    /// The entry that precedes `entries` in the leader's log; `None` at the start of the log.
    pub(crate) previous: Option<LogIdRecord>,
    /// The entries, in order.
    pub(crate) entries: Vec<EntryRecord>,
    /// The leader's commit index.
    pub(crate) committed: Option<LogIdRecord>,
}

/// The answer to an append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AppendReply {
    /// All entries are in the log and durable.
    Success,
    /// Unused: no follower sends this reply, and the leader refuses it. The variant stays so that later variants keep
    /// their encoding.
    Partial(Option<LogIdRecord>),
    /// The follower's log does not contain the append's `previous` entry.
    Conflict,
    /// The receiver has a newer Raft vote than the leader that sent the append.
    HigherVote(VoteRecord),
}

/// A candidate's request for a Raft vote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerVoteRequest {
    /// The vote that the candidate asks for: its term and its own id.
    pub(crate) vote: VoteRecord,
    /// The last entry of the candidate's log.
    pub(crate) last: Option<LogIdRecord>,
}

/// The answer to a candidate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoteReply {
    /// The receiver's vote now.
    pub(crate) vote: VoteRecord,
    /// Whether the receiver granted its vote to the candidate.
    pub(crate) granted: bool,
    /// The end of the receiver's log.
    pub(crate) last: Option<LogIdRecord>,
}

/// A command that a follower forwards to the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Proposal {
    /// The command, encoded as in the entry.
    pub(crate) command: EncodedCommand,
    /// The sender's remaining timeout.
    pub(crate) remaining_ms: u32,
}

/// A command for a dry run on the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DryRunRequest {
    /// The command.
    pub(crate) envelope: Envelope,
    /// The sender's remaining timeout.
    pub(crate) remaining_ms: u32,
}

/// The answer to a forwarded command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ForwardReply {
    /// The state machine's result.
    Answered {
        /// The result of applying the command.
        answer: Answer,
        /// The log index of the entry that contains the command.
        index: u64,
    },
    /// The command was not proposed to Raft, and will not be.
    NotProposed(NotProposed),
    /// The command may have been proposed to Raft, and its result is unknown.
    OutcomeUnknown,
}

/// Why a command was not proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NotProposed {
    /// The receiver is not the leader, or no quorum confirms its leadership.
    NotLeader,
    /// The node's queue of commands is full.
    TooBusy,
    /// The command's deadline has passed, or the node is cut off from the quorum.
    Late,
    /// The command is too large for an entry.
    TooLarge {
        /// The command's encoded size in bytes.
        size: u64,
        /// The largest size that is allowed.
        limit: u64,
    },
}

/// A follower's instance ID and Raft vote, with which it confirms the leader when it asks for a read index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FollowerVote {
    /// The instance ID of the follower's data directory.
    pub(crate) instance: u128,
    /// The follower's Raft vote. It was read after all the reads that share this request had begun.
    pub(crate) vote: VoteRecord,
}

/// The reply to a request for a read index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReadIndexReply {
    /// Every write acknowledged before the request is at or below this index.
    Index(u64),
    /// The receiver is not the leader, or no quorum confirms its leadership.
    NotLeader,
}

/// A node's periodic status report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeStatusReport {
    /// The node's wall clock, in milliseconds since the Unix epoch.
    pub(crate) wall_ms: u64,
    /// The index of the last entry in the node's log.
    pub(crate) last_log_index: u64,
    /// The index of the last entry that the node has applied.
    pub(crate) applied_index: u64,
}

/// A node's version and address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeVersionAndAddress {
    /// The version of the node's binary.
    pub(crate) version: String,
    /// The node's peer address; `None` if its own configuration does not name one.
    pub(crate) address: Option<String>,
}

/// The progress of a state rebuild.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Rebuilding {
    /// The rebuild is in progress.
    UnderWay,
    /// The rebuild has finished.
    Done,
    /// The rebuild failed. The string says why.
    Failed(String),
}

/// Whether a change of the membership is made or only tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberMode {
    /// The membership change is really made.
    Make,
    /// All checks run, but nothing changes.
    DryRun,
}

/// A change of the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// A node joins as a learner.
    Add {
        /// The new node's id.
        id: u64,
        /// The address at which peers reach the new node.
        peer_address: String,
        /// The URL at which clients reach the new node; `None` to use the URL that the node itself reports.
        http_url: Option<String>,
    },
    /// A learner becomes a voter.
    Promote {
        /// The learner's id.
        id: u64,
    },
    /// A member leaves.
    Remove {
        /// The member's id.
        id: u64,
        /// If set, the member is removed only if its data directory has this instance ID.
        instance: Option<u128>,
    },
}

impl MemberChange {
    /// The change that removes the member with this id, whatever its instance ID.
    pub const fn remove(id: u64) -> Self {
        Self::Remove { id, instance: None }
    }
}

/// The answer to a change of the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberReply {
    /// The membership change is committed, or was already in effect.
    Done,
    /// The dry run passed: the resulting membership.
    Would(MembershipRecord),
    /// The receiver does not lead; nothing was changed.
    NotLeader,
    /// The membership change may have been proposed, and its result is unknown.
    OutcomeUnknown,
    /// No member has this id. This and the following variants match the `MemberError` variants of the same names.
    Unknown {
        /// The id that no member has.
        id: u64,
    },
    /// A member with another data directory or address already has this id.
    AlreadyMember {
        /// The id that is already taken.
        id: u64,
        /// The existing member.
        member: MemberRecord,
    },
    /// The node to be added did not answer at its address, or cannot join this cluster.
    NotReachable {
        /// The peer address of the node to be added.
        address: String,
        /// Why the node cannot be added, as a clause.
        reason: String,
    },
    /// The learner has not caught up.
    NotCaughtUp {
        /// The learner's id.
        id: u64,
        /// How many log entries the learner lacks.
        lag: u64,
    },
    /// The change would leave the cluster without a reachable quorum.
    WouldLoseQuorum {
        /// Which members are unreachable, as a clause.
        reason: String,
    },
    /// Another change is in progress.
    InProgress,
}

#[cfg(test)]
mod tests;
