//! Implements openraft's `RaftLogStorage` on top of the write-ahead log.

#![expect(
    clippy::result_large_err,
    reason = "openraft fixes the type of storage errors"
)]

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{AnyError, LogState, OptionalSend, RaftLogReader, StorageIOError};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::entries::{CachedOrDiskEntry, EntryDiskLocation, WalEntryIndex};
use super::format::{WalRecordKind, parse_record};
use super::recovery::RecoveredLog;
use super::segment_files::{SegmentFileWorker, SegmentPreallocator, SegmentRequest};
use super::synced::Synced;
use super::watchdog::{SyncStartTime, SyncWatchdog};
use super::writer::{WalWriter, WalWriterDependencies, WalWriterRequest};
use super::{WalLocation, WalOptions};
use crate::StoreObserver;
use crate::codec::{self, EntryRecord};
use crate::compaction_point::DurabilityTracker;
use crate::env::{Core, CoreHandle, Env, File, InboxSender, Wakeup, inbox};
use crate::failure::{PanicReportingCore, StoreFailureChannel};
use crate::types::{LogEntry, LogId, StorageError, TypeConfig, Vote};

/// Maximum bytes of entries that replication reads at once. A message must reach the follower's disk within a
/// heartbeat.
const REPLICATION_READ_BYTES_MAX: u64 = 1 << 20;

/// The log: openraft's `RaftLogStorage`.
#[derive(Debug)]
pub struct LogStore {
    shared: Arc<SharedLogState>,
    writer: InboxSender<WalWriterRequest>,
    synced: Synced,
}

/// Reads log entries concurrently with writes. Uncached entries are read from disk on the caller's thread, at most 1
/// MiB at a time for replication.
#[derive(Debug, Clone)]
pub struct LogReader {
    shared: Arc<SharedLogState>,
}

/// The state shared by the log's handles.
#[derive(Debug)]
pub(crate) struct SharedLogState {
    entries: Arc<Mutex<WalEntryIndex>>,
    failures: StoreFailureChannel,
    durable: Arc<DurabilityTracker>,
    preallocator: Arc<SegmentPreallocator>,
}

/// The log's workers.
#[derive(Debug)]
pub(crate) struct LogWorkers(pub(crate) Vec<CoreHandle>);

/// Starts the cores of a log that was recovered.
pub(crate) fn start_log_workers(
    env: &Arc<dyn Env>,
    wal: &WalLocation,
    options: WalOptions,
    recovered: RecoveredLog,
    failures: &StoreFailureChannel,
    durable: &Arc<DurabilityTracker>,
    observer: &Arc<dyn StoreObserver>,
) -> io::Result<(LogStore, LogWorkers)> {
    let current = recovered.end.segment;
    let (entries, tail) = recovered.into_entries_and_tail();
    let entries = Arc::new(Mutex::new(entries));
    let preallocator = Arc::new(SegmentPreallocator::new(
        wal.clone(),
        options.segment_size,
        current,
    ));
    let sync_clock = Arc::new(SyncStartTime::default());
    let (synced, synced_watch) = watch::channel(entries.lock().last());
    let synced_watch = Synced::new(env, synced_watch, &sync_clock);

    let segment_wakeup = Wakeup::new();
    let (segment_worker, segment_inbox) = inbox(segment_wakeup.clone());
    segment_worker.send(SegmentRequest::Prepare(current + 1));
    let segment_core = SegmentFileWorker::new(segment_inbox, Arc::clone(&preallocator));

    let watchdog_wakeup = Wakeup::new();
    let (watchdog, watchdog_inbox) = inbox(watchdog_wakeup.clone());

    let writer_wakeup = Wakeup::new();
    let (writer, writer_inbox) = inbox(writer_wakeup.clone());
    let parts = WalWriterDependencies {
        env: Arc::clone(env),
        wal: wal.clone(),
        options,
        inbox: writer_inbox,
        entries: Arc::clone(&entries),
        segment_worker,
        preallocator: Arc::clone(&preallocator),
        sync_clock: Arc::clone(&sync_clock),
        synced,
        watchdog,
        failures: failures.clone(),
        observer: Arc::clone(observer),
    };
    let writer_core = WalWriter::new(parts, tail);
    let watchdog_core = SyncWatchdog::new(
        Arc::clone(env),
        watchdog_inbox,
        sync_clock,
        options.sync_timeout,
        failures.clone(),
    );

    let cores = vec![
        env.spawn_core(
            "log-writer",
            writer_wakeup,
            with_panic_reporting("log-writer", failures, writer_core),
        )?,
        env.spawn_core(
            "log-keeper",
            segment_wakeup,
            with_panic_reporting("log-keeper", failures, segment_core),
        )?,
        env.spawn_core(
            "log-watchdog",
            watchdog_wakeup,
            with_panic_reporting("log-watchdog", failures, watchdog_core),
        )?,
    ];
    let shared = Arc::new(SharedLogState {
        entries,
        failures: failures.clone(),
        durable: Arc::clone(durable),
        preallocator,
    });
    let log = LogStore {
        shared,
        writer,
        synced: synced_watch,
    };
    Ok((log, LogWorkers(cores)))
}

