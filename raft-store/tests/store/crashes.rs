//! Randomized power loss tests, which check the recovered store against a model of the acknowledged writes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{RaftLogReader, RaftSnapshotBuilder};
use raft_store::Store;
use raft_store::codec::EntryRecord;
use raft_store::env::Fs;
use raft_store::env::sim::SimRng;
use raft_store::types::{LogEntry, LogId, Vote};

use crate::world::{
    DATA_DIR, SimHost, append_entries, create_tenants_payload, log_id, read_all_entries,
    run_simulated_process, sample_entry, scale_test_count, state_digest, terms_and_indexes,
    truncate_from,
};

/// The data that a correct store must have, and may have.
#[derive(Debug, Default)]
struct ExpectedStoreModel {
    term: u64,
    /// Entries whose append was acknowledged.
    acknowledged: BTreeMap<u64, EntryRecord>,
    /// Submitted entries, acknowledged or not: all that the log may hold.
    submitted: BTreeMap<u64, Vec<EntryRecord>>,
    /// The last vote that was acknowledged, and the last that was asked for.
    vote: Option<Vote>,
    vote_requested: Option<Vote>,
    applied: u64,
    purged: u64,
    /// The state's digest after each entry that was ever applied.
    digests: BTreeMap<u64, u128>,
}

impl ExpectedStoreModel {
    fn last_index(&self) -> u64 {
        self.acknowledged
            .last_key_value()
            .map_or(self.purged, |(index, _)| *index)
    }

    fn next_entries(&mut self, count: u64) -> Vec<LogEntry> {
        let first = self.last_index() + 1;
        let entry = |index| {
            let names = [
                format!("t{}-{index}", self.term),
                format!("u{}-{index}", self.term),
            ];
            LogEntry {
                log_id: log_id(self.term, index),
                payload: openraft::EntryPayload::Normal(create_tenants_payload(&names)),
            }
        };
        let entries: Vec<LogEntry> = (first..first + count).map(entry).collect();
        for entry in &entries {
            self.submitted
                .entry(entry.log_id.index)
                .or_default()
                .push(entry.clone().into());
        }
        entries
    }

    fn acknowledge(&mut self, entries: &[LogEntry]) {
        for entry in entries {
            self.acknowledged
                .insert(entry.log_id.index, entry.clone().into());
        }
    }
}

/// Applies entries one by one, and compares the digests with those from before earlier crashes.
async fn apply_and_check_digests(
    store: &mut Store,
    model: &mut ExpectedStoreModel,
    entries: Vec<LogEntry>,
) {
    for entry in entries {
        let index = entry.log_id.index;
        let applied = store
            .machine
            .apply_entries([entry])
            .await
            .expect("the entry can be applied");
        assert_eq!(applied.len(), 1, "one answer for each entry");
        let found = state_digest(store);
        let known = *model.digests.entry(index).or_insert(found);
        assert_eq!(
            found, known,
            "the state after entry {index} is the one of earlier lives"
        );
        model.applied = model.applied.max(index);
    }
}

/// Checks the store after a start, and replays the state.
async fn check_after_start(store: &mut Store, model: &mut ExpectedStoreModel) {
    let state = store.log.get_log_state().await.expect("the log is sound");
    let purged = state.last_purged_log_id.map_or(0, |id| id.index);
    assert!(
        purged <= model.purged,
        "nothing is purged that was not asked for"
    );
    let entries = read_all_entries(store).await;
    let found: BTreeMap<u64, EntryRecord> = entries
        .iter()
        .map(|entry| (entry.log_id.index, entry.clone().into()))
        .collect();
    for (index, record) in &model.acknowledged {
        if *index > purged {
            assert_eq!(
                found.get(index),
                Some(record),
                "entry {index} was acknowledged"
            );
        }
    }
    for (index, record) in &found {
        let possible = model
            .submitted
            .get(index)
            .is_some_and(|handed| handed.contains(record));
        assert!(
            possible,
            "entry {index} was never handed over as {record:?}"
        );
    }
    let vote = store
        .log
        .reader()
        .read_vote()
        .await
        .expect("it is in memory");
    assert!(
        [model.vote, model.vote_requested].contains(&vote),
        "the vote is {vote:?}, acknowledged was {:?}",
        model.vote
    );
    model.vote = vote;
    let (last, _) = store
        .machine
        .applied_state()
        .await
        .expect("the state is there");
    let applied = last.map_or(0, |id: LogId| id.index);
    assert!(
        applied >= purged,
        "the state reaches the beginning of the log"
    );
    assert!(
        applied <= model.applied,
        "the state holds what was applied, and nothing else"
    );
    if applied > 0 {
        assert_eq!(
            state_digest(store),
            model.digests[&applied],
            "the state is the one after entry {applied}"
        );
    }
    // The log may hold more than was acknowledged; from now on that counts.
    model.acknowledge(&entries);
    let rest = entries
        .into_iter()
        .filter(|entry| (applied + 1..=model.applied).contains(&entry.log_id.index));
    apply_and_check_digests(store, model, rest.collect()).await;
}

