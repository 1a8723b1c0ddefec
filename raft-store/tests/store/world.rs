//! The fixture of the store's tests: one store on a simulated disk and clock, with helpers that write log entries.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use allocator::rules;
use ipam_types::command::{Command, Entry, Envelope, Quota, Stamp, TenantSpec};
use ipam_types::name::Name;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader, RaftSnapshotBuilder};
use raft_store::checkpoint::MemoryBackend;
use raft_store::env::sim::{SimEnv, SimFs};
use raft_store::env::{Env, Fs};
use raft_store::types::CommittedLeaderId;
use raft_store::types::{LogEntry, LogId, Payload, Snapshot, Vote};
use raft_store::{OpenError, SnapshotFile, Store, StoreOptions, open};

/// Where the store is.
pub(crate) const DATA_DIR: &str = "/node/data";

/// A simulated host, which outlives its processes.
#[derive(Debug, Clone)]
pub(crate) struct SimHost {
    pub(crate) disk: SimFs,
    pub(crate) applied: MemoryBackend,
    pub(crate) seed: u64,
}

impl SimHost {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            disk: SimFs::new(seed),
            applied: MemoryBackend::new(seed),
            seed,
        }
    }

    /// An independent copy of the host, with an empty checkpoint store.
    pub(crate) fn fork(&self) -> Self {
        Self {
            disk: self.disk.fork(self.seed),
            applied: MemoryBackend::new(self.seed),
            seed: self.seed,
        }
    }

    /// An independent copy of the host and its checkpoint store, whose data losses follow from `seed`.
    pub(crate) fn fork_with_checkpoints(&self, seed: u64) -> Self {
        Self {
            disk: self.disk.fork(seed),
            applied: self.applied.fork(seed),
            seed,
        }
    }

    /// Small sizes, so that segments, checkpoints and purges come often.
    pub(crate) fn options(&self) -> StoreOptions {
        let mut options = StoreOptions::new(DATA_DIR, 1);
        options.wal.segment_size = 8 << 10;
        options.wal.cache_size = 2 << 10;
        options.background.checkpoint_bytes = 8 << 10;
        options.background.checkpoint_interval = Duration::from_millis(500);
        options.background.log_kept = 4 << 10;
        options.applied = Some(Arc::new(self.applied.clone()));
        options
    }

    /// Opens the store. To be called inside [`run_simulated_process`].
    pub(crate) fn open(&self) -> Result<Store, OpenError> {
        self.open_with(self.options())
    }

    pub(crate) fn open_with(&self, options: StoreOptions) -> Result<Store, OpenError> {
        // Each process gets its own random numbers.
        let seed = self.seed << 32 | self.disk.syncs();
        let env: Arc<dyn Env> = Arc::new(SimEnv::new(seed, self.disk.clone()));
        open(&env, options)
    }

    /// Simulates a power loss.
    pub(crate) fn crash(&self) {
        self.disk.crash();
        self.applied.crash();
    }

    /// Paths of the log's segments, in order.
    pub(crate) fn segments(&self) -> Vec<PathBuf> {
        let files = self.disk.files().into_iter().map(|(path, _)| path);
        files
            .filter(|path| path.extension().is_some_and(|ending| ending == "wal"))
            .collect()
    }

    pub(crate) fn read_file(&self, path: &Path) -> Vec<u8> {
        let file = self.disk.open(path).expect("the file is there");
        let mut bytes = vec![
            0;
            usize::try_from(file.size().expect("the handle is alive"))
                .expect("it is small")
        ];
        file.read_exact_at(0, &mut bytes)
            .expect("the file has its size");
        bytes
    }
}

/// Runs one process: its tasks end with it, wherever they are.
pub(crate) fn run_simulated_process<R>(process: impl Future<Output = R>) -> R {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime without IO can be built");
    runtime.block_on(process)
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId { term, node_id: 1 }, index)
}

/// The commands of an entry that makes tenants of these names.
pub(crate) fn create_tenants_payload(names: &[String]) -> Payload {
    encode_commands(names.iter().map(|name| create_tenant(name)))
}

/// An entry that makes one tenant, named by term and index.
pub(crate) fn sample_entry(term: u64, index: u64) -> LogEntry {
    create_tenants_entry(term, index, &[format!("t{term}-{index}")])
}

pub(crate) fn create_tenants_entry(term: u64, index: u64, names: &[String]) -> LogEntry {
    log_entry(term, index, names.iter().map(|name| create_tenant(name)))
}

/// An entry with these commands. The entry at index 1 first activates the newest state version, as a new cluster does.
pub(crate) fn log_entry(
    term: u64,
    index: u64,
    commands: impl IntoIterator<Item = Command>,
) -> LogEntry {
    let versions = (rules::FIRST + 1..=rules::NEWEST).filter(|_| index == 1);
    let activations = versions.map(|version| Command::ActivateVersion { version });
    LogEntry {
        log_id: log_id(term, index),
        payload: EntryPayload::Normal(encode_commands(activations.chain(commands))),
    }
}

