//! Tests of recovering the write-ahead log at startup after failed syncs, damaged votes and incomplete segments.

use std::time::Duration;

use openraft::RaftLogReader;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use raft_store::env::Fs;
use raft_store::types::Vote;
use raft_store::{OpenError, WalError};

use crate::world::{
    SimHost, advance_time, append_and_apply, append_entries, log_id, read_all_entries,
    run_simulated_process, sample_entry, save_vote, terms_and_indexes,
};

#[test]
fn entries_recovered_after_a_failed_sync_are_made_durable() {
    for seed in 0..40 {
        let host = SimHost::new(seed);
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
        });
        // The host keeps running: the entry is readable, but the kernel will never write it.
        host.disk.kill();
        run_simulated_process(async {
            let mut store = host.open().expect("the log is sound");
            assert_eq!(
                terms_and_indexes(&read_all_entries(&mut store).await),
                [(1, 1), (1, 2)]
            );
            append_entries(&mut store, [sample_entry(1, 3)]).await;
        });
        host.crash();
        run_simulated_process(async {
            let mut store = host
                .open()
                .unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
            let found = terms_and_indexes(&read_all_entries(&mut store).await);
            assert_eq!(found, [(1, 1), (1, 2), (1, 3)], "seed {seed}");
        });
    }
}

#[test]
fn vote_recovered_after_a_failed_sync_is_made_durable() {
    for seed in 0..40 {
        let host = SimHost::new(seed);
        run_simulated_process(async {
            let mut store = host.open().expect("a new directory opens");
            save_vote(&mut store, 1).await;
            advance_time(Duration::from_secs(1)).await;
            host.disk.fail_syncs(1);
            store
                .log
                .save_vote(&Vote::new(2, 1))
                .await
                .expect_err("its sync failed");
        });
        host.disk.kill();
        let read = || {
            run_simulated_process(async {
                let store = host
                    .open()
                    .unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
                store
                    .log
                    .reader()
                    .read_vote()
                    .await
                    .expect("it is in memory")
            })
        };
        let before = read();
        host.crash();
        assert_eq!(read(), before, "seed {seed}");
    }
}

#[test]
fn saved_vote_marks_the_log_before_it_as_synced() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        save_vote(&mut store, 2).await;
    });
    host.disk.kill();
    // Its group is the last one: nothing in the log itself says that it was synced.
    let segment = &host.segments()[0];
    host.disk
        .damage(segment, 512 * 3 + 80, 0x01)
        .expect("the byte is there");
    run_simulated_process(async {
        let error = host.open().expect_err("a synced group was cut");
        let OpenError::Log { source, .. } = &error else {
            panic!("{error:?}")
        };
        assert!(matches!(source, WalError::Damaged { .. }), "{source:?}");
    });
}

#[test]
fn corrupt_copy_of_the_vote_is_repaired_at_startup() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        save_vote(&mut store, 1).await;
        save_vote(&mut store, 2).await;
    });
    host.disk.kill();
    let file = std::path::Path::new("/node/data/wal/vote");
    for offset in [20, 4_096 + 20] {
        host.disk
            .damage(file, offset, 0x01)
            .expect("the byte is there");
        let vote = run_simulated_process(async {
            let store = host.open().expect("one copy is sound");
            store
                .log
                .reader()
                .read_vote()
                .await
                .expect("it is in memory")
        });
        assert_eq!(vote, Some(Vote::new(2, 1)));
        host.disk.kill();
    }
}

#[test]
fn first_vote_is_saved_on_a_full_disk() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        advance_time(Duration::from_secs(1)).await;
        host.disk.set_capacity(Some(0));
        for term in 1..=3 {
            save_vote(&mut store, term).await;
        }
    });
}

