//! The log of a continuous backup: reads committed entries from a running node, and applies them to a backup.
//!
//! Each entry is its size (4 bytes, little-endian) and its [`EntryRecord`].

use std::io;

use openraft::EntryPayload;

use super::Backup;
use crate::applied::{DecodedEntry, decode_entry};
use crate::codec::{self, EntryRecord};
use crate::control::StoreControl;
use crate::types::{LogEntry, LogId};

/// A batch of consecutive committed log entries, for a continuous backup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogBatch {
    /// The checksum of the entry just before the batch; `None` if the log no longer has that entry.
    pub previous_checksum: Option<u32>,
    /// The index and checksum of the batch's last entry; `None` if the batch is empty.
    pub last: Option<(u64, u32)>,
    /// The encoded entries, each preceded by its size.
    pub bytes: Vec<u8>,
}

impl StoreControl {
    /// Reads the log entries after the index `after`, up to the entry `applied` and to about `bytes_max` bytes. Returns
    /// `None` if the first of these entries is purged. Blocks on disk I/O.
    ///
    /// # Errors
    /// An entry cannot be read.
    pub fn read_applied_log(
        &self,
        after: u64,
        applied: LogId,
        bytes_max: u64,
    ) -> io::Result<Option<LogBatch>> {
        let mut batch = LogBatch::default();
        // Read nothing unless the log has the entry `applied`. While a snapshot is being installed, the log may still
        // have entries that were never committed.
        if !self.log.has_entry(applied) {
            return Ok((after == applied.index).then_some(batch));
        }
        let previous = self.log.read_entries(after, after + 1, 0)?.pop();
        batch.previous_checksum = previous.map(|entry| entry_checksum(&entry));
        let entries = self
            .log
            .read_entries(after + 1, applied.index + 1, bytes_max)?;
        let first = entries
            .first()
            .map_or(applied.index + 1, |it| it.log_id.index);
        if first != after + 1 {
            return Ok(None);
        }
        batch.last = entries
            .last()
            .map(|it| (it.log_id.index, entry_checksum(it)));
        for entry in entries {
            let record = codec::encode(&EntryRecord::from(entry)).map_err(io::Error::other)?;
            let size = u32::try_from(record.len()).map_err(io::Error::other)?;
            batch.bytes.extend(size.to_le_bytes());
            batch.bytes.extend(record);
        }
        Ok(Some(batch))
    }
}

/// The checksum of an entry's term and commands, which identifies the entry. A log ID alone does not, because a cluster
/// whose disks were all rolled back uses its IDs again.
fn entry_checksum(entry: &LogEntry) -> u32 {
    let term = crc32c::crc32c(&entry.log_id.leader_id.term.to_le_bytes());
    match &entry.payload {
        EntryPayload::Normal(payload) => crc32c::crc32c_append(term, payload.bytes()),
        EntryPayload::Blank | EntryPayload::Membership(_) => term,
    }
}

impl Backup {
    /// Applies the entries of a [`LogBatch`] that the state lacks, and stops before the first entry that is dated after
    /// `until_ms`. An entry without a date, such as a new leader's first one, counts as dated `undated_ms`.
    ///
    /// # Errors
    /// An entry cannot be decoded, or does not follow the state.
    pub fn replay(&mut self, mut bytes: &[u8], until_ms: u64, undated_ms: u64) -> io::Result<()> {
        while !bytes.is_empty() {
            let next = bytes
                .split_first_chunk()
                .and_then(|(size, rest)| rest.split_at_checked(u32::from_le_bytes(*size) as usize));
            let (record, rest) = next.ok_or(io::ErrorKind::UnexpectedEof)?;
            bytes = rest;
            let record: EntryRecord = codec::decode(record).map_err(io::Error::other)?;
            match record.id.index.saturating_sub(self.last_index()) {
                0 => continue,
                1 => {}
                _ => return Err(io::Error::other("the entries are not consecutive")),
            }
            let entry = decode_entry(record.into()).map_err(io::Error::other)?;
            let date_ms = match &entry {
                DecodedEntry::Commands(open) => open.entry.stamp.wall_ms,
                _ => None,
            };
            if date_ms.unwrap_or(undated_ms) > until_ms {
                break;
            }
            self.loaded.digest_mark = None;
            self.loaded.apply(entry);
        }
        Ok(())
    }
}
