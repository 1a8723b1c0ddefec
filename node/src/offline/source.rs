//! Finds and loads what one `--from` names: a file, standard input, nightly backups, a continuous backup or a data directory.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::scalar::Time;
use ipam_types::recovery::Completeness;
use raft_store::backup::{Backup, is_data_dir};
use raft_store::env::Env;
use tempfile::NamedTempFile;

use super::error::{OfflineCommandError, io_error};
use super::nightly::{find_newest_file, is_backup_file};
use super::replay::replay_directory;
use super::report::format_data_dir_report;

const UNREAD_SHOWN_MAX: usize = 10;

/// A backup or data directory from which a state can be loaded.
#[derive(Debug)]
pub(super) struct Source {
    /// The backup file, the cluster's subdirectory of a continuous backup, or the data directory.
    pub(super) path: PathBuf,
    pub(super) kind: SourceKind,
}

#[derive(Debug)]
pub(super) enum SourceKind {
    File,
    /// Standard input, copied to a file because a source may be loaded twice.
    Input(NamedTempFile),
    Continuous,
    DataDir,
}

/// The restore sources that the operator has named, with notes on the other files in their directories.
#[derive(Debug, Default)]
pub(super) struct Sources {
    pub(super) all: Vec<Source>,
    /// The given directories that contain no backup and no node's data.
    pub(super) empty: Vec<PathBuf>,
    /// Why other backup files in the directories cannot be read, as clauses.
    pub(super) damage: Vec<String>,
    /// Report lines that name the files that were not read, because such a file may be a compressed or renamed part of
    /// the backup.
    pub(super) lines: Vec<String>,
}

/// The state that was loaded from one restore source.
pub(super) struct Loaded {
    pub(super) backup: Backup,
    /// How the state was built, for the report.
    pub(super) report: String,
    /// The highest log index that the source shows the cluster to have committed. The loaded state may lack that entry.
    pub(super) committed_index: u64,
    /// The damage at which a continuous backup ends early.
    pub(super) damage: Option<OfflineCommandError>,
}

impl Sources {
    /// Adds the restore sources that one `--from` path contains.
    pub(super) fn add(&mut self, env: &dyn Env, from: &Path) -> Result<(), OfflineCommandError> {
        let kind = if from == Path::new("-") {
            SourceKind::Input(copy_standard_input()?)
        } else if !from.metadata().map_err(io_error("opening", from))?.is_dir() {
            SourceKind::File
        } else if is_data_dir(env.fs().as_ref(), from) {
            SourceKind::DataDir
        } else {
            return self.add_backup_directory(env, from);
        };
        self.push(from, kind);
        Ok(())
    }

    fn add_backup_directory(
        &mut self,
        env: &dyn Env,
        dir: &Path,
    ) -> Result<(), OfflineCommandError> {
        let nightly = find_newest_file(env.fs().as_ref(), dir)?;
        let mut clusters = backup_dir::list_clusters(dir)?;
        let mut unread = list_unread(dir)?;
        unread.retain(|path| !is_backup_file(path) && !clusters.contains(path));
        for cluster in &clusters {
            unread.extend(list_unread(cluster)?);
        }
        if !backup_dir::list_files(dir)?.is_empty() || backup_dir::find_renamed_file(dir)?.is_some()
        {
            clusters.push(dir.to_owned());
        }
        if clusters.is_empty() && nightly.is_none() {
            self.empty.push(dir.to_owned());
        }
        if let Some(nightly) = nightly {
            self.push(&nightly.path, SourceKind::File);
            self.lines.extend(nightly.of_other_clusters.iter().map(|path| {
                format!("Warning:   {} is the newest backup of another cluster; to use it, pass it as --from", path.display())
            }));
            self.damage.extend(nightly.damage);
        }
        for cluster in &clusters {
            self.push(cluster, SourceKind::Continuous);
        }
        let shown = unread.iter().take(UNREAD_SHOWN_MAX);
        self.lines
            .extend(shown.map(|path| format!("Not read:  {}", path.display())));
        if let hidden @ 1.. = unread.len().saturating_sub(UNREAD_SHOWN_MAX) {
            self.lines.push(format!("Not read:  {hidden} more"));
        }
        Ok(())
    }

    fn push(&mut self, path: &Path, kind: SourceKind) {
        let path = path.to_owned();
        self.all.push(Source { path, kind });
    }
}

impl Source {
    /// Loads the source's state. Only a continuous backup uses `until`.
    pub(super) async fn load(
        &self,
        env: &Arc<dyn Env>,
        until: Option<Time>,
    ) -> Result<Loaded, OfflineCommandError> {
        let (fs, path) = (env.fs(), self.path.display());
        let file = match &self.kind {
            SourceKind::File => &self.path,
            SourceKind::Input(copy) => copy.path(),
            SourceKind::DataDir => return self.load_data_dir(env).await,
            SourceKind::Continuous => {
                let replayed = replay_directory(fs.as_ref(), &self.path, until)?;
                return Ok(Loaded {
                    backup: replayed.backup,
                    report: format!("Backup:    {path}\n{}\n", replayed.lines.join("\n")),
                    committed_index: replayed.committed_index,
                    damage: replayed.damage,
                });
            }
        };
        Ok(Loaded {
            backup: Backup::read(fs.as_ref(), file).map_err(OfflineCommandError::Backup)?,
            report: format!("Backup:    {path}\n"),
            committed_index: 0,
            damage: None,
        })
    }

    /// Loads a data directory's state, applying its whole log. Entries after the saved commit index may be acknowledged
    /// writes, because a node saves that index lazily.
    async fn load_data_dir(&self, env: &Arc<dyn Env>) -> Result<Loaded, OfflineCommandError> {
        let found = Backup::of_directory(env, &self.path).await;
        let mut found =
            found.map_err(|error| OfflineCommandError::Disk(self.path.clone(), Box::new(error)))?;
        if found.identity.cluster.is_none() || found.backup.last_log_id().is_none() {
            return Err(OfflineCommandError::NoLog(self.path.clone()));
        }
        // Record the state as complete only up to its last entry, so that `cluster recover --end` always asks whether
        // the cluster went on without this node.
        found.backup.completeness = Some(Completeness {
            until_ms: found.backup.state().clock().wall_ms(),
            omits_entries: false,
        });
        let node = format_data_dir_report(&found);
        Ok(Loaded {
            report: format!("Disk:      {}\n{node}", self.path.display()),
            backup: found.backup,
            committed_index: found.log.committed,
            damage: None,
        })
    }
}

fn list_unread(dir: &Path) -> Result<Vec<PathBuf>, OfflineCommandError> {
    let mut paths = backup_dir::list_other_paths(dir)?;
    paths.retain(|path| !path.ends_with("lost+found"));
    Ok(paths)
}

fn copy_standard_input() -> Result<NamedTempFile, OfflineCommandError> {
    let mut copy = NamedTempFile::new().map_err(io_error("writing to", &std::env::temp_dir()))?;
    let copied = io::copy(&mut io::stdin().lock(), &mut copy);
    copied.map_err(io_error("reading", Path::new("-")))?;
    Ok(copy)
}
