//! Creates a write-ahead log, or recovers an existing one at startup.
//!
//! Recovery examines the whole log before it repairs anything. It then rewrites the data that is not proven to be on
//! disk, because after a failed sync the page cache may contain bytes that the kernel will never write.

mod replay;
mod scan;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use self::replay::WalReplay;
use self::scan::{FIRST_SEGMENT_NUMBER, SegmentScan, find_log_end, read_whole_file};
use super::entries::WalEntryIndex;
use super::format::{
    HeadRecord, Position, SEGMENT_FORMAT_VERSION, SegmentHeader, WalGroupBuilder, WalRecordKind,
};
use super::vote_file::VoteFile;
use super::{WalError, WalLocation, WalOptions, io_error, parse_segment_number};
use crate::codec::{self, VoteRecord};
use crate::env::File;
use crate::types::{LogId, Vote};

/// The result of examining a log, before any repair.
#[derive(Debug)]
pub(crate) struct ScannedLog {
    wal: WalLocation,
    entries: WalEntryIndex,
    vote_file: VoteFile,
    highest_in_segment: BTreeMap<u64, Option<u64>>,
    end: Position,
    /// The size of the last segment's file. `nonzero_end` is the offset at which the file's data ends.
    capacity: u64,
    nonzero_end: u64,
    problem: &'static str,
    /// The log's last bytes in its last segment, which are not known to be synced. Recovery writes them again.
    unsynced_tail: Vec<u8>,
    /// The segment files that are not part of the log, and are to be removed: each one's number, and whether anything
    /// was written to it.
    extra_segments: Vec<(u64, bool)>,
}

/// A recovered log, ready for writing.
#[derive(Debug)]
pub(crate) struct RecoveredLog {
    pub(super) entries: WalEntryIndex,
    pub(super) vote_file: VoteFile,
    pub(super) current: Arc<dyn File>,
    /// The position of the next group. Everything before it is on disk.
    pub(super) end: Position,
    /// Size of the current segment's file.
    pub(super) capacity: u64,
    /// The highest entry index in each segment, by segment number; `None` for a segment without entries.
    pub(super) highest_in_segment: BTreeMap<u64, Option<u64>>,
}

/// Durably creates an empty log in an empty directory.
pub(crate) fn create_empty_log(wal: &WalLocation, options: &WalOptions) -> Result<(), WalError> {
    let path = wal.segment_path(FIRST_SEGMENT_NUMBER);
    let header = SegmentHeader {
        version: SEGMENT_FORMAT_VERSION,
        segment: FIRST_SEGMENT_NUMBER,
        owner: wal.owner,
        previous_end: 0,
        capacity: options.segment_size,
    };
    let mut bytes = header.encode().to_vec();
    let mut group = WalGroupBuilder::new();
    group
        .add(WalRecordKind::Head, |bytes| {
            codec::encode_into(&HeadRecord::default(), bytes)
        })
        .expect("an empty head is smaller than its bound");
    let first = Position::first_group_in_segment(FIRST_SEGMENT_NUMBER);
    group.seal(first, first, &mut bytes);
    let file = wal.fs.create(&path).map_err(io_error("creating", &path))?;
    file.allocate(options.segment_size)
        .and_then(|()| file.write_at(0, &bytes))
        .and_then(|()| file.sync_all())
        .map_err(io_error("writing", &path))?;
    VoteFile::create(wal)?;
    wal.fs
        .sync_dir(&wal.dir)
        .map_err(io_error("syncing", &wal.dir))
}

/// Reads a log and decides where it ends, without repairing anything. Invalid bytes end the log, unless they are known
/// to have been synced, which is an error (invariant 4 of the module).
pub(crate) fn scan_log(wal: &WalLocation, options: &WalOptions) -> Result<ScannedLog, WalError> {
    let numbers = list_segment_numbers(wal)?;
    // Use only the segments after the last gap in the numbers. Deletions that reach the disk out of order leave such a
    // gap. If the later segments form a complete log, the earlier segments were due for deletion too.
    let gap = numbers
        .windows(2)
        .rposition(|pair| pair[0] + 1 != pair[1])
        .map_or(0, |before| before + 1);
    let (before_gap, numbers) = numbers.split_at(gap);
    // Reuse one buffer: zeroing a new one takes longer than reading a segment.
    let mut bytes = Vec::new();
    // Each segment is read once. Its records are replayed immediately, but used only after the whole log is validated.
    let mut replay = WalReplay::new(wal, options, numbers.first().copied());
    let mut replayed = Ok(());
    let mut scans = Vec::with_capacity(numbers.len());
    for &number in numbers {
        let (file, scan) =
            SegmentScan::read_segment(wal, number, &mut bytes, |at, header, group| {
                if replayed.is_ok() {
                    replayed = replay.replay_group(at, header, group);
                }
            })?;
        if scan.header.is_some() {
            replay.add_segment(number, file);
        }
        scans.push(scan);
    }
    let vote_file = VoteFile::open(wal)?;
    let known_synced = scans.iter().map(|scan| scan.known_synced).max();
    let synced_to = known_synced
        .unwrap_or(Position::ZERO)
        .max(vote_file.synced_to);
    let end = find_log_end(wal, &scans, synced_to)?;
    if let Err(WalError::Damaged { synced_to: to, .. }) = &mut replayed {
        *to = synced_to;
    }
    replayed?;
    if numbers.last() != Some(&end.segment) {
        read_whole_file(wal, &wal.segment_path(end.segment), &mut bytes)?;
    }
    bytes.truncate(usize::try_from(end.offset).unwrap_or(usize::MAX));
    if synced_to.segment == end.segment {
        let known_synced = usize::try_from(synced_to.offset).unwrap_or(0);
        bytes.drain(..known_synced.min(bytes.len()));
    }
    // Free the rest of the segment buffer, because the unsynced tail stays in memory while a snapshot may be loaded.
    bytes.shrink_to_fit();
    let mut extra_segments: Vec<_> = before_gap.iter().map(|number| (*number, true)).collect();
    let mut last = None;
    for scan in scans {
        if scan.number <= end.segment {
            last = Some(scan);
        } else {
            extra_segments.push((scan.number, !scan.blank));
        }
    }
    let last = last.expect("the log ends in one of its segments");
    let contents = replay.finish().map_err(|error| match before_gap.last() {
        Some(before) => WalError::SegmentMissing {
            dir: wal.dir.clone(),
            missing: before + 1,
        },
        None => error,
    })?;
    let mut entries = contents.entries;
    entries.vote = greater_vote(entries.vote, vote_file.vote);
    Ok(ScannedLog {
        wal: wal.clone(),
        entries,
        vote_file,
        highest_in_segment: contents.highest_in_segment,
        end,
        capacity: last.size,
        nonzero_end: last.nonzero_end,
        problem: last.problem,
        unsynced_tail: bytes,
        extra_segments,
    })
}

