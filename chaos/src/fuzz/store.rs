//! A fixture for the fuzz targets: a Raft store on a simulated disk, created for a single input.

use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raft_store::checkpoint::MemoryBackend;
use raft_store::env::sim::{SimEnv, SimFs};
use raft_store::env::{Env, Fs};
use raft_store::{OpenError, Store, StoreOptions};

const DATA_DIR: &str = "/node/data";
/// Small, so that an input can be all of a segment.
const SEGMENT_BYTES: u64 = 16 << 10;
/// The seed of the simulated host.
const SIM_HOST_SEED: u64 = 1;

/// A simulated host, which outlives its processes.
#[derive(Debug)]
pub(super) struct SimulatedHost {
    disk: SimFs,
    applied: MemoryBackend,
}

impl SimulatedHost {
    /// A host with an empty store that was opened and closed once.
    pub(super) fn with_an_empty_store() -> Self {
        let machine = Self {
            disk: SimFs::new(SIM_HOST_SEED),
            applied: MemoryBackend::new(SIM_HOST_SEED),
        };
        run_simulated_process(async {
            let opened = machine.open();
            opened.expect("a new directory opens").close().await;
        });
        machine
    }

    /// Opens the store. To be called inside [`run_simulated_process`].
    pub(super) fn open(&self) -> Result<Store, OpenError> {
        let mut options = StoreOptions::new(DATA_DIR, 1);
        options.wal.segment_size = SEGMENT_BYTES;
        options.wal.cache_size = 2 << 10;
        options.applied = Some(Arc::new(self.applied.clone()));
        let env: Arc<dyn Env> = Arc::new(SimEnv::new(SIM_HOST_SEED, self.disk.clone()));
        raft_store::open(&env, options)
    }

    /// The only segment of the log: its path and its bytes.
    pub(super) fn read_log_segment(&self) -> (PathBuf, Vec<u8>) {
        let (path, size) = self
            .disk
            .files()
            .into_iter()
            .find(|(path, _)| path.extension().is_some_and(|ending| ending == "wal"))
            .expect("a log has a segment");
        let mut bytes = vec![0; usize::try_from(size).expect("it is small")];
        let file = self.disk.open(&path).expect("it is there");
        file.read_exact_at(0, &mut bytes).expect("it has its size");
        (path, bytes)
    }

    /// Replaces a file's contents.
    pub(super) fn overwrite_file(&self, path: &Path, bytes: &[u8]) {
        self.disk.remove(path).expect("it is there");
        let file = self.disk.create(path).expect("there is room");
        file.write_at(0, bytes).expect("there is room");
        file.sync_all().expect("the disk works");
    }
}

/// Runs one simulated process. Its tasks end with it, and its timers do not wait in real time.
pub(super) fn run_simulated_process<R>(process: impl Future<Output = R>) -> R {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime without IO can be built");
    runtime.block_on(async {
        let bounded = tokio::time::timeout(Duration::from_hours(1), process);
        bounded.await.expect("the store shuts down")
    })
}
