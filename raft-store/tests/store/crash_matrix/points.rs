//! Wraps the simulated environment to inject a power loss or a disk error at one chosen I/O operation.
//!
//! Every operation that changes the disk or the checkpoint store is a *point*. Points are numbered in execution order,
//! which is the same for the same initial state and seed. This wrapper decides when a fault occurs; the simulated disk
//! decides which data is lost.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raft_store::checkpoint::{AppliedBackend, AppliedStore, MemoryBackend, RowChange, RowVisitor};
use raft_store::env::sim::{SimEnv, SimFs};
use raft_store::env::{Core, CoreHandle, DirectoryLock, Env, File, Fs, Next, Wakeup};
use tokio::sync::Notify;

use super::labels::{DiskOperation, FaultPointLabel, classify_file};

/// The fault injected at a point.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DiskFault {
    /// Power is lost before the operation.
    PowerBefore,
    /// Power is lost after the operation, before it returns.
    PowerAfter,
    /// The operation fails with EIO after writing half of its data. The next one succeeds.
    Error,
    /// The disk is full from here on, until [`FaultInjector::clear_disk_full`].
    Full,
}

/// The points of one host. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct FaultInjector {
    inner: Arc<Mutex<FaultInjectorState>>,
    power_lost: Arc<Notify>,
}

#[derive(Debug, Default)]
struct FaultInjectorState {
    step: &'static str,
    /// The running core, or else the script.
    core: &'static str,
    visited: Vec<FaultPointLabel>,
    faults: Vec<(usize, DiskFault)>,
    is_powered_off: bool,
    is_disk_full: bool,
}

/// The fate of an operation.
enum InjectionDecision {
    Pass,
    /// It happens, but never returns.
    RunThenHang,
    Refused(io::Error),
}

impl FaultInjector {
    /// Each fault comes at the point of its number, counted from 0.
    pub(super) fn with_faults(faults: impl IntoIterator<Item = (usize, DiskFault)>) -> Self {
        let points = Self::default();
        points.inner.lock().faults = faults.into_iter().collect();
        points
    }

    /// Labels the following points.
    pub(super) fn label_step(&self, name: &'static str) {
        self.inner.lock().step = name;
    }

    /// The points that were crossed, in order.
    pub(super) fn visited_points(&self) -> Vec<FaultPointLabel> {
        self.inner.lock().visited.clone()
    }

    /// Ends the process: its remaining operations have no effect.
    pub(super) fn power_off(&self) {
        self.inner.lock().is_powered_off = true;
        self.power_lost.notify_one();
    }

    /// Waits until power is lost.
    pub(super) async fn wait_for_power_loss(&self) {
        while !self.inner.lock().is_powered_off {
            self.power_lost.notified().await;
        }
    }

    /// Frees the disk space.
    pub(super) fn clear_disk_full(&self) {
        self.inner.lock().is_disk_full = false;
    }

    /// The environment of a process: `fs`, wrapped with the fault points.
    pub(super) fn wrap_env(&self, seed: u64, fs: &SimFs) -> Arc<dyn Env> {
        Arc::new(FaultInjectingEnv {
            sim: SimEnv::new(seed, fs.clone()),
            fs: FaultInjectingFs {
                fs: fs.clone(),
                injector: self.clone(),
            },
        })
    }

    /// The applied store with the points around it.
    pub(super) fn wrap_checkpoint_backend(
        &self,
        backend: &MemoryBackend,
    ) -> Arc<dyn AppliedBackend> {
        Arc::new(FaultInjectingBackend {
            backend: backend.clone(),
            injector: self.clone(),
        })
    }

    fn require_power_on(&self) -> io::Result<()> {
        if self.inner.lock().is_powered_off {
            Err(io::Error::other("the power is off"))
        } else {
            Ok(())
        }
    }

