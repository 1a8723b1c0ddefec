//! A simulated in-memory file system that can lose, in a crash, anything that POSIX allows it to lose.
//!
//! Invariants:
//! 1. After a crash, a file contains its synced data plus a seed-chosen subset of the 512-byte sectors written since.
//! 2. After a crash, a directory contains its entries as of the last `sync_dir`, plus a prefix of the later changes
//!    (ordered across the whole file system, as in a journal).
//! 3. After a failed sync, the affected writes stay readable but never become durable, even if a later sync succeeds.
//! 4. A handle opened before a crash always fails afterwards.
//! 5. A sync that ends a worker's step becomes durable only after its simulated latency has elapsed.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::SimRng;
use super::disk::{
    CopiedInodes, DirEntryChange, FileContentChange, FsNode, Inode, Latency, SimDisk, is_root_path,
};
use crate::env::{DirectoryLock, File, Fs};

/// A simulated disk with its file system. Clones are the same disk.
#[derive(Debug, Clone)]
pub struct SimFs(Arc<Mutex<SimDisk>>);

impl SimFs {
    /// An empty disk whose faults follow from `seed`.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(SimDisk {
            rng: SimRng::new(seed),
            generation: 0,
            names: BTreeMap::new(),
            durable_names: BTreeMap::new(),
            journal: Vec::new(),
            locks: BTreeMap::new(),
            latency: Latency::default(),
            pending_latency: Duration::ZERO,
            syncs_to_fail: 0,
            has_injected_error: false,
            writes_to_fail: 0,
            removals_to_fail: 0,
            in_step: false,
            unfinished_sync: None,
            writes_to_tear: 0,
            capacity: None,
            syncs: 0,
        })))
    }

    /// Simulates a power loss, which loses all, some or none of the unsynced data.
    pub fn crash(&self) {
        self.0.lock().crash();
    }

    /// Simulates a process crash: all written data survives, but handles and locks are gone.
    pub fn kill(&self) {
        let mut disk = self.0.lock();
        disk.generation += 1;
        disk.locks.clear();
    }

    /// The next `count` syncs fail with EIO and lose what they covered.
    pub fn fail_syncs(&self, count: u32) {
        self.0.lock().syncs_to_fail = count;
    }

    /// The next `count` writes fail with EIO and write nothing.
    pub fn fail_writes(&self, count: u32) {
        self.0.lock().writes_to_fail = count;
    }

    /// The next `count` writes fail with EIO after writing a random part of their bytes.
    pub fn tear_writes(&self, count: u32) {
        self.0.lock().writes_to_tear = count;
    }

    /// The next `count` removals of files fail with EIO and remove nothing.
    pub fn fail_removals(&self, count: u32) {
        self.0.lock().removals_to_fail = count;
    }

    /// Limits the disk's size, beyond which writes fail as on a full disk. `None` means unlimited.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.0.lock().capacity = bytes;
    }

    /// Bytes of all files.
    pub fn used(&self) -> u64 {
        self.0.lock().used_bytes()
    }

    /// Changes how long operations take from now on.
    pub fn set_latency(&self, latency: Latency) {
        self.0.lock().latency = latency;
    }

    /// Begins a core's step, during which latencies accumulate and a final sync stays pending.
    pub(super) fn begin_worker_step(&self) {
        let mut disk = self.0.lock();
        disk.finish_sync();
        disk.pending_latency = Duration::ZERO;
        disk.in_step = true;
    }

    /// Ends a core's step. Returns its total latency, and the sync that completes after it.
    pub(super) fn end_worker_step(&self) -> (Duration, Option<PendingSync>) {
        let mut disk = self.0.lock();
        disk.in_step = false;
        let generation = disk.generation;
        let unfinished = disk.unfinished_sync.take();
        let pending_latency = std::mem::take(&mut disk.pending_latency);
        (
            pending_latency,
            unfinished.map(|inode| PendingSync { inode, generation }),
        )
    }

    /// Completes a pending sync, unless a crash came first.
    pub(super) fn complete_pending_sync(&self, unfinished: Option<PendingSync>) {
        let disk = self.0.lock();
        if let Some(PendingSync { inode, generation }) = unfinished
            && generation == disk.generation
        {
            inode.lock().complete_pending_sync();
        }
    }

    /// How many syncs have succeeded or failed so far, of files and directories.
    pub fn syncs(&self) -> u64 {
        self.0.lock().syncs
    }

    /// Whether an injected fault has failed a write or a sync since the last call.
    pub fn take_injected_error(&self) -> bool {
        std::mem::take(&mut self.0.lock().has_injected_error)
    }

    /// An independent copy of this disk.
    #[must_use]
    pub fn fork(&self, seed: u64) -> Self {
        let disk = self.0.lock();
        let copy = |names: &BTreeMap<PathBuf, FsNode>,
                    made: &mut CopiedInodes|
         -> BTreeMap<PathBuf, FsNode> {
            names
                .iter()
                .map(|(path, node)| (path.clone(), made.copy_node_once(node)))
                .collect()
        };
        let mut made = CopiedInodes::default();
        let names = copy(&disk.names, &mut made);
        let durable_names = copy(&disk.durable_names, &mut made);
        let journal = disk
            .journal
            .iter()
            .map(|change| change.copy(&mut made))
            .collect();
        Self(Arc::new(Mutex::new(SimDisk {
            rng: SimRng::new(seed),
            generation: 0,
            names,
            durable_names,
            journal,
            locks: BTreeMap::new(),
            unfinished_sync: None,
            ..*disk
        })))
    }

    /// Corrupts a stored file by combining the byte at `offset` with `mask` by exclusive or.
    ///
    /// # Errors
    /// There is no such file or no such byte.
    pub fn damage(&self, path: &Path, offset: usize, mask: u8) -> io::Result<()> {
        let inode = self.0.lock().inode(path)?;
        let mut inode = inode.lock();
        let byte = inode
            .current
            .get_mut(offset)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        *byte ^= mask;
        if let Some(byte) = inode.durable.get_mut(offset) {
            *byte ^= mask;
        }
        Ok(())
    }

    /// All files with their sizes, for traces and assertions.
    pub fn files(&self) -> Vec<(PathBuf, u64)> {
        let disk = self.0.lock();
        let file = |(path, node): (&PathBuf, &FsNode)| match node {
            FsNode::Dir => None,
            FsNode::File(inode) => Some((path.clone(), inode.lock().current.len() as u64)),
        };
        disk.names.iter().filter_map(file).collect()
    }

    fn new_file_handle(&self, disk: &SimDisk, inode: Arc<Mutex<Inode>>) -> Arc<dyn File> {
        Arc::new(SimFile {
            disk: Arc::clone(&self.0),
            generation: disk.generation,
            inode,
        })
    }
}