fn with_panic_reporting<C: Core>(
    name: &'static str,
    failures: &StoreFailureChannel,
    core: C,
) -> Box<dyn Core> {
    Box::new(PanicReportingCore::new(name, failures.clone(), core))
}

/// Sizes and ids that determine when to snapshot and purge.
impl SharedLogState {
    /// The last entry, or the last purged one.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.entries.lock().last()
    }

    /// The last purged entry.
    pub(crate) fn last_purged_id(&self) -> Option<LogId> {
        self.entries.lock().purged
    }

    /// The last committed id that was saved.
    pub(crate) fn committed(&self) -> Option<LogId> {
        self.entries.lock().committed
    }

    /// Bytes of entries after `id`.
    pub(crate) fn bytes_after(&self, id: Option<LogId>) -> u64 {
        self.entries.lock().bytes_after(id)
    }

    /// The last entry such that at least `keep` bytes stay up to and including `upto`, and the bytes
    /// of the entries up to it.
    pub(crate) fn last_purgeable_id_and_bytes(
        &self,
        upto: LogId,
        keep: u64,
    ) -> Option<(LogId, u64)> {
        let entries = self.entries.lock();
        let last = entries.last_purgeable_id(upto, keep)?;
        let all = entries.bytes_after(None);
        Some((last, all.saturating_sub(entries.bytes_after(Some(last)))))
    }

    /// Why the next segment currently cannot be created.
    pub(crate) fn preallocation_error(&self) -> Option<String> {
        self.preallocator.preallocation_error()
    }

    /// How many entries the log has.
    pub(crate) fn count(&self) -> usize {
        self.entries.lock().count()
    }

    /// The entries for one replication message, from `start` on; empty if that entry is missing.
    fn read_for_replication(&self, start: u64, end: u64) -> Result<Vec<LogEntry>, StorageError> {
        let mut entries = self.read_entries(start, end, REPLICATION_READ_BYTES_MAX)?;
        if entries
            .first()
            .is_some_and(|first| first.log_id.index != start)
        {
            // Purged in the meantime; others after it would leave a gap in the follower's log.
            entries.clear();
        }
        Ok(entries)
    }

    fn require_no_failure(&self) -> Result<(), StorageError> {
        match self.failures.first() {
            None => Ok(()),
            Some(failure) => Err(StorageIOError::write_logs(AnyError::new(&failure)).into()),
        }
    }

    /// Finds entries under the lock and reads those that are not in memory without it.
    pub(crate) fn read_entries(
        &self,
        start: u64,
        end: u64,
        limit: u64,
    ) -> Result<Vec<LogEntry>, StorageError> {
        let found = self.entries.lock().locate_range(start, end, limit);
        let entry = |found| match found {
            CachedOrDiskEntry::Cached(entry) => Ok(entry),
            CachedOrDiskEntry::OnDisk { id, location, file } => {
                read_entry(id, location, file.as_ref())
            }
        };
        found.into_iter().map(entry).collect()
    }
}

fn read_entry(
    id: LogId,
    location: EntryDiskLocation,
    file: &dyn File,
) -> Result<LogEntry, StorageError> {
    let failed = |error: AnyError| StorageIOError::read_log_entry(id, error);
    let mut bytes = vec![0; location.size as usize];
    file.read_exact_at(location.position.offset, &mut bytes)
        .map_err(|error| failed(AnyError::new(&error)))?;
    let bad = || failed(AnyError::error("the record on disk is corrupt"));
    let (kind, payload) = parse_record(&bytes, location.position).ok_or_else(bad)?;
    if kind != WalRecordKind::Entry as u8 {
        return Err(bad().into());
    }
    let record: EntryRecord =
        codec::decode(payload).map_err(|error| failed(AnyError::new(&error)))?;
    let entry = LogEntry::from(record);
    if entry.log_id == id {
        Ok(entry)
    } else {
        Err(bad().into())
    }
}

