//! Tests of snapshots and replay: a state loaded from pages equals the original, and damaged pages are rejected.

use std::assert_matches;
use std::collections::BTreeMap;

use allocator::snapshot::{LOADED, LoadError, Page, PageChange, PageKey, Snapshot};
use proptest::prelude::*;

use crate::model::{ModelFixture, arbitrary_command_sequence, arbitrary_pool_strategy};
use crate::prelude::*;

/// Encoded pages by key, as on a disk.
#[derive(Default, Clone)]
struct InMemoryPageStore(BTreeMap<PageKey, Vec<u8>>);

impl InMemoryPageStore {
    /// Updates the store from an earlier snapshot to this one.
    fn write(&mut self, snapshot: &Snapshot, since: u64) -> usize {
        let mut written = 0;
        for change in snapshot.pages_since(since) {
            match change {
                PageChange::Put(key, page) => {
                    written += 1;
                    self.0.insert(key, serde_json::to_vec(&page).unwrap());
                }
                PageChange::Removed(key) => {
                    self.0.remove(&key);
                }
                PageChange::RemovedBefore(key) => self
                    .0
                    .retain(|there, _| there.table != key.table || *there >= key),
            }
        }
        written
    }

    fn pages(&self) -> Vec<(PageKey, Page)> {
        self.0
            .iter()
            .map(|(key, bytes)| (*key, serde_json::from_slice(bytes).unwrap()))
            .collect()
    }

    fn load(&self) -> Result<State, LoadError> {
        State::from_pages(self.pages())
    }
}

fn apply_at_log_index(state: &mut State, index: u64, command: &Command) -> Answer {
    let mut answers = state.apply(
        Position {
            term: 1,
            node: 1,
            index,
        },
        &log_entry(index * 10, vec![command.clone()]),
    );
    answers.pop().unwrap()
}

proptest! {
    // About 59,000 commands: 29.5 a case on average.
    #![proptest_config(crate::prelude::property_test_config(2_000))]

    #[test]
    fn same_log_gives_same_state_with_or_without_snapshots(commands in arbitrary_command_sequence(60), strategy in arbitrary_pool_strategy(), every in 3_u64..9) {
        let world = ModelFixture::new(strategy);
        let log: Vec<Command> = world.setup().into_iter().chain(commands.iter().filter_map(|one| world.command(one))).collect();
        let (mut one, mut other, mut third) = (empty_state(rules::NEWEST), empty_state(rules::NEWEST), empty_state(rules::NEWEST));
        let (mut steps, mut since) = (InMemoryPageStore::default(), 0);
        let mut cuts: Vec<(Snapshot, u128)> = Vec::new();
        for (index, command) in (1..).zip(&log) {
            let answer = apply_at_log_index(&mut one, index, command);
            prop_assert_eq!(&apply_at_log_index(&mut other, index, command), &answer);
            prop_assert_eq!(&apply_at_log_index(&mut third, index, command), &answer);
            prop_assert_eq!(one.digest(), other.digest());
            prop_assert_eq!(one.digest(), third.digest());
            if index % every == 0 {
                // From a full snapshot.
                let snapshot = other.snapshot();
                prop_assert_eq!(snapshot.digest(), one.digest());
                let mut full = InMemoryPageStore::default();
                full.write(&snapshot, 0);
                other = full.load().unwrap();
                other.verify().unwrap();
                // From the changes since the previous snapshot, while the state keeps changing.
                let snapshot = third.snapshot();
                steps.write(&snapshot, since);
                since = snapshot.epoch();
                let loaded = steps.load().unwrap();
                prop_assert_eq!(loaded.digest(), one.digest());
                if index % (every * 3) == 0 {
                    third = loaded;
                    since = LOADED;
                }
                cuts.push((snapshot, one.digest()));
            }
        }
        for (snapshot, digest) in cuts {
            State::verify_snapshot(&snapshot).unwrap();
            prop_assert_eq!(snapshot.digest(), digest, "a snapshot is immutable");
        }
    }
}

fn populated_state() -> State {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    harness.create_pool(child_pool_spec("kid", "p", "24"));
    for number in 0..100 {
        harness.claim_block(&format!("c{number}"), "p", "");
    }
    harness.release("c50");
    harness.state
}

#[test]
fn small_change_writes_few_pages() {
    let mut state = populated_state();
    let mut store = InMemoryPageStore::default();
    let first = state.snapshot();
    let all = store.write(&first, 0);
    assert!(all > 10, "{all}");
    apply_at_log_index(
        &mut state,
        1_000,
        &Command::ClaimRelease(release_request("c7", None)),
    );
    let second = state.snapshot();
    // The counters, the pool's content, the allocation, its event, and its record.
    assert_eq!(store.write(&second, first.epoch()), 5);
    assert_eq!(store.load().unwrap().digest(), state.digest());
    let third = state.snapshot();
    assert_eq!(
        store.write(&third, second.epoch()),
        1,
        "the counters are always written"
    );
}

