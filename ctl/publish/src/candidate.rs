//! Replaces a file atomically. Beside a file `NAME`, `.NAME.new` is its candidate.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use ctl_servers::source::to_bytes;

use crate::error::FileError;

/// The server runs as another user, so the umask does not apply.
const NEW_FILE_MODE: u32 = 0o644;
const SYMLINKS_MAX: usize = 40;

/// A file's new content on disk. It is removed unless it has replaced the file.
#[derive(Debug)]
pub(crate) struct CandidateFile {
    /// The file to replace, which is no symlink.
    target: PathBuf,
    pub(crate) path: PathBuf,
}

impl CandidateFile {
    /// Writes and syncs the text, with the owner and mode of the file that it is to replace, or else of a private `access_from`.
    pub(crate) fn write(
        file: &Path,
        text: &str,
        access_from: Option<&Path>,
    ) -> Result<Self, FileError> {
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
        write().map_err(FileError::io("write", &candidate.path))?;
        Ok(candidate)
    }

    pub(crate) fn replace_file(&self) -> Result<(), FileError> {
        fs::rename(&self.path, &self.target).map_err(FileError::io("replace", &self.target))?;
        // After a power failure, an older file would lead to a serial that was already used.
        let synced = File::open(self.directory()).and_then(|directory| directory.sync_all());
        synced.map_err(FileError::io("sync", self.directory()))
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

/// The path of a hidden file that belongs to a published one.
pub(crate) fn companion_path(file: &Path, extension: &str) -> PathBuf {
    hidden_sibling_path(&follow_symlinks(file).0, extension)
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

/// The name is hidden, because some servers read every other file of a directory.
fn hidden_sibling_path(file: &Path, extension: &str) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(file.file_name().unwrap_or_default());
    name.push(format!(".{extension}"));
    file.with_file_name(name)
}
