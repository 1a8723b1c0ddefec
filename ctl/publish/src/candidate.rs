//! Replaces a file atomically. The new content of a file `NAME` is first written to its *candidate*, `.NAME.new` in the
//! same directory.

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use ctl_servers::source::to_bytes;

use crate::error::FileError;

/// The mode of a new file. It ignores the umask, because the DNS or DHCP server reads the file as another user.
const NEW_FILE_MODE: u32 = 0o644;
const SYMLINKS_MAX: usize = 40;

/// A temporary file with a file's new content. Dropping the value removes the temporary file, unless `replace_file` has
/// renamed it.
#[derive(Debug)]
pub(crate) struct CandidateFile {
    /// The file to replace, which is no symlink.
    target: PathBuf,
    pub(crate) path: PathBuf,
}

impl CandidateFile {
    /// Writes `text` to the candidate of `file`, and syncs it. The candidate gets the owner and mode of `file`. If
    /// `file` does not exist, it gets those of `access_from`, unless that file is world-readable.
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
            // Remove any candidate that a crash left behind. `create_new` then follows no symlink that the server's
            // user has put at this path.
            fs::remove_file(&candidate.path).ok();
            let mut new = File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&candidate.path)?;
            // Follow only symlinks of root, of this process's user, or of the owner of the target's directory.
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
                // Only root may change a file's owner, so other users fall back to setting only the group.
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
        // Sync the directory. Otherwise a power failure could bring back the older file, and the next run could reuse a
        // zone serial.
        let synced = File::open(self.directory()).and_then(|directory| directory.sync_all());
        synced.map_err(FileError::io("sync", self.directory()))
    }

    fn directory(&self) -> &Path {
        self.target.parent().unwrap_or(&self.target)
    }
}

impl Drop for CandidateFile {
    fn drop(&mut self) {
        // Ignore the error: the candidate no longer exists if `replace_file` has renamed it.
        fs::remove_file(&self.path).ok();
    }
}

/// Returns the path of the hidden file `.NAME.EXTENSION` next to the published file `NAME`, after following symlinks.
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

/// Returns the path `.NAME.EXTENSION` next to the file `NAME`. The name starts with a dot, because some servers read
/// all files of a directory except hidden ones.
fn hidden_sibling_path(file: &Path, extension: &str) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(file.file_name().unwrap_or_default());
    name.push(format!(".{extension}"));
    file.with_file_name(name)
}
