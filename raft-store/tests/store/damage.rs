//! Tests of a corrupt write-ahead log: each damaged byte must have the right outcome, such as truncation or an error at
//! startup.

use std::path::Path;
use std::time::Duration;

use openraft::RaftLogReader;
use raft_store::env::Fs;
use raft_store::types::Vote;
use raft_store::{OpenError, WalError};

use crate::world::{
    SimHost, advance_time, append_entries, log_id, read_all_entries, run_simulated_process,
    sample_entry, save_vote, terms_and_indexes, truncate_from,
};

const DISK_BLOCK_BYTES: usize = 512;

#[derive(Debug, PartialEq)]
enum RecoveryOutcome {
    /// Opened, with the entries up to and including this index, and this vote.
    Entries(u64, Option<Vote>),
    /// Refused as damaged.
    Refused,
}

/// A vote in term 3, then a group for each of the entries 1 to 6.
async fn write_sample_log(host: &SimHost) -> raft_store::Store {
    let mut store = host.open().expect("a new directory opens");
    save_vote(&mut store, 3).await;
    for index in 1..=6 {
        append_entries(&mut store, [sample_entry(3, index)]).await;
    }
    store
}

fn try_recovery(host: &SimHost) -> RecoveryOutcome {
    run_simulated_process(async {
        match host.open() {
            Ok(mut store) => {
                let entries = terms_and_indexes(&read_all_entries(&mut store).await);
                let expected: Vec<_> = (1..=entries.len() as u64).map(|index| (3, index)).collect();
                assert_eq!(
                    entries, expected,
                    "the log has a correct prefix of what was written"
                );
                let vote = store
                    .log
                    .reader()
                    .read_vote()
                    .await
                    .expect("the vote is in memory");
                RecoveryOutcome::Entries(entries.len() as u64, vote)
            }
            Err(OpenError::Log {
                source: WalError::Damaged { .. },
                ..
            }) => RecoveryOutcome::Refused,
            Err(other) => panic!("neither opened nor refused as damaged: {other:?}"),
        }
    })
}

/// Where the groups of the only segment begin, and where the last one ends.
fn wal_group_offsets(host: &SimHost) -> (Vec<usize>, usize) {
    let bytes = host.read_file(&host.segments()[0]);
    let starts = (0..bytes.len())
        .step_by(DISK_BLOCK_BYTES)
        .filter(|at| bytes[*at..].starts_with(b"IPAMgrp"));
    let starts: Vec<_> = starts.collect();
    (
        starts.clone(),
        starts.last().expect("there are groups") + DISK_BLOCK_BYTES,
    )
}

fn all_entries_recovered_outcome() -> RecoveryOutcome {
    RecoveryOutcome::Entries(6, Some(Vote::new(3, 1)))
}

#[test]
fn corruption_in_the_synced_part_of_the_log_is_rejected() {
    let host = SimHost::new(1);
    run_simulated_process(async {
        let _store = write_sample_log(&host).await;
        advance_time(Duration::from_secs(1)).await;
    });
    host.disk.kill();
    let (starts, end) = wal_group_offsets(&host);
    // The head, the vote, six entries, and the empty group of an idle log.
    assert_eq!(starts.len(), 9);
    let rest = starts[8];
    for offset in 0..end + DISK_BLOCK_BYTES {
        let damaged = host.fork();
        damaged
            .disk
            .damage(&host.segments()[0], offset, 0x20)
            .expect("the byte is there");
        let expected = if offset < rest {
            RecoveryOutcome::Refused
        } else {
            all_entries_recovered_outcome()
        };
        assert_eq!(
            try_recovery(&damaged),
            expected,
            "byte {offset}; the empty group is at {rest}"
        );
    }
}

#[test]
fn corruption_in_the_last_unsynced_write_truncates_the_log() {
    let host = SimHost::new(2);
    run_simulated_process(async {
        // Dropped at once, before the log becomes idle.
        drop(write_sample_log(&host).await);
    });
    host.disk.kill();
    let (starts, end) = wal_group_offsets(&host);
    assert_eq!(starts.len(), 8, "the log has not come to rest");
    let last = starts[7];
    for offset in 0..end + DISK_BLOCK_BYTES {
        let damaged = host.fork();
        damaged
            .disk
            .damage(&host.segments()[0], offset, 0x01)
            .expect("the byte is there");
        let expected = match offset {
            _ if offset < last => RecoveryOutcome::Refused,
            _ if offset < end => RecoveryOutcome::Entries(5, Some(Vote::new(3, 1))),
            _ => all_entries_recovered_outcome(),
        };
        assert_eq!(
            try_recovery(&damaged),
            expected,
            "byte {offset}; the last group is at {last}"
        );
    }
}

#[test]
fn shortened_segment_is_rejected() {
    let host = SimHost::new(3);
    run_simulated_process(async { drop(write_sample_log(&host).await) });
    host.disk.kill();
    let (_, end) = wal_group_offsets(&host);
    let whole = host.read_file(&host.segments()[0]).len();
    for size in (0..end + DISK_BLOCK_BYTES).chain([whole - 1]) {
        let cut = host.fork();
        cut.disk
            .open(&host.segments()[0])
            .and_then(|file| file.set_len(size as u64))
            .expect("it can be cut");
        assert_eq!(
            try_recovery(&cut),
            RecoveryOutcome::Refused,
            "cut to {size} bytes"
        );
    }
}