impl Fs for SimFs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let mut disk = self.0.lock();
        disk.require_parent_dir(path)?;
        if disk.names.contains_key(path) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let inode = Arc::new(Mutex::new(Inode::default()));
        disk.apply_dir_entry_change(DirEntryChange::Add(
            path.to_owned(),
            FsNode::File(Arc::clone(&inode)),
        ));
        Ok(self.new_file_handle(&disk, inode))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let disk = self.0.lock();
        let inode = disk.inode(path)?;
        Ok(self.new_file_handle(&disk, inode))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut disk = self.0.lock();
        let mut above: Vec<&Path> = path.ancestors().collect();
        above.reverse();
        for dir in above {
            if is_root_path(dir) {
                continue;
            }
            match disk.names.get(dir) {
                Some(FsNode::Dir) => {}
                Some(FsNode::File(_)) => return Err(io::ErrorKind::NotADirectory.into()),
                None => {
                    disk.apply_dir_entry_change(DirEntryChange::Add(dir.to_owned(), FsNode::Dir));
                }
            }
        }
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let disk = self.0.lock();
        if !is_root_path(dir) && !matches!(disk.names.get(dir), Some(FsNode::Dir)) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let inside = disk.names.keys().filter(|path| path.parent() == Some(dir));
        Ok(inside
            .filter_map(|path| path.file_name())
            .map(|name| name.to_string_lossy().into_owned())
            .collect())
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        Ok(is_root_path(path) || self.0.lock().names.contains_key(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut disk = self.0.lock();
        if !disk.names.contains_key(from) {
            return Err(io::ErrorKind::NotFound.into());
        }
        disk.require_parent_dir(to)?;
        disk.apply_dir_entry_change(DirEntryChange::Rename(from.to_owned(), to.to_owned()));
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut disk = self.0.lock();
        disk.inode(path)?;
        if disk.removals_to_fail > 0 {
            disk.removals_to_fail -= 1;
            return Err(io::Error::other("simulated EIO"));
        }
        disk.apply_dir_entry_change(DirEntryChange::Remove(path.to_owned()));
        Ok(())
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut disk = self.0.lock();
        if !matches!(disk.names.get(path), Some(FsNode::Dir)) {
            return Err(io::ErrorKind::NotFound.into());
        }
        disk.apply_dir_entry_change(DirEntryChange::Remove(path.to_owned()));
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut disk = self.0.lock();
        if !is_root_path(dir) && !matches!(disk.names.get(dir), Some(FsNode::Dir)) {
            return Err(io::ErrorKind::NotFound.into());
        }
        disk.finish_sync();
        let latency = disk.latency.sync;
        disk.add_random_latency(latency);
        disk.syncs += 1;
        if disk.syncs_to_fail > 0 {
            disk.syncs_to_fail -= 1;
            disk.has_injected_error = true;
            return Err(io::Error::other("simulated EIO"));
        }
        let made_again = disk
            .journal
            .iter()
            .any(|change| change.removes_dir_or_ancestor(dir));
        let (done, waiting): (Vec<_>, Vec<_>) = std::mem::take(&mut disk.journal)
            .into_iter()
            .partition(|change| {
                change.affects_child_of(dir) || (made_again && change.affects_dir_or_ancestor(dir))
            });
        disk.journal = waiting;
        for change in done {
            change.apply(&mut disk.durable_names);
        }
        Ok(())
    }

    fn free_bytes(&self, _dir: &Path) -> io::Result<u64> {
        let disk = self.0.lock();
        let free = |capacity: u64| capacity.saturating_sub(disk.used_bytes());
        Ok(disk.capacity.map_or(u64::MAX, free))
    }

    fn lock(&self, path: &Path) -> io::Result<DirectoryLock> {
        let mut disk = self.0.lock();
        disk.require_parent_dir(path)?;
        if disk.locks.contains_key(path) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        if !disk.names.contains_key(path) {
            let inode = Arc::new(Mutex::new(Inode::default()));
            disk.apply_dir_entry_change(DirEntryChange::Add(path.to_owned(), FsNode::File(inode)));
        }
        let generation = disk.generation;
        disk.locks.insert(path.to_owned(), generation);
        Ok(DirectoryLock::new(SimLock {
            disk: Arc::clone(&self.0),
            path: path.to_owned(),
            generation,
        }))
    }
}

