//! Checks new files, moves them into place and reloads their server.
//!
//! Beside a file `NAME`, `.NAME.new` is its candidate. `.NAME.reload` exists from before the rename until a reload has succeeded.

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::command::{HookCommand, HookTargetFile};
use crate::draft::FileDraft;

const LOCK_TIMEOUT: Duration = Duration::from_mins(3);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A file's new content on disk. It is removed unless it has replaced the file.
#[derive(Debug)]
pub(crate) struct CandidateFile<'a> {
    draft: &'a FileDraft<'a>,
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

/// The file's content; empty if it does not exist.
pub(crate) fn read_file_or_empty(file: &Path) -> Result<String, String> {
    match fs::read(file) {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        Err(error) => Err(describe_io_error("read", file)(error)),
    }
}

/// Replaces the files only if all of them pass the check.
pub(crate) async fn check_and_replace_files(
    candidates: &[CandidateFile<'_>],
    check: &HookCommand,
) -> Result<(), String> {
    let subjects = candidates
        .iter()
        .map(|one| hook_target_file(one.draft, &one.path));
    let subjects: Vec<HookTargetFile<'_>> = subjects.collect();
    for batch in check.batches(&subjects) {
        let outcome = check.run(batch).await;
        outcome.map_err(|reason| format!("the check failed, so the files stay: {reason}"))?;
    }
    for HookTargetFile {
        file, candidate, ..
    } in subjects
    {
        let marker = hidden_sibling_path(file, "reload");
        if !marker.exists() {
            File::create_new(&marker).map_err(describe_io_error("create", &marker))?;
        }
        fs::rename(candidate, file).map_err(describe_io_error("replace", file))?;
        // After a power failure, an older file would lead to a serial that was already used.
        let directory = file.parent().unwrap_or(file);
        let synced = File::open(directory).and_then(|directory| directory.sync_all());
        synced.map_err(describe_io_error("sync", directory))?;
    }
    Ok(())
}

/// Reloads the files that were replaced since their last successful reload, even by an earlier process.
pub(crate) async fn reload_replaced_files(
    drafts: &[FileDraft<'_>],
    reload: &HookCommand,
) -> Result<(), String> {
    let subjects = drafts
        .iter()
        .map(|draft| hook_target_file(draft, draft.file));
    let due = subjects.filter(|one| hidden_sibling_path(one.file, "reload").exists());
    let due: Vec<HookTargetFile<'_>> = due.collect();
    let mut outcome = Ok(());
    for batch in reload.batches(&due) {
        // One zone that the server does not know must not hold back the others.
        if let Err(reason) = reload.run(batch).await {
            outcome = outcome.and(Err(format!("the reload failed: {reason}")));
            continue;
        }
        for marker in batch
            .iter()
            .map(|one| hidden_sibling_path(one.file, "reload"))
        {
            fs::remove_file(&marker).map_err(describe_io_error("remove", &marker))?;
        }
    }
    outcome
}

impl<'a> CandidateFile<'a> {
    /// Writes and syncs the text, with the owner and mode of the file that it is to replace.
    pub(crate) fn write(draft: &'a FileDraft<'a>, text: &str) -> Result<Self, String> {
        let path = hidden_sibling_path(draft.file, "new");
        let candidate = Self { draft, path };
        let write = || {
            // A crash can leave one behind. Creating it anew follows no link that the server's user has put there.
            fs::remove_file(&candidate.path).ok();
            let mut file = File::create_new(&candidate.path)?;
            if let Ok(previous) = fs::metadata(draft.file) {
                // Only root may give a file away. Other users can at least keep its group.
                fchown(&file, Some(previous.uid()), Some(previous.gid()))
                    .or_else(|_| fchown(&file, None, Some(previous.gid())))?;
                file.set_permissions(previous.permissions())?;
            }
            file.write_all(text.as_bytes())?;
            file.sync_all()
        };
        write().map_err(describe_io_error("write", &candidate.path))?;
        Ok(candidate)
    }
}

impl Drop for CandidateFile<'_> {
    fn drop(&mut self) {
        // It is already gone if it has replaced the file.
        fs::remove_file(&self.path).ok();
    }
}

fn hook_target_file<'a>(draft: &'a FileDraft<'a>, candidate: &'a Path) -> HookTargetFile<'a> {
    HookTargetFile {
        zone: draft.zone.as_ref().map_or("", |zone| zone.name),
        file: draft.file,
        candidate,
    }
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
