//! The production implementation of `Env`, with the operating system's clocks, entropy, files and threads.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

#[cfg(target_os = "linux")]
use super::direct_io::DirectIo;
use super::{Core, CoreHandle, DirectoryLock, Env, File, Fs, Next, Wakeup};

/// The real operating system.
#[derive(Debug)]
pub struct RealEnv {
    started: Instant,
    fs: Arc<dyn Fs>,
}

impl RealEnv {
    /// An environment whose monotonic time starts now.
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the clock that all other code must use"
    )]
    pub fn new() -> Self {
        Self {
            started: Instant::now(),
            fs: Arc::new(RealFs),
        }
    }
}

impl Default for RealEnv {
    fn default() -> Self {
        Self::new()
    }
}

impl Env for RealEnv {
    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this is the clock that all other code must use"
    )]
    fn wall_ms(&self) -> u64 {
        // Report a clock before 1970 as 1970. Wall time is meant for people; claim leases and grace periods do not
        // expire by it.
        let since_epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
    }

    fn random_u64(&self) -> u64 {
        system_random_u64()
    }

    fn fs(&self) -> Arc<dyn Fs> {
        Arc::clone(&self.fs)
    }

    fn spawn_core(
        &self,
        name: &'static str,
        wakeup: Wakeup,
        mut core: Box<dyn Core>,
    ) -> io::Result<CoreHandle> {
        let (handle, stopped) = CoreHandle::new(name);
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || {
                loop {
                    match core.step() {
                        Next::Again => {}
                        Next::Wait(limit) => wakeup.wait_blocking(limit),
                        Next::Stop => break,
                    }
                }
                drop(core);
                drop(stopped);
            })?;
        Ok(handle)
    }
}

/// The free space, in bytes, on a directory's file system.
pub(crate) fn free_bytes(dir: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(dir)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// The real file system.
#[derive(Debug)]
struct RealFs;

impl Fs for RealFs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = std::fs::File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .open(path)?;
        Ok(Arc::new(RealFile::from(file)))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let file = std::fs::File::options().read(true).write(true).open(path)?;
        Ok(Arc::new(RealFile::from(file)))
    }

    fn open_to_read(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        Ok(Arc::new(RealFile::from(std::fs::File::open(path)?)))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut folder = std::fs::DirBuilder::new();
        folder.recursive(true);
        // Only the owner may access the directory, because reading the data amounts to having the permissions of all
        // tenants.
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut folder, 0o700);
        folder.create(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(dir)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort_unstable();
        Ok(names)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_dir_all(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        std::fs::File::open(dir)?.sync_all()
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        free_bytes(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<DirectoryLock> {
        let file = std::fs::File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(DirectoryLock::new(file)),
            Err(std::fs::TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            Err(std::fs::TryLockError::Error(error)) => Err(error),
        }
    }
}

/// A real file.
#[derive(Debug)]
struct RealFile {
    file: std::fs::File,
    #[cfg(target_os = "linux")]
    direct: parking_lot::Mutex<DirectIo>,
}

impl From<std::fs::File> for RealFile {
    fn from(file: std::fs::File) -> Self {
        Self {
            file,
            #[cfg(target_os = "linux")]
            direct: parking_lot::Mutex::default(),
        }
    }
}

impl File for RealFile {
    fn read_at(&self, mut offset: u64, mut buf: &mut [u8]) -> io::Result<usize> {
        let mut total = 0;
        while !buf.is_empty() {
            match self.file.read_at(buf, offset) {
                Ok(0) => break,
                Ok(read) => {
                    total += read;
                    offset += read as u64;
                    buf = &mut buf[read..];
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(total)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)
    }

    #[cfg(target_os = "linux")]
    fn write_uncached_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if self.direct.lock().try_write(&self.file, offset, bytes)? {
            return Ok(());
        }
        self.write_at(offset, bytes)
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        use rustix::fs::FallocateFlags;
        match rustix::fs::fallocate(&self.file, FallocateFlags::empty(), 0, size) {
            Ok(()) => Ok(()),
            // The file system does not support `fallocate`. Only set the file's length, and let the writes allocate the
            // space.
            Err(rustix::io::Errno::OPNOTSUPP) => {
                if self.size()? < size {
                    self.file.set_len(size)?;
                }
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    fn set_len(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }

    #[cfg(target_os = "linux")]
    fn drop_page_cache(&self) {
        // Ignore a failure: the call is only advice, and the cache then stays as it was.
        rustix::fs::fadvise(&self.file, 0, None, rustix::fs::Advice::DontNeed).ok();
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}

/// A random number from the operating system.
pub(crate) fn system_random_u64() -> u64 {
    getrandom::u64().expect("the operating system provides random numbers")
}
