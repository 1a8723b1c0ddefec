//! The file system traits through which the store does its I/O, so that the simulation can substitute its own disk.

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

/// A file system, real or simulated. Its methods return the operating system's errors. Callers check for `NotFound`, to
/// tell a missing file from an unreadable file.
pub trait Fs: Send + Sync + fmt::Debug + 'static {
    /// Creates an empty file for reading and writing, or fails with `AlreadyExists`.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>>;

    /// Opens an existing file read-only.
    fn open_to_read(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.open(path)
    }

    /// Creates a directory and its parents, if they do not exist.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Names of the entries of a directory, sorted.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Whether the path exists.
    fn exists(&self, path: &Path) -> io::Result<bool>;

    /// Renames a file or directory within its file system, replacing the destination.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory and all that is in it.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Makes the entries of a directory durable: creations, renames and removals in it.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// The free space, in bytes, on the directory's file system.
    fn free_bytes(&self, dir: &Path) -> io::Result<u64>;

    /// Locks the file at `path`, creating it if necessary, until the result is dropped. Fails with `WouldBlock` if
    /// another process has the lock.
    fn lock(&self, path: &Path) -> io::Result<DirectoryLock>;
}

/// An open file. Reads and writes name their offset, so that a handle can be shared.
pub trait File: Send + Sync + fmt::Debug + 'static {
    /// Reads up to `buf.len()` bytes; fewer only at the end of the file.
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize>;

    /// Writes all of `bytes`.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Writes all of `bytes`, bypassing the page cache if possible. For data that is synced at once and rarely read.
    fn write_uncached_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_at(offset, bytes)
    }

    /// Reserves space and makes the file at least `size` bytes long; new bytes read as zero.
    fn allocate(&self, size: u64) -> io::Result<()>;

    /// Truncates or extends the file; new bytes read as zero.
    fn set_len(&self, size: u64) -> io::Result<()>;

    /// The file's size in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Advises the kernel to drop the file's data from the page cache.
    fn drop_page_cache(&self) {}

    /// Makes what was written durable, with the metadata that is needed to read it back
    /// (`fdatasync`). After an error nothing may be assumed about any earlier write.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes contents and all metadata durable (`fsync`).
    fn sync_all(&self) -> io::Result<()>;

    /// Reads exactly `buf.len()` bytes.
    ///
    /// # Errors
    /// `UnexpectedEof` when the file ends before.
    fn read_exact_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        let read = self.read_at(offset, buf)?;
        if read == buf.len() {
            Ok(())
        } else {
            Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the file ends before the bytes that are read",
            ))
        }
    }
}

/// Replaces a file atomically: after a crash it has either the old or the new contents.
///
/// # Errors
/// An I/O error. The file then still has either its old or its new contents.
pub fn write_durably(fs: &dyn Fs, dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.tmp"));
    if fs.exists(&temporary)? {
        fs.remove(&temporary)?;
    }
    let file = fs.create(&temporary)?;
    file.write_at(0, bytes)?;
    file.sync_all()?;
    fs.rename(&temporary, &dir.join(name))?;
    fs.sync_dir(dir)
}

/// A guard that holds a data directory's lock until it is dropped.
pub struct DirectoryLock(#[expect(dead_code, reason = "held for its drop")] Box<dyn Send + Sync>);

impl DirectoryLock {
    /// A lock that ends when `guard` is dropped.
    pub fn new(guard: impl Send + Sync + 'static) -> Self {
        Self(Box::new(guard))
    }
}

impl fmt::Debug for DirectoryLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectoryLock").finish_non_exhaustive()
    }
}