/// One random operation of openraft.
async fn run_random_operation(store: &mut Store, model: &mut ExpectedStoreModel, rng: &mut SimRng) {
    match rng.below(12) {
        0..=4 => {
            let entries = model.next_entries(1 + rng.below(4));
            store
                .log
                .blocking_append(entries.clone())
                .await
                .expect("the log is sound");
            model.acknowledge(&entries);
        }
        5 | 6 => {
            let upto = model.last_index();
            let entries = read_all_entries(store).await;
            let rest = entries
                .into_iter()
                .filter(|entry| entry.log_id.index > model.applied);
            let id = (upto > 0)
                .then(|| model.acknowledged.get(&upto).map(|record| record.id.into()))
                .flatten();
            store
                .log
                .save_committed(id)
                .await
                .expect("the log is sound");
            apply_and_check_digests(store, model, rest.collect()).await;
        }
        7 => {
            model.term += 1;
            let vote = Vote::new(model.term, 1);
            model.vote_requested = Some(vote);
            store.log.save_vote(&vote).await.expect("the log is sound");
            model.vote = Some(vote);
        }
        8 => {
            let since = model.applied + 1 + rng.below(3);
            if let Some(record) = model.acknowledged.get(&since) {
                let id = record.id.into();
                // Entries from here on may or may not survive.
                model.acknowledged.split_off(&since);
                truncate_from(store, id).await.expect("the log is sound");
                model.term += 1;
            }
        }
        9 => {
            let mut builder = store.machine.get_snapshot_builder().await;
            builder
                .build_snapshot()
                .await
                .expect("a snapshot can be built");
        }
        10 => assert!(
            store.control.checkpoint().await,
            "a checkpoint can be taken"
        ),
        _ => {
            if let Some(id) = store.control.purge_due() {
                model.purged = id.index;
                store.log.purge(id).await.expect("the log is sound");
                model.acknowledged = model.acknowledged.split_off(&(id.index + 1));
            }
            tokio::time::sleep(Duration::from_millis(rng.below(300))).await;
        }
    }
}

/// Runs the store until a crash in the middle of an operation.
async fn run_until_crash(host: &SimHost, model: &mut ExpectedStoreModel, rng: &mut SimRng) {
    let mut store = host
        .open()
        .unwrap_or_else(|error| panic!("the store opens after a crash: {error:?}"));
    check_after_start(&mut store, model).await;
    let acts = rng.below(40);
    for _ in 0..acts {
        run_random_operation(&mut store, model, rng).await;
        if let Some(failure) = store.control.failure() {
            panic!("the disk is sound, but: {failure}");
        }
    }
    let moment = Duration::from_millis(rng.below(8));
    // An operation in progress at the power loss may or may not survive.
    tokio::time::timeout(moment, run_random_operation(&mut store, model, rng))
        .await
        .ok();
}

fn run_crash_cycles(seed: u64) {
    let host = SimHost::new(seed);
    let mut rng = SimRng::new(seed ^ 0x5eed);
    let mut model = ExpectedStoreModel {
        term: 1,
        ..ExpectedStoreModel::default()
    };
    for _ in 0..6 {
        run_simulated_process(run_until_crash(&host, &mut model, &mut rng));
        if rng.chance(4) {
            host.disk.kill();
        } else {
            host.crash();
        }
    }
    run_simulated_process(async {
        let mut store = host.open().expect("the store opens after the last crash");
        check_after_start(&mut store, &mut model).await;
    });
}

/// The seeds to try: up to 120, or `STORE_SEEDS=from..to` for others.
fn seeds_to_run() -> Range<u64> {
    let asked = std::env::var("STORE_SEEDS").ok();
    let asked = asked.as_deref().and_then(|text| text.split_once(".."));
    asked.map_or(0..scale_test_count(120), |(from, to)| {
        let number = |text: &str| text.parse().expect("STORE_SEEDS is two numbers: from..to");
        number(from)..number(to)
    })
}

#[test]
fn acknowledged_writes_survive_a_crash_at_any_moment() {
    for seed in seeds_to_run() {
        let result = std::panic::catch_unwind(|| run_crash_cycles(seed));
        assert!(
            result.is_ok(),
            "reproduce with STORE_SEEDS={seed}..{} cargo test --workspace --test store acknowledged_writes_survive",
            seed + 1
        );
    }
}

#[test]
fn interrupted_directory_creation_is_redone() {
    for seed in 0..200 {
        let host = SimHost::new(seed);
        run_simulated_process(async {
            // Nothing is awaited: the directory is created, and unsynced data may be lost.
            drop(host.open().expect("a new directory opens"));
        });
        host.crash();
        run_simulated_process(async {
            let mut store = host
                .open()
                .unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
            assert!(read_all_entries(&mut store).await.is_empty());
        });
    }
}

#[test]
fn unsynced_data_directory_is_durable_before_the_first_acknowledgement() {
    for seed in 0..50 {
        let host = SimHost::new(seed);
        // Created by a process that was killed at once, or by the operator.
        Fs::create_dir_all(&host.disk, Path::new(DATA_DIR)).expect("the disk is sound");
        run_simulated_process(async {
            let mut store = host.open().expect("an empty directory opens");
            append_entries(&mut store, [sample_entry(1, 1)]).await;
        });
        host.crash();
        run_simulated_process(async {
            let mut store = host
                .open()
                .unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
            assert_eq!(
                terms_and_indexes(&read_all_entries(&mut store).await),
                [(1, 1)],
                "seed {seed}"
            );
        });
    }
}
