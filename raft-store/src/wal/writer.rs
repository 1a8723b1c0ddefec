//! The single writer of the write-ahead log, which implements group commit.
//!
//! It writes all pending requests as one group, syncs once, and notifies the callers. These are three separate steps,
//! so that the simulation can crash between them.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::entries::{EntryDiskLocation, WalEntryIndex};
use super::format::{
    DISK_BLOCK_BYTES, GROUP_BODY_BYTES_MAX, HeadRecord, IdRecord, Position, SEGMENT_FORMAT_VERSION,
    SegmentHeader, WalGroupBuilder, WalRecordKind,
};
use super::recovery::RecoveredLog;
use super::segment_files::{SegmentPreallocator, SegmentRequest};
use super::tail::WalTail;
use super::vote_file::VoteFile;
use super::watchdog::SyncStartTime;
use super::{WalLocation, WalOptions};
use crate::StoreObserver;
use crate::codec::{self, EncodeError, EntryRecord, Record, VoteRecord};
use crate::env::{Core, Env, File, Inbox, InboxSender, Next};
use crate::failure::{StoreFailure, StoreFailureChannel};
use crate::types::{LogEntry, LogId, TypeConfig, Vote};

/// A request to the writer.
pub(super) enum WalWriterRequest {
    Append {
        entries: Vec<LogEntry>,
        callback: IOFlushed<TypeConfig>,
    },
    Vote {
        vote: Vote,
        done: oneshot::Sender<()>,
    },
    Committed(Option<LogId>),
    /// Removes the entries from `from` on. `last` is the log's last entry afterwards or, if no entry remains, the last
    /// purged entry.
    Truncate {
        from: LogId,
        last: Option<LogId>,
    },
    Purge(LogId),
}

/// The dependencies of the writer.
pub(super) struct WalWriterDependencies {
    pub(super) env: Arc<dyn Env>,
    pub(super) wal: WalLocation,
    pub(super) options: WalOptions,
    pub(super) inbox: Inbox<WalWriterRequest>,
    pub(super) entries: Arc<Mutex<WalEntryIndex>>,
    pub(super) segment_worker: InboxSender<SegmentRequest>,
    pub(super) preallocator: Arc<SegmentPreallocator>,
    pub(super) sync_clock: Arc<SyncStartTime>,
    /// The end of the synced part of the log.
    pub(super) synced: watch::Sender<Position>,
    #[expect(dead_code, reason = "dropped with the writer, which ends the watchdog")]
    pub(super) watchdog: InboxSender<!>,
    pub(super) failures: StoreFailureChannel,
    pub(super) observer: Arc<dyn StoreObserver>,
}

pub(super) struct WalWriter {
    dependencies: WalWriterDependencies,
    tail: WalTail,
    vote_file: VoteFile,
    backlog: VecDeque<WalWriterRequest>,
    /// The record with which a new segment would begin: the vote, and the last, committed and purged ids, as written so
    /// far.
    head: HeadRecord,
    highest_in_segment: BTreeMap<u64, Option<u64>>,
    phase: GroupCommitPhase,
    last_write: Duration,
    /// Whether the log ends with a synced empty group, which marks all earlier data as synced.
    is_idle: bool,
    /// The number of the last segment whose successor the segment worker was asked to preallocate.
    preallocated_after: u64,
}

enum GroupCommitPhase {
    Ready,
    Written(SyncWaiters),
    Synced(SyncWaiters),
}

/// The callers to notify after the next sync.
#[derive(Default)]
struct SyncWaiters {
    callbacks: Vec<IOFlushed<TypeConfig>>,
    votes: Vec<oneshot::Sender<()>>,
    vote: Option<Vote>,
    sync: bool,
    /// Whether the written group is the empty group that marks an idle log as synced.
    is_idle_marker: bool,
    entries: usize,
    bytes: u64,
}

