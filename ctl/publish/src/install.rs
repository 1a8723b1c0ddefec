//! Checks new files, moves them into place and reloads their server.
//!
//! Beside a file `NAME`, `.NAME.new` is its candidate. `.NAME.reload` exists from before the rename until a reload has succeeded.

use std::ffi::OsString;
use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ctl_servers::source::to_bytes;
use tokio::time::{Instant, sleep};

use crate::command::{HookCommand, HookTargetFile};
use crate::config::{OutputConfig, ServerEndpoint};
use crate::draft::FileDraft;
use crate::verify::send_kea_command;

const LOCK_TIMEOUT: Duration = Duration::from_mins(3);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The server runs as another user, so the umask does not apply.
const NEW_FILE_MODE: u32 = 0o644;
const SYMLINKS_MAX: usize = 40;

/// A file's new content on disk. It is removed unless it has replaced the file.
#[derive(Debug)]
pub(crate) struct CandidateFile {
    /// The file to replace, which is no symlink.
    target: PathBuf,
    path: PathBuf,
}

/// Excludes other publishers of the same configuration file until the result is dropped.
pub(crate) async fn lock_publish_config(config: &Path) -> Result<File, String> {
    let file = File::open(config).map_err(describe_io_error("open", config))?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                sleep(LOCK_POLL_INTERVAL).await;
            }
            Err(error) => return Err(describe_io_error("lock", config)(error.into())),
        }
    }
}

/// Replaces the files only if all of them pass the check.
pub(crate) async fn check_and_replace_files(
    changes: &[(&FileDraft<'_>, CandidateFile)],
    check: &HookCommand,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let subjects = changes
        .iter()
        .map(|(draft, candidate)| hook_target_file(draft, &candidate.path));
    let subjects: Vec<HookTargetFile<'_>> = subjects.collect();
    for batch in check.batches(&subjects) {
        let outcome = check.run(batch).await;
        warnings.extend(
            outcome.map_err(|reason| format!("the check failed, so the files stay: {reason}"))?,
        );
    }
    for (draft, candidate) in changes {
        mark_reload_due(draft.file)?;
        candidate.replace_file()?;
    }
    Ok(())
}

pub(crate) fn mark_reload_due(file: &Path) -> Result<(), String> {
    let marker = reload_marker(file);
    if !marker.exists() {
        File::create_new(&marker).map_err(describe_io_error("create", &marker))?;
    }
    Ok(())
}

/// Reloads the files that were replaced since their last successful reload, even by an earlier process.
pub(crate) async fn reload_replaced_files(
    drafts: &[FileDraft<'_>],
    output: &OutputConfig,
) -> Result<(), String> {
    let subjects = drafts
        .iter()
        .map(|draft| hook_target_file(draft, draft.file));
    let due = subjects.filter(|one| reload_marker(one.file).exists());
    let due: Vec<HookTargetFile<'_>> = due.collect();
    let mut outcome = Ok(());
    for batch in output.reload.batches(&due) {
        // One zone that the server does not know must not hold back the others.
        if let Err(reason) = reload(output, batch).await {
            outcome = outcome.and(Err(format!("the reload failed: {reason}")));
            continue;
        }
        for marker in batch.iter().map(|one| reload_marker(one.file)) {
            fs::remove_file(&marker).map_err(describe_io_error("remove", &marker))?;
        }
    }
    outcome
}

async fn reload(output: &OutputConfig, batch: &[HookTargetFile<'_>]) -> Result<(), String> {
    match &output.server {
        // Unlike SIGHUP, this reports errors, and does not kill a Kea that is still starting.
        Some(ServerEndpoint::Kea(socket)) if output.reload.is_empty() => {
            send_kea_command(socket, "config-reload").await.map(drop)
        }
        _ => output.reload.run(batch).await.map(drop),
    }
}

impl CandidateFile {
    /// Writes and syncs the text, with the owner and mode of the file that it is to replace, or else of a private `access_from`.
    pub(crate) fn write(
        file: &Path,
        text: &str,
        access_from: Option<&Path>,
    ) -> Result<Self, String> {
        let (target, link_owners) = follow_symlinks(file);
        let candidate = Self {
            path: hidden_sibling_path(&target, "new"),
            target,
        };
        let write = || {
            // A crash can leave one behind. Creating it anew follows no link that the server's user has put there.
            fs::remove_file(&candidate.path).ok();
            let mut new = File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&candidate.path)?;
            // Otherwise the server's user could make root write anywhere.
            let trusted = [
                0,
                new.metadata()?.uid(),
                candidate.directory().metadata()?.uid(),
            ];
            if link_owners.iter().any(|owner| !trusted.contains(owner)) {
                return Err(io::Error::other(format!(
                    "{} is another user's symlink",
                    file.display()
                )));
            }
            let private = access_from
                .and_then(|it| it.metadata().ok())
                .filter(|it| it.mode() & 0o004 == 0);
            let model = candidate.target.metadata().ok().or(private);
            if let Some(model) = &model {
                // Only root may give a file away. Other users can at least keep its group.
                fchown(&new, Some(model.uid()), Some(model.gid()))
                    .or_else(|_| fchown(&new, None, Some(model.gid())))?;
            }
            new.set_permissions(Permissions::from_mode(
                model.map_or(NEW_FILE_MODE, |it| it.mode()),
            ))?;
            new.write_all(&to_bytes(text))?;
            new.sync_all()
        };
        write().map_err(describe_io_error("write", &candidate.path))?;
        Ok(candidate)
    }

    pub(crate) fn replace_file(&self) -> Result<(), String> {
        fs::rename(&self.path, &self.target).map_err(describe_io_error("replace", &self.target))?;
        // After a power failure, an older file would lead to a serial that was already used.
        let synced = File::open(self.directory()).and_then(|directory| directory.sync_all());
        synced.map_err(describe_io_error("sync", self.directory()))
    }

    fn directory(&self) -> &Path {
        self.target.parent().unwrap_or(&self.target)
    }
}

impl Drop for CandidateFile {
    fn drop(&mut self) {
        // It is already gone if it has replaced the file.
        fs::remove_file(&self.path).ok();
    }
}

fn hook_target_file<'a>(draft: &'a FileDraft<'a>, candidate: &'a Path) -> HookTargetFile<'a> {
    HookTargetFile {
        zone: draft.zone_name(),
        file: draft.file,
        candidate,
    }
}

/// The file that a path leads to, which need not exist, and the owners of the symlinks on the way.
fn follow_symlinks(path: &Path) -> (PathBuf, Vec<u32>) {
    let (mut path, mut owners) = (path.to_owned(), Vec::new());
    while let (Ok(link), Ok(next), ..SYMLINKS_MAX) =
        (path.symlink_metadata(), path.read_link(), owners.len())
    {
        owners.push(link.uid());
        path.pop();
        path.push(next);
    }
    (path, owners)
}

fn reload_marker(file: &Path) -> PathBuf {
    hidden_sibling_path(&follow_symlinks(file).0, "reload")
}

/// The name is hidden, because some servers read every other file of a directory.
fn hidden_sibling_path(file: &Path, extension: &str) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(file.file_name().unwrap_or_default());
    name.push(format!(".{extension}"));
    file.with_file_name(name)
}

fn describe_io_error(action: &str, path: &Path) -> impl FnOnce(io::Error) -> String {
    move |error| format!("cannot {action} {}: {error}", path.display())
}
