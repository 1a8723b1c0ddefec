//! Tests of building, transferring and installing snapshots, and of corrupt snapshot files.

use std::time::Duration;

use openraft::storage::{RaftLogStorage, RaftStateMachine};
use raft_store::OpenError;
use raft_store::env::sim::SimRng;

use crate::world::{
    SimHost, advance_time, append_and_apply, append_entries, build_snapshot, build_snapshot_up_to,
    install_unverified_snapshot, log_id, read_all_entries, run_simulated_process, sample_entry,
    state_digest, terms_and_indexes,
};

#[test]
fn installed_snapshot_equals_the_senders_state() {
    let (snapshot, bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 20);
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, [sample_entry(1, 1)]).await;
        install_unverified_snapshot(&mut store, &snapshot, &bytes)
            .await
            .expect("the snapshot is sound");
        assert_eq!(state_digest(&store), expected);
        assert_eq!(store.applied.last(), Some(log_id(1, 20)));
        let current = store
            .machine
            .get_current_snapshot()
            .await
            .expect("it is there")
            .expect("it is there");
        assert_eq!(current.meta, snapshot.meta);
        store
            .log
            .purge(log_id(1, 20))
            .await
            .expect("the log is sound");
        append_entries(&mut store, [sample_entry(1, 21)]).await;
        store.close().await;
    });
    run_simulated_process(async {
        let store = host.open().expect("the directory opens again");
        assert_eq!(
            (state_digest(&store), store.applied.last()),
            (expected, Some(log_id(1, 20)))
        );
    });
}

#[test]
fn crash_during_snapshot_install_leaves_the_old_or_the_new_state() {
    let (snapshot, bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 20);
    let mut seen = [0, 0];
    for seed in 0..150 {
        let host = SimHost::new(seed);
        let mut rng = SimRng::new(seed);
        run_simulated_process(async {
            let mut store = host.open().expect("a new directory opens");
            append_and_apply(&mut store, [sample_entry(1, 1)]).await;
            let moment = Duration::from_millis(rng.below(40));
            tokio::time::timeout(moment, async {
                install_unverified_snapshot(&mut store, &snapshot, &bytes)
                    .await
                    .expect("the snapshot is sound");
                store
                    .log
                    .purge(log_id(1, 20))
                    .await
                    .expect("the log is sound");
                advance_time(Duration::from_secs(1)).await;
            })
            .await
            .ok();
        });
        host.crash();
        run_simulated_process(async {
            let store = host
                .open()
                .unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
            match store.applied.last().map(|id| id.index) {
                Some(20) => {
                    assert_eq!(state_digest(&store), expected, "seed {seed}");
                    seen[1] += 1;
                }
                None => seen[0] += 1,
                other => panic!("seed {seed}: the state is at {other:?}"),
            }
        });
    }
    assert!(
        seen.iter().all(|count| *count > 10),
        "both outcomes were met: {seen:?}"
    );
}

#[test]
fn crash_after_snapshot_install_does_not_restore_conflicting_entries() {
    let (snapshot, bytes, expected) = build_snapshot_up_to(&SimHost::new(1), 20);
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        // Entries of a leader that was never followed: up to and beyond the snapshot's last.
        append_entries(&mut store, (1..=25).map(|index| sample_entry(0, index))).await;
        install_unverified_snapshot(&mut store, &snapshot, &bytes)
            .await
            .expect("the snapshot is sound");
    });
    host.crash();
    run_simulated_process(async {
        let mut store = host.open().expect("the installation explains the state");
        assert_eq!(state_digest(&store), expected);
        let state = store.log.get_log_state().await.expect("the log is sound");
        assert_eq!(
            (state.last_purged_log_id, state.last_log_id),
            (Some(log_id(1, 20)), Some(log_id(1, 20)))
        );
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
fn abandoned_incoming_snapshot_leaves_no_files() {
    let host = SimHost::new(3);
    run_simulated_process(async {
        let store = host.open().expect("a new directory opens");
        let received = store.control.snapshot_create().expect("the disk is sound");
        received
            .write_at(0, b"half a snapshot")
            .expect("the disk is sound");
        received.verify().expect_err("it is not whole");
        let temporary = |host: &SimHost| {
            host.disk
                .files()
                .iter()
                .filter(|(path, _)| path.extension().is_some_and(|ending| ending == "tmp"))
                .count()
        };
        assert_eq!(temporary(&host), 1);
        drop(received);
        assert_eq!(temporary(&host), 0);
    });
}

#[test]
fn any_corrupt_byte_in_a_received_snapshot_is_detected() {
    let (snapshot, bytes, _) = build_snapshot_up_to(&SimHost::new(1), 3);
    let meta_end = 12 + usize::from(bytes[8]) + usize::from(bytes[9]) * 256;
    for offset in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[offset] ^= 0x04;
        let host = SimHost::new(2);
        run_simulated_process(async {
            let mut store = host.open().expect("a new directory opens");
            let before = state_digest(&store);
            install_unverified_snapshot(&mut store, &snapshot, &damaged)
                .await
                .expect_err("the snapshot is damaged");
            assert_eq!(
                state_digest(&store),
                before,
                "byte {offset}; the header ends at {meta_end}"
            );
            assert!(store.control.failure().is_some(), "and the node must stop");
        });
    }
    for size in [0, 5, meta_end, bytes.len() / 2, bytes.len() - 1] {
        let host = SimHost::new(2);
        run_simulated_process(async {
            let mut store = host.open().expect("a new directory opens");
            install_unverified_snapshot(&mut store, &snapshot, &bytes[..size])
                .await
                .expect_err("the snapshot is cut short");
        });
    }
}

#[test]
fn corrupt_snapshot_is_moved_aside_at_startup() {
    let host = SimHost::new(1);
    let (_, bytes, _) = build_snapshot_up_to(&host, 5);
    host.disk.kill();
    let path = |ending: &str| {
        let files = host.disk.files().into_iter().map(|(path, _)| path);
        files
            .into_iter()
            .find(|path| path.to_string_lossy().ends_with(ending))
    };
    let snapshot = path(".built.snapshot").expect("the snapshot is there");
    host.disk
        .damage(&snapshot, bytes.len() / 2, 0x80)
        .expect("the byte is there");
    run_simulated_process(async {
        let mut store = host.open().expect("the log has everything");
        assert!(
            store
                .machine
                .get_current_snapshot()
                .await
                .expect("no error")
                .is_none()
        );
    });
    assert!(
        path(".damaged").is_some(),
        "it is kept for who wants to look at it"
    );
}

#[test]
fn gap_between_state_and_log_is_rejected() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=20 {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        build_snapshot(&mut store).await;
        assert!(store.control.checkpoint().await);
        store
            .log
            .purge(log_id(1, 10))
            .await
            .expect("the log is sound");
        store.close().await;
    });
    let without = |applied: bool, snapshot: bool| {
        let mut host = SimHost {
            disk: host.disk.fork(9),
            ..host.clone()
        };
        if applied {
            host.applied = raft_store::checkpoint::MemoryBackend::new(9);
        }
        if snapshot {
            let files = host.disk.files().into_iter().map(|(path, _)| path);
            let snapshot = files
                .into_iter()
                .find(|path| path.to_string_lossy().ends_with(".snapshot"));
            raft_store::env::Fs::remove(&host.disk, &snapshot.expect("it is there"))
                .expect("it can be removed");
        }
        run_simulated_process(async { host.open().map(|store| store.applied.last()) })
    };
    assert_eq!(
        without(false, false).expect("both are there"),
        Some(log_id(1, 20))
    );
    assert_eq!(
        without(true, false).expect("the snapshot is there"),
        Some(log_id(1, 20))
    );
    assert_eq!(
        without(false, true).expect("the checkpoint is there"),
        Some(log_id(1, 20))
    );
    let error = without(true, true).expect_err("neither is there");
    assert!(matches!(error, OpenError::NoState { .. }), "{error:?}");
    assert!(
        error.to_string().contains("ipamctl cluster replace 1"),
        "{error}"
    );
}