    fn visit_point(&self, operation: DiskOperation, class: String) -> InjectionDecision {
        let mut inner = self.inner.lock();
        if inner.is_powered_off {
            return InjectionDecision::Refused(io::Error::other("the power is off"));
        }
        let number = inner.visited.len();
        let label = FaultPointLabel {
            step: inner.step,
            core: inner.core,
            operation,
            class,
        };
        inner.visited.push(label);
        let fault = inner.faults.iter().find(|(point, _)| *point == number);
        let fault = fault.copied();
        match fault.map(|(_, fault)| fault) {
            Some(DiskFault::PowerBefore) => {
                drop(inner);
                self.power_off();
                return InjectionDecision::Refused(io::Error::other("the power went"));
            }
            Some(DiskFault::PowerAfter) => {
                drop(inner);
                self.power_off();
                return InjectionDecision::RunThenHang;
            }
            Some(DiskFault::Error) => {
                return InjectionDecision::Refused(io::Error::other("EIO at the point"));
            }
            Some(DiskFault::Full) => inner.is_disk_full = operation.needs_space(),
            None => {}
        }
        if inner.is_disk_full && operation.needs_space() {
            InjectionDecision::Refused(io::ErrorKind::StorageFull.into())
        } else {
            InjectionDecision::Pass
        }
    }

    /// Crosses a point. `partial_effect` is the effect that a failing operation still has.
    fn run_operation<R>(
        &self,
        act: DiskOperation,
        class: String,
        operate: impl FnOnce() -> io::Result<R>,
        partial_effect: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<R> {
        match self.visit_point(act, class) {
            InjectionDecision::Pass => operate(),
            InjectionDecision::RunThenHang => {
                drop(operate()?);
                Err(io::Error::other("the power went"))
            }
            InjectionDecision::Refused(error) => {
                if self.require_power_on().is_ok() && error.kind() != io::ErrorKind::StorageFull {
                    // Return the injected error, however the disk failed.
                    drop(partial_effect());
                }
                Err(error)
            }
        }
    }

    fn run_path_operation<R>(
        &self,
        act: DiskOperation,
        path: &Path,
        operate: impl FnOnce() -> io::Result<R>,
    ) -> io::Result<R> {
        self.run_operation(act, classify_file(path), operate, || Ok(()))
    }
}

#[derive(Debug)]
struct FaultInjectingEnv {
    sim: SimEnv,
    fs: FaultInjectingFs,
}

impl Env for FaultInjectingEnv {
    fn monotonic(&self) -> Duration {
        self.sim.monotonic()
    }

    fn wall_ms(&self) -> u64 {
        self.sim.wall_ms()
    }

    fn random_u64(&self) -> u64 {
        self.sim.random_u64()
    }

    fn fs(&self) -> Arc<dyn Fs> {
        Arc::new(self.fs.clone())
    }

