//! `ipamctl cluster backup`: downloads the cluster's state into one file and verifies its checksum.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use api::scalar::Time;
use tokio::signal::unix::{SignalKind, signal};

use crate::clock;
use crate::context::Context;
use crate::failure::Failure;
use crate::output;
use crate::progress::Progress;

/// The checksum that ends a backup.
const CHECKSUM: usize = 4;

/// The prefix and suffix of backup file names. The time is between them, so names sort chronologically.
const NAME: (&str, &str) = ("ipamd-", ".backup");

pub(super) async fn backup(
    context: &Context,
    target: &Path,
    keep: Option<u16>,
) -> Result<(), Failure> {
    if !target.is_dir() {
        if keep.is_some() {
            let reason = format!(
                "--keep needs a directory, and {} is not one",
                target.display()
            );
            return Err(Failure::Usage(reason));
        }
        return save(context, target).await;
    }
    let time = Time(clock::now_ms()).to_string();
    let seconds = time.split('.').next().unwrap_or(&time);
    let name = format!("{}{}Z{}", NAME.0, seconds.replace([':', '-'], ""), NAME.1);
    save(context, &target.join(name)).await?;
    let Some(keep) = keep else { return Ok(()) };
    delete_old(target, keep.into()).map_err(|source| Failure::Local {
        what: format!("cannot delete old backups in {}", target.display()),
        source,
    })
}

/// Deletes all but the newest backups in a directory.
fn delete_old(folder: &Path, keep: usize) -> io::Result<()> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.starts_with(NAME.0) && name.ends_with(NAME.1) {
            names.push(name);
        }
    }
    names.sort_unstable();
    for name in names.iter().rev().skip(keep) {
        std::fs::remove_file(folder.join(name))?;
        output::note(&format!("{name} deleted"));
    }
    Ok(())
}

async fn save(context: &Context, path: &Path) -> Result<(), Failure> {
    let failed = |source| Failure::Local {
        what: format!("cannot write {}", path.display()),
        source,
    };
    if path == Path::new("-") {
        copy(context, &mut io::stdout().lock(), failed).await?;
        return Ok(());
    }
    // Write to a temporary name, so that an older backup survives until this one is complete.
    let mut unfinished = path.as_os_str().to_owned();
    unfinished.push(".part");
    let unfinished = PathBuf::from(unfinished);
    // A service manager or a Job ends a backup with this signal; by default it would leave the file behind.
    let mut terminated = signal(SignalKind::terminate()).map_err(failed)?;
    let mut options = File::options();
    // A backup has all allocations and the hashes of all tokens.
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&unfinished).map_err(failed)?;
    let unfinished = RemovedOnDrop(unfinished);
    let size = tokio::select! {
        size = copy(context, &mut file, failed) => size?,
        _ = terminated.recv() => return Err(Failure::Aborted),
    };
    let kept = file
        .sync_all()
        .and_then(|()| std::fs::rename(&unfinished.0, path));
    kept.map_err(failed)?;
    output::note(&format!("{} has the backup: {size} bytes", path.display()));
    Ok(())
}

/// A file that must not stay if the command fails or is interrupted.
struct RemovedOnDrop(PathBuf);

impl Drop for RemovedOnDrop {
    fn drop(&mut self) {
        // After success it has been renamed.
        std::fs::remove_file(&self.0).ok();
    }
}

/// Streams the backup, verifies its checksum and returns its size.
async fn copy(
    context: &Context,
    to: &mut impl Write,
    failed: impl Fn(io::Error) -> Failure,
) -> Result<u64, Failure> {
    let progress = Progress::of_unknown_length();
    progress.tell("the node is copying its state".to_owned());
    let mut backup = context.client.backup_show().await?;
    progress.end();
    let progress = Progress::of_bytes(backup.size());
    let read = progress.counter();
    // The last bytes are kept back until it is known that nothing follows them.
    let (mut held, mut sum) = (Vec::new(), 0);
    while let Some(bytes) = backup.next().await? {
        held.extend_from_slice(&bytes);
        let sure = held.len().saturating_sub(CHECKSUM);
        sum = crc32c::crc32c_append(sum, &held[..sure]);
        to.write_all(&held[..sure]).map_err(&failed)?;
        held.drain(..sure);
        read.fetch_add(bytes.len() as u64, std::sync::atomic::Ordering::Relaxed);
        progress.tell("copied".to_owned());
    }
    progress.end();
    if held != sum.to_le_bytes() {
        return Err(Failure::File(
            "the backup was damaged in transit: its checksum does not match; try again".to_owned(),
        ));
    }
    to.write_all(&held)
        .and_then(|()| to.flush())
        .map_err(&failed)?;
    Ok(backup.size())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_backups_go_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let names = [
            "ipamd-20261220T010000Z.backup",
            "ipamd-20261221T010000Z.backup",
            "ipamd-20261222T010000Z.backup",
            "ipamd.backup",
            "notes",
        ];
        for name in names {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        delete_old(folder.path(), 2).unwrap();
        let left = names.map(|name| folder.path().join(name).exists());
        assert_eq!(left, [false, true, true, true, true]);
    }
}
