//! Tests of the write-ahead log in normal operation: append, truncate, purge and read, and the number of syncs needed.

use std::time::Duration;

use openraft::RaftLogReader;
use openraft::storage::{IOFlushed, RaftLogStorage, RaftLogStorageExt};
use raft_store::codec::EntryRecord;
use raft_store::env::sim::Latency;
use raft_store::types::Vote;

use crate::world::{
    SimHost, advance_time, append_and_apply, append_entries, log_id, read_all_entries,
    run_simulated_process, sample_entry, save_vote, terms_and_indexes, truncate_from,
};

#[test]
fn written_entries_survive_a_restart() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        save_vote(&mut store, 2).await;
        append_and_apply(&mut store, (1..=5).map(|index| sample_entry(2, index))).await;
        assert!(store.control.checkpoint().await);
        append_entries(&mut store, (6..=9).map(|index| sample_entry(2, index))).await;
        truncate_from(&mut store, log_id(2, 7))
            .await
            .expect("the log is sound");
        append_entries(&mut store, [sample_entry(4, 7)]).await;
        store
            .log
            .purge(log_id(2, 2))
            .await
            .expect("the log is sound");
        save_vote(&mut store, 4).await;
        store.close().await;
    });
    run_simulated_process(async {
        let mut store = host.open().expect("the directory opens again");
        let state = store.log.get_log_state().await.expect("the log is sound");
        assert_eq!(state.last_purged_log_id, Some(log_id(2, 2)));
        assert_eq!(state.last_log_id, Some(log_id(4, 7)));
        let entries = read_all_entries(&mut store).await;
        assert_eq!(
            terms_and_indexes(&entries),
            [(2, 3), (2, 4), (2, 5), (2, 6), (4, 7)]
        );
        assert_eq!(
            EntryRecord::from(entries[4].clone()),
            EntryRecord::from(sample_entry(4, 7))
        );
        assert_eq!(
            store
                .log
                .reader()
                .read_vote()
                .await
                .expect("it is in memory"),
            Some(Vote::new(4, 1))
        );
        assert_eq!(
            store.log.read_committed().await.expect("it is in memory"),
            Some(log_id(2, 5))
        );
    });
}

#[test]
fn evicted_entries_are_read_from_disk() {
    let host = SimHost::new(2);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=100 {
            append_entries(&mut store, [sample_entry(1, index)]).await;
        }
        let read = read_all_entries(&mut store).await;
        assert_eq!(read.len(), 100);
        for (read, index) in read.iter().zip(1..) {
            assert_eq!(
                EntryRecord::from(read.clone()),
                EntryRecord::from(sample_entry(1, index))
            );
        }
    });
}

#[test]
fn replication_reads_at_most_a_mebibyte_but_at_least_one_entry() {
    let host = SimHost::new(3);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        let large = |index: u64, size: usize| {
            let mut one = sample_entry(1, index);
            let bytes = vec![7; size].into();
            one.payload =
                openraft::EntryPayload::Normal(raft_store::types::Payload::from_bytes(bytes));
            one
        };
        append_entries(&mut store, (1..=5).map(|index| large(index, 300 << 10))).await;
        append_entries(&mut store, [large(6, 1_500 << 10)]).await;
        let cases = [
            (1, 7, vec![1, 2, 3]),
            (4, 7, vec![4, 5]),
            (6, 7, vec![6]),
            (2, 3, vec![2]),
            (3, 3, vec![]),
        ];
        for (start, end, expected) in cases {
            let read = store
                .log
                .reader()
                .limited_get_log_entries(start, end)
                .await
                .expect("the log can be read");
            let read: Vec<_> = read.iter().map(|entry| entry.log_id.index).collect();
            assert_eq!(read, expected, "from {start} to {end}");
        }
    });
}

#[test]
fn concurrent_appends_share_one_sync() {
    let host = SimHost::new(4);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        // Wait until the log is idle and the next segment is ready, so that nothing else is synced.
        advance_time(Duration::from_secs(1)).await;
        let before = host.disk.syncs();
        let appended = async {
            for index in 2..=40 {
                store
                    .log
                    .blocking_append([sample_entry(1, index)])
                    .await
                    .expect("the log is sound");
            }
        };
        appended.await;
        let one_by_one = host.disk.syncs() - before;
        advance_time(Duration::from_secs(1)).await;
        let before = host.disk.syncs();
        append_entries(&mut store, (41..=80).map(|index| sample_entry(1, index))).await;
        let together = host.disk.syncs() - before;
        assert!(
            one_by_one >= 39,
            "each append that is awaited is synced: {one_by_one}"
        );
        assert!(
            together <= 4,
            "forty entries at once are synced together: {together}"
        );
    });
}

