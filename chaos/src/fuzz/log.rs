//! Fuzz target for recovery of the write-ahead log: opens a store whose segment file consists of the input bytes.

use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use openraft::{CommittedLeaderId, EntryPayload};
use raft_store::Store;
use raft_store::types::{LogEntry, LogId};

use super::seal;
use super::store::{Machine, process};

/// If the first byte is even, the rest is used as the segment unchanged. If it is odd, the checksums are fixed first.
///
/// The log may be rejected. If it opens, it must be readable and writable, and unchanged after reopening.
pub(super) fn read(input: &[u8]) -> bool {
    let Some((mode, bytes)) = input.split_first() else {
        return false;
    };
    let machine = Machine::with_an_empty_store();
    let (path, sound) = machine.segment();
    let mut bytes = bytes.to_vec();
    if mode % 2 == 1 {
        // As long as its file was made.
        bytes.resize(sound.len().max(bytes.len()), 0);
        seal::segment(&mut bytes, 1, &sound);
    }
    machine.replace(&path, &bytes);
    let Some(entries) = process(open_and_go_on(&machine)) else {
        return false;
    };
    let again = process(async {
        let mut store = machine.open().expect("it was opened before");
        let again = entries_of(&mut store).await;
        store.close().await;
        again
    });
    assert_eq!(again, entries, "the log is not what it was");
    entries.len() > 1
}

/// What is in the log after one more entry.
async fn open_and_go_on(machine: &Machine) -> Option<Vec<LogEntry>> {
    let mut store = machine.open().ok()?;
    let mut entries = entries_of(&mut store).await;
    let state = store.log.get_log_state().await.expect("the log is sound");
    let last = state.last_log_id.or(state.last_purged_log_id);
    // A log that is at its end, or whose terms are, cannot go on.
    if let Some(next) = after(last) {
        let entry = LogEntry {
            log_id: next,
            payload: EntryPayload::Blank,
        };
        store
            .log
            .blocking_append([entry.clone()])
            .await
            .expect("the log goes on");
        entries.push(entry);
    }
    store.close().await;
    Some(entries)
}

fn after(last: Option<LogId>) -> Option<LogId> {
    let (term, index) = last.map_or((0, 0), |last| (last.leader_id.term, last.index));
    let leader = CommittedLeaderId::new(term.checked_add(1)?, 1);
    Some(LogId::new(leader, index.checked_add(1)?))
}

async fn entries_of(store: &mut Store) -> Vec<LogEntry> {
    store
        .log
        .try_get_log_entries(..)
        .await
        .expect("what has opened can be read")
}