/// The error that stops the log writer.
enum WalWriteError {
    Io(&'static str, io::Error),
    Encode(EncodeError),
}

impl From<EncodeError> for WalWriteError {
    fn from(error: EncodeError) -> Self {
        Self::Encode(error)
    }
}

impl WalWriteError {
    fn reason(&self) -> String {
        match self {
            Self::Io(action, error) => format!("{action}: {error}"),
            Self::Encode(error) => error.to_string(),
        }
    }
}

/// An entry's log id, with the offset and size of its record within a group.
struct RecordOffset {
    id: LogId,
    offset: u64,
    size: u32,
}

impl WalWriter {
    /// Creates a writer that continues a recovered log. `dependencies.entries` must already hold the recovered entries.
    pub(super) fn new(dependencies: WalWriterDependencies, recovered: RecoveredTail) -> Self {
        let RecoveredTail {
            vote_file,
            current,
            end,
            capacity,
            highest_in_segment,
        } = recovered;
        let head = {
            let entries = dependencies.entries.lock();
            HeadRecord {
                vote: entries.vote.map(Into::into),
                committed: entries.committed.map(Into::into),
                purged: entries.purged.map(Into::into),
                last: entries.last().map(Into::into),
            }
        };
        let last_write = dependencies.env.monotonic();
        Self {
            tail: WalTail::new(current, end, capacity),
            vote_file,
            backlog: VecDeque::new(),
            head,
            highest_in_segment,
            phase: GroupCommitPhase::Ready,
            last_write,
            is_idle: false,
            preallocated_after: end.segment,
            dependencies,
        }
    }

    /// Writes the pending requests, if any.
    fn write_pending_requests(&mut self) -> Result<Next, WalWriteError> {
        self.backlog.append(&mut self.dependencies.inbox.take());
        if self.backlog.is_empty() {
            return self.write_idle_sync_marker();
        }
        let mut waiting = SyncWaiters::default();
        let mut placed = Vec::new();
        let before = self.head;
        let mut group = self.begin_group()?;
        while group.body_size() < GROUP_BODY_BYTES_MAX
            && let Some(request) = self.backlog.pop_front()
        {
            if let Err(error) =
                self.add_request_to_group(request, &mut group, &mut placed, &mut waiting)
            {
                self.phase = GroupCommitPhase::Written(waiting);
                return Err(error);
            }
        }
        waiting.entries = placed.len();
        waiting.bytes = group.size();
        self.is_idle = false;
        // Restart the idle timer only if this group will be synced. Otherwise a series of unsynced writes would keep
        // postponing the idle sync.
        if waiting.sync {
            self.last_write = self.dependencies.env.monotonic();
        }
        let written = self.write_group(group, &placed, &before);
        self.phase = GroupCommitPhase::Written(waiting);
        written.map(|()| Next::Again)
    }

    /// After an idle period, writes an empty group that marks the log as synced (invariant 5 of the module).
    fn write_idle_sync_marker(&mut self) -> Result<Next, WalWriteError> {
        let closed = self.dependencies.inbox.is_closed();
        if self.is_idle {
            return Ok(if closed { Next::Stop } else { Next::Wait(None) });
        }
        let mark_idle = self
            .dependencies
            .env
            .monotonic()
            .saturating_sub(self.last_write);
        if mark_idle < self.dependencies.options.idle && !closed {
            return Ok(Next::Wait(Some(
                self.dependencies.options.idle.saturating_sub(mark_idle),
            )));
        }
        let mut waiting = SyncWaiters {
            sync: true,
            ..SyncWaiters::default()
        };
        if self.tail.synced == self.tail.end {
            let group = self.begin_group()?;
            let before = self.head;
            self.write_group(group, &[], &before)?;
            waiting.is_idle_marker = true;
        }
        self.phase = GroupCommitPhase::Written(waiting);
        Ok(Next::Again)
    }

