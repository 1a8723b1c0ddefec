//! The contents of a simulated disk, which separates synced data from the writes that a crash may lose.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::SimRng;
use crate::zeros::resize_with_zeros;

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// The latency of disk operations, uniformly distributed between inclusive bounds.
#[derive(Debug, Clone, Copy)]
pub struct Latency {
    /// Shortest and longest time of a write.
    pub write: (Duration, Duration),
    /// Shortest and longest time of a sync.
    pub sync: (Duration, Duration),
}

impl Default for Latency {
    fn default() -> Self {
        Self {
            write: (Duration::ZERO, Duration::from_millis(1)),
            sync: (Duration::ZERO, Duration::from_millis(3)),
        }
    }
}

#[derive(Debug)]
pub(super) struct SimDisk {
    pub(super) rng: SimRng,
    /// Counts crashes; a handle of an earlier generation is dead.
    pub(super) generation: u64,
    pub(super) names: BTreeMap<PathBuf, FsNode>,
    pub(super) durable_names: BTreeMap<PathBuf, FsNode>,
    pub(super) journal: Vec<DirEntryChange>,
    pub(super) locks: BTreeMap<PathBuf, u64>,
    pub(super) latency: Latency,
    pub(super) pending_latency: Duration,
    pub(super) syncs_to_fail: u32,
    pub(super) writes_to_fail: u32,
    pub(super) removals_to_fail: u32,
    /// Whether a core's step is in progress.
    pub(super) in_step: bool,
    /// The file whose sync was the step's last operation.
    pub(super) unfinished_sync: Option<InodeRef>,
    pub(super) writes_to_tear: u32,
    pub(super) capacity: Option<u64>,
    pub(super) syncs: u64,
    /// Whether an injected fault has failed a write or a sync.
    pub(super) has_injected_error: bool,
}

#[derive(Debug, Clone)]
pub(super) enum FsNode {
    Dir,
    File(Arc<Mutex<Inode>>),
}

/// Files that were copied, so that a file with two entries is copied once.
#[derive(Default)]
pub(super) struct CopiedInodes(Vec<(InodeRef, InodeRef)>);

pub(super) type InodeRef = Arc<Mutex<Inode>>;

impl CopiedInodes {
    pub(super) fn copy_node_once(&mut self, node: &FsNode) -> FsNode {
        let FsNode::File(inode) = node else {
            return FsNode::Dir;
        };
        if let Some((_, copy)) = self
            .0
            .iter()
            .find(|(original, _)| Arc::ptr_eq(original, inode))
        {
            return FsNode::File(Arc::clone(copy));
        }
        let copy = Arc::new(Mutex::new(inode.lock().clone()));
        self.0.push((Arc::clone(inode), Arc::clone(&copy)));
        FsNode::File(copy)
    }
}

#[derive(Debug, Default, Clone)]
pub(super) struct Inode {
    pub(super) current: Vec<u8>,
    pub(super) durable: Vec<u8>,
    pub(super) pending: Vec<FileContentChange>,
    /// How many of them a sync in progress covers.
    pub(super) syncing: usize,
}

#[derive(Debug, Clone)]
pub(super) enum FileContentChange {
    Write { offset: usize, bytes: Vec<u8> },
    Size(usize),
}

