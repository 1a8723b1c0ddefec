//! The binary format of a write-ahead log segment. Sizes are in bytes; integers are little-endian.
//!
//! ```text
//! segment  header (512 bytes), then groups
//! header   magic 8 | checksum 4 | version 2 | 0 2 | segment 8 | node 8 | instance 16 | previous_end 8 | capacity 8 | 0…
//! group    magic 8 | header checksum 4 | body checksum 4 | segment 8 | offset 8 |
//!          synced segment 8 | synced offset 8 | body size 4 | records 4 | 0 8 | body | 0… to 512
//! record   payload size 4 | checksum 4 | kind 1 | payload
//! ```

use allocator::planted_bugs::{Bug, planted};
use serde::{Deserialize, Serialize};

use crate::codec::{LogIdRecord, Record, VoteRecord};

/// The unit that a disk writes atomically. Each group of records is aligned to it.
pub(super) const DISK_BLOCK_BYTES: u64 = 512;
/// `DISK_BLOCK_BYTES` as a `usize`.
const DISK_BLOCK_BYTES_USIZE: usize = 512;
/// The size of a group's header, which precedes its records.
pub(super) const GROUP_HEADER_BYTES: usize = 64;
/// The size of a record's header, which precedes its payload.
pub(super) const RECORD_HEADER_BYTES: usize = 9;
/// The format version that is written into each segment's header.
pub(super) const SEGMENT_FORMAT_VERSION: u16 = 1;
/// A group is full once its records take this many bytes. The last request that was added may take the group above this
/// size.
pub(super) const GROUP_BODY_BYTES_MAX: usize = 4 << 20;

const SEGMENT_MAGIC: [u8; 8] = *b"IPAMwal\x01";
const GROUP_MAGIC: [u8; 8] = *b"IPAMgrp\x01";

/// A position in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The segment's number.
    pub segment: u64,
    /// Bytes from the segment's beginning.
    pub offset: u64,
}

impl Position {
    /// A position before all segments.
    pub(super) const ZERO: Self = Self {
        segment: 0,
        offset: 0,
    };

    /// Where the first group of a segment is.
    pub(super) fn first_group_in_segment(segment: u64) -> Self {
        Self {
            segment,
            offset: DISK_BLOCK_BYTES,
        }
    }

    fn position_seeded_checksum(self, parts: [&[u8]; 2]) -> u32 {
        let seed = crc32c::crc32c(&self.segment.to_le_bytes());
        let seed = crc32c::crc32c_append(seed, &self.offset.to_le_bytes());
        let sum = crc32c::crc32c_append(seed, parts[0]);
        crc32c::crc32c_append(sum, parts[1])
    }
}

/// A segment's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    pub(super) version: u16,
    pub(super) segment: u64,
    pub(super) owner: WalOwner,
    /// The offset at which the previous segment's groups end. They were all synced before this segment began.
    pub(super) previous_end: u64,
    /// The preallocated size of the segment's file. The file never shrinks.
    pub(super) capacity: u64,
}

impl SegmentHeader {
    pub(super) fn encode(&self) -> [u8; DISK_BLOCK_BYTES_USIZE] {
        let mut bytes = [0; DISK_BLOCK_BYTES_USIZE];
        bytes[..8].copy_from_slice(&SEGMENT_MAGIC);
        bytes[12..14].copy_from_slice(&self.version.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.segment.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.owner.node.to_le_bytes());
        bytes[32..48].copy_from_slice(&self.owner.instance.to_le_bytes());
        bytes[48..56].copy_from_slice(&self.previous_end.to_le_bytes());
        bytes[56..64].copy_from_slice(&self.capacity.to_le_bytes());
        let sum = Position {
            segment: self.segment,
            offset: 0,
        }
        .position_seeded_checksum([&bytes[12..], &[]]);
        bytes[8..12].copy_from_slice(&sum.to_le_bytes());
        bytes
    }

    /// Decodes the header of segment `number`; `None` if it is invalid.
    pub(super) fn decode(bytes: &[u8], number: u64) -> Option<Self> {
        let bytes = bytes.get(..DISK_BLOCK_BYTES_USIZE)?;
        let sum = Position {
            segment: number,
            offset: 0,
        }
        .position_seeded_checksum([&bytes[12..], &[]]);
        let is_valid =
            bytes[..8] == SEGMENT_MAGIC && u32_at(bytes, 8) == sum && u64_at(bytes, 16) == number;
        (is_valid || planted(Bug::BadChecksumAccepted)).then(|| Self {
            version: u16::from_le_bytes([bytes[12], bytes[13]]),
            segment: number,
            owner: WalOwner {
                node: u64_at(bytes, 24),
                instance: u128_at(bytes, 32),
            },
            previous_end: u64_at(bytes, 48),
            capacity: u64_at(bytes, 56),
        })
    }
}

