//! Tests that a snapshot from another node is verified and durable before the store relies on it, even across crashes.

use std::assert_matches;
use std::time::Duration;

use openraft::storage::{RaftLogStorage, RaftStateMachine};
use raft_store::env::sim::{Latency, SimRng};
use raft_store::types::Snapshot;
use raft_store::{OpenError, SnapshotError, Store};

use crate::world::{
    SimHost, advance_time, append_and_apply, append_entries, build_snapshot, build_snapshot_up_to,
    deliver_snapshot_bytes, install_unverified_snapshot, log_id, read_all_entries,
    run_simulated_process, sample_entry, scale_test_count, state_digest, terms_and_indexes,
};

/// Receives a snapshot as the node does, then installs it and purges the log concurrently, as openraft does.
async fn receive_and_install(
    store: &mut Store,
    snapshot: &Snapshot,
    bytes: &[u8],
) -> std::io::Result<()> {
    let file = deliver_snapshot_bytes(store, bytes);
    let received = store.control.snapshot_receive(snapshot.meta.clone(), file);
    let file = received.await.expect("the snapshot is sound");
    install_and_purge(store, snapshot, file).await
}

async fn install_and_purge(
    store: &mut Store,
    snapshot: &Snapshot,
    file: raft_store::SnapshotFile,
) -> std::io::Result<()> {
    let last = snapshot.meta.last_log_id.expect("it covers entries");
    let Store { log, machine, .. } = store;
    let (installed, purged) = tokio::join!(
        machine.install_snapshot(&snapshot.meta, file),
        log.purge(last)
    );
    installed.and(purged)
}

/// Every disk operation takes five milliseconds, so that crashes at all milliseconds meet each of them.
fn set_fixed_disk_latency(host: &SimHost) {
    let even = (Duration::from_millis(5), Duration::from_millis(5));
    host.disk.set_latency(Latency {
        write: even,
        sync: even,
    });
}

/// Crashes after each millisecond of the installation that `begin` starts.
fn crash_at_each_install_ms(
    begin: &impl AsyncFn(&mut Store, &Snapshot, &[u8]) -> std::io::Result<()>,
) {
    let (snapshot, bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 20);
    let mut seen = [0, 0];
    for moment in 0..60 {
        for seed in 0..scale_test_count(12) {
            let host = SimHost::new(seed);
            run_simulated_process(async {
                let mut store = host.open().expect("a new directory opens");
                append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
                set_fixed_disk_latency(&host);
                tokio::time::timeout(Duration::from_millis(moment), async {
                    begin(&mut store, &snapshot, &bytes)
                        .await
                        .expect("the snapshot is sound");
                    append_entries(&mut store, [sample_entry(1, 21)]).await;
                    advance_time(Duration::from_secs(1)).await;
                })
                .await
                .ok();
            });
            host.crash();
            run_simulated_process(async {
                let mut store = host
                    .open()
                    .unwrap_or_else(|error| panic!("{moment} ms, seed {seed}: {error:?}"));
                let found = terms_and_indexes(&read_all_entries(&mut store).await);
                if store.applied.last() == Some(log_id(1, 20)) {
                    assert_eq!(state_digest(&store), expected, "{moment} ms, seed {seed}");
                    assert!(
                        found.is_empty() || found == [(1, 21)],
                        "{moment} ms, seed {seed}: {found:?}"
                    );
                    seen[1] += 1;
                } else {
                    // The earlier state is intact.
                    assert_eq!(found, [(1, 1), (1, 2), (1, 3)], "{moment} ms, seed {seed}");
                    seen[0] += 1;
                }
            });
        }
    }
    assert!(
        seen.iter().all(|count| *count > scale_test_count(30)),
        "both outcomes were met: {seen:?}"
    );
}

#[test]
fn crash_at_any_step_of_snapshot_install_and_purge_loses_nothing() {
    crash_at_each_install_ms(&receive_and_install);
}

#[test]
fn purge_waits_for_the_snapshot_that_covers_it() {
    // Installed without being received first, as plain openraft would do.
    let begin = async |store: &mut Store, snapshot: &Snapshot, bytes: &[u8]| {
        let file = deliver_snapshot_bytes(store, bytes);
        install_and_purge(store, snapshot, file).await
    };
    crash_at_each_install_ms(&begin);
}

