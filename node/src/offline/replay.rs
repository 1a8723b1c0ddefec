//! Builds a state from one cluster's continuous backup: loads a full backup, and applies the log after it.
//!
//! Damage in the files that it needs is always an error that names the last good time. Only `--until` accepts the loss.

use std::path::Path;

use allocator::recovery::Completeness;
use api::scalar::Time;
use backup_dir::{BackupFile, LogReader};
use raft_store::backup::Backup;
use raft_store::env::Fs;

use super::error::{OfflineCommandError, io_error};
use crate::error_chain::format_error_chain;

/// The state, and lines for the report.
pub(super) fn replay_directory(
    fs: &dyn Fs,
    dir: &Path,
    until: Option<Time>,
) -> Result<(Backup, Vec<String>), OfflineCommandError> {
    if let Some(path) = backup_dir::find_renamed_file(dir)? {
        return Err(OfflineCommandError::Renamed(path));
    }
    let files = backup_dir::list_files(dir)?;
    let until_ms = until.map_or(u64::MAX, |time| time.0);
    let mut damage = Vec::new();
    let Some((full, mut backup)) = load_newest_full(fs, &files, until_ms, &mut damage) else {
        return Err(match earliest_time(&files) {
            Some(earliest) if damage.is_empty() => OfflineCommandError::TooEarly(earliest),
            _ => OfflineCommandError::NoFullBackup(dir.to_owned(), damage),
        });
    };
    let mut reader = LogReader::new(&files, full, backup.state().cluster_id().unwrap_or(0));
    let (mut mark_ms, mut is_applying) = (full.at_ms, true);
    // After `until`, it reads on to a mark that vouches for that time, and to an entry that the state lacks.
    while (mark_ms < until_ms || reader.index == backup.last_index())
        && let Some(frame) = reader.next_frame()?
    {
        // Entries have no date until a majority of the clocks has been read, so the marks bound them too.
        if is_applying && mark_ms <= until_ms {
            let replayed = backup.replay(&frame.entries, until_ms);
            replayed.map_err(io_error("replaying the log in", dir))?;
        }
        is_applying = backup.last_index() == frame.last;
        mark_ms = mark_ms.max(frame.mark_ms.unwrap_or(0));
    }
    damage.append(&mut reader.damage);
    let later = files.iter().find(|file| file.timeline > full.timeline);
    if let Some(log) = later.filter(|file| !file.is_full()) {
        damage.push(format!(
            "the full backup before {} is missing",
            log.path.display()
        ));
    }
    let good = Time(mark_ms.max(backup.state().clock().wall_ms()));
    // An entry after `until` shows that none before it is missing, even if a slow clock has understated the marks.
    let is_reached = until_ms <= good.0 || !is_applying;
    if !is_reached && !damage.is_empty() {
        return Err(OfflineCommandError::Damaged(damage, good));
    }
    if let Some(until) = until.filter(|_| !is_reached) {
        let resumes = later.map(|file| Time(file.at_ms));
        return Err(OfflineCommandError::NotReached {
            until,
            good,
            resumes,
        });
    }
    let last_index = backup.last_index();
    backup.completeness = Some(Completeness {
        until_ms: mark_ms.min(until_ms),
        omits_entries: reader.index > last_index
            || reader.has_gap
            || later.is_some()
            || files.last().is_some_and(|file| file.index > last_index),
    });
    let mut lines = vec![format!(
        "Replayed:  the full backup of {}, and the log from entry {} to {last_index}",
        Time(full.at_ms),
        full.index
    )];
    if reader.torn_bytes > 0 && until.is_none() {
        lines.push(format!(
            "Ignored:   a torn tail of {} bytes, which is normal after a crash or in a copy",
            reader.torn_bytes
        ));
    }
    lines.extend(damage.iter().map(|it| format!("Warning:   {it}")));
    Ok((backup, lines))
}

/// When the oldest full backup began.
pub(super) fn earliest_time(files: &[BackupFile]) -> Option<Time> {
    let oldest = files.iter().find(|file| file.is_full());
    oldest.map(|file| Time(file.at_ms))
}

/// The newest intact full backup that has no write after `until_ms`.
fn load_newest_full<'a>(
    fs: &dyn Fs,
    files: &'a [BackupFile],
    until_ms: u64,
    damage: &mut Vec<String>,
) -> Option<(&'a BackupFile, Backup)> {
    for full in files
        .iter()
        .rev()
        .filter(|it| it.is_full() && it.at_ms <= until_ms)
    {
        match Backup::read(fs, &full.path) {
            Ok(backup) if backup.last_index() != full.index => {
                damage.push(format!("{} does not match its name", full.path.display()));
            }
            Ok(backup) if backup.state().clock().wall_ms() > until_ms => {}
            Ok(backup) => return Some((full, backup)),
            Err(_)
                if backup_dir::has_valid_checksum(&full.path).is_ok_and(|is_valid| !is_valid) =>
            {
                damage.push(format!("{} has a wrong checksum", full.path.display()));
            }
            Err(error) => damage.push(format_error_chain(&error)),
        }
    }
    None
}
