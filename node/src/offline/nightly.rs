//! Finds the newest of the single backups in a directory. It goes by their content, since an operator can give them any name.

use std::path::{Path, PathBuf};

use raft_store::backup::{Backup, SnapshotSummary};
use raft_store::env::Fs;

use super::error::OfflineCommandError;
use crate::error_chain::format_error_chain;

/// The file that a restore uses, unless a continuous backup reaches further.
pub(super) struct NewestFile {
    pub(super) path: PathBuf,
    /// `None` if it cannot be read.
    pub(super) summary: Option<SnapshotSummary>,
    /// Lines for the report, about other files that cannot be read.
    pub(super) warnings: Vec<String>,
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
    let (mut summaries, mut warnings) = (Vec::new(), Vec::new());
    for path in &paths {
        let summary = Backup::read_summary(fs, path);
        let error = summary.as_ref().err().map(|it| format_error_chain(it));
        warnings.extend(error.map(|it| format!("Warning:   {it}")));
        summaries.push(summary.ok());
    }
    Ok(newest_position(&summaries).map(|position| NewestFile {
        path: paths.swap_remove(position),
        summary: summaries[position],
        warnings,
    }))
}

/// Takes the summaries in the order of the files' names.
fn newest_position(summaries: &[Option<SnapshotSummary>]) -> Option<usize> {
    // A damaged file has no age. Nightly names sort by time, so the last one must stop the restore.
    if summaries.last()?.is_none() {
        return Some(summaries.len() - 1);
    }
    let intact = summaries.iter().enumerate();
    let intact = intact.filter_map(|(position, summary)| Some((position, (*summary)?)));
    let (_, latest) = intact.clone().max_by_key(|(_, it)| it.wall_ms)?;
    // Within a cluster the index decides, because its wall time can have been corrected.
    let same_cluster = intact.filter(|(_, it)| it.cluster_id == latest.cluster_id);
    Some(same_cluster.max_by_key(|(_, it)| it.last_index)?.0)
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
            ("no file", vec![], None),
            ("equal", vec![file(1, 5, 50), file(1, 5, 50)], Some(1)),
            ("named", vec![file(1, 9, 90), file(1, 5, 50)], Some(0)),
            ("corrected", vec![file(1, 5, 99), file(1, 9, 90)], Some(1)),
            ("reinstalled", vec![file(2, 1, 90), file(1, 5, 50)], Some(0)),
            ("first damaged", vec![None, file(1, 5, 50)], Some(1)),
            ("last damaged", vec![file(1, 5, 50), None], Some(1)),
        ] {
            assert_eq!(newest_position(&files), expected, "{case}");
        }
    }
}
