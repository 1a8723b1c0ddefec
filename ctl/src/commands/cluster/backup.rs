//! `ipamctl cluster backup`: downloads the cluster's state into one file and verifies its checksum.

use std::io::{self, Write};
use std::path::Path;

use api::scalar::Time;
use ctl_core::clock;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ctl_core::progress::Progress;
use tempfile::NamedTempFile;
use tokio::signal::unix::{SignalKind, signal};

/// The size of the CRC-32C checksum at the end of a backup.
const CHECKSUM_BYTES: usize = 4;

pub(super) async fn run_backup_command(
    context: &Context,
    target: &Path,
    keep: Option<u16>,
) -> Result<(), CliError> {
    if !target.is_dir() {
        if keep.is_some() {
            let reason = format!(
                "--keep needs a directory, and {} is not one",
                target.display()
            );
            return Err(CliError::Usage(reason));
        }
        return save_backup(context, target).await;
    }
    let name = nightly_name(Time(clock::now_ms()));
    save_backup(context, &target.join(&name)).await?;
    let Some(keep) = keep else { return Ok(()) };
    delete_old_backups(target, &name, keep.into()).map_err(|source| CliError::Local {
        what: format!("cannot delete old backups in {}", target.display()),
        source,
    })
}

/// Returns the file name for a backup taken at `time`, such as `ipamd-20260301T120000Z.backup`. The names sort
/// chronologically.
fn nightly_name(time: Time) -> String {
    let time = time.to_string();
    let seconds = time.split('.').next().unwrap_or(&time);
    format!("ipamd-{}Z.backup", seconds.replace([':', '-'], ""))
}

/// Whether `name` is a file name that `nightly_name` generates. Any other name was chosen by an operator, and says
/// nothing about the file's age.
fn is_nightly_name(name: &str) -> bool {
    let stem = name.strip_suffix(".backup");
    let time = stem.and_then(|it| it.strip_prefix("ipamd-")?.parse().ok());
    time.is_some_and(|time| nightly_name(time) == name)
}

/// Deletes all but the newest `keep` backups with generated names in a directory. The backup just `taken` counts as the
/// newest, even if a clock was wrong.
fn delete_old_backups(folder: &Path, taken: &str, keep: usize) -> io::Result<()> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if is_nightly_name(&name) {
            names.push(name);
        }
    }
    names.sort_unstable_by(|a, b| (a == taken, a).cmp(&(b == taken, b)));
    for name in names.iter().rev().skip(keep) {
        std::fs::remove_file(folder.join(name))?;
        output::note(&format!("{name} deleted"));
    }
    Ok(())
}

async fn save_backup(context: &Context, path: &Path) -> Result<(), CliError> {
    let failed = |source| CliError::Local {
        what: format!("cannot write {}", path.display()),
        source,
    };
    if path == Path::new("-") {
        stream_backup(context, &mut io::stdout().lock(), failed).await?;
        return Ok(());
    }
    // Handle SIGTERM, with which a service manager or a Kubernetes Job stops a backup. The default action would leave
    // the partial file behind.
    let mut terminated = signal(SignalKind::terminate()).map_err(failed)?;
    let mut file = create_unfinished_backup(path).map_err(failed)?;
    let size = tokio::select! {
        size = stream_backup(context, &mut file, failed) => size?,
        _ = terminated.recv() => return Err(CliError::Aborted),
    };
    file.as_file().sync_all().map_err(failed)?;
    file.persist(path).map_err(|it| failed(it.error))?;
    output::note(&format!("backup saved to {}: {size} bytes", path.display()));
    Ok(())
}

/// Creates the file in which a backup grows, so that an older backup at `path` survives until this one is complete. Each
/// command has a file of its own, because two of them can overlap. Only the owner may read the file, because a backup has
/// all allocations and the hashes of all tokens.
fn create_unfinished_backup(path: &Path) -> io::Result<NamedTempFile> {
    let directory = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    tempfile::Builder::new()
        .prefix("ipamd-")
        .suffix(".part")
        .tempfile_in(directory)
}

/// Downloads a backup with a progress bar, and returns its size.
async fn stream_backup(
    context: &Context,
    to: &mut impl Write,
    failed: impl Fn(io::Error) -> CliError,
) -> Result<u64, CliError> {
    let progress = Progress::spinner();
    progress.set_status("the node is copying its state".to_owned());
    let mut backup = context.client.backup_show().await?;
    progress.end();
    let progress = Progress::for_bytes(backup.size());
    let read = progress.counter();
    let on_chunk = |bytes| {
        read.fetch_add(bytes, std::sync::atomic::Ordering::Relaxed);
        progress.set_status("copied".to_owned());
    };
    copy_backup(&mut backup, to, failed, on_chunk).await?;
    progress.end();
    Ok(backup.size())
}

/// Copies a download, and verifies its checksum.
pub(super) async fn copy_backup(
    backup: &mut client::Backup,
    to: &mut impl Write,
    failed: impl Fn(io::Error) -> CliError,
    on_chunk: impl Fn(u64),
) -> Result<(), CliError> {
    // Hold back the last `CHECKSUM_BYTES` bytes received so far. If the download ends there, they are the checksum
    // rather than data.
    let (mut held, mut sum) = (Vec::new(), 0);
    while let Some(bytes) = backup.next().await? {
        held.extend_from_slice(&bytes);
        let sure = held.len().saturating_sub(CHECKSUM_BYTES);
        sum = crc32c::crc32c_append(sum, &held[..sure]);
        to.write_all(&held[..sure]).map_err(&failed)?;
        held.drain(..sure);
        on_chunk(bytes.len() as u64);
    }
    if held != sum.to_le_bytes() {
        return Err(CliError::File(
            "the backup was damaged in transit: its checksum does not match; try again".to_owned(),
        ));
    }
    to.write_all(&held)
        .and_then(|()| to.flush())
        .map_err(&failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interrupted_backup_does_not_damage_one_that_it_overlaps() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("ipamd.backup");
        let mut first = create_unfinished_backup(&path).unwrap();
        first.write_all(b"complete").unwrap();
        let mut second = create_unfinished_backup(&path).unwrap();
        first.persist(&path).unwrap();
        second.write_all(b"half").unwrap();
        drop(second);
        assert_eq!(std::fs::read(&path).unwrap(), b"complete");
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn retention_deletes_only_the_oldest_backups() {
        let folder = tempfile::tempdir().unwrap();
        let names = [
            "ipamd-20261220T010000Z.backup",
            "ipamd-20261221T010000Z.backup",
            "ipamd-20261222T010000Z.backup",
            "ipamd.backup",
            "ipamd-0.5.0.backup",
            "ipamd-before-upgrade.backup",
            "notes",
        ];
        for name in names {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        delete_old_backups(folder.path(), names[2], 2).unwrap();
        let left = names.map(|name| folder.path().join(name).exists());
        assert_eq!(left, [false, true, true, true, true, true, true]);
        // The other one was taken while the clock was ahead.
        delete_old_backups(folder.path(), names[1], 1).unwrap();
        assert!(folder.path().join(names[1]).exists() && !folder.path().join(names[2]).exists());
    }
}