    /// Starts a group, with the segment's head record if the segment has none yet.
    fn begin_group(&self) -> Result<WalGroupBuilder, WalWriteError> {
        let mut group = WalGroupBuilder::new();
        if self.tail.end.offset == DISK_BLOCK_BYTES {
            group.add(WalRecordKind::Head, |bytes| {
                codec::encode_into(&self.head, bytes)
            })?;
        }
        Ok(group)
    }

    fn add_request_to_group(
        &mut self,
        request: WalWriterRequest,
        group: &mut WalGroupBuilder,
        placed: &mut Vec<RecordOffset>,
        waiting: &mut SyncWaiters,
    ) -> Result<(), WalWriteError> {
        match request {
            WalWriterRequest::Append { entries, callback } => {
                waiting.sync = true;
                waiting.callbacks.push(callback);
                for entry in entries {
                    let id = entry.log_id;
                    let (offset, size) = add_record_to_group(
                        group,
                        WalRecordKind::Entry,
                        &EntryRecord::from(entry),
                    )?;
                    placed.push(RecordOffset { id, offset, size });
                    self.head.last = Some(id.into());
                }
            }
            WalWriterRequest::Vote { vote, done } => {
                waiting.votes.push(done);
                if !planted(Bug::VoteNotSynced) {
                    waiting.sync = true;
                    waiting.vote = Some(vote);
                }
                let record = VoteRecord::from(vote);
                add_record_to_group(group, WalRecordKind::Vote, &record)?;
                self.head.vote = Some(record);
            }
            WalWriterRequest::Committed(id) => {
                let id = id.map(Into::into);
                add_record_to_group(group, WalRecordKind::Committed, &IdRecord(id))?;
                self.head.committed = id;
            }
            WalWriterRequest::Truncate { from, last } => {
                add_record_to_group(group, WalRecordKind::Truncate, &IdRecord(Some(from.into())))?;
                self.head.last = last.map(Into::into);
            }
            WalWriterRequest::Purge(id) => {
                waiting.sync = true;
                let noted = (!planted(Bug::PurgedForgotten)).then_some(id.into());
                add_record_to_group(group, WalRecordKind::Purge, &IdRecord(noted))?;
                self.head.purged = Some(id.into());
                if self.head.last.is_none_or(|last| last.index < id.index) {
                    self.head.last = Some(id.into());
                }
            }
        }
        Ok(())
    }

    /// Appends a group to the log, in a new segment if it does not fit into the current segment. `before` is the head
    /// record with which such a new segment begins.
    fn write_group(
        &mut self,
        group: WalGroupBuilder,
        placed: &[RecordOffset],
        before: &HeadRecord,
    ) -> Result<(), WalWriteError> {
        let fits = self.tail.end.offset + group.size() <= self.tail.capacity;
        let at = if fits || self.tail.end.offset == DISK_BLOCK_BYTES {
            let at = self.tail.end;
            let size = group.size();
            let mut bytes = Vec::with_capacity(usize::try_from(size).unwrap_or(0));
            group.seal(at, self.tail.synced, &mut bytes);
            self.tail.pad(at.offset, &mut bytes);
            // Start the watchdog's timer, because a write can hang like a sync. The timer keeps running if a sync of
            // the group follows.
            self.dependencies
                .sync_clock
                .begin(self.dependencies.env.monotonic());
            let written = self.tail.file.write_uncached_at(at.offset, &bytes);
            written.map_err(|error| WalWriteError::Io("writing a group", error))?;
            self.tail.end.offset += size;
            at
        } else {
            self.write_in_new_segment(group, before)?
        };
        let mut entries = self.dependencies.entries.lock();
        let highest = self.highest_in_segment.entry(at.segment).or_default();
        for RecordOffset { id, offset, size } in placed {
            let position = Position {
                segment: at.segment,
                offset: at.offset + offset,
            };
            entries.record_disk_location(
                *id,
                EntryDiskLocation {
                    position,
                    size: *size,
                },
            );
            *highest = (*highest).max(Some(id.index));
        }
        entries.evict_cached_entries();
        Ok(())
    }