/// The header of a group, which is the set of records that one write appends to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct WalGroupHeader {
    /// Everything before this position was synced when the group was written.
    pub(super) synced_to: Position,
    /// The total size of the group's records in bytes.
    pub(super) body_size: u32,
    /// The number of records in the group.
    pub(super) records: u32,
    body_checksum: u32,
}

impl WalGroupHeader {
    /// Decodes the header of the group at `at`; `None` if it is invalid.
    pub(super) fn decode(bytes: &[u8], at: Position) -> Option<Self> {
        let bytes = bytes.get(..GROUP_HEADER_BYTES)?;
        if bytes[..8] != GROUP_MAGIC {
            return None;
        }
        let is_valid = u32_at(bytes, 8) == at.position_seeded_checksum([&bytes[12..], &[]])
            && u64_at(bytes, 16) == at.segment
            && u64_at(bytes, 24) == at.offset;
        is_valid.then(|| Self {
            synced_to: Position {
                segment: u64_at(bytes, 32),
                offset: u64_at(bytes, 40),
            },
            body_size: u32_at(bytes, 48),
            records: u32_at(bytes, 52),
            body_checksum: u32_at(bytes, 12),
        })
    }

    /// The size of the whole group in bytes, including its header and padding.
    pub(super) fn whole_group_size(&self) -> u64 {
        wal_group_size(self.body_size as usize)
    }

    /// Whether the whole `group` matches its checksum for position `at`.
    pub(super) fn is_body_valid(&self, group: &[u8], at: Position) -> bool {
        at.position_seeded_checksum([&group[GROUP_HEADER_BYTES..], &[]]) == self.body_checksum
            || planted(Bug::BadChecksumAccepted)
    }
}

/// The size of a group whose records take `body` bytes, including its header and padding.
pub(super) fn wal_group_size(body: usize) -> u64 {
    ((GROUP_HEADER_BYTES + body) as u64).next_multiple_of(DISK_BLOCK_BYTES)
}

/// Builds a group. Records are added first, and its position is assigned last.
#[derive(Debug)]
pub(super) struct WalGroupBuilder {
    /// The group's bytes: space for the header, then the records. `seal` fills in the header and the checksums, and
    /// adds the padding.
    bytes: Vec<u8>,
    records: u32,
}

impl WalGroupBuilder {
    pub(super) fn new() -> Self {
        Self {
            bytes: vec![0; GROUP_HEADER_BYTES],
            records: 0,
        }
    }