struct SimLock {
    disk: Arc<Mutex<SimDisk>>,
    path: PathBuf,
    generation: u64,
}

impl Drop for SimLock {
    fn drop(&mut self) {
        let mut disk = self.disk.lock();
        // After a crash another process may hold the lock, so do not release it.
        if disk.locks.get(&self.path) == Some(&self.generation) {
            disk.locks.remove(&self.path);
        }
    }
}

/// A sync that has not completed yet.
#[derive(Debug)]
pub(super) struct PendingSync {
    inode: Arc<Mutex<Inode>>,
    generation: u64,
}

#[derive(Debug)]
struct SimFile {
    disk: Arc<Mutex<SimDisk>>,
    generation: u64,
    inode: Arc<Mutex<Inode>>,
}

impl SimFile {
    fn require_process_alive(&self, disk: &SimDisk) -> io::Result<()> {
        if disk.generation == self.generation {
            Ok(())
        } else {
            Err(io::Error::other(
                "the simulated process that opened this file is dead",
            ))
        }
    }

    fn apply_change(&self, change: FileContentChange) -> io::Result<()> {
        let mut disk = self.disk.lock();
        self.require_process_alive(&disk)?;
        disk.finish_sync();
        let latency = disk.latency.write;
        disk.add_random_latency(latency);
        if disk.writes_to_fail > 0 {
            disk.writes_to_fail -= 1;
            disk.has_injected_error = true;
            return Err(io::Error::other("simulated EIO"));
        }
        if let FileContentChange::Write { offset, bytes } = &change
            && disk.writes_to_tear > 0
        {
            disk.writes_to_tear -= 1;
            disk.has_injected_error = true;
            let size = usize::try_from(disk.rng.below(bytes.len() as u64)).unwrap_or(0);
            let part = FileContentChange::Write {
                offset: *offset,
                bytes: bytes[..size].to_vec(),
            };
            let mut inode = self.inode.lock();
            part.apply(&mut inode.current);
            inode.pending.push(part);
            return Err(io::Error::other("simulated EIO"));
        }
        if let Some(capacity) = disk.capacity {
            let size = self.inode.lock().current.len();
            let end = match &change {
                FileContentChange::Write { offset, bytes } => offset + bytes.len(),
                FileContentChange::Size(size) => *size,
            };
            if end > size && disk.used_bytes() + (end - size) as u64 > capacity {
                // As on ext4 and XFS, a failed allocation still takes the remaining space.
                if let FileContentChange::Size(_) = change {
                    let left = capacity.saturating_sub(disk.used_bytes());
                    let part = FileContentChange::Size(size + usize::try_from(left).unwrap_or(0));
                    let mut inode = self.inode.lock();
                    part.apply(&mut inode.current);
                    inode.pending.push(part);
                }
                disk.has_injected_error = true;
                return Err(io::ErrorKind::StorageFull.into());
            }
        }
        let mut inode = self.inode.lock();
        change.apply(&mut inode.current);
        inode.pending.push(change);
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut disk = self.disk.lock();
        self.require_process_alive(&disk)?;
        disk.finish_sync();
        let latency = disk.latency.sync;
        disk.add_random_latency(latency);
        disk.syncs += 1;
        let mut inode = self.inode.lock();
        if disk.syncs_to_fail > 0 {
            disk.syncs_to_fail -= 1;
            disk.has_injected_error = true;
            // Invariant 3: the kernel marks the pages clean and forgets them.
            inode.pending.clear();
            inode.syncing = 0;
            return Err(io::Error::other("simulated EIO"));
        }
        if disk.in_step {
            inode.syncing = inode.pending.len();
            drop(inode);
            disk.unfinished_sync = Some(Arc::clone(&self.inode));
        } else {
            inode.sync();
        }
        Ok(())
    }
}

