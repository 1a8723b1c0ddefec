//! Writes a checkpoint of the state to the key-value store in batches, skipping the pages that have not changed.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use std::vec;

use allocator::planted_bugs::{Bug, planted};
use allocator::snapshot::{PageChange, PageKey};

use super::layout::{
    CheckpointRowKey, CurrentRecord, ManifestRecord, PageVersion, split_into_row_values,
};
use super::{AppliedStore, FREE_BYTES_MIN, LoadedCheckpoint, RowChange};
use crate::applied::StateSnapshot;
use crate::codec::{self, PageRecord};
use crate::snapshot::format::extrapolate_size;
use crate::types::LogId;

/// The size at which a batch of checkpoint rows is full and is written.
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The number of rows at which a batch is full and is written. sled's batches get slower with the number of their rows.
const BATCH_ROWS_MAX: usize = 200;

/// Writes checkpoints, and tracks the store's contents.
#[derive(Debug)]
pub(crate) struct Checkpointer {
    store: Box<dyn AppliedStore>,
    instance: u128,
    /// The pages of the current checkpoint, or of the one that the running job is writing.
    manifest: BTreeMap<PageKey, PageVersion>,
    /// The number of the last checkpoint that was started.
    last_number: u64,
    /// The manifest rows of the current checkpoint.
    manifest_rows: Vec<Vec<u8>>,
    /// The epoch of the in-memory snapshot that the current checkpoint was written from; the next checkpoint writes
    /// only the pages that changed since. `None` if the state did not come from the checkpoint or was replaced, so that
    /// all pages must be written.
    epoch: Option<u64>,
    /// The keys of the obsolete rows that are still to be deleted.
    obsolete_rows: Vec<Vec<u8>>,
}

/// A checkpoint in progress.
#[derive(Debug)]
pub(crate) struct CheckpointJob {
    stage: CheckpointStage,
    epoch: u64,
    current: CurrentRecord,
    /// The encoded rows that are still to be written: the rest of a large page, or the manifest.
    rows: vec::IntoIter<RowChange>,
    manifest_rows: Vec<Vec<u8>>,
    pub(crate) last: Option<LogId>,
    pub(crate) started_at: Duration,
    pub(crate) pages: u64,
    pub(crate) bytes: u64,
}

#[derive(Debug)]
enum CheckpointStage {
    Pages(vec::IntoIter<PageChange>),
    Manifest,
    Switch,
    SyncSwitch,
    DeleteObsolete,
    Done,
}

/// The result of one step of a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CheckpointProgress {
    /// The step wrote this many bytes, and the checkpoint job continues.
    Wrote(u64),
    /// The new checkpoint is durable, and has become the current checkpoint.
    Switched,
    /// The checkpoint job has finished.
    Done,
}

impl CheckpointJob {
    /// The total size of the pages that this checkpoint writes, estimated from the pages already written.
    pub(crate) fn estimated_size(&self) -> u64 {
        let left = match &self.stage {
            CheckpointStage::Pages(changes) => changes.len(),
            _ => 0,
        };
        extrapolate_size(self.bytes, self.pages, left)
    }
}

impl Checkpointer {
    /// Creates a checkpointer that continues from a loaded checkpoint. `used` says whether the in-memory state was
    /// built from that checkpoint.
    pub(crate) fn new(
        store: Box<dyn AppliedStore>,
        instance: u128,
        loaded: LoadedCheckpoint,
        used: bool,
    ) -> Self {
        let LoadedCheckpoint {
            manifest,
            manifest_rows,
            highest_number,
            orphans,
            ..
        } = loaded;
        let epoch = used.then_some(allocator::snapshot::LOADED);
        Self {
            store,
            instance,
            manifest,
            manifest_rows,
            last_number: highest_number,
            epoch,
            obsolete_rows: orphans,
        }
    }

    /// Notes that the in-memory state was replaced, so that the next checkpoint writes all pages.
    pub(crate) fn on_state_replaced(&mut self) {
        self.epoch = None;
    }

