//! The request and reply types of the peer protocol, encoded with the store's codec.
//!
//! Every message carries its schema version, so that a later release can read an earlier one's. Existing encodings never change: a
//! new variant goes at the end, and a new field is marked (`allocator::versioned`). Log entries are sent as stored, without being
//! decoded.

use allocator::answer::Answer;
use allocator::command::Envelope;
use bytes::Bytes;
use raft_store::codec::{
    EncodedCommand, EntryRecord, LogIdRecord, MemberRecord, MembershipRecord, Record,
    STATE_VERSION, SnapshotMetaRecord, VoteRecord,
};
use serde::{Deserialize, Serialize};

use super::frame::MESSAGE_BYTES_MAX;
use super::handshake::{Hello, Refusal, Welcome};

/// Maximum bytes of the messages around a hello.
const HELLO_BYTES_MAX: usize = 64 << 10;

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
        /// The end of its log.
        last: Option<LogIdRecord>,
    },
    /// Commands for the leader.
    Propose(Vec<Proposal>),
    /// A dry run of a command.
    DryRun(DryRunRequest),
    /// Asks the leader for a read index.
    ReadIndex {
        /// The sender's vote. If it and the leader are a quorum, no other confirmation is needed.
        follower: FollowerVote,
        /// The sender's remaining timeout.
        remaining_ms: u32,
    },
    /// The sender's status. The reply is the receiver's.
    Report(NodeStatusReport),
    /// A change of the membership, for the leader.
    Member {
        /// The change.
        change: MemberChange,
        /// Whether it is a dry run.
        mode: MemberMode,
        /// The sender's remaining timeout.
        remaining_ms: u32,
    },
    /// The leader is stopping, and asks the receiver to start an election now.
    TakeOver,
    /// The first message of a snapshot.
    SnapshotBegin {
        /// The leadership that sends it.
        vote: VoteRecord,
        /// What it covers.
        meta: SnapshotMetaRecord,
        /// Its size in bytes.
        bytes: u64,
    },
    /// The next bytes of a snapshot.
    SnapshotChunk {
        /// Where they belong.
        offset: u64,
        /// The bytes.
        data: Bytes,
    },
    /// All bytes have been sent.
    SnapshotEnd {
        /// CRC-32C of all bytes.
        crc: u32,
    },
    /// Asks for the state digest after an entry. This and the following requests need protocol version 2.
    DigestAfter {
        /// The entry.
        index: u64,
    },
    /// Asks the receiver to send its state, on a snapshot connection.
    StateSend,
    /// Asks the receiver to rebuild its state from another node's.
    StateRebuild,
    /// Asks the leader whether the sender may shut down now.
    MayLeave,
    /// Announces that the sender has permission to shut down, and does so now.
    ShutdownLock,
    /// Asks the leader to transfer leadership to a node.
    Lead {
        /// Its id.
        node: u64,
    },
    /// The tenants and tokens that are active on the sender.
    ActiveTenants {
        /// See `replica::active_tenants`.
        tenants: u64,
        /// Likewise.
        tokens: u64,
    },
    /// The sender's version and address, which the hello cannot carry. This and the following requests need protocol version 3.
    Introduce(NodeVersionAndAddress),
    /// Like `StateSend`, but the state must include an entry beyond this index.
    StateSendBeyond {
        /// The last entry that the sender has applied.
        index: u64,
    },
    /// The latest backups that the sender knows. It needs protocol version 5.
    BackedUp(BackupTimes),
}

/// The wall times of the cluster's latest backups; 0 if there was none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupTimes {
    /// When a full backup was downloaded.
    pub(crate) full_ms: u64,
    /// Up to when a continuous backup is complete.
    pub(crate) mark_ms: u64,
}

/// A reply to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// To an append.
    Append(AppendReply),
    /// To a candidate.
    Vote(VoteReply),
    /// To a pre-vote.
    WouldVote {
        /// No leader is heard here, and the log is not shorter than this one.
        yes: bool,
    },
    /// To a dry run.
    TriedOut(ForwardReply),
    /// To a read index.
    ReadIndex(ReadIndexReply),
    /// To a report.
    Report(NodeStatusReport),
    /// To a change of the membership.
    Member(MemberReply),
    /// The election has been started.
    TakingOver,
    /// The snapshot's bytes so far are here.
    SnapshotGoOn,
    /// The snapshot is installed, or the receiver knows a newer leadership.
    SnapshotDone {
        /// The receiver's vote.
        vote: VoteRecord,
    },
    /// The node cannot answer: it is stopping, or its storage has failed.
    Unable {
        /// Why, as a clause.
        reason: String,
    },
    /// To commands: one for each, in their order.
    Proposed(Vec<ForwardReply>),
    /// To a digest request; `None` if the entry is not applied yet, or too old.
    DigestAfter(Option<u128>),
    /// The state was sent, and the requester has installed it.
    StateSent,
    /// The progress of a state rebuild.
    StateRebuild(Rebuilding),
    /// Whether the sender may stop.
    MayLeave {
        /// Why not yet, as a clause.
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
    /// The leadership that sends them.
    pub(crate) vote: VoteRecord,
    /// The entry before the first.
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
    /// Never sent, and refused by the leader. It keeps the positions of the later variants.
    Partial(Option<LogIdRecord>),
    /// The entry before the first is not in this log.
    Conflict,
    /// The receiver knows a newer leadership.
    HigherVote(VoteRecord),
}

