//! Reads the log that follows a full backup, and tells a torn tail from damage.

use std::collections::VecDeque;
use std::path::Path;

use crate::disk::{Disk, RealDisk};
use crate::error::{BackupDirError, io_error};
use crate::files::{BackupFile, has_valid_checksum};
use crate::frame::{Frame, FrameError, can_begin_frame};

/// Reads the frames that continue a full backup, up to the first gap in the log. Holds one log file in memory at a
/// time.
#[derive(Debug)]
pub struct LogReader<'a> {
    disk: &'a dyn Disk,
    /// The cluster to which the frames must belong. `None` accepts the frames of any cluster.
    cluster_id: Option<u128>,
    unread: VecDeque<&'a BackupFile>,
    /// The file that is being read.
    pub(crate) path: &'a Path,
    bytes: Vec<u8>,
    offset: usize,
    /// The index of the last Raft entry read so far.
    pub index: u64,
    /// The last mark read so far: the Unix time up to which the log is complete. If an earlier mark had a later time,
    /// that mark came from a wrong clock.
    pub mark_ms: u64,
    /// A description of each piece of damage found so far, for use in a message. The reader continues after damage that
    /// has lost no entry.
    pub damage: Vec<String>,
    /// Whether reading has stopped at a gap in the log, although the cluster had further entries.
    pub has_gap: bool,
    /// The size of the torn frame at the end of the last file.
    pub torn_bytes: usize,
}

impl<'a> LogReader<'a> {
    /// Creates a reader of the log after the full backup `full`, which is one of `files`.
    pub fn new(files: &'a [BackupFile], full: &'a BackupFile, cluster_id: u128) -> Self {
        Self::on(&RealDisk, files, full, Some(cluster_id)).with_overlapping_logs(files, full)
    }

    pub(crate) fn on(
        disk: &'a dyn Disk,
        files: &'a [BackupFile],
        full: &'a BackupFile,
        cluster_id: Option<u128>,
    ) -> Self {
        Self {
            disk,
            cluster_id,
            unread: full.logs(files).into(),
            path: &full.path,
            bytes: Vec::new(),
            offset: 0,
            index: full.index,
            mark_ms: full.at_ms,
            damage: Vec::new(),
            has_gap: false,
            torn_bytes: 0,
        }
    }

    /// Makes the reader also read the earlier log files that have entries after `full`. Such files exist if two backup
    /// followers have written the same timeline.
    pub(crate) fn with_overlapping_logs(
        mut self,
        files: &'a [BackupFile],
        full: &'a BackupFile,
    ) -> Self {
        let first = self.unread.front().map_or(full, |log| *log);
        for file in files.iter().rev().filter(|file| *file < first) {
            if file.timeline == full.timeline && find_last_index(self.disk, file) > full.index {
                self.unread.push_front(file);
            }
        }
        self
    }

    /// Returns the next frame, whose first entries may repeat entries that were already read. Returns `None` at the end
    /// of the log, or at a gap.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, BackupDirError> {
        while !self.has_gap {
            let expected = self.offset;
            let Some((start, frame)) = self.find_frame()? else {
                if expected == 0 && !can_begin_frame(&self.bytes) {
                    let path = self.path.display();
                    self.damage.push(format!(
                        "{path} is not a log file (if it is compressed, unpack it)"
                    ));
                    self.bytes.clear();
                }
                self.torn_bytes = self.bytes.len() - expected;
                let Some(file) = self.unread.pop_front() else {
                    break;
                };
                if self.continues_after(file.index) {
                    let bytes = self.disk.read(&file.path);
                    self.bytes = bytes.map_err(io_error("read", &file.path))?;
                    (self.path, self.offset) = (&file.path, 0);
                }
                continue;
            };
            let path = self.path.display();
            if self.cluster_id.is_some_and(|id| id != frame.cluster_id) {
                self.damage.push(format!("{path} is from another cluster"));
                self.has_gap = true;
            } else if frame.last >= self.index {
                if start > expected {
                    self.damage
                        .push(format!("{path} has a wrong checksum at byte {expected}"));
                }
                if self.continues_after(frame.after) {
                    self.index = frame.last;
                    self.mark_ms = frame.mark_ms.unwrap_or(self.mark_ms);
                    return Ok(Some(frame));
                }
            }
        }
        Ok(None)
    }

    /// Returns the offset and content of the next valid frame in the current log file, skipping invalid bytes.
    fn find_frame(&mut self) -> Result<Option<(usize, Frame)>, BackupDirError> {
        for start in self.offset..self.bytes.len() {
            match Frame::decode(&self.bytes[start..]) {
                Ok((frame, size)) => {
                    self.offset = start + size;
                    return Ok(Some((start, frame)));
                }
                Err(FrameError::Invalid) => {}
                Err(FrameError::NewerFormat) => {
                    return Err(BackupDirError::NewerFormat(self.path.to_owned()));
                }
            }
        }
        Ok(None)
    }

    fn continues_after(&mut self, index: u64) -> bool {
        self.has_gap = index > self.index;
        if self.has_gap {
            let (first, path) = (self.index + 1, self.path.display());
            self.damage.push(format!(
                "the log has a gap from entry {first} on, in or after {path}"
            ));
        }
        !self.has_gap
    }
}

/// Returns the highest Raft index that `file` shows to be committed, even if the file is damaged or follows a gap.
pub fn last_index_in(file: &BackupFile) -> u64 {
    find_last_index(&RealDisk, file)
}

fn find_last_index(disk: &dyn Disk, file: &BackupFile) -> u64 {
    if file.is_full() {
        return file.index;
    }
    let bytes = disk.read(&file.path).unwrap_or_default();
    let mut starts = (0..bytes.len()).rev();
    let last = starts.find_map(|start| Frame::decode(&bytes[start..]).ok());
    last.map_or(file.index, |(frame, _)| frame.last)
}

/// Checks every full backup of a cluster, and the log that follows it. Returns a description of each piece of damage.
///
/// # Errors
/// A file cannot be read.
pub fn find_damage(files: &[BackupFile], cluster_id: u128) -> Result<Vec<String>, BackupDirError> {
    let (mut damage, mut checked) = (Vec::new(), None);
    for full in files.iter().filter(|file| file.is_full()) {
        if !has_valid_checksum(&full.path)? {
            damage.push(format!("{} has a wrong checksum", full.path.display()));
        }
        if checked < Some((full.timeline, full.index)) {
            let mut reader = LogReader::on(&RealDisk, files, full, Some(cluster_id));
            while reader.next_frame()?.is_some() {}
            checked = Some((full.timeline, reader.index));
            damage.append(&mut reader.damage);
        }
    }
    Ok(damage)
}
