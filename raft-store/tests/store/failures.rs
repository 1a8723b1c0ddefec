//! Tests of failing, full and hanging disks: the store reports the cause once and acknowledges nothing afterwards.

use std::assert_matches;
use std::time::Duration;

use openraft::RaftSnapshotBuilder;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use raft_store::StoreFailure;
use raft_store::env::sim::Latency;
use tokio::time::timeout;

use crate::world::{
    SimHost, advance_time, append_and_apply, append_entries, log_id, read_all_entries,
    run_simulated_process, sample_entry, terms_and_indexes,
};

#[test]
fn failed_sync_stops_the_log_and_is_never_retried() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        advance_time(Duration::from_secs(1)).await;
        host.disk.fail_syncs(1);
        store
            .log
            .blocking_append([sample_entry(1, 2)])
            .await
            .expect_err("its sync failed");
        assert_matches!(store.control.failure(), Some(StoreFailure::Log { .. }));
        let syncs = host.disk.syncs();
        store
            .log
            .blocking_append([sample_entry(1, 3)])
            .await
            .expect_err("the log has ended");
        store
            .log
            .save_vote(&raft_store::types::Vote::new(9, 1))
            .await
            .expect_err("the log has ended");
        assert_eq!(host.disk.syncs(), syncs, "no further sync");
    });
    host.crash();
    run_simulated_process(async {
        let mut store = host.open().expect("what was synced is there");
        let found = terms_and_indexes(&read_all_entries(&mut store).await);
        assert!(
            found == [(1, 1)],
            "the entry whose sync failed was lost by the kernel: {found:?}"
        );
    });
}

#[test]
fn failed_write_or_full_disk_stops_the_log() {
    let faults: [fn(&SimHost); 2] = [
        |host| host.disk.fail_writes(1),
        |host| {
            let used: u64 = host.disk.files().iter().map(|(_, size)| size).sum();
            host.disk.set_capacity(Some(used));
        },
    ];
    for (number, fault) in faults.iter().enumerate() {
        let host = SimHost::new(2);
        run_simulated_process(async {
            let mut store = host.open().expect("a new directory opens");
            append_entries(&mut store, [sample_entry(1, 1)]).await;
            advance_time(Duration::from_secs(1)).await;
            fault(&host);
            assert!(!host.disk.take_injected_error(), "nothing was written yet");
            let mut acknowledged = 1;
            while store
                .log
                .blocking_append([sample_entry(1, acknowledged + 1)])
                .await
                .is_ok()
            {
                acknowledged += 1;
                assert!(acknowledged < 100, "the disk is full at some time");
            }
            assert!(host.disk.take_injected_error(), "fault {number}");
            assert!(
                matches!(store.control.failure(), Some(StoreFailure::Log { .. })),
                "fault {number}"
            );
        });
    }
}

/// Checkpoints need the disk space, and segments can be deleted only after one.
#[test]
fn segment_preallocation_does_not_fill_the_disk() {
    let host = SimHost::new(8);
    let used = || -> u64 { host.disk.files().iter().map(|(_, size)| size).sum() };
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        advance_time(Duration::from_secs(1)).await;
        let (half, mut index) = (4 << 10, 1);
        host.disk.set_capacity(Some(used() + half));
        while store.control.problem().is_none() {
            index += 1;
            append_entries(&mut store, [sample_entry(1, index)]).await;
            advance_time(Duration::from_secs(1)).await;
            assert!(index < 200, "the next segment is wanted at some time");
        }
        let warnings: Vec<_> = store.control.warnings().collect();
        let has_warning = |text| warnings.iter().any(|warning| warning.contains(text));
        assert!(
            has_warning("this node stops when the current one"),
            "{warnings:?}"
        );
        let before = used();
        advance_time(Duration::from_mins(1)).await;
        assert_eq!(used(), before, "nothing is taken ahead");
        while store
            .log
            .blocking_append([sample_entry(1, index + 1)])
            .await
            .is_ok()
        {
            index += 1;
            assert!(index < 200, "the segment is full at some time");
        }
        assert_eq!(used(), before, "nor by the attempt that ended the log");
    });
}