/// Writes entries 1 to 60 in several segments, and checks that a purge up to 50 is retried until removals succeed.
fn purge_with_failing_removals(host: &SimHost) -> usize {
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=50 {
            append_and_apply(&mut store, [sample_entry(1, index)]).await;
        }
        assert!(store.control.checkpoint().await);
        for index in 51..=60 {
            append_entries(&mut store, [sample_entry(1, index)]).await;
        }
        advance_time(Duration::from_secs(1)).await;
        let before = host.segments().len();
        host.disk.fail_removals(u32::MAX);
        store
            .log
            .purge(log_id(1, 50))
            .await
            .expect("the log is sound");
        advance_time(Duration::from_millis(200)).await;
        let after = host.segments();
        assert!(
            after.len() >= before,
            "no gap is left by the one that stays"
        );
        host.disk.fail_removals(0);
        advance_time(Duration::from_secs(3)).await;
        assert!(
            host.segments().len() < before - 2,
            "it is tried again, and the others after it"
        );
        before
    })
}

#[test]
fn undeletable_segment_blocks_deletion_of_later_ones() {
    purge_with_failing_removals(&SimHost::new(1));
}

#[test]
fn segments_before_a_gap_are_ignored_if_the_rest_is_complete() {
    let host = SimHost::new(1);
    let first = std::path::Path::new("/node/data/wal/0000000000000001.wal");
    run_simulated_process(async { drop(host.open().expect("a new directory opens")) });
    let bytes = host.read_file(first);
    host.disk.kill();
    purge_with_failing_removals(&host);
    host.disk.kill();
    let file = host.disk.create(first).expect("it was deleted");
    file.write_at(0, &bytes).expect("it can be written");
    run_simulated_process(async {
        let mut store = host.open().expect("what follows the gap is complete");
        let found = terms_and_indexes(&read_all_entries(&mut store).await);
        assert_eq!(found.first(), Some(&(1, 51)));
        assert_eq!(found.len(), 10);
    });
    assert!(!host.disk.exists(first).expect("no error"), "it is gone");
}

#[test]
fn only_the_last_segment_may_lack_a_header() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        advance_time(Duration::from_secs(1)).await;
    });
    host.disk.kill();
    let segments = host.segments();
    assert_eq!(segments.len(), 2, "one was made ahead");
    let third = segments[0].with_file_name("0000000000000003.wal");
    let file = host.disk.create(&third).expect("it is not there");
    file.allocate(8 << 10).expect("the disk has space");
    run_simulated_process(async {
        let error = host
            .open()
            .expect_err("the second was synced when the third was made");
        assert!(
            matches!(
                error,
                OpenError::Log {
                    source: WalError::Damaged { .. },
                    ..
                }
            ),
            "{error:?}"
        );
    });
    assert_eq!(host.segments().len(), 3, "nothing was changed");
}

#[test]
fn non_consecutive_entry_is_rejected() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_and_apply(&mut store, (1..=5).map(|index| sample_entry(1, index))).await;
        for index in [5, 7] {
            store
                .log
                .blocking_append([sample_entry(1, index)])
                .await
                .expect_err("6 is next");
        }
        assert!(store.control.checkpoint().await);
        store
            .log
            .purge(log_id(1, 3))
            .await
            .expect("the log is sound");
        let read = store.log.reader().limited_get_log_entries(3, 6).await;
        assert_eq!(
            terms_and_indexes(&read.expect("no error")),
            [],
            "3 is purged"
        );
        let read = store.log.reader().limited_get_log_entries(4, 6).await;
        assert_eq!(
            terms_and_indexes(&read.expect("no error")),
            [(1, 4), (1, 5)]
        );
    });
}

#[test]
fn failed_segment_preallocation_is_reported_and_retried() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        advance_time(Duration::from_secs(1)).await;
        assert_eq!(store.control.problem(), None);
        let used = host.disk.files().iter().map(|(_, size)| size).sum();
        host.disk.set_capacity(Some(used));
        let mut index = 0;
        while store.control.problem().is_none() {
            index += 1;
            append_entries(&mut store, [sample_entry(1, index)]).await;
            advance_time(Duration::from_millis(10)).await;
            assert!(index < 100, "the second segment is begun");
        }
        assert!(store.control.failure().is_none(), "there is time to act");
        host.disk.set_capacity(None);
        advance_time(Duration::from_secs(2)).await;
        assert_eq!(store.control.problem(), None);
    });
}