    /// Starts a checkpoint of an in-memory snapshot.
    pub(crate) fn begin(&mut self, capture: StateSnapshot, now: Duration) -> CheckpointJob {
        self.last_number += 1;
        let changes: Vec<PageChange> = if let Some(epoch) = self.epoch {
            capture.state.pages_since(epoch).collect()
        } else {
            let pages: BTreeMap<_, _> = capture.state.pages().collect();
            let gone = self
                .manifest
                .keys()
                .filter(|key| !pages.contains_key(key))
                .copied();
            let gone: Vec<_> = gone.map(PageChange::Removed).collect();
            pages
                .into_iter()
                .map(|(key, page)| PageChange::Put(key, page))
                .chain(gone)
                .collect()
        };
        let current = CurrentRecord {
            instance: self.instance,
            cut: self.last_number,
            manifest_size: 0,
            manifest_checksum: 0,
            last: capture.last.map(checkpoint_last_log_id).map(Into::into),
            membership: capture.membership.into(),
            mark: capture.digest_mark,
            digest: capture.state.digest(),
        };
        CheckpointJob {
            stage: CheckpointStage::Pages(changes.into_iter()),
            epoch: capture.state.epoch(),
            current,
            rows: Vec::new().into_iter(),
            manifest_rows: Vec::new(),
            last: capture.last,
            started_at: now,
            pages: 0,
            bytes: 0,
        }
    }

    /// Whether a job must stop for lack of disk space.
    pub(crate) fn is_disk_full(&self, job: &CheckpointJob) -> bool {
        let writes = matches!(
            job.stage,
            CheckpointStage::Pages(_) | CheckpointStage::Manifest | CheckpointStage::Switch
        );
        writes && !self.has_disk_space()
    }

    /// Whether there is enough free disk space for a checkpoint. Returns true if the free space is unknown, because the
    /// next write will fail if the disk is full.
    fn has_disk_space(&self) -> bool {
        self.store
            .free_bytes()
            .map_or(true, |free| free >= FREE_BYTES_MIN)
    }

    /// Abandons a checkpoint that has not become current. The next checkpoint writes the same pages again, because they
    /// still count as changed since the current checkpoint.
    pub(crate) fn abort(&mut self, job: CheckpointJob) {
        self.obsolete_rows.extend(job.manifest_rows);
    }

    /// Performs the next step of a checkpoint.
    pub(crate) fn step(&mut self, job: &mut CheckpointJob) -> io::Result<CheckpointProgress> {
        match &mut job.stage {
            CheckpointStage::Pages(_) | CheckpointStage::Manifest if job.rows.len() > 0 => {
                self.write_next_rows(job)
            }
            CheckpointStage::Pages(changes) => {
                let (batch, pages) = self.encode_page_batch(changes, job.current.cut)?;
                job.pages += pages;
                if batch.is_empty() {
                    let rows = self.encode_manifest_rows(&mut job.current)?;
                    job.manifest_rows = rows.iter().map(|(key, _)| key.clone()).collect();
                    job.rows = rows.into_iter();
                    job.stage = CheckpointStage::Manifest;
                    return Ok(CheckpointProgress::Wrote(0));
                }
                job.rows = batch.into_iter();
                self.write_next_rows(job)
            }
            CheckpointStage::Manifest => {
                job.stage = CheckpointStage::Switch;
                Ok(CheckpointProgress::Wrote(0))
            }
            CheckpointStage::Switch => {
                let record = codec::encode(&job.current).map_err(io::Error::other)?;
                let value = [&crc32c::crc32c(&record).to_le_bytes()[..], &record].concat();
                self.store
                    .write(vec![(CheckpointRowKey::Current.encode(), Some(value))])?;
                job.stage = CheckpointStage::SyncSwitch;
                Ok(CheckpointProgress::Wrote(record.len() as u64))
            }
            CheckpointStage::SyncSwitch => {
                self.store.sync()?;
                self.store.mark_checkpoint_completed()?;
                self.epoch = Some(job.epoch);
                let before = std::mem::replace(
                    &mut self.manifest_rows,
                    std::mem::take(&mut job.manifest_rows),
                );
                self.obsolete_rows.extend(before);
                job.stage = CheckpointStage::DeleteObsolete;
                Ok(CheckpointProgress::Switched)
            }
            CheckpointStage::DeleteObsolete => {
                // If disk space is short, leave the obsolete rows to the next checkpoint, because deleting a row also
                // writes.
                let rows = if self.has_disk_space() {
                    BATCH_ROWS_MAX
                } else {
                    0
                };
                let from = self.obsolete_rows.len().saturating_sub(rows);
                let batch: Vec<_> = self
                    .obsolete_rows
                    .drain(from..)
                    .map(|key| (key, None))
                    .collect();
                if batch.is_empty() {
                    job.stage = CheckpointStage::Done;
                    return Ok(CheckpointProgress::Done);
                }
                // For the rate limit, count each deleted row like a new row, because a deletion rewrites the row's
                // neighbours.
                let bytes = batch.len() * (BATCH_BYTES_MAX / BATCH_ROWS_MAX);
                self.store.write(batch)?;
                self.store.sync()?;
                Ok(CheckpointProgress::Wrote(bytes as u64))
            }
            CheckpointStage::Done => Ok(CheckpointProgress::Done),
        }
    }