#[test]
fn damaged_pages_fail_to_load() {
    let mut state = populated_state();
    let mut store = InMemoryPageStore::default();
    store.write(&state.snapshot(), 0);
    let digest = store.load().unwrap().digest();
    assert_eq!(digest, state.digest());
    let meta = PageKey { table: 0, index: 0 };
    let load = |pages: Vec<(PageKey, Page)>| State::from_pages(pages).map(|state| state.digest());
    for (key, _) in store.pages() {
        let without: Vec<_> = store
            .pages()
            .into_iter()
            .filter(|(there, _)| *there != key)
            .collect();
        let expected_missing = load(without).unwrap_err();
        assert_eq!(
            expected_missing == LoadError::MetaMissing,
            key == meta,
            "{key:?}: {expected_missing}"
        );
        let twice: Vec<_> = store
            .pages()
            .into_iter()
            .chain(store.pages().into_iter().filter(|(there, _)| *there == key))
            .collect();
        assert_eq!(load(twice), Err(LoadError::PageMisplaced(key)));
        let elsewhere = |(there, page)| {
            (
                if there == key {
                    PageKey { table: 77, ..key }
                } else {
                    there
                },
                page,
            )
        };
        assert_matches!(
            load(store.pages().into_iter().map(elsewhere).collect()),
            Err(LoadError::PageMisplaced(_))
        );
    }
    let far = |(there, page): (PageKey, Page)| {
        (
            if there.table == 4 {
                PageKey {
                    index: u64::MAX - there.index,
                    ..there
                }
            } else {
                there
            },
            page,
        )
    };
    assert!(load(store.pages().into_iter().map(far).collect()).is_err());
}

#[test]
fn digest_detects_changed_record_byte() {
    let mut state = populated_state();
    let mut store = InMemoryPageStore::default();
    store.write(&state.snapshot(), 0);
    let mut changed = 0;
    for (key, bytes) in store.0.clone() {
        let text = String::from_utf8(bytes).unwrap();
        if let Some(damaged) = text.contains("c42").then(|| text.replace("c42", "c4x")) {
            changed += 1;
            let mut damaged_store = store.clone();
            damaged_store.0.insert(key, damaged.into_bytes());
            assert_matches!(damaged_store.load(), Err(LoadError::DigestMismatch { .. }));
        }
    }
    assert_eq!(changed, 1);
}

#[test]
fn loaded_state_assigns_same_ids_as_original() {
    let mut state = populated_state();
    for number in [3, 9, 60, 61, 62] {
        apply_at_log_index(
            &mut state,
            2_000 + number,
            &Command::ClaimRelease(release_request(&format!("c{number}"), None)),
        );
    }
    let mut store = InMemoryPageStore::default();
    store.write(&state.snapshot(), 0);
    let mut loaded = store.load().unwrap();
    for index in 3_000..3_020 {
        let command =
            Command::ClaimCreate(Box::new(claim_request(&format!("new{index}"), "p", "")));
        assert_eq!(
            apply_at_log_index(&mut state, index, &command),
            apply_at_log_index(&mut loaded, index, &command)
        );
        assert_eq!(state.digest(), loaded.digest());
    }
}

#[test]
fn rejected_batch_leaves_pages_unchanged() {
    let mut state = populated_state();
    let mut store = InMemoryPageStore::default();
    let first = state.snapshot();
    store.write(&first, 0);
    let digest = state.digest();
    let mut operations: Vec<_> = (0..300)
        .map(|number| claim_operation(&format!("n{number}"), "p", ""))
        .collect();
    operations.push(claim_operation("bad", "nothing", ""));
    let TestCommand(command, _) = batch_command(true, operations).into();
    let answer = state.command_apply(&envelope(command));
    assert!(answer.result.is_err());
    assert_eq!(state.digest(), digest);
    store.write(&state.snapshot(), first.epoch());
    assert_eq!(store.load().unwrap().digest(), digest);
}

#[test]
fn different_states_have_different_digests() {
    let digest = |commands: Vec<Command>| {
        let mut state = empty_state(rules::NEWEST);
        for (index, command) in (1..).zip(commands) {
            apply_at_log_index(&mut state, index, &command);
        }
        state.digest()
    };
    let tenant = || Command::TenantCreate(Box::new(tenant_spec(TENANT)));
    let digests = [
        digest(vec![]),
        digest(vec![Command::Tick]),
        digest(vec![Command::Tick, Command::Tick]),
        digest(vec![Command::Form { cluster_id: 1 }]),
        digest(vec![Command::Form { cluster_id: 2 }]),
        digest(vec![tenant()]),
        digest(vec![
            tenant(),
            Command::TenantDelete {
                tenant: name(TENANT),
            },
        ]),
    ];
    for (position, one) in digests.iter().enumerate() {
        assert!(!digests[..position].contains(one), "{position}");
    }
}
