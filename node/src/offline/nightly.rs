//! Finds the newest `.backup` file in a directory. It compares the files' contents, because an operator can give them
//! any name.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use raft_store::backup::{Backup, SnapshotSummary};
use raft_store::env::Fs;
use raft_store::format_error_chain;

use super::error::OfflineCommandError;

/// The newest `.backup` file in a directory. A restore uses it unless a continuous backup is more recent.
pub(super) struct NewestFile {
    pub(super) path: PathBuf,
    /// The newest file of each other cluster.
    pub(super) of_other_clusters: Vec<PathBuf>,
    /// For each backup file that cannot be read, a clause that says why.
    pub(super) damage: Vec<String>,
}

pub(super) fn is_backup_file(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "backup")
}

pub(super) fn find_newest_file(
    fs: &dyn Fs,
    dir: &Path,
) -> Result<Option<NewestFile>, OfflineCommandError> {
    let mut paths = backup_dir::list_other_paths(dir)?;
    paths.retain(|path| is_backup_file(path));
    let (mut summaries, mut damage) = (Vec::new(), Vec::new());
    for path in &paths {
        let summary = Backup::read_summary(fs, path);
        damage.extend(summary.as_ref().err().map(|it| format_error_chain(it)));
        summaries.push(summary.ok());
    }
    let positions = newest_positions(&summaries);
    Ok(positions.split_first().map(|(newest, others)| NewestFile {
        path: paths[*newest].clone(),
        of_other_clusters: others.iter().map(|it| paths[*it].clone()).collect(),
        damage,
    }))
}

/// Returns the position in `summaries` of each cluster's newest file, from the latest cluster to the earliest.
/// `summaries` is sorted by file name, and has `None` for a damaged file.
fn newest_positions(summaries: &[Option<SnapshotSummary>]) -> Vec<usize> {
    // A damaged file's age is unknown, but nightly names sort by time. So if the last file is damaged, treat it as the
    // newest, which makes the restore fail on it.
    if summaries.last() == Some(&None) {
        return vec![summaries.len() - 1];
    }
    let intact = summaries.iter().enumerate();
    let mut intact: Vec<_> = intact.filter_map(|(at, it)| Some((at, (*it)?))).collect();
    // Within a cluster, order the files by log index, because the cluster's wall time may have been corrected.
    intact.sort_by_key(|(at, it)| Reverse((it.cluster_id, it.last_index, *at)));
    intact.dedup_by_key(|(_, it)| it.cluster_id);
    intact.sort_by_key(|(at, it)| Reverse((it.wall_ms, *at)));
    intact.into_iter().map(|(at, _)| at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_decides_which_file_is_the_newest() {
        let file = |cluster_id, last_index, wall_ms| {
            Some(SnapshotSummary {
                cluster_id: Some(cluster_id),
                last_index,
                wall_ms,
            })
        };
        for (case, files, expected) in [
            ("no file", vec![], vec![]),
            ("equal", vec![file(1, 5, 50), file(1, 5, 50)], vec![1]),
            ("named", vec![file(1, 9, 90), file(1, 5, 50)], vec![0]),
            ("corrected", vec![file(1, 5, 99), file(1, 9, 90)], vec![1]),
            (
                "reinstalled",
                vec![file(2, 1, 90), file(1, 5, 50)],
                vec![0, 1],
            ),
            ("first damaged", vec![None, file(1, 5, 50)], vec![1]),
            ("last damaged", vec![file(1, 5, 50), None], vec![1]),
        ] {
            assert_eq!(newest_positions(&files), expected, "{case}");
        }
    }
}
