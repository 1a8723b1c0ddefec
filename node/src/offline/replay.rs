//! Builds a state from one cluster's continuous backup: loads a full backup, and applies the log after it.
//!
//! Damage in the files that it needs is always reported, with the last good time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use api::scalar::Time;
use backup_dir::{BackupFile, LogReader};
use ipam_types::recovery::Completeness;
use raft_store::backup::Backup;
use raft_store::env::Fs;
use raft_store::format_error_chain;

use super::error::{OfflineCommandError, io_error};

/// The state of a continuous backup, as far as it could be replayed.
pub(super) struct Replayed {
    pub(super) backup: Backup,
    /// Lines for the report.
    pub(super) lines: Vec<String>,
    /// The highest log index that the backup's files show the cluster to have committed.
    pub(super) committed_index: u64,
    /// The damage that has kept the replay from reaching the requested state.
    pub(super) damage: Option<OfflineCommandError>,
}

/// Replays the continuous backup in `dir`. Uses the timeline that reaches furthest or, with `until`, a timeline that
/// covers that time.
pub(super) fn replay_directory(
    fs: &dyn Fs,
    dir: &Path,
    until: Option<Time>,
) -> Result<Replayed, OfflineCommandError> {
    if let Some(path) = backup_dir::find_renamed_file(dir)? {
        return Err(OfflineCommandError::Renamed(path));
    }
    let files = backup_dir::list_files(dir)?;
    let fulls = files.iter().filter(|file| file.is_full());
    let timelines: BTreeSet<u64> = fulls.map(|file| file.timeline).collect();
    let replay = |is_used: &dyn Fn(u64) -> bool| replay_timelines(fs, dir, &files, is_used, until);
    if timelines.len() < 2 {
        return replay(&|_| true);
    }
    if until.is_none() {
        let last_write_ms = |timeline| {
            let replayed = replay(&|other| other == timeline);
            replayed.map_or(0, |replayed| replayed.backup.state().clock().wall_ms())
        };
        let has_later_write = |newer, older| last_write_ms(newer) > last_write_ms(older);
        let furthest = backup_dir::find_furthest_timeline(&files, has_later_write)?;
        // Also keep the log files of timelines without a full backup, so that the replay reports them as damage.
        return replay(&|timeline| Some(timeline) <= furthest || !timelines.contains(&timeline));
    }
    // If the usual choice fails, try each timeline alone. The timeline that began last before `until` may also end
    // before `until`, while another backup follower's timeline goes on.
    let reach = |is_used: &dyn Fn(u64) -> bool| replay(is_used).and_then(Replayed::require_intact);
    reach(&|_| true).or_else(|error| {
        let mut others = timelines.iter().rev();
        let other = others.find_map(|timeline| reach(&|other| other == *timeline).ok());
        other.ok_or(error)
    })
}

impl Replayed {
    fn require_intact(mut self) -> Result<Self, OfflineCommandError> {
        self.damage.take().map_or(Ok(self), Err)
    }
}

/// Replays the newest of the timelines that `is_used` accepts.
fn replay_timelines(
    fs: &dyn Fs,
    dir: &Path,
    all_files: &[BackupFile],
    is_used: &dyn Fn(u64) -> bool,
    until: Option<Time>,
) -> Result<Replayed, OfflineCommandError> {
    let mut files = all_files.to_vec();
    files.retain(|file| is_used(file.timeline));
    let until_ms = until.map_or(u64::MAX, |time| time.0);
    let mut damage = Vec::new();
    let Some((full, mut backup)) = load_newest_full(fs, &files, until_ms, &mut damage)? else {
        return Err(match earliest_time(&files) {
            Some(earliest) if damage.is_empty() => OfflineCommandError::TooEarly(earliest),
            _ => OfflineCommandError::NoFullBackup(dir.to_owned(), damage),
        });
    };
    // Find the furthest file before the replay. A backup follower may still be appending, and entries that it adds
    // after the replay would look like entries after a gap.
    let furthest_file = find_furthest_file(all_files, full.timeline);
    let mut reader = LogReader::new(&files, full, backup.state().cluster_id().unwrap_or(0));
    let (mut mark_ms, mut is_applying) = (full.at_ms, true);
    // Keep reading past `until` without applying entries, until a time mark shows that the log is complete up to
    // `until`, and an entry shows that the cluster went on after this state.
    while (mark_ms < until_ms || reader.index == backup.last_index())
        && let Some(frame) = reader.next_frame()?
    {
        if is_applying {
            let replayed = backup.replay(&frame.entries, until_ms, mark_ms);
            replayed.map_err(io_error("replaying the log in", dir))?;
        }
        is_applying = backup.last_index() == frame.last;
        mark_ms = reader.mark_ms;
    }
    damage.append(&mut reader.damage);
    let later = files.iter().find(|file| file.timeline > full.timeline);
    if let Some(log) = later.filter(|file| !file.is_full()) {
        damage.push(format!(
            "the full backup before {} is missing",
            log.path.display()
        ));
    }
    let last_index = backup.last_index();
    let committed_index = furthest_file.map_or(0, |(index, _)| index);
    if let Some((_, file)) = furthest_file.filter(|_| committed_index > last_index)
        && until.is_none()
        && damage.is_empty()
    {
        let path = file.path.display();
        damage.push(format!("{path} has later entries, which follow a gap"));
    }
    let good = Time(mark_ms.max(backup.state().clock().wall_ms()));
    // An entry from after `until` also proves that no earlier entry is missing, even if a slow clock has made the log's
    // time marks too early.
    let is_reached = until_ms <= good.0 || !is_applying;
    if let Some(until) = until.filter(|_| !is_reached && damage.is_empty()) {
        let resumes = later.map(|file| Time(file.at_ms));
        return Err(OfflineCommandError::NotReached {
            until,
            good,
            resumes,
        });
    }
    backup.completeness = Some(Completeness {
        until_ms: mark_ms.min(until_ms),
        omits_entries: reader.index.max(committed_index) > last_index
            || reader.has_gap
            || later.is_some(),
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
    Ok(Replayed {
        backup,
        lines,
        committed_index,
        damage: (!is_reached && !damage.is_empty())
            .then_some(OfflineCommandError::Damaged(damage, good)),
    })
}

/// Returns the highest log index in the files, and the file that has it. Ignores timelines that ended before `timeline`
/// began, because their cluster may have been rolled back.
fn find_furthest_file(files: &[BackupFile], timeline: u64) -> Option<(u64, &BackupFile)> {
    let began_ms = files.iter().find(|file| file.timeline == timeline)?.at_ms;
    // Of each timeline, only the last full backup and the last log file stay in the map.
    let by_kind = files.iter().map(|file| ((file.timeline, file.kind), file));
    let last_files: BTreeMap<_, _> = by_kind.collect();
    let current = last_files.into_values();
    let current = current.filter(|file| file.timeline >= timeline || file.at_ms >= began_ms);
    current
        .map(|file| (backup_dir::last_index_in(file), file))
        .max()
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
) -> Result<Option<(&'a BackupFile, Backup)>, OfflineCommandError> {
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
            Ok(backup) => return Ok(Some((full, backup))),
            Err(_)
                if backup_dir::has_valid_checksum(&full.path).is_ok_and(|is_valid| !is_valid) =>
            {
                damage.push(format!("{} has a wrong checksum", full.path.display()));
            }
            Err(error) => {
                let error = OfflineCommandError::Backup(error);
                if error.is_access_problem() {
                    return Err(error);
                }
                damage.push(format_error_chain(&error));
            }
        }
    }
    Ok(None)
}