/// A candidate's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerVoteRequest {
    /// The vote that it asks for.
    pub(crate) vote: VoteRecord,
    /// The end of its log.
    pub(crate) last: Option<LogIdRecord>,
}

/// The answer to a candidate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VoteReply {
    /// The receiver's vote now.
    pub(crate) vote: VoteRecord,
    /// Whether it was granted.
    pub(crate) granted: bool,
    /// The end of the receiver's log.
    pub(crate) last: Option<LogIdRecord>,
}

/// A command on its way into the leader's log.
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
        /// The answer.
        answer: Answer,
        /// Index of its entry.
        index: u64,
    },
    /// It was not proposed, and will not be.
    NotProposed(NotProposed),
    /// It was proposed, but the result is unknown.
    OutcomeUnknown,
}

/// Why a command was not proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NotProposed {
    /// The receiver does not lead, or not with a quorum behind it.
    NotLeader,
    /// Its queue is full.
    TooBusy,
    /// Its deadline has passed, or the node is cut off from the quorum.
    Late,
    /// The command is too large for an entry.
    TooLarge {
        /// Its size in bytes.
        size: u64,
        /// The most that is allowed.
        limit: u64,
    },
}

/// A member and whom it follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FollowerVote {
    /// Its directory.
    pub(crate) instance: u128,
    /// The vote that it has given, read after the last of the readers had asked.
    pub(crate) vote: VoteRecord,
}

/// The answer to a read index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReadIndexReply {
    /// Every write acknowledged before the request is at or below this index.
    Index(u64),
    /// The receiver does not lead, or not with a quorum behind it.
    NotLeader,
}

/// A node's periodic status report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeStatusReport {
    /// Its wall clock in milliseconds since the Unix epoch.
    pub(crate) wall_ms: u64,
    /// The last index of its log.
    pub(crate) last_log_index: u64,
    /// The last index that it has applied.
    pub(crate) applied_index: u64,
}

/// A node's version and address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeVersionAndAddress {
    /// The version of its binary.
    pub(crate) version: String,
    /// Its peer address, if its own configuration names one.
    pub(crate) address: Option<String>,
}

/// The progress of a state rebuild.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Rebuilding {
    /// It is in progress.
    UnderWay,
    /// It is done.
    Done,
    /// It failed, for this reason.
    Failed(String),
}

/// Whether a change of the membership is made or only tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberMode {
    /// It is made.
    Make,
    /// All checks run, but nothing changes.
    DryRun,
}

/// A change of the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// A node joins as a learner.
    Add {
        /// Its id.
        id: u64,
        /// Where its peers reach it.
        peer_address: String,
        /// Where clients reach it, if not where the node itself says.
        http_url: Option<String>,
    },
    /// A learner becomes a voter.
    Promote {
        /// Its id.
        id: u64,
    },
    /// A member leaves.
    Remove {
        /// Its id.
        id: u64,
        /// Its instance id, to remove only that instance.
        instance: Option<u128>,
    },
}

impl MemberChange {
    /// Removes the member that currently has the id.
    pub const fn remove(id: u64) -> Self {
        Self::Remove { id, instance: None }
    }
}

/// The answer to a change of the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberReply {
    /// It is committed, or was already in effect.
    Done,
    /// The dry run passed: the resulting membership.
    Would(MembershipRecord),
    /// The receiver does not lead; nothing was changed.
    NotLeader,
    /// It was proposed, but the result is unknown.
    OutcomeUnknown,
    /// See `MemberError` of the same names.
    Unknown {
        /// The id.
        id: u64,
    },
    /// The id is taken.
    AlreadyMember {
        /// The id.
        id: u64,
        /// The existing member.
        member: MemberRecord,
    },
    /// The new member does not answer as it should.
    NotReachable {
        /// Its address.
        address: String,
        /// What went wrong, as a clause.
        reason: String,
    },
    /// The learner has not caught up.
    NotCaughtUp {
        /// The id.
        id: u64,
        /// How many entries it lacks.
        lag: u64,
    },
    /// No quorum would be left.
    WouldLoseQuorum {
        /// Which members are unreachable, as a clause.
        reason: String,
    },
    /// Another change is in progress.
    InProgress,
}

#[cfg(test)]
mod tests;
