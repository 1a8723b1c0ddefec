//! Tests that checkpoints and snapshots are written at a limited rate, unless the log grows faster than that.

use std::sync::Arc;
use std::time::Duration;

use openraft::EntryPayload;
use parking_lot::Mutex;
use raft_store::{Store, StoreObserver};

use crate::world::{World, build, commit, entry, pass, simulate, tenants};

/// The background write rate when there is no urgency. sled writes three bytes for each that it is given.
const GENTLE: u32 = 8 << 20;
const SLED_WRITES: u64 = 3;

/// The duration as a multiple of the time needed at that rate.
fn against_gentle(took: Duration, bytes: u64) -> f64 {
    took.div_duration_f64(Duration::from_secs(bytes) / GENTLE)
}

/// What was written first: how long it took, and how many bytes it has.
#[derive(Debug, Default)]
struct Written {
    checkpoint: Mutex<Option<(Duration, u64)>>,
    snapshot: Mutex<Option<(Duration, u64)>>,
}

impl StoreObserver for Written {
    fn log_synced(&self, _took: Duration, _entries: usize, _bytes: u64) {}

    fn checkpoint_written(&self, took: Duration, _pages: u64, bytes: u64) {
        self.checkpoint.lock().get_or_insert((took, bytes));
    }

    fn snapshot_written(&self, took: Duration, bytes: u64) {
        self.snapshot.lock().get_or_insert((took, bytes));
    }
}

/// A store in which a checkpoint is due every ten seconds, or after 4 MiB of log.
fn open(world: &World) -> (Store, Arc<Written>) {
    let written = Arc::new(Written::default());
    let mut options = world.options();
    options.wal.segment_size = 1 << 20;
    options.background.checkpoint_bytes = 4 << 20;
    options.background.checkpoint_interval = Duration::from_secs(10);
    options.observer = Arc::clone(&written) as _;
    let store = world.open_with(options).expect("a new directory opens");
    (store, written)
}

/// Commits so many mebibytes of tenants' names at once, behind entries with as many as `before`.
async fn commit_mebibytes(store: &mut Store, before: u64, mebibytes: u64) {
    const ENTRIES: u64 = 32;
    const TENANTS: u64 = 128;
    let indexes = 1 + before * ENTRIES..=(before + mebibytes) * ENTRIES;
    let entries = indexes.map(|index| {
        let names: Vec<String> = (0..TENANTS)
            .map(|tenant| format!("{index}-{tenant}-{}", "x".repeat(240)))
            .collect();
        let mut large = entry(1, index);
        large.payload = EntryPayload::Normal(tenants(&names));
        large
    });
    commit(store, entries).await;
}

/// A checkpoint's duration as a multiple of the time needed at that rate, while this much log is written.
fn checkpoint_with(log_meanwhile: u64) -> f64 {
    let world = World::new(1);
    simulate(async {
        let (mut store, written) = open(&world);
        commit_mebibytes(&mut store, 0, 3).await;
        pass(Duration::from_millis(10_100)).await;
        assert_eq!(*written.checkpoint.lock(), None, "it has only begun");
        commit_mebibytes(&mut store, 3, log_meanwhile).await;
        pass(Duration::from_secs(5)).await;
        let (took, bytes) = written.checkpoint.lock().expect("it is written");
        assert!(bytes > 3 << 20, "{bytes}");
        against_gentle(took, bytes * SLED_WRITES)
    })
}

#[test]
fn a_checkpoint_is_written_gently_until_the_next_is_due_by_the_size_of_the_log() {
    let gently = checkpoint_with(0);
    assert!((0.9..1.2).contains(&gently), "{gently}");
    let behind = checkpoint_with(5);
    assert!(behind < 0.5, "{behind}");
}

#[test]
fn a_snapshot_is_written_gently_and_synced_as_it_grows() {
    let world = World::new(1);
    simulate(async {
        let (mut store, written) = open(&world);
        commit_mebibytes(&mut store, 0, 3).await;
        let syncs = world.disk.syncs();
        build(&mut store).await;
        let syncs = world.disk.syncs() - syncs;
        let (took, bytes) = written.snapshot.lock().expect("it is written");
        assert!(bytes > 3 << 20, "{bytes}");
        let gently = against_gentle(took, bytes);
        assert!((0.7..1.2).contains(&gently), "{gently}");
        assert!(syncs >= bytes >> 20, "{syncs} syncs for {bytes} bytes");
    });
}
