//! Serializable equivalents of openraft's types (log ids, votes, entries, memberships), with a stable disk and wire
//! format.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};

use super::commands::{EncodedCommand, encode_entry_from_commands, oldest_entry_version};
use super::{DecodeError, EncodeError, Record, decode, encode};
use crate::types::{
    CommittedLeaderId, LogEntry, LogId, Member, Membership, Payload, SnapshotMeta,
    StoredMembership, Vote,
};

/// The schema version of records that contain the allocator's types, which equals the state version.
#[expect(
    clippy::cast_possible_truncation,
    reason = "a constant, and the assertion says that it fits"
)]
pub const STATE_VERSION: u8 = {
    assert!(allocator::rules::NEWEST <= u8::MAX as u32);
    allocator::rules::NEWEST as u8
};

/// Maximum size of an encoded entry: one command of 1.25 MiB plus overhead.
const ENTRY_SIZE_MAX: usize = 2 << 20;

impl Record for ipam_types::command::Entry {
    const VERSION: u8 = STATE_VERSION;
    const SIZE_MAX: usize = ENTRY_SIZE_MAX;

    fn oldest_version(&self) -> u8 {
        self.commands
            .iter()
            .map(oldest_entry_version)
            .max()
            .unwrap_or(1)
    }
}

impl Payload {
    /// Encodes the commands of a log entry.
    ///
    /// # Errors
    /// The entry exceeds the maximum size.
    pub fn encode(entry: &ipam_types::command::Entry) -> Result<Self, EncodeError> {
        Ok(Self::from_bytes(encode(entry)?.into()))
    }

    /// Builds an entry's payload from commands that are already encoded. The bytes are the same as [`Payload::encode`]
    /// produces.
    ///
    /// # Errors
    /// The entry exceeds the maximum size.
    pub fn join(
        stamp: &ipam_types::command::Stamp,
        commands: &[EncodedCommand],
    ) -> Result<Self, EncodeError> {
        Ok(Self::from_bytes(
            encode_entry_from_commands(stamp, commands)?.into(),
        ))
    }

    /// Decodes the entry.
    ///
    /// # Errors
    /// The bytes are not an entry of a version that this binary knows.
    pub fn decode(&self) -> Result<ipam_types::command::Entry, DecodeError> {
        decode(self.bytes())
    }
}

/// Id of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogIdRecord {
    /// The term of the leader that appended the entry.
    pub term: u64,
    /// The node id of the leader that appended the entry.
    pub node: u64,
    /// The entry's index in the log.
    pub index: u64,
}

impl From<LogId> for LogIdRecord {
    fn from(id: LogId) -> Self {
        Self {
            term: id.leader_id.term,
            node: id.leader_id.node_id,
            index: id.index,
        }
    }
}

impl From<LogIdRecord> for LogId {
    fn from(record: LogIdRecord) -> Self {
        Self::new(
            CommittedLeaderId {
                term: record.term,
                node_id: record.node,
            },
            record.index,
        )
    }
}

/// A Raft vote, in its disk and wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VoteRecord {
    /// The Raft term of the vote.
    pub term: u64,
    /// The node id of the candidate that was voted for.
    pub node: u64,
    /// Whether a quorum has granted the vote.
    pub committed: bool,
}

impl Record for VoteRecord {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = 64;
}

impl From<Vote> for VoteRecord {
    fn from(vote: Vote) -> Self {
        Self {
            term: vote.leader_id.term,
            node: vote.leader_id.node_id,
            committed: vote.committed,
        }
    }
}

impl From<VoteRecord> for Vote {
    fn from(record: VoteRecord) -> Self {
        Self {
            committed: record.committed,
            ..Self::new(record.term, record.node)
        }
    }
}

/// An entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryRecord {
    /// The entry's log id.
    pub id: LogIdRecord,
    /// The entry's contents: commands, a membership, or nothing.
    pub payload: PayloadRecord,
}

/// The contents of a log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayloadRecord {
    /// An entry without contents, which a new leader appends first.
    Blank,
    /// An entry with commands. The bytes are an encoded record of their own.
    Normal(Bytes),
    /// A change of membership.
    Membership(MembershipRecord),
}

impl Record for EntryRecord {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = ENTRY_SIZE_MAX + 1_024;
}

