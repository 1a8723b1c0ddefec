//! Checks new files, moves them into place and reloads their server.
//!
//! The marker file `.NAME.reload` says that a reload of the file `NAME` is due. It is created before `NAME` is
//! replaced, and removed when a reload has succeeded.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::candidate::{CandidateFile, companion_path};
use crate::command::{HookCommand, HookError, HookTargetFile};
use crate::config::{OutputConfig, ServerEndpoint};
use crate::draft::FileDraft;
use crate::error::{FileError, PublishError, ServerError};
use crate::verify::send_kea_command;

const LOCK_TIMEOUT: Duration = Duration::from_mins(3);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Locks the configuration file until the returned `File` is dropped, so that two `ipamctl publish` processes do not
/// write at the same time.
pub(crate) async fn lock_publish_config(config: &Path) -> Result<File, FileError> {
    let file = File::open(config).map_err(FileError::io("open", config))?;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                sleep(LOCK_POLL_INTERVAL).await;
            }
            Err(error) => return Err(FileError::io("lock", config)(error.into())),
        }
    }
}

/// Runs the `check` command on the new content of the changed files, and on the `unchanged` files as they are on disk.
/// Returns the command's warnings.
pub(crate) async fn check_files(
    changes: &[(&FileDraft<'_>, CandidateFile)],
    unchanged: &[&FileDraft<'_>],
    check: &HookCommand,
) -> Result<Vec<String>, HookError> {
    let subjects = changes
        .iter()
        .map(|(draft, candidate)| hook_target_file(draft, &candidate.path))
        .chain(unchanged.iter().map(|it| hook_target_file(it, it.file)));
    let subjects: Vec<HookTargetFile<'_>> = subjects.collect();
    let mut warnings = Vec::new();
    for batch in check.batches(&subjects) {
        warnings.extend(check.run(batch).await?);
    }
    Ok(warnings)
}

pub(crate) fn replace_files(changes: &[(&FileDraft<'_>, CandidateFile)]) -> Result<(), FileError> {
    for (draft, candidate) in changes {
        mark_reload_due(draft.file)?;
        candidate.replace_file()?;
    }
    Ok(())
}

pub(crate) fn mark_reload_due(file: &Path) -> Result<(), FileError> {
    let marker = reload_marker(file);
    if !marker.exists() {
        File::create_new(&marker).map_err(FileError::io("create", &marker))?;
    }
    Ok(())
}

/// Reloads the files that were replaced since their last successful reload, even by an earlier process.
pub(crate) async fn reload_replaced_files(
    drafts: &[FileDraft<'_>],
    output: &OutputConfig,
) -> Result<(), PublishError> {
    let subjects = drafts
        .iter()
        .map(|draft| hook_target_file(draft, draft.file));
    let due = subjects.filter(|one| reload_marker(one.file).exists());
    let due: Vec<HookTargetFile<'_>> = due.collect();
    let mut outcome = Ok(());
    for batch in output.reload.batches(&due) {
        // Go on after a failed reload: one zone that the server does not know must not keep the other zones from
        // loading.
        if let Err(reason) = reload(output, batch).await {
            outcome = outcome.and(Err(PublishError::Reload(reason)));
            continue;
        }
        for marker in batch.iter().map(|one| reload_marker(one.file)) {
            fs::remove_file(&marker).map_err(FileError::io("remove", &marker))?;
        }
    }
    outcome
}

async fn reload(output: &OutputConfig, batch: &[HookTargetFile<'_>]) -> Result<(), ServerError> {
    match &output.server {
        // Without a `reload` command, send `config-reload`. Unlike SIGHUP, that reports errors, and does not kill a Kea
        // that is still starting.
        Some(ServerEndpoint::Kea(socket)) if output.reload.is_empty() => {
            send_kea_command(socket, "config-reload").await.map(drop)
        }
        _ => Ok(output.reload.run(batch).await.map(drop)?),
    }
}

fn hook_target_file<'a>(draft: &'a FileDraft<'a>, candidate: &'a Path) -> HookTargetFile<'a> {
    HookTargetFile {
        zone: draft.zone_name(),
        file: draft.file,
        candidate,
    }
}

fn reload_marker(file: &Path) -> PathBuf {
    companion_path(file, "reload")
}