impl LogStore {
    /// A reader of this log.
    pub fn reader(&self) -> LogReader {
        LogReader {
            shared: Arc::clone(&self.shared),
        }
    }

    /// A handle that shows how far the log is synced.
    pub fn synced(&self) -> Synced {
        self.synced.clone()
    }

    /// Appends entries without waiting for their sync: see [`Synced`].
    ///
    /// # Errors
    /// The store has failed, or they do not follow the last entry.
    pub fn append_ahead(
        &self,
        entries: impl IntoIterator<Item = LogEntry>,
    ) -> Result<(), StorageError> {
        self.queue_entries_for_append(entries, None)
    }

    fn queue_entries_for_append(
        &self,
        entries: impl IntoIterator<Item = LogEntry>,
        callback: Option<LogFlushed<TypeConfig>>,
    ) -> Result<(), StorageError> {
        self.shared.require_no_failure()?;
        let mut entries: Vec<LogEntry> = entries.into_iter().collect();
        {
            let mut known = self.shared.entries.lock();
            // Entries that a snapshot already covers need not be stored again.
            let purged = known.purged.map(|id| id.index);
            entries.retain(|entry| Some(entry.log_id.index) > purged);
            for entry in &entries {
                if known
                    .last()
                    .is_some_and(|last| last.index + 1 != entry.log_id.index)
                {
                    let error =
                        AnyError::error("an entry is appended that does not follow the last one");
                    return Err(StorageIOError::write_log_entry(entry.log_id, error).into());
                }
                known.push(entry.clone(), None);
            }
        }
        self.writer
            .send(WalWriterRequest::Append { entries, callback });
        Ok(())
    }

    pub(crate) fn shared(&self) -> Arc<SharedLogState> {
        Arc::clone(&self.shared)
    }

    /// Resets the log to start after `id`, the last entry of an installed snapshot. Its old entries are either in the
    /// snapshot or conflict with it.
    pub(crate) fn reset_after_snapshot(&self, id: LogId) {
        let mut entries = self.shared.entries.lock();
        if let Some(first) = entries.first() {
            entries.truncate(first.index);
            self.writer.send(WalWriterRequest::Truncate {
                from: first,
                last: entries.purged,
            });
        }
        entries.purge(id);
        self.writer.send(WalWriterRequest::Purge(id));
    }
}

/// The first index inside and the first outside of a range.
fn half_open_bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, StorageError> {
        let (start, end) = half_open_bounds(&range);
        self.shared.read_entries(start, end, u64::MAX)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, StorageError> {
        self.shared.read_for_replication(start, end)
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<LogEntry>, StorageError> {
        let (start, end) = half_open_bounds(&range);
        self.shared.read_entries(start, end, u64::MAX)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, StorageError> {
        self.shared.read_for_replication(start, end)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let entries = self.shared.entries.lock();
        Ok(LogState {
            last_purged_log_id: entries.purged,
            last_log_id: entries.last(),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        self.shared.require_no_failure()?;
        let (done, written) = oneshot::channel();
        self.shared.entries.lock().vote = Some(*vote);
        self.writer
            .send(WalWriterRequest::Vote { vote: *vote, done });
        written.await.map_err(|_| {
            StorageIOError::write_vote(AnyError::error("the log's writer has stopped")).into()
        })
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.shared.entries.lock().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.shared.require_no_failure()?;
        self.shared.entries.lock().committed = committed;
        // This is not worth its own write, so it goes with the next one. After a restart the leader supplies the rest.
        self.writer
            .send_lazy(WalWriterRequest::Committed(committed));
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        Ok(self.shared.entries.lock().committed)
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.queue_entries_for_append(entries, Some(callback))
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.shared.require_no_failure()?;
        let last = {
            let mut entries = self.shared.entries.lock();
            entries.truncate(log_id.index);
            entries.last()
        };
        self.writer
            .send(WalWriterRequest::Truncate { from: log_id, last });
        Ok(())
    }

    /// openraft purges up to the end of a snapshot that is still being installed. The purge waits until those entries
    /// are durable elsewhere, or a crash would lose them.
    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        let SharedLogState {
            durable, failures, ..
        } = self.shared.as_ref();
        if !durable.wait_until_compactable(log_id.index, failures).await {
            tracing::error!(%log_id, "the log is not purged: no durable snapshot or checkpoint covers the entries");
        }
        self.shared.require_no_failure()?;
        self.shared.entries.lock().purge(log_id);
        self.writer.send(WalWriterRequest::Purge(log_id));
        Ok(())
    }
}