/// The end of the data in the first segment.
fn first_segment_data_end(host: &SimHost) -> Option<usize> {
    let bytes = host.read_file(&host.segments()[0]);
    bytes.iter().rposition(|byte| *byte != 0)
}

#[test]
fn idle_log_writes_its_sync_marker_only_once() {
    let host = SimHost::new(5);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(1, 1)]).await;
        let size = || first_segment_data_end(&host);
        let busy = size();
        advance_time(Duration::from_secs(1)).await;
        let rest = size();
        assert!(rest > busy, "an empty group follows");
        let syncs = host.disk.syncs();
        advance_time(Duration::from_mins(1)).await;
        assert_eq!(
            (size(), host.disk.syncs()),
            (rest, syncs),
            "a minute of quiet writes nothing"
        );
    });
}

#[test]
fn commit_index_is_written_only_with_the_next_write() {
    let host = SimHost::new(8);
    let committed = |index| Some(log_id(2, index));
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, [sample_entry(2, 1)]).await;
        advance_time(Duration::from_millis(1)).await;
        let size = first_segment_data_end(&host);
        let saved = store.log.save_committed(committed(1)).await;
        saved.expect("the log is sound");
        advance_time(Duration::from_millis(20)).await;
        assert_eq!(first_segment_data_end(&host), size, "nobody waits for it");
        append_entries(&mut store, [sample_entry(2, 2)]).await;
        drop(store);
    });
    host.disk.kill();
    run_simulated_process(async {
        let mut store = host.open().expect("the log is sound");
        let read = store.log.read_committed().await;
        assert_eq!(read.expect("it is in memory"), committed(1));
    });
}

#[test]
fn purge_deletes_segments_but_keeps_their_metadata() {
    let host = SimHost::new(6);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        save_vote(&mut store, 5).await;
        for index in 1..=80 {
            append_entries(&mut store, [sample_entry(5, index)]).await;
        }
        let before = host.segments().len();
        store
            .log
            .save_committed(Some(log_id(5, 80)))
            .await
            .expect("the log is sound");
        // The state must cover the purge, or the next start would fail.
        let entries = read_all_entries(&mut store).await;
        store
            .machine
            .apply_entries(entries)
            .await
            .expect("they can be applied");
        assert!(store.control.checkpoint().await);
        store
            .log
            .purge(log_id(5, 70))
            .await
            .expect("the log is sound");
        advance_time(Duration::from_secs(1)).await;
        let after = host.segments().len();
        assert!(
            after + 4 <= before,
            "{before} segments before, {after} after"
        );
        store.close().await;
    });
    run_simulated_process(async {
        let mut store = host.open().expect("the directory opens again");
        let state = store.log.get_log_state().await.expect("the log is sound");
        assert_eq!(state.last_purged_log_id, Some(log_id(5, 70)));
        assert_eq!(
            terms_and_indexes(&read_all_entries(&mut store).await).first(),
            Some(&(5, 71))
        );
        assert_eq!(
            store
                .log
                .reader()
                .read_vote()
                .await
                .expect("it is in memory"),
            Some(Vote::new(5, 1))
        );
    });
}

#[test]
fn append_at_an_existing_index_is_an_error() {
    let host = SimHost::new(7);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        append_entries(&mut store, (1..=3).map(|index| sample_entry(1, index))).await;
        let error = store.log.blocking_append([sample_entry(2, 3)]).await;
        assert!(error.is_err(), "entry 3 is there");
        assert_eq!(
            terms_and_indexes(&read_all_entries(&mut store).await),
            [(1, 1), (1, 2), (1, 3)]
        );
    });
}

#[test]
fn entry_is_readable_at_once_but_applied_only_after_its_sync() {
    let host = SimHost::new(9);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        // The synced entries that it replaces have higher ids, which must not count for it.
        append_entries(&mut store, (1..=3).map(|index| sample_entry(5, index))).await;
        let sync = Duration::from_secs(2);
        host.disk.set_latency(Latency {
            write: (Duration::ZERO, Duration::ZERO),
            sync: (sync, sync),
        });
        let truncated = truncate_from(&mut store, log_id(5, 1)).await;
        truncated.expect("the log is sound");
        let appended = store.log.append([sample_entry(4, 1)], IOFlushed::noop());
        appended.await.expect("the log is sound");
        let entries = read_all_entries(&mut store).await;
        assert_eq!(terms_and_indexes(&entries), [(4, 1)]);

        let (applied, ()) = tokio::join!(store.machine.apply_entries(entries), async {
            advance_time(sync / 2).await;
            assert_eq!(store.applied.last(), None);
        });
        applied.expect("it can be applied");
        assert_eq!(store.applied.last(), Some(log_id(4, 1)));
    });
}