impl From<LogEntry> for EntryRecord {
    fn from(entry: LogEntry) -> Self {
        let payload = match entry.payload {
            EntryPayload::Blank => PayloadRecord::Blank,
            EntryPayload::Normal(payload) => PayloadRecord::Normal(payload.bytes().clone()),
            EntryPayload::Membership(membership) => PayloadRecord::Membership(membership.into()),
        };
        Self {
            id: entry.log_id.into(),
            payload,
        }
    }
}

impl From<EntryRecord> for LogEntry {
    fn from(record: EntryRecord) -> Self {
        let payload = match record.payload {
            PayloadRecord::Blank => EntryPayload::Blank,
            PayloadRecord::Normal(bytes) => EntryPayload::Normal(Payload::from_bytes(bytes)),
            PayloadRecord::Membership(membership) => EntryPayload::Membership(membership.into()),
        };
        Self {
            log_id: record.id.into(),
            payload,
        }
    }
}

/// A cluster member, in its disk and wire format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRecord {
    /// The random instance id of the member's data directory.
    pub instance: u128,
    /// The host and port on which the member listens for its peers.
    pub peer_address: String,
    /// The URL of the member's HTTP API.
    pub http_url: String,
}

impl From<Member> for MemberRecord {
    fn from(member: Member) -> Self {
        let Member {
            instance,
            peer_address,
            http_url,
        } = member;
        Self {
            instance,
            peer_address,
            http_url,
        }
    }
}

impl From<MemberRecord> for Member {
    fn from(record: MemberRecord) -> Self {
        let MemberRecord {
            instance,
            peer_address,
            http_url,
        } = record;
        Self {
            instance,
            peer_address,
            http_url,
        }
    }
}

/// A membership: one set of voters, or two while it changes, and all members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MembershipRecord {
    /// The sets of voters: one set, or two during a membership change. A quorum needs a majority of each set.
    pub voters: Vec<BTreeSet<u64>>,
    /// All members; those in no set of voters are learners.
    pub members: BTreeMap<u64, MemberRecord>,
}

impl From<Membership> for MembershipRecord {
    fn from(membership: Membership) -> Self {
        Self {
            voters: membership.get_joint_config().clone(),
            members: membership
                .nodes()
                .map(|(id, member)| (*id, member.clone().into()))
                .collect(),
        }
    }
}

impl From<MembershipRecord> for Membership {
    fn from(record: MembershipRecord) -> Self {
        let mut members: BTreeMap<u64, Member> = record
            .members
            .into_iter()
            .map(|(id, member)| (id, member.into()))
            .collect();
        // Add a default member for any voter that is missing from `members`. No node writes such a record, but decoding
        // one must not cause a panic.
        for voter in record.voters.iter().flatten() {
            members.entry(*voter).or_default();
        }
        Self::new(record.voters, members).expect("every voter is a member")
    }
}

/// A membership with the id of the entry that set it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMembershipRecord {
    /// The id of the log entry that set the membership; `None` if no entry has set one yet.
    pub id: Option<LogIdRecord>,
    /// The voters and learners.
    pub membership: MembershipRecord,
}

impl From<StoredMembership> for StoredMembershipRecord {
    fn from(stored: StoredMembership) -> Self {
        Self {
            id: stored.log_id().map(Into::into),
            membership: stored.membership().clone().into(),
        }
    }
}

impl From<StoredMembershipRecord> for StoredMembership {
    fn from(record: StoredMembershipRecord) -> Self {
        Self::new(record.id.map(Into::into), record.membership.into())
    }
}

/// A snapshot's metadata.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMetaRecord {
    /// The id of the last log entry in the snapshot.
    pub last: Option<LogIdRecord>,
    /// The membership as of the snapshot's last entry.
    pub membership: StoredMembershipRecord,
    /// An unused field that is written empty. Releases up to 0.4.0 stored the snapshot's name here.
    pub id: String,
}

impl Record for SnapshotMetaRecord {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = 1 << 20;
}

impl From<SnapshotMeta> for SnapshotMetaRecord {
    fn from(meta: SnapshotMeta) -> Self {
        Self {
            last: meta.last_log_id.map(Into::into),
            membership: meta.last_membership.into(),
            id: String::new(),
        }
    }
}

impl From<SnapshotMetaRecord> for SnapshotMeta {
    fn from(record: SnapshotMetaRecord) -> Self {
        Self {
            last_log_id: record.last.map(Into::into),
            last_membership: record.membership.into(),
        }
    }
}