    /// Starts the next segment with its head record and `group`, and returns the group's position.
    fn write_in_new_segment(
        &mut self,
        group: WalGroupBuilder,
        before: &HeadRecord,
    ) -> Result<Position, WalWriteError> {
        // Start the watchdog's timer, because creating a segment that was not preallocated includes a sync, which can
        // hang.
        self.dependencies
            .sync_clock
            .begin(self.dependencies.env.monotonic());
        // Invariant 2: sync the previous segment before the next one's header marks it as synced.
        if self.tail.synced < self.tail.end {
            self.sync_log()?;
        }
        let number = self.tail.end.segment + 1;
        let mut head = WalGroupBuilder::new();
        add_record_to_group(&mut head, WalRecordKind::Head, before)?;
        let first = Position::first_group_in_segment(number);
        let at = Position {
            segment: number,
            offset: first.offset + head.size(),
        };
        let end = Position {
            segment: number,
            offset: at.offset + group.size(),
        };
        let failed = |error| WalWriteError::Io("beginning a segment", error);
        let (file, capacity) = self
            .dependencies
            .preallocator
            .take(number, end.offset)
            .map_err(failed)?;
        let header = SegmentHeader {
            version: SEGMENT_FORMAT_VERSION,
            segment: number,
            owner: self.dependencies.wal.owner,
            previous_end: self.tail.end.offset,
            capacity,
        };
        let mut bytes = header.encode().to_vec();
        head.seal(first, self.tail.synced, &mut bytes);
        group.seal(at, self.tail.synced, &mut bytes);
        self.tail.switch_to_file(Arc::clone(&file), capacity);
        self.tail.pad(0, &mut bytes);
        file.write_uncached_at(0, &bytes).map_err(failed)?;
        self.dependencies
            .entries
            .lock()
            .segments
            .insert(number, file);
        self.highest_in_segment.insert(number, None);
        self.tail.end = end;
        Ok(at)
    }

    /// Syncs the log, then the second copy of the vote.
    fn sync_log_and_vote(&mut self, waiting: &SyncWaiters) -> Result<(), WalWriteError> {
        self.sync_log()?;
        if let Some(vote) = waiting.vote {
            self.dependencies
                .sync_clock
                .begin(self.dependencies.env.monotonic());
            let synced = self
                .vote_file
                .write(Some(vote), self.tail.synced)
                .and_then(|()| self.vote_file.sync());
            synced.map_err(|error| WalWriteError::Io("writing the vote", error))?;
        }
        Ok(())
    }

    fn sync_log(&mut self) -> Result<(), WalWriteError> {
        self.dependencies
            .sync_clock
            .begin(self.dependencies.env.monotonic());
        self.tail
            .file
            .sync_data()
            .map_err(|error| WalWriteError::Io("syncing", error))?;
        self.tail.synced = self.tail.end;
        Ok(())
    }

    /// Notifies the callers that waited for the write or sync, requests the next segment's preallocation, and deletes
    /// purged segments.
    fn notify_sync_waiters(&mut self, waiting: SyncWaiters) {
        // Stop the sync timer only here, one step after the sync, because in the simulation a sync's time passes
        // between steps.
        if let Some(began) = self.dependencies.sync_clock.end()
            && waiting.sync
        {
            let took = self.dependencies.env.monotonic().saturating_sub(began);
            self.dependencies
                .observer
                .log_synced(took, waiting.entries, waiting.bytes);
        }
        self.is_idle = waiting.is_idle_marker;
        if self.preallocated_after < self.tail.end.segment
            && self.tail.synced.segment == self.tail.end.segment
        {
            // Preallocate the next segment only once the current segment's header is synced, so that after a crash only
            // the last file can lack a header.
            self.preallocated_after = self.tail.end.segment;
            let next = SegmentRequest::Prepare(self.tail.end.segment + 1);
            self.dependencies.segment_worker.send(next);
        }
        if waiting.sync {
            self.dependencies.synced.send_replace(self.tail.end);
        }
        for callback in waiting.callbacks {
            callback.io_completed(Ok(()));
        }
        for done in waiting.votes {
            // Ignore a caller that has stopped waiting: the vote is on disk either way.
            done.send(()).ok();
        }
        self.delete_purged_segments();
    }

