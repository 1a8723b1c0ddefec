//! Finds the timeline (a log without a gap) that reaches furthest. If one backup follower wrote the directory, that is
//! the newest timeline, but a directory can also have copies from several backup followers.

use std::collections::BTreeSet;

use crate::disk::{Disk, RealDisk};
use crate::error::BackupDirError;
use crate::files::BackupFile;
use crate::reader::LogReader;

/// How far the log of a timeline can be read.
#[derive(Debug, Clone, Copy)]
struct TimelineEnd {
    timeline: u64,
    /// The time of the timeline's oldest full backup.
    began_ms: u64,
    /// The index of the timeline's last readable entry.
    index: u64,
    /// The timeline's last readable mark: the Unix time up to which its log is complete.
    mark_ms: u64,
}

/// Returns the ID of the timeline with the highest last entry; the latest mark breaks a tie. Returns `None` if no
/// timeline has a full backup.
///
/// A cluster whose disks were all rolled back reuses its indexes, so an older timeline can have higher indexes than a
/// newer timeline that began after it ended. For such a pair, the function calls `has_later_write(newer, older)`, which
/// must return whether the last entry of `newer` has the later date.
///
/// # Errors
/// A file cannot be read.
pub fn find_furthest_timeline(
    files: &[BackupFile],
    has_later_write: impl FnMut(u64, u64) -> bool,
) -> Result<Option<u64>, BackupDirError> {
    find_furthest_timeline_on(&RealDisk, files, has_later_write)
}

pub(crate) fn find_furthest_timeline_on(
    disk: &dyn Disk,
    files: &[BackupFile],
    mut has_later_write: impl FnMut(u64, u64) -> bool,
) -> Result<Option<u64>, BackupDirError> {
    let timelines: BTreeSet<u64> = files.iter().map(|file| file.timeline).collect();
    let mut furthest: Option<TimelineEnd> = None;
    for timeline in timelines.into_iter().rev() {
        let Some(older) = read_timeline_end(disk, files, timeline)? else {
            continue;
        };
        let is_further = furthest.is_none_or(|newer| {
            (older.index, older.mark_ms) > (newer.index, newer.mark_ms)
                && (older.mark_ms >= newer.began_ms || !has_later_write(newer.timeline, timeline))
        });
        if is_further {
            furthest = Some(older);
        }
    }
    Ok(furthest.map(|end| end.timeline))
}

fn read_timeline_end(
    disk: &dyn Disk,
    files: &[BackupFile],
    timeline: u64,
) -> Result<Option<TimelineEnd>, BackupDirError> {
    let fulls = || {
        let files = files.iter();
        files.filter(|file| file.is_full() && file.timeline == timeline)
    };
    let (Some(oldest), Some(newest)) = (fulls().next(), fulls().next_back()) else {
        return Ok(None);
    };
    let mut reader = LogReader::on(disk, files, newest, None).with_overlapping_logs(files, newest);
    while reader.next_frame()?.is_some() {}
    Ok(Some(TimelineEnd {
        timeline,
        began_ms: oldest.at_ms,
        index: reader.index,
        mark_ms: reader.mark_ms,
    }))
}