#[test]
fn purge_without_a_durable_snapshot_blocks_until_the_store_fails() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=5).map(|index| sample_entry(1, index))).await;
        let waited = Duration::from_millis(400);
        tokio::time::timeout(waited, store.log.purge(log_id(1, 5)))
            .await
            .expect_err("neither a checkpoint nor a snapshot is there");
        assert_eq!(
            read_all_entries(&mut store).await.len(),
            5,
            "nothing is purged"
        );
        assert!(store.control.checkpoint().await);
        store
            .log
            .purge(log_id(1, 5))
            .await
            .expect("the checkpoint covers it");
        host.disk.fail_syncs(1);
        let Store { log, .. } = &mut store;
        openraft::storage::RaftLogStorageExt::blocking_append(log, [sample_entry(1, 6)])
            .await
            .expect_err("its sync failed");
        log.purge(log_id(1, 6)).await.expect_err("and it ends here");
    });
}

#[test]
fn startup_uses_a_received_snapshot_ahead_of_log_and_checkpoint() {
    let (snapshot, bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 20);
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
        assert!(store.control.checkpoint().await);
        let file = deliver_snapshot_bytes(&store, &bytes);
        let received = store.control.snapshot_receive(snapshot.meta.clone(), file);
        received.await.expect("the snapshot is sound");
        assert_eq!(
            store.applied.last(),
            Some(log_id(1, 3)),
            "it was not installed"
        );
    });
    host.crash();
    run_simulated_process(async {
        let mut store = host.open().expect("the snapshot explains the gap");
        assert_eq!(state_digest(&store), expected);
        let state = store.log.get_log_state().await.expect("the log is sound");
        assert_eq!(state.last_log_id, Some(log_id(1, 20)));
        append_entries(&mut store, [sample_entry(1, 21)]).await;
        store.close().await;
    });
    run_simulated_process(async {
        let mut store = host.open().expect("the directory opens again");
        assert_eq!(
            terms_and_indexes(&read_all_entries(&mut store).await),
            [(1, 21)]
        );
    });
}

/// Installs a snapshot of ten entries and checkpoints it, then receives one of twenty. The log is not reset for either.
fn crash_after_second_snapshot(host: &SimHost) -> u128 {
    let (first, first_bytes, _) = build_snapshot_up_to(&SimHost::new(1), 10);
    let (second, second_bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 20);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
        install_unverified_snapshot(&mut store, &first, &first_bytes)
            .await
            .expect("the snapshot is sound");
        assert!(store.control.checkpoint().await);
        let file = deliver_snapshot_bytes(&store, &second_bytes);
        let received = store.control.snapshot_receive(second.meta.clone(), file);
        received.await.expect("the snapshot is sound");
    });
    host.crash();
    expected
}

#[test]
fn checkpoint_ahead_of_the_log_is_accepted_with_a_received_snapshot() {
    let host = SimHost::new(2);
    let expected = crash_after_second_snapshot(&host);
    run_simulated_process(async {
        let mut store = host.open().expect("the snapshot replaces the log");
        assert_eq!(state_digest(&store), expected);
        append_entries(&mut store, [sample_entry(1, 21)]).await;
        store.close().await;
    });
    run_simulated_process(async {
        let mut store = host.open().expect("the directory opens again");
        assert_eq!(
            terms_and_indexes(&read_all_entries(&mut store).await),
            [(1, 21)]
        );
    });
}

#[test]
fn local_snapshot_does_not_replace_an_equal_received_one() {
    let (snapshot, bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 10);
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
        install_unverified_snapshot(&mut store, &snapshot, &bytes)
            .await
            .expect("the snapshot is sound");
        let built = build_snapshot(&mut store).await;
        assert_eq!(built.meta, snapshot.meta, "it covers as much already");
    });
    // The log has no record of the installation; only the file name shows it.
    host.crash();
    run_simulated_process(async {
        let store = host.open().expect("the received one explains the state");
        assert_eq!(state_digest(&store), expected);
    });
}

