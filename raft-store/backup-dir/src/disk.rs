//! The file system calls of this crate, behind a trait so that tests can substitute a faulty disk.

use std::fmt::Debug;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The file system operations that this crate needs.
pub(crate) trait Disk: Debug + Send + Sync {
    /// Creates a directory and its parents, unless they exist. Only the owner can read them.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;
    /// Locks a file until the result is dropped. Fails with `WouldBlock` if another process has the lock.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Debug + Send + Sync>>;
    /// Creates a file that does not exist yet. Only the owner can read it.
    fn create(&self, path: &Path) -> io::Result<Box<dyn AppendFile>>;
    fn open(&self, path: &Path) -> io::Result<Box<dyn Read>>;
    fn size(&self, path: &Path) -> io::Result<u64>;
    /// The paths of a directory's entries, in any order.
    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Makes the creations, renames and removals in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open(path)?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

/// A file that only grows.
pub(crate) trait AppendFile: Debug + Send + Sync {
    /// Appends the bytes to the file and syncs it. After an error, the bytes may be readable although they never reach
    /// the disk.
    fn append_durably(&mut self, bytes: &[u8]) -> io::Result<()>;
}

/// The operating system's file system.
#[derive(Debug)]
pub(crate) struct RealDisk;

impl Disk for RealDisk {
    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Debug + Send + Sync>> {
        let file = private_file().create(true).open(path)?;
        file.try_lock()?;
        Ok(Box::new(file))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn AppendFile>> {
        // Open the file in append mode. Otherwise a write after another program has truncated the file would leave a
        // hole and restore the expected length, which would hide the truncation.
        Ok(Box::new(
            private_file().append(true).create_new(true).open(path)?,
        ))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(File::open(path)?))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        Ok(fs::metadata(path)?.len())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }
}

impl AppendFile for File {
    fn append_durably(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes)?;
        self.sync_data()
    }
}

/// Returns the options to write a file that only its owner can read. A backup is private because it contains all
/// allocations and the hashes of tokens.
fn private_file() -> fs::OpenOptions {
    let mut options = File::options();
    options.write(true).mode(0o600);
    options
}
