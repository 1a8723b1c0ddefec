//! What nodes ask each other and answer: our own structs, encoded by the store's codec.
//!
//! Every document carries its schema version, so that a later release can read an earlier one's. What is here keeps its
//! bytes: a new question or answer stands behind the others, and a new field is marked (`allocator::versioned`).
//! Entries travel in the encoded form that the log has; they are not decoded on the way.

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

/// Most bytes of the messages around a hello.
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

/// A question to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Entries for the follower's log, or none as a heartbeat.
    Append(Append),
    /// A candidate asks for a vote.
    Vote(Vote),
    /// A node that misses its leader asks whether it would be voted for; it binds nobody.
    WouldVote {
        /// The end of its log.
        last: Option<LogIdRecord>,
    },
    /// Commands for the leader.
    Propose(Vec<Proposal>),
    /// A command whose answer is wanted without its effect.
    DryRun(Forward),
    /// Up to which index has everything been answered that was answered before now?
    ReadIndex {
        /// Whom the sender follows: the leader needs no other's word when the two of them are a quorum.
        follower: Follower,
        /// How long whoever asks will wait.
        remaining_ms: u32,
    },
    /// How the sender stands; the answer is the same of the other.
    Report(Report),
    /// A change of the membership, for the leader.
    Member {
        /// The change.
        change: MemberChange,
        /// Whether it is made.
        mode: MemberMode,
        /// How long whoever asks will wait.
        remaining_ms: u32,
    },
    /// The leader is stopping and has the receiver stand for election now.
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
    /// The digest of the state at the end of an entry. From version 2 of the messages on, as what follows.
    DigestAfter {
        /// The entry.
        index: u64,
    },
    /// The receiver is to send its state, on a connection for snapshots.
    StateSend,
    /// The receiver is to make its own state anew from another node's.
    StateRebuild,
    /// The sender was told to stop: may it go now? For the leader.
    MayLeave,
    /// The sender was let go, and stops now.
    ShutdownLock,
    /// A node is to lead. For the leader.
    Lead {
        /// Its id.
        node: u64,
    },
    /// Which tenants and tokens ask the sender.
    ActiveTenants {
        /// See `replica::active_tenants`.
        tenants: u64,
        /// Likewise.
        tokens: u64,
    },
    /// What the hello has no room for. From version 3 of the messages on, as what follows.
    Introduce(Introduction),
    /// Like `StateSend`, but the state must include an entry beyond this index.
    StateSendBeyond {
        /// The last entry that the sender has applied.
        index: u64,
    },
}

/// An answer to a peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// To an append.
    Append(AppendReply),
    /// To a candidate.
    Vote(VoteReply),
    /// Whether it would be.
    WouldVote {
        /// No leader is heard here, and the log is not shorter than this one.
        yes: bool,
    },
    /// To a command that was tried out.
    TriedOut(ForwardReply),
    /// To a read index.
    ReadIndex(ReadIndexReply),
    /// To a report.
    Report(Report),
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
    /// To the question for a digest; `None` where the entry is to come, or too long ago.
    DigestAfter(Option<u128>),
    /// The state was sent, and the one who asked has taken it.
    StateSent,
    /// The state is being made anew, or has been.
    StateRebuild(Rebuilding),
    /// Whether the sender may stop.
    MayLeave {
        /// Why not yet, as a clause.
        wait_for: Option<String>,
    },
    /// The receiver has taken note of what it was told.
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
pub(crate) struct Append {
    /// The leadership that sends them.
    pub(crate) vote: VoteRecord,
    /// The entry before the first.
    pub(crate) previous: Option<LogIdRecord>,
    /// The entries, in order.
    pub(crate) entries: Vec<EntryRecord>,
    /// What the leader knows to be committed.
    pub(crate) committed: Option<LogIdRecord>,
}

/// The answer to an append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum AppendReply {
    /// All entries are in the log and durable.
    Success,
    /// Those up to this one are.
    Partial(Option<LogIdRecord>),
    /// The entry before the first is not in this log.
    Conflict,
    /// The receiver knows a newer leadership.
    HigherVote(VoteRecord),
}

/// A candidate's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Vote {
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
    /// The command, as it will stand in the entry.
    pub(crate) command: EncodedCommand,
    /// How long whoever sent it will wait.
    pub(crate) remaining_ms: u32,
}

/// A command that the leader is to try out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Forward {
    /// The command.
    pub(crate) envelope: Envelope,
    /// How long whoever sent it will wait.
    pub(crate) remaining_ms: u32,
}

/// The answer to a forwarded command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ForwardReply {
    /// What the state machine answered.
    Answered {
        /// The answer.
        answer: Answer,
        /// Index of its entry.
        index: u64,
    },
    /// It was not proposed, and will not be.
    NotProposed(NotProposed),
    /// It was handed to the log, and no more is known.
    OutcomeUnknown,
}

/// Why a command was not proposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NotProposed {
    /// The receiver does not lead, or not with a quorum behind it.
    NotLeader,
    /// Its queue is full.
    TooBusy,
    /// The time was over.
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
pub(crate) struct Follower {
    /// Its directory.
    pub(crate) instance: u128,
    /// The vote that it has given, read after the last of the readers had asked.
    pub(crate) vote: VoteRecord,
}

/// The answer to a read index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ReadIndexReply {
    /// Everything answered before the question is at or below this index.
    Index(u64),
    /// The receiver does not lead, or not with a quorum behind it.
    NotLeader,
}

/// How a node stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    /// Its wall clock in milliseconds since the Unix epoch.
    pub(crate) wall_ms: u64,
    /// The last index of its log.
    pub(crate) last_log_index: u64,
    /// The last index that it has applied.
    pub(crate) applied_index: u64,
}

/// What a node reports about its process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// The version of its binary.
    pub(crate) version: String,
    /// Its peer address, if its own configuration names one.
    pub(crate) address: Option<String>,
}

/// How far a node is that makes its state anew.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Rebuilding {
    /// It goes on.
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
    /// All that speaks against it is looked at; nothing changes.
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
        /// Its data directory, if no other that has the id is meant.
        instance: Option<u128>,
    },
}

impl MemberChange {
    /// Whoever has the id now leaves.
    pub const fn remove(id: u64) -> Self {
        Self::Remove { id, instance: None }
    }
}

/// The answer to a change of the membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MemberReply {
    /// It is committed, or was so before.
    Done,
    /// Nothing speaks against it: the members that there would be.
    Would(MembershipRecord),
    /// The receiver does not lead; nothing was changed.
    NotLeader,
    /// It was handed to the log, and no more is known.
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
        /// Who has it.
        member: MemberRecord,
    },
    /// The new member does not answer as it should.
    NotReachable {
        /// Where it was sought.
        address: String,
        /// What went wrong, as a clause.
        reason: String,
    },
    /// The learner is not there yet.
    NotCaughtUp {
        /// The id.
        id: u64,
        /// How many entries it lacks.
        lag: u64,
    },
    /// No quorum would be left.
    WouldLoseQuorum {
        /// Who could not answer, as a clause.
        reason: String,
    },
    /// Another change is under way.
    InProgress,
}

#[cfg(test)]
mod tests;
