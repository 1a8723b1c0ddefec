//! Replays the records of the write-ahead log during recovery, to rebuild its entries, vote and committed id.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::entries::{EntryDiskLocation, WalEntryIndex};
use super::super::format::{
    GROUP_HEADER_BYTES, HeadRecord, IdRecord, Position, RECORD_HEADER_BYTES, WalGroupHeader,
    WalRecordKind, parse_record,
};
use super::super::{WalError, WalLocation, WalOptions};
use crate::codec::{self, DecodeError, EntryRecord, Record, VoteRecord};
use crate::env::File;
use crate::types::{LogEntry, LogId};

/// The log's contents after the replay.
pub(super) struct ReplayedLogContents {
    pub(super) entries: WalEntryIndex,
    pub(super) highest_in_segment: BTreeMap<u64, Option<u64>>,
}

/// Rebuilds the log's contents from its records.
pub(super) struct WalReplay<'a> {
    wal: &'a WalLocation,
    entries: WalEntryIndex,
    highest_in_segment: BTreeMap<u64, Option<u64>>,
    /// The last entry before the first segment.
    begins_after: Option<LogId>,
    /// The index of the last entry replayed so far, purged or not. The next entry must have the following index.
    last_index: Option<u64>,
    /// The number of the first segment.
    first_segment: Option<u64>,
}

impl<'a> WalReplay<'a> {
    pub(super) fn new(
        wal: &'a WalLocation,
        options: &WalOptions,
        first_segment: Option<u64>,
    ) -> Self {
        Self {
            wal,
            entries: WalEntryIndex::new(options.cache_size),
            highest_in_segment: BTreeMap::new(),
            begins_after: None,
            last_index: None,
            first_segment,
        }
    }

    /// Registers a segment as part of the log, whether or not it has records.
    pub(super) fn add_segment(&mut self, number: u64, file: Arc<dyn File>) {
        self.entries.segments.insert(number, file);
        self.highest_in_segment.entry(number).or_default();
    }

    /// Replays the records of a group whose checksum has been verified.
    pub(super) fn replay_group(
        &mut self,
        position: Position,
        header: WalGroupHeader,
        bytes: &[u8],
    ) -> Result<(), WalError> {
        let mut offset = GROUP_HEADER_BYTES;
        for _ in 0..header.records {
            let position = Position {
                segment: position.segment,
                offset: position.offset + offset as u64,
            };
            let damaged = || self.corruption_error(position, "a record's checksum does not match");
            let (kind, payload) = parse_record(&bytes[offset..], position).ok_or_else(damaged)?;
            let size = RECORD_HEADER_BYTES + payload.len();
            offset += size;
            let size = u32::try_from(size).expect("a record fits into its group");
            self.replay_record(EntryDiskLocation { position, size }, kind, payload)?;
        }
        Ok(())
    }

    fn replay_record(
        &mut self,
        location: EntryDiskLocation,
        kind: u8,
        payload: &[u8],
    ) -> Result<(), WalError> {
        let at = location.position;
        let Some(kind) = WalRecordKind::from_byte(kind) else {
            return Err(WalError::RecordKind {
                dir: self.wal.dir.clone(),
                at,
                kind,
            });
        };
        match kind {
            WalRecordKind::Head => {
                let head: HeadRecord = self.decode(at, payload)?;
                self.entries.vote = head.vote.map(Into::into);
                self.entries.committed = head.committed.map(Into::into);
                if let Some(purged) = head.purged {
                    self.entries.purge(purged.into());
                }
                if self.first_segment == Some(at.segment) {
                    self.begins_after = head.last.map(Into::into);
                    self.last_index = head.last.map(|last| last.index);
                }
            }
            WalRecordKind::Entry => {
                let entry = LogEntry::from(self.decode::<EntryRecord>(at, payload)?);
                let index = entry.log_id.index;
                if self.last_index.is_some_and(|last| last + 1 != index) {
                    let problem = "an entry does not follow the one before it";
                    return Err(self.corruption_error(at, problem));
                }
                self.last_index = Some(index);
                let highest = self.highest_in_segment.entry(at.segment).or_default();
                *highest = (*highest).max(Some(index));
                if self
                    .entries
                    .purged
                    .is_none_or(|purged| index > purged.index)
                {
                    self.entries.push(entry, Some(location));
                }
            }
            WalRecordKind::Vote => {
                self.entries.vote = Some(self.decode::<VoteRecord>(at, payload)?.into());
            }
            WalRecordKind::Committed => {
                let IdRecord(id) = self.decode(at, payload)?;
                self.entries.committed = id.map(Into::into);
            }
            WalRecordKind::Truncate => {
                if let IdRecord(Some(id)) = self.decode(at, payload)? {
                    self.entries.truncate(id.index);
                    if self.last_index.is_some_and(|last| last >= id.index) {
                        self.last_index = id.index.checked_sub(1);
                    }
                }
            }
            WalRecordKind::Purge => {
                if let IdRecord(Some(id)) = self.decode(at, payload)? {
                    self.last_index = self.last_index.max(Some(id.index));
                    self.entries.purge(id.into());
                }
            }
        }
        Ok(())
    }

    fn decode<T: Record>(&self, at: Position, payload: &[u8]) -> Result<T, WalError> {
        let error = |source: DecodeError| WalError::Record {
            dir: self.wal.dir.clone(),
            at,
            source,
        };
        codec::decode(payload).map_err(error)
    }

    pub(super) fn finish(self) -> Result<ReplayedLogContents, WalError> {
        let purged = self.entries.purged;
        if let Some(begins_after) = self.begins_after
            && purged.is_none_or(|purged| purged.index < begins_after.index)
        {
            return Err(WalError::EntriesMissing {
                dir: self.wal.dir.clone(),
                begins_after,
                purged,
            });
        }
        Ok(ReplayedLogContents {
            entries: self.entries,
            highest_in_segment: self.highest_in_segment,
        })
    }

    /// Creates a corruption error with a placeholder for `synced_to`. `scan_log` fills in the real position once it has
    /// seen the whole log.
    fn corruption_error(&self, at: Position, problem: &'static str) -> WalError {
        WalError::Damaged {
            dir: self.wal.dir.clone(),
            at,
            problem,
            synced_to: Position::ZERO,
        }
    }
}