fn file_offset_to_usize(value: u64) -> io::Result<usize> {
    usize::try_from(value).map_err(|_| io::ErrorKind::FileTooLarge.into())
}

impl File for SimFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.require_process_alive(&self.disk.lock())?;
        let inode = self.inode.lock();
        let start = file_offset_to_usize(offset)?.min(inode.current.len());
        let end = inode.current.len().min(start + buf.len());
        buf[..end - start].copy_from_slice(&inode.current[start..end]);
        Ok(end - start)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.apply_change(FileContentChange::Write {
            offset: file_offset_to_usize(offset)?,
            bytes: bytes.to_vec(),
        })
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        if self.size()? < size {
            self.apply_change(FileContentChange::Size(file_offset_to_usize(size)?))
        } else {
            Ok(())
        }
    }

    fn set_len(&self, size: u64) -> io::Result<()> {
        self.apply_change(FileContentChange::Size(file_offset_to_usize(size)?))
    }

    fn size(&self) -> io::Result<u64> {
        self.require_process_alive(&self.disk.lock())?;
        Ok(self.inode.lock().current.len() as u64)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_is_complete_before_a_later_file_is_created() -> io::Result<()> {
        for seed in 0..16 {
            let fs = SimFs::new(seed);
            let first = fs.create(Path::new("/first"))?;
            fs.sync_dir(Path::new("/"))?;
            fs.begin_worker_step();
            first.write_at(0, b"synced")?;
            first.sync_all()?;
            fs.create(Path::new("/second"))?;
            fs.crash();
            assert_eq!(fs.open(Path::new("/first"))?.size()?, 6, "seed {seed}");
        }
        Ok(())
    }
}