#[test]
fn state_ahead_of_log_is_rejected_if_received_snapshot_is_corrupt() {
    let host = SimHost::new(2);
    crash_after_second_snapshot(&host);
    // Update the checksum too, so that only the contents are wrong.
    let files = host.disk.files();
    let received = files
        .iter()
        .find(|(path, _)| path.to_string_lossy().ends_with(".received.snapshot"));
    let (path, _) = received.expect("a snapshot was received");
    let before = host.read_file(path);
    let end = before.len() - 4;
    let name = before.windows(5).position(|bytes| bytes == b"t1-20");
    let at = name.expect("the last tenant is in it");
    let mut after = before.clone();
    after[at] = b'u';
    let checksum = crc32c::crc32c(&after[..end]).to_le_bytes();
    after[end..].copy_from_slice(&checksum);
    for (offset, (old, new)) in before.iter().zip(&after).enumerate() {
        let damaged = host.disk.damage(path, offset, old ^ new);
        damaged.expect("the byte is there");
    }
    run_simulated_process(async {
        let error = host.open().expect_err("the checkpoint is ahead of the log");
        assert!(matches!(error, OpenError::AheadOfLog { .. }), "{error:?}");
    });
}

#[test]
fn corrupt_incoming_snapshot_does_not_fail_the_receiver() {
    let (snapshot, bytes, _) = build_snapshot_up_to(&SimHost::new(1), 3);
    let mut rng = SimRng::new(7);
    run_simulated_process(async {
        let host = SimHost::new(2);
        let store = host.open().expect("a new directory opens");
        for offset in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[offset] ^= 1 << rng.below(8);
            let file = deliver_snapshot_bytes(&store, &damaged);
            let received = store.control.snapshot_receive(snapshot.meta.clone(), file);
            received.await.expect_err("the snapshot is damaged");
            assert!(store.control.failure().is_none(), "byte {offset}");
        }
        assert!(
            host.disk
                .files()
                .iter()
                .all(|(path, _)| !path.starts_with("/node/data/snapshots")),
            "nothing of it stays: {:?}",
            host.disk.files()
        );
        let mut other = snapshot.meta.clone();
        other.last_log_id = Some(log_id(1, 2));
        let received = store
            .control
            .snapshot_receive(other, deliver_snapshot_bytes(&store, &bytes));
        let error = received.await.expect_err("another was announced");
        assert_matches!(error, SnapshotError::MetadataMismatch { .. });
    });
}

#[test]
fn corrupt_snapshot_is_rebuilt_after_a_receiver_rejects_it() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=20).map(|index| sample_entry(1, index))).await;
        let built = build_snapshot(&mut store).await;
        store.control.snapshot_recheck().await;
        let current = store.machine.get_current_snapshot().await;
        let current = current.expect("no error").expect("it is there");
        assert_eq!(current.meta, built.meta, "a sound one stays");

        host.disk
            .damage(built.snapshot.path(), 300, 0x10)
            .expect("the byte is there");
        store.control.snapshot_recheck().await;
        let current = store.machine.get_current_snapshot().await;
        let current = current.expect("no error").expect("there is another");
        assert_ne!(current.snapshot.path(), built.snapshot.path());
        current.snapshot.verify().expect("it is sound");
        let aside = |(path, _): &(std::path::PathBuf, u64)| {
            path.extension().is_some_and(|ending| ending == "damaged")
        };
        assert_eq!(
            host.disk.files().iter().filter(|file| aside(file)).count(),
            1
        );
        assert!(store.control.failure().is_none());
    });
}

#[test]
fn built_snapshot_reports_applied_index_despite_newer_received_one() {
    let (snapshot, bytes, _) = build_snapshot_up_to(&SimHost::new(1), 20);
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
        let file = deliver_snapshot_bytes(&store, &bytes);
        let received = store.control.snapshot_receive(snapshot.meta, file).await;
        received.expect("the snapshot is sound");
        let built = build_snapshot(&mut store).await;
        assert_eq!(built.meta.last_log_id, Some(log_id(1, 3)));
        assert_eq!(
            store.control.stats().snapshot_last,
            Some(log_id(1, 20)),
            "it stays"
        );
    });
}

#[test]
fn local_snapshot_never_replaces_a_newer_received_one() {
    let (snapshot, bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 20);
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
        let mut builder = store.machine.get_snapshot_builder().await;
        install_unverified_snapshot(&mut store, &snapshot, &bytes)
            .await
            .expect("the snapshot is sound");
        let built = openraft::RaftSnapshotBuilder::build_snapshot(&mut builder).await;
        let built = built.expect("no error");
        assert_eq!(built.meta, snapshot.meta, "the current one is the answer");
        store
            .log
            .purge(log_id(1, 20))
            .await
            .expect("the log is sound");
    });
    host.crash();
    run_simulated_process(async {
        let store = host.open().expect("the received one is still there");
        assert_eq!(state_digest(&store), expected);
    });
}