    /// Adds a record whose payload `encode` appends. Returns the record's offset in the group and its size.
    pub(super) fn add<E>(
        &mut self,
        kind: WalRecordKind,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(u64, u32), E> {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(&[0; RECORD_HEADER_BYTES]);
        self.bytes[start + 8] = kind as u8;
        if let Err(error) = encode(&mut self.bytes) {
            self.bytes.truncate(start);
            return Err(error);
        }
        let payload = self.bytes.len() - start - RECORD_HEADER_BYTES;
        let size = u32::try_from(payload)
            .expect("a record's size is bounded by its codec, far below 4 GiB");
        self.bytes[start..start + 4].copy_from_slice(&size.to_le_bytes());
        self.records += 1;
        let whole = u32::try_from(self.bytes.len() - start).expect("checked above");
        Ok((start as u64, whole))
    }

    pub(super) fn body_size(&self) -> usize {
        self.bytes.len() - GROUP_HEADER_BYTES
    }

    /// The bytes that the group will take on disk, including its header and padding.
    pub(super) fn size(&self) -> u64 {
        wal_group_size(self.body_size())
    }

    /// Completes the group's header and checksums for the position `at`, and appends the padded group to `target`.
    pub(super) fn seal(mut self, at: Position, synced_to: Position, target: &mut Vec<u8>) {
        let body_size = self.body_size();
        let mut offset = GROUP_HEADER_BYTES;
        while offset < self.bytes.len() {
            let size = RECORD_HEADER_BYTES + u32_at(&self.bytes, offset) as usize;
            let position = Position {
                segment: at.segment,
                offset: at.offset + offset as u64,
            };
            let record = &self.bytes[offset..offset + size];
            let sum = position.position_seeded_checksum([&record[..4], &record[8..]]);
            self.bytes[offset + 4..offset + 8].copy_from_slice(&sum.to_le_bytes());
            offset += size;
        }
        let whole = usize::try_from(wal_group_size(body_size)).expect("a group fits into memory");
        self.bytes.resize(whole, 0);
        let body_sum = at.position_seeded_checksum([&self.bytes[GROUP_HEADER_BYTES..], &[]]);
        let header = &mut self.bytes[..GROUP_HEADER_BYTES];
        header[..8].copy_from_slice(&GROUP_MAGIC);
        header[12..16].copy_from_slice(&body_sum.to_le_bytes());
        header[16..24].copy_from_slice(&at.segment.to_le_bytes());
        header[24..32].copy_from_slice(&at.offset.to_le_bytes());
        header[32..40].copy_from_slice(&synced_to.segment.to_le_bytes());
        header[40..48].copy_from_slice(&synced_to.offset.to_le_bytes());
        let body_size =
            u32::try_from(body_size).expect("a group's size is bounded, far below 4 GiB");
        header[48..52].copy_from_slice(&body_size.to_le_bytes());
        header[52..56].copy_from_slice(&self.records.to_le_bytes());
        let sum = at.position_seeded_checksum([&header[12..], &[]]);
        header[8..12].copy_from_slice(&sum.to_le_bytes());
        target.extend_from_slice(&self.bytes);
    }
}

/// Parses the record at the start of `bytes`, whose position in the log is `at`. Returns its kind and payload, or
/// `None` if it is incomplete or fails its checksum.
pub(super) fn parse_record(bytes: &[u8], at: Position) -> Option<(u8, &[u8])> {
    let size = RECORD_HEADER_BYTES.checked_add(u32_at_checked(bytes, 0)? as usize)?;
    let record = bytes.get(..size)?;
    let is_valid = u32_at(record, 4) == at.position_seeded_checksum([&record[..4], &record[8..]]);
    is_valid.then(|| (record[8], &record[RECORD_HEADER_BYTES..]))
}

/// The kind of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum WalRecordKind {
    /// The metadata that is still needed from earlier segments; the first record of each segment.
    Head = 1,
    /// A record with a Raft log entry.
    Entry = 2,
    /// A record with this node's Raft vote.
    Vote = 3,
    /// A record with the id of the last committed entry.
    Committed = 4,
    /// A record that removes the entries from a given id on.
    Truncate = 5,
    /// A record that marks the entries up to a given id as no longer needed.
    Purge = 6,
}

impl WalRecordKind {
    pub(super) fn from_byte(byte: u8) -> Option<Self> {
        [
            Self::Head,
            Self::Entry,
            Self::Vote,
            Self::Committed,
            Self::Truncate,
            Self::Purge,
        ]
        .into_iter()
        .find(|kind| *kind as u8 == byte)
    }
}

/// The first record of each segment. It repeats the metadata that is still needed from earlier segments, so that those
/// can be deleted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HeadRecord {
    /// This node's latest Raft vote before this segment.
    pub(super) vote: Option<VoteRecord>,
    /// The id of the last committed entry before this segment.
    pub(super) committed: Option<LogIdRecord>,
    /// The id of the last entry that was purged before this segment.
    pub(super) purged: Option<LogIdRecord>,
    /// The last entry before this segment.
    pub(super) last: Option<LogIdRecord>,
}

impl Record for HeadRecord {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = 256;
}

/// The id in a record of kind `Committed`, `Truncate` or `Purge`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IdRecord(pub(super) Option<LogIdRecord>);

impl Record for IdRecord {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = 64;
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(
        bytes[at..at + 4]
            .try_into()
            .expect("the range has four bytes"),
    )
}

fn u32_at_checked(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..at + 4).map(|_| u32_at(bytes, at))
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(
        bytes[at..at + 8]
            .try_into()
            .expect("the range has eight bytes"),
    )
}

fn u128_at(bytes: &[u8], at: usize) -> u128 {
    u128::from_le_bytes(
        bytes[at..at + 16]
            .try_into()
            .expect("the range has sixteen bytes"),
    )
}

/// The log's owner, recorded in each segment to detect segments from another directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WalOwner {
    pub(crate) node: u64,
    pub(crate) instance: u128,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_match_their_golden_bytes() {
        crate::codec::golden::check_golden_file::<HeadRecord>();
        crate::codec::golden::check_golden_file::<IdRecord>();
    }
}
