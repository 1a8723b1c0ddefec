//! Finds and loads the backup that `--from` names: a file, standard input, nightly backups or a continuous backup.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use api::plural::counted;
use api::scalar::Time;
use raft_store::backup::Backup;
use raft_store::env::Env;

use super::error::{OfflineCommandError, io_error};
use super::nightly::{NewestFile, find_newest_file, is_backup_file};
use super::replay::replay_directory;
use super::report::complete_until;
use crate::error_chain::format_error_chain;

const UNREAD_SHOWN_MAX: usize = 10;

/// A loaded backup.
pub(super) struct Source {
    /// The file, or the cluster's subdirectory.
    pub(super) path: PathBuf,
    pub(super) backup: Backup,
    /// Why other backup files in the directory cannot be read, as clauses.
    pub(super) damage: Vec<String>,
    /// How it was found, for the report.
    lines: Vec<String>,
}

impl Source {
    /// Its report names whatever else the directories have, since that may be a packed or renamed part of the backup.
    pub(super) fn load(
        env: &dyn Env,
        from: &Path,
        until: Option<Time>,
    ) -> Result<Self, OfflineCommandError> {
        if !from.is_dir() {
            return Self::load_one(env, from, until);
        }
        let nightly = find_newest_file(env.fs().as_ref(), from)?;
        let mut source = Self::choose(env, from, nightly.as_ref(), until)?;
        if let Some(nightly) = nightly {
            source.lines.extend(nightly.of_other_clusters.iter().map(|path| {
                format!("Warning:   {} is the newest backup of another cluster; to use it, pass it as --from", path.display())
            }));
            source.damage = nightly.damage;
        }
        let mut unread = list_unread(from)?;
        unread.retain(|path| !is_backup_file(path));
        if unread.contains(&source.path) {
            unread.extend(list_unread(&source.path)?);
        }
        let clusters = backup_dir::list_clusters(from)?;
        unread.retain(|path| !clusters.contains(path));
        let shown = unread.iter().take(UNREAD_SHOWN_MAX);
        source
            .lines
            .extend(shown.map(|path| format!("Not read:  {}", path.display())));
        if unread.len() > UNREAD_SHOWN_MAX {
            source.lines.push(format!(
                "Not read:  {} more",
                unread.len() - UNREAD_SHOWN_MAX
            ));
        }
        Ok(source)
    }

    /// Never chooses between clusters: the newest may be an empty reinstallation.
    fn choose(
        env: &dyn Env,
        from: &Path,
        nightly: Option<&NewestFile>,
        until: Option<Time>,
    ) -> Result<Self, OfflineCommandError> {
        let mut clusters = backup_dir::list_clusters(from)?;
        if !backup_dir::list_files(from)?.is_empty()
            || backup_dir::find_renamed_file(from)?.is_some()
        {
            clusters.push(from.to_owned());
        }
        match (&clusters[..], nightly) {
            ([], None) => return Err(OfflineCommandError::NoBackup(from.to_owned())),
            ([], Some(NewestFile { path, .. })) | ([path], None) => {
                return Self::load_one(env, path, until);
            }
            ([cluster], Some(file)) => {
                if let Some(source) = Self::load_later(env, cluster, file, until)? {
                    return Ok(source);
                }
            }
            _ => {}
        }
        let paths = clusters.iter().chain(nightly.map(|it| &it.path));
        let choices = paths.map(|path| {
            let summary = match Self::load_one(env, path, None) {
                Ok(Self { backup, .. }) => {
                    let claims = counted(backup.state().claims_total(), "claim");
                    format!("complete up to {}, {claims}", complete_until(&backup))
                }
                Err(error) => format_error_chain(&error),
            };
            format!("  {}  {summary}", path.display())
        });
        Err(OfflineCommandError::Several(
            from.to_owned(),
            choices.collect(),
        ))
    }

    /// The one that reaches further. `None` unless both are intact and of one cluster.
    fn load_later(
        env: &dyn Env,
        cluster: &Path,
        nightly: &NewestFile,
        until: Option<Time>,
    ) -> Result<Option<Self>, OfflineCommandError> {
        let Some(file) = nightly.summary else {
            return Ok(None);
        };
        let continuous = match Self::load_one(env, cluster, until) {
            Err(_) if until.is_none() => return Ok(None),
            loaded => loaded?,
        };
        if continuous.backup.state().cluster_id() != file.cluster_id {
            return Ok(None);
        }
        if until.is_some() || file.last_index <= continuous.backup.last_index() {
            return Ok(Some(continuous));
        }
        let ends = complete_until(&continuous.backup);
        // One state at a time, since each can take most of the memory.
        drop(continuous);
        let mut source = Self::load_one(env, &nightly.path, None)?;
        source.lines.push(format!(
            "Warning:   the continuous backup ends before this file, at {ends}"
        ));
        Ok(Some(source))
    }

    fn load_one(
        env: &dyn Env,
        path: &Path,
        until: Option<Time>,
    ) -> Result<Self, OfflineCommandError> {
        let (backup, lines) = if path.is_dir() {
            replay_directory(env.fs().as_ref(), path, until)?
        } else if until.is_some() {
            return Err(OfflineCommandError::NotContinuous(path.to_owned()));
        } else {
            (read_backup(env, path)?, Vec::new())
        };
        Ok(Self {
            path: path.to_owned(),
            backup,
            damage: Vec::new(),
            lines,
        })
    }

    /// The first lines of a report.
    pub(super) fn describe(&self) -> String {
        let first = format!("Backup:    {}\n", self.path.display());
        let warnings = self.damage.iter().map(|it| format!("Warning:   {it}"));
        let lines = self.lines.iter().cloned().chain(warnings);
        lines.fold(first, |text, line| text + &line + "\n")
    }
}

fn list_unread(dir: &Path) -> Result<Vec<PathBuf>, OfflineCommandError> {
    let mut paths = backup_dir::list_other_paths(dir)?;
    paths.retain(|path| !path.ends_with("lost+found"));
    Ok(paths)
}

/// A backup from a file or from standard input.
fn read_backup(env: &dyn Env, from: &Path) -> Result<Backup, OfflineCommandError> {
    if from != Path::new("-") {
        return Backup::read(env.fs().as_ref(), from).map_err(OfflineCommandError::Backup);
    }
    let copy = tempfile::NamedTempFile::new();
    let copy = copy.map_err(io_error("writing to", &std::env::temp_dir()))?;
    let copied = File::options()
        .write(true)
        .open(copy.path())
        .and_then(|mut file| io::copy(&mut io::stdin().lock(), &mut file));
    copied.map_err(io_error("reading", from))?;
    Backup::read(env.fs().as_ref(), copy.path()).map_err(OfflineCommandError::Backup)
}
