//! Tests of checkpoints: restarting from one, a full disk, and recovery from a corrupt checkpoint.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;
use raft_store::checkpoint::{AppliedBackend, AppliedStore, FREE_BYTES_MIN, SledBackend};
use raft_store::env::{Env, RealEnv};
use raft_store::{OpenError, Store, StoreOptions, open};

use crate::world::{
    SimHost, advance_time, append_and_apply, log_id, read_all_entries, run_simulated_process,
    sample_entry, scale_test_count, state_digest,
};

#[test]
fn restart_restores_the_state_from_the_last_checkpoint() {
    let host = SimHost::new(1);
    let before = run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=50 {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        assert!(store.control.checkpoint().await);
        let at_checkpoint = state_digest(&store);
        append_and_apply(&mut store, [sample_entry(1, 51)]).await;
        at_checkpoint
    });
    host.crash();
    run_simulated_process(async {
        let store = host.open().expect("the directory opens again");
        assert_eq!(store.applied.last(), Some(log_id(1, 50)));
        assert_eq!(state_digest(&store), before);
        assert_eq!(host.applied.moved_aside(), 0);
    });
}

#[test]
fn periodic_checkpoint_is_taken_only_after_changes() {
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, [sample_entry(1, 1)]).await;
        assert_eq!(store.control.stats().checkpoint_last, None);
        advance_time(Duration::from_secs(2)).await;
        assert_eq!(store.control.stats().checkpoint_last, Some(log_id(1, 1)));
        let rows = host.applied.rows();
        advance_time(Duration::from_secs(20)).await;
        assert_eq!(
            host.applied.rows(),
            rows,
            "nothing was applied, nothing is written"
        );
    });
}

#[test]
fn queued_snapshot_captures_the_state_when_it_starts() {
    let host = SimHost::new(9);
    run_simulated_process(async {
        let mut options = host.options();
        options.background.bytes_per_second = 1;
        let mut store = host.open_with(options).expect("a new directory opens");
        append_and_apply(&mut store, [sample_entry(1, 1)]).await;
        advance_time(Duration::from_secs(2)).await;
        assert!(host.applied.rows() > 0, "a checkpoint has begun");
        let mut builder = store.machine.get_snapshot_builder().await;
        let building = tokio::spawn(async move { builder.build_snapshot().await });
        advance_time(Duration::from_secs(2)).await;
        assert_eq!(store.control.stats().checkpoint_last, None, "it goes on");
        append_and_apply(&mut store, [sample_entry(1, 2)]).await;
        let built = building
            .await
            .expect("no panic")
            .expect("the disk has space");
        assert_eq!(built.meta.last_log_id, Some(log_id(1, 2)));
    });
}

#[test]
fn full_disk_postpones_checkpoints_without_stopping_the_store() {
    for (seed, mended) in [(10, true), (11, false)] {
        let host = SimHost::new(seed);
        let expected = run_simulated_process(async {
            let mut store = host.open().expect("a new directory opens");
            append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
            assert!(store.control.checkpoint().await);
            let first = state_digest(&store);
            // The pages fit on the disk, but the manifest does not.
            host.applied.set_free_bytes(FREE_BYTES_MIN + 1);
            append_and_apply(&mut store, (4..=6).map(|index| sample_entry(1, index))).await;
            assert!(!store.control.checkpoint().await, "it is given up");
            assert!(store.control.warnings().next().is_some());
            append_and_apply(&mut store, [sample_entry(1, 7)]).await;
            advance_time(Duration::from_mins(10)).await;
            assert!(store.control.failure().is_none());
            let written = store.control.stats().checkpoint_last;
            assert_eq!(written, Some(log_id(1, 3)), "nothing is written");
            if !mended {
                return first;
            }
            host.applied.set_free_bytes(u64::MAX);
            advance_time(Duration::from_mins(1)).await;
            let written = store.control.stats().checkpoint_last;
            assert_eq!(written, Some(log_id(1, 7)), "by itself");
            assert_eq!(store.control.warnings().next(), None);
            state_digest(&store)
        });
        host.crash();
        run_simulated_process(async {
            let store = host.open().expect("the directory opens again");
            let last = if mended { 7 } else { 3 };
            assert_eq!(store.applied.last(), Some(log_id(1, last)));
            assert_eq!(state_digest(&store), expected);
            assert_eq!(host.applied.moved_aside(), 0);
        });
    }
}

#[test]
fn rows_of_older_checkpoints_are_removed() {
    let host = SimHost::new(3);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        let mut rows = Vec::new();
        for index in 1..=20 {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
            assert!(store.control.checkpoint().await);
            advance_time(Duration::from_millis(100)).await;
            rows.push(host.applied.rows());
        }
        let grown = rows[19] - rows[4];
        assert!(
            grown <= 6,
            "fifteen more tenants take a page or two, not fifteen copies: {rows:?}"
        );
    });
}

