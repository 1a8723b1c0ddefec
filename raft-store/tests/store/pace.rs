//! Tests that checkpoints and snapshots are written at a limited rate, unless the log grows faster than that.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raft_store::{Store, StoreObserver};

use crate::world::{
    SimHost, advance_time, append_and_apply, build_snapshot, create_tenants_entry,
    run_simulated_process,
};

/// The background write rate when there is no urgency. sled writes three bytes for each that it is given.
const THROTTLED_BYTES_PER_SECOND: u32 = 8 << 20;
const SLED_WRITE_AMPLIFICATION: u64 = 3;

/// The duration as a multiple of the time needed at that rate.
fn duration_relative_to_throttle(took: Duration, bytes: u64) -> f64 {
    took.div_duration_f64(Duration::from_secs(bytes) / THROTTLED_BYTES_PER_SECOND)
}

/// The duration and size of the first checkpoint and snapshot.
#[derive(Debug, Default)]
struct BackgroundWriteStats {
    checkpoint: Mutex<Option<(Duration, u64)>>,
    snapshot: Mutex<Option<(Duration, u64)>>,
}

impl StoreObserver for BackgroundWriteStats {
    fn log_synced(&self, _took: Duration, _entries: usize, _bytes: u64) {}

    fn checkpoint_written(&self, took: Duration, _pages: u64, bytes: u64) {
        self.checkpoint.lock().get_or_insert((took, bytes));
    }

    fn snapshot_written(&self, took: Duration, bytes: u64) {
        self.snapshot.lock().get_or_insert((took, bytes));
    }
}

/// A store in which a checkpoint is due every ten seconds, or after 4 MiB of log.
fn open_observed_store(host: &SimHost) -> (Store, Arc<BackgroundWriteStats>) {
    let written = Arc::new(BackgroundWriteStats::default());
    let mut options = host.options();
    options.wal.segment_size = 1 << 20;
    options.background.checkpoint_bytes = 4 << 20;
    options.background.checkpoint_interval = Duration::from_secs(10);
    options.observer = Arc::clone(&written) as _;
    let store = host.open_with(options).expect("a new directory opens");
    (store, written)
}

/// Commits this many MiB of tenant names at once, after `before` MiB of earlier entries.
async fn commit_mebibytes(store: &mut Store, before: u64, mebibytes: u64) {
    const ENTRIES_PER_MIB: u64 = 32;
    const TENANTS_PER_ENTRY: u64 = 128;
    let indexes = 1 + before * ENTRIES_PER_MIB..=(before + mebibytes) * ENTRIES_PER_MIB;
    let entries = indexes.map(|index| {
        let names: Vec<String> = (0..TENANTS_PER_ENTRY)
            .map(|tenant| format!("{index}-{tenant}-{}", "x".repeat(240)))
            .collect();
        create_tenants_entry(1, index, &names)
    });
    append_and_apply(store, entries).await;
}

/// A checkpoint's duration as a multiple of the time needed at that rate, while this much log is written.
fn checkpoint_time_vs_throttle(log_meanwhile: u64) -> f64 {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let (mut store, written) = open_observed_store(&host);
        commit_mebibytes(&mut store, 0, 3).await;
        advance_time(Duration::from_millis(10_100)).await;
        assert_eq!(*written.checkpoint.lock(), None, "it has only begun");
        commit_mebibytes(&mut store, 3, log_meanwhile).await;
        advance_time(Duration::from_secs(5)).await;
        let (took, bytes) = written.checkpoint.lock().expect("it is written");
        assert!(bytes > 3 << 20, "{bytes}");
        duration_relative_to_throttle(took, bytes * SLED_WRITE_AMPLIFICATION)
    })
}

#[test]
fn checkpoint_is_throttled_unless_the_next_one_is_already_due() {
    let gently = checkpoint_time_vs_throttle(0);
    assert!((0.9..1.2).contains(&gently), "{gently}");
    let behind = checkpoint_time_vs_throttle(5);
    assert!(behind < 0.5, "{behind}");
}

#[test]
fn snapshot_is_throttled_and_synced_incrementally() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let (mut store, written) = open_observed_store(&host);
        commit_mebibytes(&mut store, 0, 3).await;
        let syncs = host.disk.syncs();
        build_snapshot(&mut store).await;
        let syncs = host.disk.syncs() - syncs;
        let (took, bytes) = written.snapshot.lock().expect("it is written");
        assert!(bytes > 3 << 20, "{bytes}");
        let gently = duration_relative_to_throttle(took, bytes);
        assert!((0.7..1.2).contains(&gently), "{gently}");
        assert!(syncs >= bytes >> 20, "{syncs} syncs for {bytes} bytes");
    });
}
