//! A handle to a snapshot file, used to send it to another node or to receive one.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::env::{File, Fs};

/// A snapshot file: complete on the sender, and temporary on the receiver.
///
/// The handle stays readable when a newer snapshot replaces this one. A received file that is never installed is
/// removed with its last handle.
#[derive(Debug, Clone)]
pub struct SnapshotFile {
    path: PathBuf,
    file: Arc<dyn File>,
    /// The guard that removes a temporary file on drop, unless the file has been renamed. `None` for a complete file.
    temporary: Option<Arc<TempFileGuard>>,
}

impl SnapshotFile {
    /// Wraps a complete snapshot file, which is not removed on drop.
    pub(crate) fn new_complete(path: PathBuf, file: Arc<dyn File>) -> Self {
        Self {
            path,
            file,
            temporary: None,
        }
    }

    /// Wraps a temporary file that is still being written, and is removed when its last handle is dropped.
    pub(super) fn new_temporary(path: PathBuf, file: Arc<dyn File>, fs: Arc<dyn Fs>) -> Self {
        let temporary = TempFileGuard {
            fs,
            path: path.clone(),
            keep_on_drop: AtomicBool::new(false),
        };
        Self {
            path,
            file,
            temporary: Some(Arc::new(temporary)),
        }
    }

    /// The file's current size in bytes.
    ///
    /// # Errors
    /// An I/O error.
    pub fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    /// Reads up to `buf.len()` bytes; fewer only at the end.
    ///
    /// # Errors
    /// An I/O error.
    pub fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, buf)
    }

    /// Writes a part of a snapshot that is received. Parts may come in any order.
    ///
    /// # Errors
    /// An I/O error.
    pub fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, bytes)
    }

    /// The path at which the file was opened. The file may have been renamed or removed since.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn file(&self) -> &dyn File {
        self.file.as_ref()
    }

    pub(crate) fn shared_handle(&self) -> Arc<dyn File> {
        Arc::clone(&self.file)
    }

    /// Whether the file has its final name.
    pub(crate) fn is_complete(&self) -> bool {
        self.temporary.is_none()
    }

    /// Keeps the file from being removed on drop. Call this once the file has its final name.
    pub(super) fn disable_delete_on_drop(&self) {
        if let Some(temporary) = &self.temporary {
            temporary.keep_on_drop.store(true, Ordering::Relaxed);
        }
    }
}

struct TempFileGuard {
    fs: Arc<dyn Fs>,
    path: PathBuf,
    keep_on_drop: AtomicBool,
}

impl Drop for TempFileGuard {
    fn drop(&mut self) {
        if self.keep_on_drop.load(Ordering::Relaxed) {
            return;
        }
        if let Err(error) = self.fs.remove(&self.path) {
            // Only log the failure: the next start removes leftover temporary files.
            tracing::debug!(path = %self.path.display(), %error, "an unfinished snapshot could not be removed");
        }
    }
}

impl fmt::Debug for TempFileGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TempFileGuard")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}