/// A store whose checkpoint has all entries, of which the log still has every one.
fn create_checkpointed_store(host: &SimHost, entries: u64) -> u128 {
    let digest = run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=entries {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        assert!(store.control.checkpoint().await);
        let digest = state_digest(&store);
        store.close().await;
        digest
    });
    host.disk.kill();
    digest
}

/// Replays the log as openraft would, up to what was committed.
async fn replay_committed_log(store: &mut Store) {
    let applied = store.applied.last().map_or(0, |id| id.index);
    let entries = read_all_entries(store).await;
    let rest: Vec<_> = entries
        .into_iter()
        .filter(|entry| entry.log_id.index > applied)
        .collect();
    if !rest.is_empty() {
        store
            .machine
            .apply_entries(rest)
            .await
            .expect("the entries can be applied");
    }
}

#[test]
fn checkpoint_without_its_current_row_is_moved_aside() {
    let host = SimHost::new(4);
    let expected = create_checkpointed_store(&host, 12);
    assert!(host.applied.lose(0), "the row of the cut is the first");
    run_simulated_process(async {
        let mut store = host.open().expect("the log has everything");
        assert_eq!(host.applied.moved_aside(), 1);
        replay_committed_log(&mut store).await;
        assert_eq!(state_digest(&store), expected);
    });
}

/// A store that cannot be opened because the host lacks a resource, not because it is corrupt.
#[derive(Debug)]
struct UnopenableBackend(std::io::ErrorKind);

impl AppliedBackend for UnopenableBackend {
    fn open(&self) -> std::io::Result<Box<dyn AppliedStore>> {
        Err(self.0.into())
    }

    fn move_aside(&self, _reason: &str) -> std::io::Result<()> {
        panic!("a sound store is not moved aside")
    }
}

#[test]
fn disk_full_or_permission_error_does_not_discard_the_checkpoint() {
    let host = SimHost::new(4);
    create_checkpointed_store(&host, 12);
    for kind in [
        std::io::ErrorKind::StorageFull,
        std::io::ErrorKind::PermissionDenied,
    ] {
        let mut options = host.options();
        options.applied = Some(Arc::new(UnopenableBackend(kind)));
        run_simulated_process(async {
            let error = host.open_with(options).map(|_| ());
            let error = error.expect_err("it is for somebody to mend");
            assert!(matches!(error, OpenError::Applied(_)), "{error:?}");
        });
    }
    run_simulated_process(async {
        let store = host.open().expect("the checkpoint is there");
        assert_eq!(store.applied.last(), Some(log_id(1, 12)));
    });
}

#[test]
fn corrupt_checkpoint_row_is_detected_and_the_state_is_rebuilt() {
    let host = SimHost::new(4);
    let expected = create_checkpointed_store(&host, 12);
    let rows = host.applied.rows();
    assert!(rows >= 4, "a few rows are there: {rows}");
    let mut tried = 0;
    for row in 0..rows {
        for offset in (0..160).step_by(7) {
            let host = SimHost::new(4);
            create_checkpointed_store(&host, 12);
            assert!(host.applied.damage(row, offset, 0x10));
            run_simulated_process(async {
                let mut store = host
                    .open()
                    .expect("damage in the applied store is not fatal");
                assert_eq!(
                    host.applied.moved_aside(),
                    1,
                    "row {row}, byte {offset} is found"
                );
                replay_committed_log(&mut store).await;
                assert_eq!(state_digest(&store), expected);
            });
            tried += 1;
        }
    }
    assert!(tried > 80, "{tried} bytes were tried");
}

/// A real directory with sled in it.
fn open_real_store(dir: &Path) -> Store {
    let env: Arc<dyn Env> = Arc::new(RealEnv::new());
    let mut options = StoreOptions::new(dir.join("data"), 1);
    options.wal.segment_size = 1 << 20;
    open(&env, options).expect("the directory opens")
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("it can be made");
    for entry in std::fs::read_dir(from).expect("it is there") {
        let entry = entry.expect("it can be read");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("it can be copied");
        }
    }
}

fn block_on<R>(future: impl Future<Output = R>) -> R {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build();
    runtime.expect("a runtime can be built").block_on(future)
}