pub(crate) fn create_tenant(name: &str) -> Command {
    Command::TenantCreate(Box::new(TenantSpec {
        name: Name::new(name).expect("the test's names are names"),
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        description: "".into(),
        quota: Quota::default(),
    }))
}

fn encode_commands(commands: impl Iterator<Item = Command>) -> Payload {
    let envelope = |command| Envelope {
        credential: None,
        actor: "".into(),
        source: "".into(),
        command,
    };
    let entry = Entry {
        stamp: Stamp::default(),
        commands: commands.map(envelope).collect(),
    };
    Payload::encode(&entry).expect("the commands fit into an entry")
}

pub(crate) async fn append_entries(
    store: &mut Store,
    entries: impl IntoIterator<Item = LogEntry> + Send,
) {
    let entries: Vec<_> = entries.into_iter().collect();
    store
        .log
        .blocking_append(entries)
        .await
        .expect("the log is sound");
}

/// Appends entries, notes them as committed, and applies them.
pub(crate) async fn append_and_apply(
    store: &mut Store,
    entries: impl IntoIterator<Item = LogEntry> + Send,
) {
    let entries: Vec<_> = entries.into_iter().collect();
    append_entries(store, entries.clone()).await;
    store
        .log
        .save_committed(entries.last().map(|entry| entry.log_id))
        .await
        .expect("the log is sound");
    store
        .machine
        .apply_entries(entries)
        .await
        .expect("the entries can be applied");
}

/// Removes the entries from `first` on.
pub(crate) async fn truncate_from(store: &mut Store, first: LogId) -> std::io::Result<()> {
    let before = first.index.checked_sub(1);
    let last = before.map(|index| LogId::new(first.leader_id, index));
    store.log.truncate_after(last).await
}

pub(crate) async fn save_vote(store: &mut Store, term: u64) {
    store
        .log
        .save_vote(&Vote::new(term, 1))
        .await
        .expect("the log is sound");
}

pub(crate) async fn read_all_entries(store: &mut Store) -> Vec<LogEntry> {
    store
        .log
        .reader()
        .try_get_log_entries(..)
        .await
        .expect("the log can be read")
}

/// Ids of entries, for assertions.
pub(crate) fn terms_and_indexes(entries: &[LogEntry]) -> Vec<(u64, u64)> {
    entries
        .iter()
        .map(|entry| (entry.log_id.leader_id.term, entry.log_id.index))
        .collect()
}

pub(crate) fn state_digest(store: &Store) -> u128 {
    store.applied.read(allocator::State::digest)
}

/// Lets simulated time pass.
pub(crate) async fn advance_time(time: Duration) {
    tokio::time::sleep(time).await;
}

pub(crate) async fn build_snapshot(store: &mut Store) -> Snapshot {
    let mut builder = store.machine.get_snapshot_builder().await;
    builder
        .build_snapshot()
        .await
        .expect("a snapshot can be built")
}

/// A snapshot of the entries 1 to `last`, as bytes, with its metadata and the state's digest.
pub(crate) fn build_snapshot_up_to(host: &SimHost, last: u64) -> (Snapshot, Vec<u8>, u128) {
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=last {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        let snapshot = build_snapshot(&mut store).await;
        let mut bytes = vec![
            0;
            usize::try_from(snapshot.snapshot.size().expect("it is open"))
                .expect("it is small")
        ];
        snapshot
            .snapshot
            .read_at(0, &mut bytes)
            .expect("it can be read");
        (snapshot, bytes, state_digest(&store))
    })
}

/// A file with the bytes of a snapshot, as the network would deliver them.
pub(crate) fn deliver_snapshot_bytes(store: &Store, bytes: &[u8]) -> SnapshotFile {
    let received = store.control.snapshot_create().expect("the disk has space");
    let chunks: Vec<_> = bytes.chunks(100).enumerate().collect();
    for (position, chunk) in chunks.iter().rev() {
        received
            .write_at(*position as u64 * 100, chunk)
            .expect("the disk is sound");
    }
    received
}

/// Delivers a snapshot and installs it without verifying it first.
pub(crate) async fn install_unverified_snapshot(
    store: &mut Store,
    snapshot: &Snapshot,
    bytes: &[u8],
) -> std::io::Result<()> {
    let received = deliver_snapshot_bytes(store, bytes);
    store
        .machine
        .install_snapshot(&snapshot.meta, received)
        .await
}

/// Returns `full` if `IPAM_TESTS_FULL` is 1, as in `.ci/long`, and a quarter of it otherwise.
pub(crate) fn scale_test_count(full: u64) -> u64 {
    let is_full = std::env::var_os("IPAM_TESTS_FULL").is_some_and(|value| value == "1");
    if is_full { full } else { full / 4 }
}