/// The numbers of the segments, in order.
fn list_segment_numbers(wal: &WalLocation) -> Result<Vec<u64>, WalError> {
    let names = wal
        .fs
        .list(&wal.dir)
        .map_err(io_error("listing", &wal.dir))?;
    let numbers: Vec<u64> = names
        .iter()
        .filter_map(|name| parse_segment_number(name))
        .collect();
    if numbers.is_empty() {
        return Err(WalError::SegmentMissing {
            dir: wal.dir.clone(),
            missing: FIRST_SEGMENT_NUMBER,
        });
    }
    Ok(numbers)
}

impl ScannedLog {
    /// The id of the log's last entry or, if it has no entries, of the last purged entry.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.entries.last()
    }

    /// The last purged entry.
    pub(crate) fn last_purged_id(&self) -> Option<LogId> {
        self.entries.purged
    }

    /// The id of the entry at `index`, if the log has it.
    pub(crate) fn id_at(&self, index: u64) -> Option<LogId> {
        self.entries.id_at(index)
    }

    /// Removes the data beyond the log's end, so that it cannot be mistaken for later writes, and syncs the rest.
    pub(crate) fn truncate_tail(self) -> Result<RecoveredLog, WalError> {
        let WalLocation { fs, dir, .. } = &self.wal;
        for (number, written) in &self.extra_segments {
            let path = self.wal.segment_path(*number);
            if *written {
                tracing::warn!(
                    segment = number,
                    ends_in = self.end.segment,
                    "a log segment that is not part of the log is removed"
                );
            } else {
                tracing::info!(segment = number, "a preallocated log segment is removed");
            }
            fs.remove(&path).map_err(io_error("removing", &path))?;
            // Sync after each removal, so that a crash cannot leave an earlier segment in place while a later segment
            // is gone.
            fs.sync_dir(dir).map_err(io_error("syncing", dir))?;
        }
        let path = self.wal.segment_path(self.end.segment);
        let file = Arc::clone(&self.entries.segments[&self.end.segment]);
        if self.nonzero_end > self.end.offset {
            tracing::warn!(
                segment = self.end.segment,
                offset = self.end.offset,
                problem = self.problem,
                "the log is cut at its unsynced end; nothing from there on was acknowledged"
            );
            zero_file_range(file.as_ref(), self.end.offset, self.nonzero_end)
                .map_err(io_error("cutting", &path))?;
        }
        if !self.unsynced_tail.is_empty() {
            let from = self.end.offset - self.unsynced_tail.len() as u64;
            file.write_at(from, &self.unsynced_tail)
                .map_err(io_error("writing", &path))?;
        }
        file.sync_all().map_err(io_error("syncing", &path))?;
        fs.sync_dir(dir).map_err(io_error("syncing", dir))?;
        let mut vote_file = self.vote_file;
        vote_file
            .rewrite_both_slots(self.entries.vote, self.end)
            .map_err(io_error("writing", &self.wal.vote_file_path()))?;
        Ok(RecoveredLog {
            entries: self.entries,
            vote_file,
            current: file,
            end: self.end,
            capacity: self.capacity,
            highest_in_segment: self.highest_in_segment,
        })
    }
}

/// Overwrites a part of a file with zeros. The file keeps its size, which recovery relies on.
fn zero_file_range(file: &dyn File, from: u64, to: u64) -> io::Result<()> {
    const ZERO_FILL_CHUNK_BYTES: u64 = 1 << 20;
    let zeros = vec![0; 1 << 20];
    let mut offset = from;
    while offset < to {
        let size = ZERO_FILL_CHUNK_BYTES.min(to - offset);
        file.write_at(
            offset,
            &zeros[..usize::try_from(size).unwrap_or(zeros.len())],
        )?;
        offset += size;
    }
    Ok(())
}

/// The greater of two votes. Votes compare by term, then by node id, and then a committed vote beats an uncommitted
/// vote.
fn greater_vote(one: Option<Vote>, other: Option<Vote>) -> Option<Vote> {
    [one, other]
        .into_iter()
        .flatten()
        .max_by_key(|vote| VoteRecord::from(*vote))
}
