//! The worker that preallocates the next log segment and deletes obsolete ones, so that the log writer need not wait.
//!
//! Failed operations are retried. Segments are deleted in order, so the remaining ones are contiguous. A failure to
//! preallocate is reported through [`SegmentPreallocator::preallocation_error`], because the log stops permanently if the current segment
//! fills up without a successor.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::WalLocation;
use crate::checkpoint::FREE_BYTES_MIN;
use crate::env::{Core, File, Inbox, Next};

/// The delay before a failed or postponed preallocation, or a failed deletion, is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A request to the segment worker.
#[derive(Debug, Clone, Copy)]
pub(super) enum SegmentRequest {
    /// Preallocate the segment with this number.
    Prepare(u64),
    /// Delete the segment with this number. Deletions must be sent in ascending order.
    Delete(u64),
}

/// Creates and deletes segment files, and holds the preallocated next segment until the log writer takes it.
#[derive(Debug)]
pub(super) struct SegmentPreallocator {
    wal: WalLocation,
    size: u64,
    state: Mutex<PreallocationState>,
    problem: Mutex<Option<String>>,
}

#[derive(Debug)]
struct PreallocationState {
    ready: Option<(u64, Arc<dyn File>)>,
    /// The highest segment number that the log writer has taken.
    highest_taken: u64,
}

impl SegmentPreallocator {
    pub(super) fn new(wal: WalLocation, size: u64, current: u64) -> Self {
        Self {
            wal,
            size,
            state: Mutex::new(PreallocationState {
                ready: None,
                highest_taken: current,
            }),
            problem: Mutex::default(),
        }
    }

    /// Why the next segment currently cannot be created; `None` if there is no such problem.
    pub(super) fn preallocation_error(&self) -> Option<String> {
        self.problem.lock().clone()
    }

    /// Returns the file of segment `number` and its size, which is at least `size`. The file's name is durable. Waits
    /// if the worker is preallocating the file, and creates it if the worker has not.
    pub(super) fn take(&self, number: u64, size: u64) -> io::Result<(Arc<dyn File>, u64)> {
        let mut state = self.state.lock();
        let size = size.max(self.size);
        let file = match state.ready.take() {
            Some((ready, file)) if ready == number => {
                if size > self.size {
                    file.allocate(size)?;
                    file.sync_all()?;
                }
                file
            }
            _ => self.create_segment_file(number, size)?,
        };
        state.highest_taken = number;
        Ok((file, size))
    }

    /// Preallocates segment `number` if necessary. Returns false without doing so if too little disk space would remain
    /// for a checkpoint, which must be written before segments can be deleted. The log writer creates the segment
    /// itself if it needs it sooner.
    fn preallocate(&self, number: u64) -> io::Result<bool> {
        let mut state = self.state.lock();
        if number <= state.highest_taken || state.ready.is_some() {
            return Ok(true);
        }
        let free = self.wal.fs.free_bytes(&self.wal.dir)?;
        if free < self.size {
            let reason = format!("it takes {} bytes, and {free} are free", self.size);
            return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
        }
        if free < self.size + FREE_BYTES_MIN {
            return Ok(false);
        }
        state.ready = Some((number, self.create_segment_file(number, self.size)?));
        Ok(true)
    }

    fn create_segment_file(&self, number: u64, size: u64) -> io::Result<Arc<dyn File>> {
        let WalLocation { fs, dir, .. } = &self.wal;
        let path = self.wal.segment_path(number);
        if fs.exists(&path)? {
            // Remove the file that an earlier attempt left when it failed halfway. Nothing was written into that file.
            fs.remove(&path)?;
        }
        let file = fs.create(&path)?;
        let made = file.allocate(size).and_then(|()| file.sync_all());
        if let Err(error) = made.and_then(|()| fs.sync_dir(dir)) {
            // Remove the file, because on a full disk the failed allocation has taken all remaining space.
            drop(file);
            if let Err(error) = fs.remove(&path) {
                tracing::warn!(number, %error, "an incomplete log segment could not be removed");
            }
            return Err(error);
        }
        Ok(file)
    }

    fn delete(&self, number: u64) -> io::Result<()> {
        match self.wal.fs.remove(&self.wal.segment_path(number)) {
            // A missing file is fine: an earlier attempt removed it, and then failed to sync the directory.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            other => other?,
        }
        // Sync after each removal, so that a crash cannot leave an earlier segment in place while a later segment is
        // gone.
        self.wal.fs.sync_dir(&self.wal.dir)
    }
}

/// The worker that preallocates and deletes segments.
pub(super) struct SegmentFileWorker {
    inbox: Inbox<SegmentRequest>,
    preallocator: Arc<SegmentPreallocator>,
    prepare: Option<u64>,
    /// The numbers of the segments to delete, in ascending order. A segment is deleted only after all earlier segments.
    delete: VecDeque<u64>,
}

impl SegmentFileWorker {
    pub(super) fn new(
        inbox: Inbox<SegmentRequest>,
        preallocator: Arc<SegmentPreallocator>,
    ) -> Self {
        Self {
            inbox,
            preallocator,
            prepare: None,
            delete: VecDeque::new(),
        }
    }

    /// Preallocates the requested segment, if any. Returns false if the preallocation must be retried.
    fn try_preallocate(&mut self) -> bool {
        let Some(number) = self.prepare else {
            return true;
        };
        let result = self.preallocator.preallocate(number);
        let mut problem = self.preallocator.problem.lock();
        match result {
            Ok(is_made) => {
                if problem.take().is_some() {
                    tracing::info!(number, "there is disk space for the next log segment again");
                }
                if is_made {
                    self.prepare = None;
                }
                is_made
            }
            Err(error) => {
                if problem.is_none() {
                    tracing::error!(number, %error, "the next log segment cannot be created; this node stops when the current one is full");
                }
                *problem = Some(error.to_string());
                false
            }
        }
    }

    /// Deletes the queued segments. Returns false after a failure.
    fn try_delete_queued(&mut self) -> bool {
        while let Some(number) = self.delete.front() {
            if let Err(error) = self.preallocator.delete(*number) {
                tracing::warn!(number, %error, "a log segment could not be deleted; it is tried again");
                return false;
            }
            self.delete.pop_front();
        }
        true
    }
}

impl Core for SegmentFileWorker {
    fn step(&mut self) -> Next {
        for request in self.inbox.take() {
            match request {
                SegmentRequest::Prepare(number) => self.prepare = Some(number),
                SegmentRequest::Delete(number) => self.delete.push_back(number),
            }
        }
        let prepared = self.try_preallocate();
        let deleted = self.try_delete_queued();
        if self.inbox.is_closed() && self.inbox.is_empty() {
            // Stop even if deletions are still queued: those segments are deleted after the next start.
            Next::Stop
        } else {
            Next::Wait((!prepared || !deleted).then_some(RETRY_DELAY))
        }
    }
}
