//! Implements openraft's `RaftLogStorage` on top of the write-ahead log.

use std::fmt::{Debug, Display};
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogIdOptionExt, LogState, OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::entries::{CachedOrDiskEntry, EntryDiskLocation, WalEntryIndex};
use super::format::{Position, WalRecordKind, parse_record};
use super::recovery::RecoveredLog;
use super::segment_files::{SegmentFileWorker, SegmentPreallocator, SegmentRequest};
use super::sync_monitor::SyncMonitor;
use super::watchdog::{SyncStartTime, SyncWatchdog};
use super::writer::{WalWriter, WalWriterDependencies, WalWriterRequest};
use super::{WalLocation, WalOptions};
use crate::StoreObserver;
use crate::codec::{self, EntryRecord};
use crate::compaction_point::DurabilityTracker;
use crate::env::{Core, CoreHandle, Env, File, InboxSender, Wakeup, inbox};
use crate::failure::{PanicReportingCore, StoreFailureChannel};
use crate::types::{LogEntry, LogId, TypeConfig, Vote};

/// Maximum bytes of entries that replication reads at once. The limit is low because heartbeats wait behind the entries
/// on the same connection.
const REPLICATION_READ_BYTES_MAX: u64 = 1 << 20;

/// The log: openraft's `RaftLogStorage`.
#[derive(Debug)]
pub struct LogStore {
    shared: Arc<SharedLogState>,
    writer: InboxSender<WalWriterRequest>,
    sync_monitor: SyncMonitor,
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
    /// The end of the synced part of the log.
    synced: watch::Receiver<Position>,
    failures: StoreFailureChannel,
    durable: Arc<DurabilityTracker>,
    preallocator: Arc<SegmentPreallocator>,
}

/// The handles of the log's background workers.
#[derive(Debug)]
pub(crate) struct LogWorkers(pub(crate) Vec<CoreHandle>);