    /// Writes and syncs one batch of the job's encoded rows.
    fn write_next_rows(&mut self, job: &mut CheckpointJob) -> io::Result<CheckpointProgress> {
        let (mut batch, mut size) = (Vec::new(), 0);
        while size < BATCH_BYTES_MAX
            && let Some(row) = job.rows.next()
        {
            size += row.1.as_ref().map_or(0, Vec::len);
            batch.push(row);
        }
        self.store.write(batch)?;
        // Sync after every batch: sled loses its whole log if a crash tears a long unsynced tail.
        self.store.sync()?;
        job.bytes += size as u64;
        Ok(CheckpointProgress::Wrote(size as u64))
    }

    /// Encodes the next batch of changed pages, and records them in the manifest. Returns the rows to write, and the
    /// number of pages.
    fn encode_page_batch(
        &mut self,
        changes: &mut vec::IntoIter<PageChange>,
        checkpoint: u64,
    ) -> io::Result<(Vec<RowChange>, u64)> {
        let mut batch = Vec::new();
        let mut size = 0;
        let mut pages = 0;
        while size < BATCH_BYTES_MAX
            && batch.len() < BATCH_ROWS_MAX
            && let Some(change) = changes.next()
        {
            match change {
                PageChange::Put(key, page) => {
                    let bytes = PageRecord { key, page }.encode()?;
                    let version = PageVersion {
                        cut: checkpoint,
                        size: u32::try_from(bytes.len()).map_err(io::Error::other)?,
                        checksum: crc32c::crc32c(&bytes),
                    };
                    for (part, bytes) in split_into_row_values(&bytes) {
                        batch.push((
                            CheckpointRowKey::Page {
                                key,
                                checkpoint,
                                part,
                            }
                            .encode(),
                            Some(bytes.to_vec()),
                        ));
                    }
                    size += bytes.len();
                    pages += 1;
                    let before = self.manifest.insert(key, version);
                    self.schedule_page_deletion(key, before);
                }
                PageChange::Removed(key) => {
                    let before = self.manifest.remove(&key);
                    self.schedule_page_deletion(key, before);
                }
                PageChange::RemovedBefore(key) => {
                    let first = PageKey {
                        table: key.table,
                        index: 0,
                    };
                    let gone: Vec<_> = self
                        .manifest
                        .range(first..key)
                        .map(|(key, _)| *key)
                        .collect();
                    for key in gone {
                        let before = self.manifest.remove(&key);
                        self.schedule_page_deletion(key, before);
                    }
                }
            }
        }
        Ok((batch, pages))
    }

    /// Schedules the rows of a page's old version for deletion once the new checkpoint is current.
    fn schedule_page_deletion(&mut self, key: PageKey, version: Option<PageVersion>) {
        if let Some(version) = version {
            let row = |part| {
                CheckpointRowKey::Page {
                    key,
                    checkpoint: version.cut,
                    part,
                }
                .encode()
            };
            self.obsolete_rows
                .extend((0..version.part_count()).map(row));
        }
    }

    fn encode_manifest_rows(&mut self, current: &mut CurrentRecord) -> io::Result<Vec<RowChange>> {
        let pages = self
            .manifest
            .iter()
            .map(|(key, version)| (*key, *version))
            .collect();
        let bytes = codec::encode(&ManifestRecord { pages }).map_err(io::Error::other)?;
        current.manifest_size = bytes.len() as u64;
        current.manifest_checksum = crc32c::crc32c(&bytes);
        let row = |part, bytes: &[u8]| {
            (
                CheckpointRowKey::Manifest {
                    checkpoint: current.cut,
                    part,
                }
                .encode(),
                Some(bytes.to_vec()),
            )
        };
        Ok(split_into_row_values(&bytes)
            .map(|(part, bytes)| row(part, bytes))
            .collect())
    }
}

/// The last log id to record in a checkpoint, which is `last` unless the planted bug is enabled.
fn checkpoint_last_log_id(last: LogId) -> LogId {
    let back = u64::from(planted(Bug::CheckpointSplit));
    LogId {
        index: last.index.saturating_sub(back),
        ..last
    }
}
