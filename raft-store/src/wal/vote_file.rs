//! A second copy of the Raft vote, in a file with two slots that are written alternately.
//!
//! A crash during a write leaves the other slot intact; two unreadable slots mean corruption. Each slot also records
//! how far the log was synced, which is valid because the log is synced first.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::format::Position;
use super::{WalError, WalLocation, io_error};
use crate::codec::{self, Record, VoteRecord};
use crate::env::File;
use crate::types::Vote;

/// The distance between the file's two slots. It is large enough to put them in different blocks on any disk.
const VOTE_SLOT_BYTES: usize = 4_096;
const VOTE_FILE_MAGIC: [u8; 8] = *b"IPAMvot\x01";
/// The size of a slot's header: the magic bytes, and the checksum and size of the record that follows.
const VOTE_SLOT_HEADER_BYTES: usize = 16;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct SlotRecord {
    sequence: u64,
    vote: Option<VoteRecord>,
    /// With `synced_offset`, the position up to which the log was synced when this slot was written.
    synced_segment: u64,
    synced_offset: u64,
}

impl Record for SlotRecord {
    const VERSION: u8 = 2;
    const SIZE_MAX: usize = 128;
}

/// The open vote file, which holds a second copy of the Raft vote.
#[derive(Debug)]
pub(super) struct VoteFile {
    file: Arc<dyn File>,
    sequence: u64,
    pub(super) vote: Option<Vote>,
    /// The position up to which the log was synced when the newest slot was written.
    pub(super) synced_to: Position,
}

impl VoteFile {
    /// Creates the file at its full size, without a vote. The caller must sync the directory.
    pub(super) fn create(wal: &WalLocation) -> Result<(), WalError> {
        let path = wal.vote_file_path();
        let file = wal.fs.create(&path).map_err(io_error("creating", &path))?;
        let mut created = Self {
            file,
            sequence: 0,
            vote: None,
            synced_to: Position::ZERO,
        };
        created
            .file
            .allocate(2 * VOTE_SLOT_BYTES as u64)
            .and_then(|()| created.write(None, Position::ZERO))
            .and_then(|()| created.write(None, Position::ZERO))
            .and_then(|()| created.file.sync_all())
            .map_err(io_error("writing", &path))
    }

    /// Opens the file and reads the newest valid slot.
    pub(super) fn open(wal: &WalLocation) -> Result<Self, WalError> {
        let path = wal.vote_file_path();
        let file = wal.fs.open(&path).map_err(io_error("opening", &path))?;
        let mut newest: Option<SlotRecord> = None;
        for slot in 0..2 {
            let mut bytes = vec![0; VOTE_SLOT_BYTES];
            let read = file
                .read_at(slot * VOTE_SLOT_BYTES as u64, &mut bytes)
                .map_err(io_error("reading", &path))?;
            match decode_vote_slot(&bytes[..read]) {
                Some(record) => {
                    let newer = newest.filter(|newest| newest.sequence > record.sequence);
                    newest = newer.or(Some(record));
                }
                None if bytes.iter().any(|byte| *byte != 0) => {
                    tracing::error!(path = %path.display(), slot, "a copy of the vote is damaged; it is rewritten if the log can be used");
                }
                None => {}
            }
        }
        let newest = newest.ok_or(WalError::VoteDamaged { path })?;
        Ok(Self {
            file,
            sequence: newest.sequence,
            vote: newest.vote.map(Into::into),
            synced_to: Position {
                segment: newest.synced_segment,
                offset: newest.synced_offset,
            },
        })
    }

    /// Rewrites and syncs both slots in turn. Recovery needs this because the data that it read may not be on disk yet,
    /// and one slot may be corrupt.
    pub(super) fn rewrite_both_slots(
        &mut self,
        vote: Option<Vote>,
        synced_to: Position,
    ) -> std::io::Result<()> {
        for _ in 0..2 {
            self.write(vote, synced_to)?;
            self.file.sync_all()?;
        }
        Ok(())
    }

    /// Writes a vote into the older slot, without syncing it. The log must be synced up to
    /// `synced_to`.
    pub(super) fn write(&mut self, vote: Option<Vote>, synced_to: Position) -> std::io::Result<()> {
        let sequence = self.sequence + 1;
        let record = SlotRecord {
            sequence,
            vote: vote.map(Into::into),
            synced_segment: synced_to.segment,
            synced_offset: synced_to.offset,
        };
        let payload = codec::encode(&record).expect("a vote is far smaller than its bound");
        let mut bytes = VOTE_FILE_MAGIC.to_vec();
        bytes.extend_from_slice(&crc32c::crc32c(&payload).to_le_bytes());
        bytes.extend_from_slice(&[
            u8::try_from(payload.len()).expect("at most 128 bytes"),
            0,
            0,
            0,
        ]);
        bytes.extend_from_slice(&payload);
        self.file
            .write_at(sequence % 2 * VOTE_SLOT_BYTES as u64, &bytes)?;
        self.sequence = sequence;
        self.vote = vote;
        self.synced_to = synced_to;
        Ok(())
    }

    /// Makes what was written durable.
    pub(super) fn sync(&self) -> std::io::Result<()> {
        self.file.sync_data()
    }
}

fn decode_vote_slot(bytes: &[u8]) -> Option<SlotRecord> {
    let header = bytes.get(..VOTE_SLOT_HEADER_BYTES)?;
    if header[..8] != VOTE_FILE_MAGIC {
        return None;
    }
    let sum = u32::from_le_bytes(header[8..12].try_into().ok()?);
    let size = usize::from(header[12]);
    let payload = bytes.get(VOTE_SLOT_HEADER_BYTES..VOTE_SLOT_HEADER_BYTES + size)?;
    if crc32c::crc32c(payload) != sum || header[13..16] != [0; 3] {
        return None;
    }
    codec::decode(payload).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_match_their_golden_bytes() {
        crate::codec::golden::check_golden_file::<SlotRecord>();
    }
}