    fn spawn_core(
        &self,
        name: &'static str,
        wakeup: Wakeup,
        core: Box<dyn Core>,
    ) -> io::Result<CoreHandle> {
        let named = OperationLabelingCore {
            name,
            injector: self.fs.injector.clone(),
            core,
        };
        self.sim.spawn_core(name, wakeup, Box::new(named))
    }
}

/// Labels operations with their core's name.
struct OperationLabelingCore {
    name: &'static str,
    injector: FaultInjector,
    core: Box<dyn Core>,
}

impl Core for OperationLabelingCore {
    fn step(&mut self) -> Next {
        self.injector.inner.lock().core = self.name;
        let next = self.core.step();
        self.injector.inner.lock().core = "";
        next
    }
}

#[derive(Debug, Clone)]
struct FaultInjectingFs {
    fs: SimFs,
    injector: FaultInjector,
}

impl FaultInjectingFs {
    fn wrap_file(&self, path: &Path, file: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(FaultInjectingFile {
            fs: self.clone(),
            path: path.to_owned(),
            file,
        })
    }
}

impl Fs for FaultInjectingFs {
    fn create(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        let create = || self.fs.create(path);
        let created = self
            .injector
            .run_path_operation(DiskOperation::Create, path, create)?;
        Ok(self.wrap_file(path, created))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn File>> {
        self.injector.require_power_on()?;
        Ok(self.wrap_file(path, self.fs.open(path)?))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        if self.exists(path)? {
            return self.fs.create_dir_all(path);
        }
        let make = || self.fs.create_dir_all(path);
        self.injector
            .run_path_operation(DiskOperation::MakeDirectory, path, make)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.injector.require_power_on()?;
        self.fs.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        self.injector.require_power_on()?;
        self.fs.exists(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let between = format!("{} to {}", classify_file(from), classify_file(to));
        let rename = || self.fs.rename(from, to);
        self.injector
            .run_operation(DiskOperation::Rename, between, rename, || Ok(()))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let remove = || self.fs.remove(path);
        self.injector
            .run_path_operation(DiskOperation::Remove, path, remove)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        let remove = || self.fs.remove_dir_all(path);
        self.injector
            .run_path_operation(DiskOperation::RemoveDirectory, path, remove)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let sync = || self.fs.sync_dir(dir);
        self.injector
            .run_path_operation(DiskOperation::SyncDirectory, dir, sync)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.fs.free_bytes(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<DirectoryLock> {
        if self.exists(path)? {
            return self.fs.lock(path);
        }
        let lock = || self.fs.lock(path);
        self.injector
            .run_path_operation(DiskOperation::Create, path, lock)
    }
}

struct FaultInjectingFile {
    fs: FaultInjectingFs,
    path: PathBuf,
    file: Arc<dyn File>,
}

impl fmt::Debug for FaultInjectingFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FaultInjectingFile")
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}

impl FaultInjectingFile {
    fn run_operation(
        &self,
        act: DiskOperation,
        operate: impl FnOnce() -> io::Result<()>,
        partial_effect: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let points = &self.fs.injector;
        points.run_operation(act, classify_file(&self.path), operate, partial_effect)
    }

    fn sync(&self) -> io::Result<()> {
        self.run_operation(
            DiskOperation::Sync,
            || self.file.sync_all(),
            || {
                self.fs.fs.fail_syncs(1);
                self.file.sync_all()
            },
        )
    }
}

impl File for FaultInjectingFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.fs.injector.require_power_on()?;
        self.file.read_at(offset, buf)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let end = offset + bytes.len() as u64;
        let act = if end > self.size()? {
            DiskOperation::Extend
        } else {
            DiskOperation::Write
        };
        self.run_operation(
            act,
            || self.file.write_at(offset, bytes),
            || self.file.write_at(offset, &bytes[..bytes.len() / 2]),
        )
    }

    fn allocate(&self, size: u64) -> io::Result<()> {
        if size <= self.size()? {
            return self.file.allocate(size);
        }
        self.run_operation(
            DiskOperation::Allocate,
            || self.file.allocate(size),
            || Ok(()),
        )
    }

    fn set_len(&self, size: u64) -> io::Result<()> {
        self.run_operation(
            DiskOperation::SetLength,
            || self.file.set_len(size),
            || Ok(()),
        )
    }

    fn size(&self) -> io::Result<u64> {
        self.fs.injector.require_power_on()?;
        self.file.size()
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync()
    }
}

#[derive(Debug)]
struct FaultInjectingBackend {
    backend: MemoryBackend,
    injector: FaultInjector,
}

#[derive(Debug)]
struct FaultInjectingStore {
    store: Box<dyn AppliedStore>,
    injector: FaultInjector,
}

fn applied_store_label() -> String {
    "applied store".to_owned()
}

impl AppliedBackend for FaultInjectingBackend {
    fn open(&self) -> io::Result<Box<dyn AppliedStore>> {
        self.injector.require_power_on()?;
        Ok(Box::new(FaultInjectingStore {
            store: self.backend.open()?,
            injector: self.injector.clone(),
        }))
    }

    fn move_aside(&self, reason: &str) -> io::Result<()> {
        let aside = || self.backend.move_aside(reason);
        self.injector
            .run_operation(DiskOperation::Rename, applied_store_label(), aside, || {
                Ok(())
            })
    }
}

impl AppliedStore for FaultInjectingStore {
    fn scan(&mut self, visit: &mut RowVisitor<'_>) -> io::Result<()> {
        self.injector.require_power_on()?;
        self.store.scan(visit)
    }

    fn write(&mut self, changes: Vec<RowChange>) -> io::Result<()> {
        let Self { store, injector } = self;
        let write = || store.write(changes);
        injector.run_operation(DiskOperation::Extend, applied_store_label(), write, || {
            Ok(())
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        let Self { store, injector } = self;
        injector.run_operation(
            DiskOperation::Sync,
            applied_store_label(),
            || store.sync(),
            || Ok(()),
        )
    }

    fn mark_verified(&mut self) -> io::Result<()> {
        self.injector.require_power_on()?;
        self.store.mark_verified()
    }

    fn mark_checkpoint_completed(&mut self) -> io::Result<()> {
        let Self { store, injector } = self;
        injector.run_operation(
            DiskOperation::Note,
            applied_store_label(),
            || store.mark_checkpoint_completed(),
            || Ok(()),
        )
    }

    fn has_completed_checkpoint(&self) -> bool {
        self.store.has_completed_checkpoint()
    }
}