/// Starts the writer, the segment worker and the watchdog of a recovered log.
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
    let (synced, synced_watch) = watch::channel(recovered.end);
    let (entries, tail) = recovered.into_entries_and_tail();
    let entries = Arc::new(Mutex::new(entries));
    let preallocator = Arc::new(SegmentPreallocator::new(
        wal.clone(),
        options.segment_size,
        current,
    ));
    let sync_clock = Arc::new(SyncStartTime::default());
    let sync_monitor = SyncMonitor::new(env, &sync_clock);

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
        synced: synced_watch,
        failures: failures.clone(),
        durable: Arc::clone(durable),
        preallocator,
    });
    let log = LogStore {
        shared,
        writer,
        sync_monitor,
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

/// Queries on the log, including the sizes and ids that determine when to snapshot and purge.
impl SharedLogState {
    /// The id of the log's last entry or, if it has no entries, of the last purged entry.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.entries.lock().last()
    }

    /// The last purged entry.
    pub(crate) fn last_purged_id(&self) -> Option<LogId> {
        self.entries.lock().purged
    }

    /// Whether the log has an entry with exactly this id: the same index, term and leader.
    pub(crate) fn has_entry(&self, id: LogId) -> bool {
        self.entries.lock().id_at(id.index) == Some(id)
    }

    /// The id of the last entry that openraft has saved as committed.
    pub(crate) fn committed(&self) -> Option<LogId> {
        self.entries.lock().committed
    }

    /// The total size of the entries after `id`, or of all entries if `id` is `None`.
    pub(crate) fn bytes_after(&self, id: Option<LogId>) -> u64 {
        self.entries.lock().bytes_after(id)
    }

    /// The last entry that can be purged while keeping at least `keep` bytes of the entries up to and including `upto`,
    /// and the bytes that this purge would free.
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

    /// Why the next segment currently cannot be created; `None` if there is no such problem.
    pub(crate) fn preallocation_error(&self) -> Option<String> {
        self.preallocator.preallocation_error()
    }

    /// How many entries the log has.
    pub(crate) fn count(&self) -> usize {
        self.entries.lock().count()
    }

    /// Waits until the entry `id` is synced. Returns at once if the log does not have that entry.
    pub(crate) async fn wait_until_synced(&self, id: LogId) -> io::Result<()> {
        let mut synced = self.synced.clone();
        let is_synced = |end: &Position| !self.entries.lock().lacks_record_before(id, *end);
        let reached = synced.wait_for(is_synced).await;
        reached.map(drop).map_err(|_| writer_stopped_error())
    }

    /// Reads the entries for one replication message, from index `start` on. Returns no entries if the entry at `start`
    /// is missing.
    fn read_for_replication(&self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        let mut entries = self.read_entries(start, end, REPLICATION_READ_BYTES_MAX)?;
        if entries
            .first()
            .is_some_and(|first| first.log_id.index != start)
        {
            // The entry at `start` was purged in the meantime. Send nothing, because the later entries would leave a
            // gap in the Raft follower's log.
            entries.clear();
        }
        Ok(entries)
    }

    fn require_no_failure(&self) -> io::Result<()> {
        match self.failures.first() {
            None => Ok(()),
            Some(failure) => Err(io::Error::other(failure)),
        }
    }

    /// Reads the entries in `start..end`, up to about `limit` bytes. The lock is held only to locate the entries, not
    /// while uncached entries are read from disk.
    pub(crate) fn read_entries(
        &self,
        start: u64,
        end: u64,
        limit: u64,
    ) -> io::Result<Vec<LogEntry>> {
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

fn writer_stopped_error() -> io::Error {
    io::Error::other("the log's writer has stopped")
}

fn read_entry(id: LogId, location: EntryDiskLocation, file: &dyn File) -> io::Result<LogEntry> {
    let failed = |cause: &dyn Display| io::Error::other(format!("reading entry {id}: {cause}"));
    let mut bytes = vec![0; location.size as usize];
    file.read_exact_at(location.position.offset, &mut bytes)
        .map_err(|error| failed(&error))?;
    let corrupt = || failed(&"the record on disk is corrupt");
    let (kind, payload) = parse_record(&bytes, location.position).ok_or_else(corrupt)?;
    if kind != WalRecordKind::Entry as u8 {
        return Err(corrupt());
    }
    let record: EntryRecord = codec::decode(payload).map_err(|error| failed(&error))?;
    let entry = LogEntry::from(record);
    if entry.log_id == id {
        Ok(entry)
    } else {
        Err(corrupt())
    }
}

impl LogStore {
    /// A reader of this log.
    pub fn reader(&self) -> LogReader {
        LogReader {
            shared: Arc::clone(&self.shared),
        }
    }

    /// A handle that shows whether the log's disk is stalled.
    pub fn sync_monitor(&self) -> SyncMonitor {
        self.sync_monitor.clone()
    }

    pub(crate) fn shared(&self) -> Arc<SharedLogState> {
        Arc::clone(&self.shared)
    }

    /// Resets the log to start after `id`, the last entry of an installed snapshot. The log's old entries are dropped,
    /// because they are either in the snapshot or conflict with it.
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

/// Converts a range of indexes to an inclusive start and an exclusive end.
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
    ) -> io::Result<Vec<LogEntry>> {
        let (start, end) = half_open_bounds(&range);
        self.shared.read_entries(start, end, u64::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<LogEntry>> {
        self.shared.read_for_replication(start, end)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.entries.lock().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let entries = self.shared.entries.lock();
        Ok(LogState {
            last_purged_log_id: entries.purged,
            last_log_id: entries.last(),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.shared.require_no_failure()?;
        let (done, written) = oneshot::channel();
        self.shared.entries.lock().vote = Some(*vote);
        self.writer
            .send(WalWriterRequest::Vote { vote: *vote, done });
        written.await.map_err(|_| writer_stopped_error())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.shared.require_no_failure()?;
        self.shared.entries.lock().committed = committed;
        // Do not wake the writer: the committed id is not worth a write of its own, so it goes with the next write. If
        // a crash loses it, the leader sends it again after the restart.
        self.writer
            .send_lazy(WalWriterRequest::Committed(committed));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared.entries.lock().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.shared.require_no_failure()?;
        let mut entries: Vec<LogEntry> = entries.into_iter().collect();
        {
            let mut known = self.shared.entries.lock();
            // Skip the entries at or below the purged index, because a snapshot already covers them.
            let purged = known.purged.map(|id| id.index);
            entries.retain(|entry| Some(entry.log_id.index) > purged);
            for entry in &entries {
                let id = entry.log_id;
                if known.last().is_some_and(|last| last.index + 1 != id.index) {
                    let problem = format!("entry {id} does not follow the last one");
                    return Err(io::Error::other(problem));
                }
                known.push(entry.clone(), None);
            }
        }
        self.writer
            .send(WalWriterRequest::Append { entries, callback });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.shared.require_no_failure()?;
        let mut entries = self.shared.entries.lock();
        if let Some(from) = entries.first_from(last.next_index()) {
            entries.truncate(from.index);
            let last = entries.last();
            self.writer.send(WalWriterRequest::Truncate { from, last });
        }
        Ok(())
    }

    /// Purges the entries up to `log_id`. openraft purges only what a built or installed snapshot covers. This method
    /// still waits until a durable snapshot or checkpoint includes the entries, because a crash could otherwise lose
    /// them.
    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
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