#[derive(Debug)]
pub(super) enum DirEntryChange {
    Add(PathBuf, FsNode),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

impl SimDisk {
    pub(super) fn inode(&self, path: &Path) -> io::Result<Arc<Mutex<Inode>>> {
        match self.names.get(path) {
            Some(FsNode::File(inode)) => Ok(Arc::clone(inode)),
            Some(FsNode::Dir) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn require_parent_dir(&self, path: &Path) -> io::Result<()> {
        match path.parent() {
            None => Ok(()),
            Some(parent) if is_root_path(parent) => Ok(()),
            Some(parent) => match self.names.get(parent) {
                Some(FsNode::Dir) => Ok(()),
                Some(FsNode::File(_)) => Err(io::ErrorKind::NotADirectory.into()),
                None => Err(io::ErrorKind::NotFound.into()),
            },
        }
    }

    pub(super) fn apply_dir_entry_change(&mut self, change: DirEntryChange) {
        self.finish_sync();
        change.apply(&mut self.names);
        self.journal.push(change);
    }

    /// Completes a pending sync, since any later operation comes after it.
    pub(super) fn finish_sync(&mut self) {
        if let Some(inode) = self.unfinished_sync.take() {
            inode.lock().complete_pending_sync();
        }
    }

    pub(super) fn used_bytes(&self) -> u64 {
        let size = |node: &FsNode| match node {
            FsNode::Dir => 0,
            FsNode::File(inode) => inode.lock().current.len() as u64,
        };
        self.names.values().map(size).sum()
    }

    pub(super) fn add_random_latency(&mut self, (shortest, longest): (Duration, Duration)) {
        let span = u64::try_from(longest.saturating_sub(shortest).as_micros()).unwrap_or(u64::MAX);
        let drawn = self.rng.below(span.saturating_add(1));
        self.pending_latency += shortest + Duration::from_micros(drawn);
    }

    pub(super) fn crash(&mut self) {
        self.generation += 1;
        self.unfinished_sync = None;
        self.locks.clear();
        let kept = self.rng.below(self.journal.len() as u64 + 1);
        for (position, change) in std::mem::take(&mut self.journal).into_iter().enumerate() {
            if (position as u64) < kept {
                change.apply(&mut self.durable_names);
            }
        }
        // An entry whose directory was lost is lost with it.
        let mut names: BTreeMap<PathBuf, FsNode> = BTreeMap::new();
        for (path, node) in &self.durable_names {
            let reachable = path
                .parent()
                .is_none_or(|parent| is_root_path(parent) || names.contains_key(parent));
            if reachable {
                names.insert(path.clone(), node.clone());
            }
        }
        for node in names.values() {
            if let FsNode::File(inode) = node {
                inode.lock().crash(&mut self.rng);
            }
        }
        self.durable_names = names.clone();
        self.names = names;
    }
}

impl DirEntryChange {
    pub(super) fn copy(&self, made: &mut CopiedInodes) -> Self {
        match self {
            Self::Add(path, node) => Self::Add(path.clone(), made.copy_node_once(node)),
            Self::Rename(from, to) => Self::Rename(from.clone(), to.clone()),
            Self::Remove(path) => Self::Remove(path.clone()),
        }
    }

    pub(super) fn apply(&self, names: &mut BTreeMap<PathBuf, FsNode>) {
        match self {
            Self::Add(path, node) => {
                names.insert(path.clone(), node.clone());
            }
            Self::Remove(path) => {
                names.retain(|name, _| !name.starts_with(path));
            }
            Self::Rename(from, to) => {
                let moved: Vec<_> = names
                    .iter()
                    .filter(|(name, _)| name.starts_with(from))
                    .map(|(name, node)| (name.clone(), node.clone()))
                    .collect();
                names.retain(|name, _| !name.starts_with(from));
                for (name, node) in moved {
                    let tail = name.strip_prefix(from).unwrap_or(Path::new(""));
                    let target = if tail.as_os_str().is_empty() {
                        to.clone()
                    } else {
                        to.join(tail)
                    };
                    names.insert(target, node);
                }
            }
        }
    }

    /// Whether a pending change removes the directory or an ancestor. Anything recreated there cannot become durable
    /// first, because entries are stored by path and a removal affects the whole subtree.
    pub(super) fn removes_dir_or_ancestor(&self, dir: &Path) -> bool {
        matches!(self, Self::Remove(path) if dir.starts_with(path))
    }

    pub(super) fn affects_dir_or_ancestor(&self, dir: &Path) -> bool {
        match self {
            Self::Add(path, _) | Self::Remove(path) => dir.starts_with(path),
            Self::Rename(from, to) => dir.starts_with(from) || dir.starts_with(to),
        }
    }

    pub(super) fn affects_child_of(&self, dir: &Path) -> bool {
        match self {
            Self::Add(path, _) | Self::Remove(path) => path.parent() == Some(dir),
            Self::Rename(from, to) => from.parent() == Some(dir) || to.parent() == Some(dir),
        }
    }
}

impl FileContentChange {
    pub(super) fn apply(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Size(size) => resize_with_zeros(bytes, *size),
            Self::Write {
                offset,
                bytes: written,
            } => write_at_offset(bytes, *offset, written),
        }
    }
}

fn write_at_offset(bytes: &mut Vec<u8>, offset: usize, written: &[u8]) {
    let end = offset + written.len();
    if bytes.len() < end {
        resize_with_zeros(bytes, end);
    }
    bytes[offset..end].copy_from_slice(written);
}

impl Inode {
    /// Makes durable the writes that preceded the start of the sync.
    pub(super) fn complete_pending_sync(&mut self) {
        let syncing = std::mem::take(&mut self.syncing).min(self.pending.len());
        for change in self.pending.drain(..syncing) {
            change.apply(&mut self.durable);
        }
    }

    pub(super) fn sync(&mut self) {
        self.syncing = 0;
        for change in std::mem::take(&mut self.pending) {
            change.apply(&mut self.durable);
        }
    }

    pub(super) fn crash(&mut self, rng: &mut SimRng) {
        self.syncing = 0;
        for change in std::mem::take(&mut self.pending) {
            match rng.below(3) {
                0 => {}
                1 => change.apply(&mut self.durable),
                _ => match &change {
                    FileContentChange::Size(_) => change.apply(&mut self.durable),
                    FileContentChange::Write { offset, bytes } => {
                        apply_torn_write(&mut self.durable, *offset, bytes, rng);
                    }
                },
            }
        }
        self.current = self.durable.clone();
    }
}

/// Writes some of the sectors of a write.
fn apply_torn_write(target: &mut Vec<u8>, offset: usize, bytes: &[u8], rng: &mut SimRng) {
    let mut start = 0;
    while start < bytes.len() {
        let to_boundary = SECTOR_BYTES - (offset + start) % SECTOR_BYTES;
        let end = bytes.len().min(start + to_boundary);
        if rng.chance(2) {
            write_at_offset(target, offset + start, &bytes[start..end]);
        }
        start = end;
    }
}

/// Whether this is the root, which always exists and is the base of relative paths.
pub(super) fn is_root_path(path: &Path) -> bool {
    [Path::new(""), Path::new("/"), Path::new(".")].contains(&path)
}