#[test]
fn sync_that_hangs_for_ten_seconds_is_fatal() {
    let host = SimHost::new(3);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        advance_time(Duration::from_secs(1)).await;
        let hour = Duration::from_hours(1);
        host.disk.set_latency(Latency {
            write: (Duration::ZERO, Duration::ZERO),
            sync: (hour, hour),
        });
        let mut watch = store.control.failure_watch();
        let append = store.log.blocking_append([sample_entry(1, 2)]);
        let failed = async {
            watch
                .wait_for(Option::is_some)
                .await
                .expect("the store is there")
                .clone()
        };
        tokio::select! {
            _ = append => panic!("the sync does not come back"),
            failure = failed => assert!(matches!(failure, Some(StoreFailure::SyncHangs { .. })), "{failure:?}"),
        }
    });
}

#[test]
fn write_that_hangs_for_ten_seconds_is_fatal() {
    let host = SimHost::new(3);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        advance_time(Duration::from_secs(1)).await;
        let hour = Duration::from_hours(1);
        host.disk.set_latency(Latency {
            write: (hour, hour),
            sync: (Duration::ZERO, Duration::ZERO),
        });
        // The write hangs; the timeout covers writes too.
        let appending = store.log.blocking_append([sample_entry(1, 2)]);
        assert!(timeout(Duration::from_secs(12), appending).await.is_err());
        let failure = store.control.failure();
        assert!(
            matches!(failure, Some(StoreFailure::SyncHangs { .. })),
            "{failure:?}"
        );
    });
}

#[test]
fn sync_that_takes_nine_seconds_is_not_fatal() {
    let host = SimHost::new(4);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        let slow = Duration::from_secs(9);
        host.disk.set_latency(Latency {
            write: (Duration::ZERO, Duration::ZERO),
            sync: (slow, slow),
        });
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        assert!(store.control.failure().is_none());
    });
}

#[test]
fn undecodable_entry_stops_the_node_instead_of_being_skipped() {
    let host = SimHost::new(5);
    run_simulated_process(async {
        let store = host.open().expect("a new directory opens");
        let mut unknown = sample_entry(1, 1);
        let payload = raft_store::types::Payload::from_bytes(vec![1, 99, 0].into());
        unknown.payload = openraft::EntryPayload::Normal(payload);
        let result = store.machine.apply_entries([unknown]).await;
        result.expect_err("version 99 is not known");
        assert_matches!(
            store.control.failure(),
            Some(StoreFailure::Apply { index: 1, .. })
        );
        assert_eq!(store.applied.last(), None);
    });
}

#[test]
fn failed_snapshot_build_is_retried_without_stopping_the_store() {
    let host = SimHost::new(6);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=5).map(|index| sample_entry(1, index))).await;
        advance_time(Duration::from_secs(1)).await;
        let used: u64 = host.disk.files().iter().map(|(_, size)| size).sum();
        host.disk.set_capacity(Some(used));
        let mut builder = store.machine.get_snapshot_builder().await;
        let building = tokio::spawn(async move { builder.build_snapshot().await });
        advance_time(Duration::from_mins(10)).await;
        assert!(!building.is_finished(), "the disk is full");
        assert!(store.control.failure().is_none());
        let is_disk_full = |store: &raft_store::Store| {
            let mut warnings = store.control.warnings();
            warnings.any(|warning| warning.contains("no disk space for a snapshot"))
        };
        assert!(is_disk_full(&store), "somebody can do something about it");
        let now: u64 = host.disk.files().iter().map(|(_, size)| size).sum();
        assert_eq!(now, used, "the attempts leave the free space unused");
        append_and_apply(&mut store, [sample_entry(1, 6)]).await;
        host.disk.set_capacity(None);
        let built = building
            .await
            .expect("no panic")
            .expect("the disk has space");
        assert_eq!(
            built.meta.last_log_id,
            Some(log_id(1, 6)),
            "of the state by then"
        );
        assert!(!is_disk_full(&store));
    });
}

#[test]
fn failing_snapshot_build_does_not_block_shutdown() {
    let host = SimHost::new(7);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, [sample_entry(1, 1)]).await;
        host.disk.set_capacity(Some(0));
        let mut builder = store.machine.get_snapshot_builder().await;
        let building = tokio::spawn(async move { builder.build_snapshot().await });
        advance_time(Duration::from_secs(30)).await;
        store.close().await;
        building
            .await
            .expect("no panic")
            .expect_err("the store has stopped");
    });
}
