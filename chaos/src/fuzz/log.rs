//! Fuzz target for recovery of the write-ahead log: opens a store whose segment file consists of the input bytes.

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use raft_store::Store;
use raft_store::types::{CommittedLeaderId, LogEntry, LogId};

use super::seal;
use super::store::{SimulatedHost, run_simulated_process};

/// If the first byte is even, the rest is used as the segment unchanged. If it is odd, the checksums are fixed first.
///
/// The log may be rejected. If it opens, it must be readable and writable, and unchanged after reopening.
pub(super) fn fuzz_log_recovery(input: &[u8]) -> bool {
    let Some((mode, bytes)) = input.split_first() else {
        return false;
    };
    let machine = SimulatedHost::with_an_empty_store();
    let (path, valid) = machine.read_log_segment();
    let mut bytes = bytes.to_vec();
    if mode % 2 == 1 {
        // Pad it to the size of the preallocated file.
        bytes.resize(valid.len().max(bytes.len()), 0);
        seal::fix_segment_checksums(&mut bytes, 1, &valid);
    }
    machine.overwrite_file(&path, &bytes);
    let Some(entries) = run_simulated_process(open_and_append(&machine)) else {
        return false;
    };
    let again = run_simulated_process(async {
        let mut store = machine.open().expect("it was opened before");
        let again = read_log_entries(&mut store).await;
        store.close().await;
        again
    });
    assert_eq!(again, entries, "the log changed on reopening");
    entries.len() > 1
}

/// Opens the log, appends one entry, and returns all entries.
async fn open_and_append(machine: &SimulatedHost) -> Option<Vec<LogEntry>> {
    let mut store = machine.open().ok()?;
    let mut entries = read_log_entries(&mut store).await;
    let state = store.log.get_log_state().await.expect("the log is valid");
    let last = state.last_log_id.or(state.last_purged_log_id);
    // A log at the maximum index or term cannot be appended to.
    if let Some(next) = next_term_log_id(last) {
        let entry = LogEntry {
            log_id: next,
            payload: EntryPayload::Blank,
        };
        store
            .log
            .blocking_append([entry.clone()])
            .await
            .expect("the append succeeds");
        entries.push(entry);
    }
    store.close().await;
    Some(entries)
}

fn next_term_log_id(last: Option<LogId>) -> Option<LogId> {
    let (term, index) = last.map_or((0, 0), |last| (last.leader_id.term, last.index));
    let leader = CommittedLeaderId {
        term: term.checked_add(1)?,
        node_id: 1,
    };
    Some(LogId::new(leader, index.checked_add(1)?))
}

async fn read_log_entries(store: &mut Store) -> Vec<LogEntry> {
    store
        .log
        .reader()
        .try_get_log_entries(..)
        .await
        .expect("an open log is readable")
}