#[test]
fn corrupt_page_in_sled_is_detected_and_the_state_is_rebuilt() {
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    let expected = block_on(async {
        let mut store = open_real_store(dir.path());
        for index in 1..=12 {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        assert!(store.control.checkpoint().await);
        let digest = state_digest(&store);
        store.close().await;
        digest
    });
    let db = dir.path().join("data/applied/db");
    let original = std::fs::read(&db).expect("sled has its file");
    let name = b"t1-7";
    let byte_offsets: Vec<usize> = (0..original.len() - name.len())
        .filter(|at| original[*at..].starts_with(name))
        .collect();
    assert!(
        !byte_offsets.is_empty(),
        "the name of a tenant is in sled's file"
    );
    // sled keeps older copies; only damage to the current one is detected.
    let mut rebuilt = 0;
    for byte_offset in &byte_offsets {
        let other = tempfile::tempdir().expect("a temporary directory can be made");
        copy_dir(&dir.path().join("data"), &other.path().join("data"));
        let mut damaged = original.clone();
        damaged[*byte_offset] ^= 0x02;
        std::fs::write(other.path().join("data/applied/db"), &damaged)
            .expect("the file can be written");
        block_on(async {
            let mut store = open_real_store(other.path());
            rebuilt += u32::from(store.applied.last().is_none());
            replay_committed_log(&mut store).await;
            assert_eq!(
                state_digest(&store),
                expected,
                "byte {byte_offset} of sled's file"
            );
            store.close().await;
        });
    }
    assert!(rebuilt > 0, "one of {} copies counts", byte_offsets.len());
}

#[test]
fn sled_opens_after_an_interrupted_start_with_leftover_files() {
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    block_on(async {
        let mut store = open_real_store(dir.path());
        append_and_apply(&mut store, [sample_entry(1, 1)]).await;
        assert!(store.control.checkpoint().await);
        store.close().await;
    });
    let applied = dir.path().join("data/applied");
    std::fs::write(applied.join("snap.0000000000000000.generating"), b"half")
        .expect("it can be written");
    block_on(async {
        let store = open_real_store(dir.path());
        assert_eq!(
            store.applied.last(),
            Some(log_id(1, 1)),
            "the leftover does no harm"
        );
        store.close().await;
    });
    std::fs::write(applied.join("opening"), b"").expect("it can be written");
    block_on(async {
        let store = open_real_store(dir.path());
        assert_eq!(
            store.applied.last(),
            None,
            "a store whose opening was interrupted is not trusted"
        );
        store.close().await;
    });
    assert!(dir.path().join("data/applied.aside.1.unreadable").exists());
}

#[test]
fn sled_size_stays_bounded_under_repeated_rewrites() {
    const ROW_COUNT: u64 = 2_000;
    const ROWS_PER_BATCH: usize = 200;
    let key = |row: u64, cut: u64| [row.to_be_bytes(), cut.to_be_bytes()].concat();
    let size = |row: u64, cut: u64| 2_048 + usize::try_from(row * 31 + cut * 977).unwrap() % 4_096;
    let dir = tempfile::tempdir().expect("a temporary directory can be made");
    let mut store = SledBackend::new(dir.path().join("applied"))
        .open()
        .expect("a new directory opens");
    // As a percentage of the live data.
    let sizes: Vec<u64> = (1..=scale_test_count(40).max(16))
        .map(|cut| {
            // Like a checkpoint: write the new rows, then remove the old ones.
            let new = (0..ROW_COUNT).map(|row| (key(row, cut), Some(vec![7; size(row, cut)])));
            let old = (0..ROW_COUNT).map(|row| (key(row, cut - 1), None));
            let changes: Vec<_> = new.chain(old).collect();
            for batch in changes.chunks(ROWS_PER_BATCH) {
                store.write(batch.to_vec()).expect("the disk has space");
                store.sync().expect("the disk has space");
            }
            let file = std::fs::metadata(dir.path().join("applied/db")).expect("sled has its file");
            let kept: usize = (0..ROW_COUNT).map(|row| size(row, cut)).sum();
            file.len() * 100 / u64::try_from(kept).unwrap()
        })
        .collect();
    let (first, second) = sizes.split_at(sizes.len() / 2);
    let most = |sizes: &[u64]| sizes.iter().copied().max().unwrap();
    assert!(most(&sizes) < 600, "it takes too much: {sizes:?}");
    assert!(
        most(second) * 4 < most(first) * 5,
        "it still grows: {sizes:?}"
    );
}

#[test]
fn large_page_is_split_and_reassembled() {
    let host = SimHost::new(5);
    let large_entry = |index: u64| {
        let names: Vec<String> = (0..8)
            .map(|n| format!("{index}-{n}-{}", "x".repeat(240)))
            .collect();
        crate::world::create_tenants_entry(1, index, &names)
    };
    let expected = run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=40 {
            append_and_apply(&mut store, [large_entry(index)]).await;
        }
        assert!(store.control.checkpoint().await);
        let digest = state_digest(&store);
        store.close().await;
        digest
    });
    run_simulated_process(async {
        let mut store = host.open().expect("the directory opens again");
        assert_eq!(
            (state_digest(&store), store.applied.last()),
            (expected, Some(log_id(1, 40)))
        );
        let mut builder = store.machine.get_snapshot_builder().await;
        builder
            .build_snapshot()
            .await
            .expect("a snapshot can be built from what was loaded");
    });
}