#[test]
fn lost_log_tail_leaves_a_correct_prefix() {
    let host = SimHost::new(4);
    run_simulated_process(async { drop(write_sample_log(&host).await) });
    host.disk.kill();
    let (starts, end) = wal_group_offsets(&host);
    let bytes = host.read_file(&host.segments()[0]);
    // The vote is in the second group; its second copy, in a file of its own, proves that group.
    for from in starts[2]..end {
        let torn = host.fork();
        let file = torn
            .disk
            .open(&host.segments()[0])
            .expect("the segment is there");
        file.write_at(from as u64, &vec![0; end - from])
            .expect("it can be written");
        let harmed = |start: &&usize| {
            let part = from.max(**start)..**start + DISK_BLOCK_BYTES;
            **start + DISK_BLOCK_BYTES > from && bytes[part].iter().any(|byte| *byte != 0)
        };
        let whole = starts
            .iter()
            .position(|start| harmed(&start))
            .unwrap_or(starts.len());
        let entries = whole.saturating_sub(2) as u64;
        assert_eq!(
            try_recovery(&torn),
            RecoveryOutcome::Entries(entries, Some(Vote::new(3, 1))),
            "zeros from {from}"
        );
    }
}

#[test]
fn valid_writes_after_a_torn_write_are_permanently_discarded() {
    let host = SimHost::new(5);
    let before = run_simulated_process(async {
        let mut store = write_sample_log(&host).await;
        let before = wal_group_offsets(&host).1;
        // A truncation is not synced by itself, so two groups are not marked as synced.
        for index in [6, 5] {
            let truncated = truncate_from(&mut store, log_id(3, index)).await;
            truncated.expect("the log is sound");
            advance_time(Duration::from_millis(10)).await;
        }
        before
    });
    host.disk.kill();
    let (starts, _) = wal_group_offsets(&host);
    assert_eq!(
        starts[8..],
        [before, before + DISK_BLOCK_BYTES],
        "two groups follow the entries"
    );
    host.disk
        .damage(&host.segments()[0], before + 100, 0xff)
        .expect("the byte is there");
    run_simulated_process(async {
        let mut store = host.open().expect("what is damaged was not synced");
        assert_eq!(
            terms_and_indexes(&read_all_entries(&mut store).await).last(),
            Some(&(3, 6))
        );
        append_entries(&mut store, [sample_entry(3, 7)]).await;
    });
    host.disk.kill();
    run_simulated_process(async {
        let mut store = host.open().expect("the log is sound");
        assert_eq!(
            terms_and_indexes(&read_all_entries(&mut store).await).last(),
            Some(&(3, 7))
        );
    });
}

#[test]
fn vote_survives_the_loss_of_one_copy_but_not_both() {
    let host = SimHost::new(6);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        save_vote(&mut store, 1).await;
        save_vote(&mut store, 2).await;
    });
    host.disk.kill();
    let vote_file = Path::new("/node/data/wal/vote");
    let vote_of = |host: &SimHost| {
        run_simulated_process(async {
            let store = host.open().expect("the vote is there once more");
            store
                .log
                .reader()
                .read_vote()
                .await
                .expect("the vote is in memory")
        })
    };
    let bytes = host.read_file(vote_file);
    for offset in (0..64).chain(4_096..bytes.len()) {
        let damaged = host.fork();
        damaged
            .disk
            .damage(vote_file, offset, 0x01)
            .expect("the byte is there");
        assert_eq!(
            vote_of(&damaged),
            Some(Vote::new(2, 1)),
            "the log has it; byte {offset}"
        );
    }
    host.disk
        .damage(vote_file, 0, 0x01)
        .expect("the byte is there");
    host.disk
        .damage(vote_file, 4_096, 0x01)
        .expect("the byte is there");
    run_simulated_process(async {
        let error = host
            .open()
            .expect_err("neither copy in the file can be read");
        assert!(
            matches!(
                error,
                OpenError::Log {
                    source: WalError::VoteDamaged { .. },
                    ..
                }
            ),
            "{error:?}"
        );
    });
}

#[test]
fn missing_segment_is_rejected() {
    let host = SimHost::new(7);
    run_simulated_process(async {
        let mut store = host.open().expect("a new directory opens");
        for index in 1..=60 {
            append_entries(&mut store, [sample_entry(3, index)]).await;
        }
    });
    host.disk.kill();
    let segments = host.segments();
    assert!(segments.len() >= 4, "{} segments", segments.len());
    let open = |lost: &Path| {
        let host = host.fork();
        host.disk.remove(lost).expect("the segment is there");
        run_simulated_process(async { host.open().map(|_| ()) })
    };
    let first = open(&segments[0]).expect_err("the first entries are missing");
    assert!(
        matches!(
            first,
            OpenError::Log {
                source: WalError::EntriesMissing { .. },
                ..
            }
        ),
        "{first:?}"
    );
    let second = open(&segments[1]).expect_err("a segment in the middle is missing");
    assert!(
        matches!(
            second,
            OpenError::Log {
                source: WalError::SegmentMissing { missing: 2, .. },
                ..
            }
        ),
        "{second:?}"
    );
}