    /// Deletes the oldest segments, up to the first segment that still has an unpurged entry or is being written.
    fn delete_purged_segments(&mut self) {
        let Some(purged) = self.head.purged else {
            return;
        };
        // Delete nothing until the current segment's head record is synced, because that record replaces the metadata
        // in the earlier segments.
        if self.tail.synced.segment != self.tail.end.segment {
            return;
        }
        while let Some(first) = self.highest_in_segment.first_entry()
            && *first.key() < self.tail.end.segment
            && first.get().is_none_or(|highest| highest <= purged.index)
        {
            let (number, _) = first.remove_entry();
            self.dependencies.entries.lock().segments.remove(&number);
            self.dependencies
                .segment_worker
                .send(SegmentRequest::Delete(number));
        }
    }

    /// Stops the writer without acknowledging any pending request.
    fn fail(&mut self, error: &WalWriteError) -> Next {
        let reason = error.reason();
        self.dependencies.sync_clock.end();
        self.dependencies.failures.publish(StoreFailure::Log {
            reason: reason.clone(),
        });
        let waiting = match std::mem::replace(&mut self.phase, GroupCommitPhase::Ready) {
            GroupCommitPhase::Ready => SyncWaiters::default(),
            GroupCommitPhase::Written(waiting) | GroupCommitPhase::Synced(waiting) => waiting,
        };
        for callback in waiting.callbacks {
            callback.io_completed(Err(io::Error::other(reason.clone())));
        }
        Next::Stop
    }
}

impl Core for WalWriter {
    fn step(&mut self) -> Next {
        match std::mem::replace(&mut self.phase, GroupCommitPhase::Ready) {
            GroupCommitPhase::Ready => self
                .write_pending_requests()
                .unwrap_or_else(|error| self.fail(&error)),
            GroupCommitPhase::Written(waiting) => {
                let is_awaited = waiting.entries > 0 || !waiting.votes.is_empty();
                let skips = is_awaited && planted(Bug::AcknowledgedBeforeSync);
                let synced = if waiting.sync && !skips {
                    self.sync_log_and_vote(&waiting)
                } else {
                    Ok(())
                };
                self.phase = GroupCommitPhase::Synced(waiting);
                match synced {
                    Ok(()) => Next::Again,
                    Err(error) => self.fail(&error),
                }
            }
            GroupCommitPhase::Synced(waiting) => {
                self.notify_sync_waiters(waiting);
                Next::Again
            }
        }
    }
}

/// The part of [`RecoveredLog`] from which the writer continues.
pub(super) struct RecoveredTail {
    vote_file: VoteFile,
    current: Arc<dyn File>,
    end: Position,
    capacity: u64,
    highest_in_segment: BTreeMap<u64, Option<u64>>,
}

impl RecoveredLog {
    pub(super) fn into_entries_and_tail(self) -> (WalEntryIndex, RecoveredTail) {
        let Self {
            entries,
            vote_file,
            current,
            end,
            capacity,
            highest_in_segment,
        } = self;
        (
            entries,
            RecoveredTail {
                vote_file,
                current,
                end,
                capacity,
                highest_in_segment,
            },
        )
    }
}

fn add_record_to_group<T: Record>(
    group: &mut WalGroupBuilder,
    kind: WalRecordKind,
    record: &T,
) -> Result<(u64, u32), EncodeError> {
    group.add(kind, |bytes| codec::encode_into(record, bytes))
}