#[test]
fn state_ahead_of_the_log_is_rejected() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=5 {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        store.close().await;
    });
    let earlier = host.disk.fork(3);
    run_simulated_process(async {
        let mut store = host.open().expect("the directory opens again");
        for index in 6..=9 {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        assert!(store.control.checkpoint().await);
        store.close().await;
    });
    // An old copy of the log was restored.
    let host = SimHost {
        disk: earlier,
        ..host
    };
    run_simulated_process(async {
        let error = host
            .open()
            .expect_err("the state has entries that the log has lost");
        assert!(matches!(error, OpenError::AheadOfLog { .. }), "{error:?}");
    });
}

#[test]
fn snapshot_is_due_by_log_size_and_purge_keeps_recent_entries() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        let mut index = 0;
        while !store.control.snapshot_due() {
            index += 1;
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
            assert!(index < 1_000, "4 KiB of log are reached");
        }
        assert_eq!(
            store.control.purge_due(),
            None,
            "nothing is durable elsewhere"
        );
        build_snapshot(&mut store).await;
        assert!(!store.control.snapshot_due());
        assert_eq!(store.control.purge_due(), None, "the checkpoint is missing");
        for further in index + 1..=index + 40 {
            append_and_apply(&mut store, [sample_entry(1, further)]).await;
        }
        build_snapshot(&mut store).await;
        assert!(store.control.checkpoint().await);
        let purge = store
            .control
            .purge_due()
            .expect("much is durable elsewhere");
        assert!(
            purge.index > 0 && purge.index < index + 30,
            "some of the log stays: {purge}"
        );
    });
}

#[test]
fn older_checkpoint_is_loaded_if_the_newer_snapshot_is_no_state() {
    let host = SimHost::new(1);
    let checkpointed = run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
        assert!(store.control.checkpoint().await);
        let checkpointed = state_digest(&store);
        append_and_apply(&mut store, (4..=5).map(|index| sample_entry(1, index))).await;
        build_snapshot(&mut store).await;
        checkpointed
    });
    host.disk.kill();
    let mut files = host.disk.files().into_iter().map(|(path, _)| path);
    let snapshot = files.find(|path| path.to_string_lossy().ends_with(".built.snapshot"));
    let snapshot = snapshot.expect("the snapshot is there");
    // Change a tenant's name, and correct the checksum, so that only loading the state finds the damage.
    let sound = host.read_file(&snapshot);
    let mut forged = sound.clone();
    let end = forged.len() - 4;
    let name_at = sound
        .windows(3)
        .position(|bytes| bytes == b"1-5")
        .expect("a tenant's name");
    forged[name_at] = b'7';
    let checksum = crc32c::crc32c(&forged[..end]);
    forged[end..].copy_from_slice(&checksum.to_le_bytes());
    for (offset, (sound, forged)) in sound.iter().zip(&forged).enumerate() {
        host.disk
            .damage(&snapshot, offset, sound ^ forged)
            .expect("the byte is there");
    }
    run_simulated_process(async {
        let store = host.open().expect("the checkpoint is sound");
        assert_eq!(store.applied.last(), Some(log_id(1, 3)));
        assert_eq!(state_digest(&store), checkpointed);
    });
}
