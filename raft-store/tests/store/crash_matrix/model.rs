//! The model for the crash tests: the data that a store must contain after a crash, and the data that it may contain.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use allocator::State;
use ipam_types::command::Position;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{EntryPayload, RaftLogReader};
use raft_store::checkpoint::AppliedBackend;
use raft_store::codec::EntryRecord;
use raft_store::env::Fs;
use raft_store::types::{LogEntry, LogId, StoredMembership, Vote};
use raft_store::{Identity, Store};

use crate::world::{DATA_DIR, SimHost, state_digest};

/// The requests made to a store, and which of them were acknowledged.
#[derive(Debug, Clone, Default)]
pub(super) struct ExpectedStoreModel {
    history: CommittedHistory,
    /// The last entry of the log as it was last seen, or the last purged one.
    last: Option<LogId>,
    /// Entries whose append was acknowledged.
    acknowledged: BTreeMap<u64, EntryRecord>,
    /// Submitted entries, acknowledged or not: all that the log may hold.
    submitted: BTreeMap<u64, Vec<EntryRecord>>,
    vote: Option<Vote>,
    /// The votes requested since then.
    votes_requested: Vec<Vote>,
    /// Submitted commit ids, which are never acknowledged.
    committed: Vec<LogId>,
    /// The state may hold the entries up to here, and the log may have lost those up to there.
    applied_max: u64,
    purged_max: u64,
    /// The newest snapshot reaches at least so far,
    snapshot: u64,
    /// and so does the checkpoint.
    checkpoint: u64,
    identity: Option<Identity>,
    cluster_requested: Option<u128>,
}

/// The entries that are or will be committed, and the resulting states, computed by the allocator without a store.
#[derive(Debug, Clone)]
pub(super) struct CommittedHistory {
    entries: Vec<LogEntry>,
    /// The state before the first entry, and after each.
    states: Vec<StateAfterEntry>,
}

/// The state after an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
struct StateAfterEntry {
    last: Option<LogId>,
    digest: u128,
    membership: StoredMembership,
}

impl Default for CommittedHistory {
    fn default() -> Self {
        let nothing = StateAfterEntry {
            last: None,
            digest: State::new().digest(),
            membership: StoredMembership::default(),
        };
        Self {
            entries: Vec::new(),
            states: vec![nothing],
        }
    }
}

impl CommittedHistory {
    /// Chooses the committed entries after `kept`.
    fn set_entries_after(&mut self, kept: u64, entries: impl IntoIterator<Item = LogEntry>) {
        self.entries
            .truncate(usize::try_from(kept).expect("a few entries"));
        self.entries.extend(entries);
        self.states.truncate(1);
        let mut state = State::new();
        let mut membership = StoredMembership::default();
        for (before, entry) in self.entries.iter().enumerate() {
            let LogId { leader_id, index } = entry.log_id;
            assert_eq!(index, before as u64 + 1, "history has no gap");
            match &entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(members) => {
                    membership = StoredMembership::new(Some(entry.log_id), members.clone());
                }
                EntryPayload::Normal(payload) => {
                    let at = Position {
                        term: leader_id.term,
                        node: leader_id.node_id,
                        index,
                    };
                    state.apply(at, &payload.decode().expect("the test encoded it"));
                }
            }
            self.states.push(StateAfterEntry {
                last: Some(entry.log_id),
                digest: state.digest(),
                membership: membership.clone(),
            });
        }
    }

    fn state_after(&self, index: u64) -> &StateAfterEntry {
        &self.states[usize::try_from(index).expect("a few entries")]
    }
}

impl ExpectedStoreModel {
    /// Appends entries to the committed history.
    pub(super) fn extend_history(&mut self, entries: impl IntoIterator<Item = LogEntry>) {
        let known = self.history.entries.len() as u64;
        self.history.set_entries_after(known, entries);
    }

    /// Once opened, a directory exists and keeps its identity.
    pub(super) fn check_and_record_identity(&mut self, store: &Store) {
        let found = store.identity.get();
        if let Some(known) = self.identity {
            assert_eq!(
                (found.node, found.instance),
                (known.node, known.instance),
                "whose directory it is"
            );
            assert!(
                found.cluster == known.cluster
                    || (known.cluster.is_none() && found.cluster == self.cluster_requested),
                "the cluster is {:x?}, noted was {:x?}",
                found.cluster,
                known.cluster
            );
        }
        self.identity = Some(found);
    }

    pub(super) fn record_cluster_id_request(&mut self, cluster: u128) {
        self.cluster_requested = Some(cluster);
    }

    pub(super) fn record_append_request(&mut self, entries: &[LogEntry]) {
        for entry in entries {
            let handed = self.submitted.entry(entry.log_id.index).or_default();
            handed.push(entry.clone().into());
        }
    }

    pub(super) fn record_append_acknowledged(&mut self, entries: &[LogEntry]) {
        for entry in entries {
            let record = entry.clone().into();
            self.acknowledged.insert(entry.log_id.index, record);
            self.last = Some(entry.log_id);
        }
    }

    /// Entries from here on may or may not survive.
    pub(super) fn record_truncate_request(&mut self, from: u64) {
        self.acknowledged.split_off(&from);
    }

    pub(super) fn record_purge_request(&mut self, upto: u64) {
        self.purged_max = self.purged_max.max(upto);
    }

    pub(super) fn record_vote_request(&mut self, vote: Vote) {
        self.votes_requested.push(vote);
    }

    pub(super) fn record_vote_acknowledged(&mut self, vote: Vote) {
        self.vote = Some(vote);
        self.votes_requested.clear();
    }

    pub(super) fn record_apply_request(&mut self, last: LogId) {
        self.committed.push(last);
        self.applied_max = self.applied_max.max(last.index);
    }

    /// An incoming snapshot may replace the log up to its last entry.
    pub(super) fn record_incoming_snapshot(&mut self, last: u64) {
        self.applied_max = self.applied_max.max(last);
        self.record_purge_request(last);
    }

    pub(super) fn record_snapshot_durable(&mut self, last: u64) {
        self.snapshot = self.snapshot.max(last);
    }

    /// The newest snapshot was corrupted on disk, so it can no longer be relied on.
    pub(super) fn record_snapshot_lost(&mut self) {
        self.snapshot = 0;
    }

    pub(super) fn record_checkpoint_durable(&mut self, last: u64) {
        self.checkpoint = self.checkpoint.max(last);
    }

    /// Checks the store after a start, and replays the state. Whatever it contains then counts as acknowledged.
    pub(super) async fn check_after_start(&mut self, host: &SimHost, store: &mut Store) {
        let purged = self.check_log(store).await;
        let vote = store
            .log
            .reader()
            .read_vote()
            .await
            .expect("it is in memory");
        assert!(
            vote == self.vote || vote.is_some_and(|vote| self.votes_requested.contains(&vote)),
            "the vote is {vote:?}; {:?} was acknowledged and {:?} asked for",
            self.vote,
            self.votes_requested
        );
        self.vote = vote;
        self.check_state(store, purged).await;
        self.check_snapshot(store).await;
        assert_no_incomplete_files(host);
    }

    /// The index up to which the log is purged.
    async fn check_log(&mut self, store: &mut Store) -> u64 {
        let state = store.log.get_log_state().await.expect("the log is sound");
        let purged = state.last_purged_log_id.map_or(0, |id| id.index);
        assert!(
            purged <= self.purged_max,
            "{purged} is purged, asked was for {}",
            self.purged_max
        );
        let entries = store.log.reader().try_get_log_entries(..).await;
        let entries = entries.expect("the log can be read");
        let mut before = state.last_purged_log_id;
        for entry in &entries {
            let LogId { leader_id, index } = entry.log_id;
            assert_eq!(
                index,
                before.map_or(0, |id: LogId| id.index) + 1,
                "the log has no gap"
            );
            assert!(
                before.is_none_or(|before| before.leader_id <= leader_id),
                "terms only grow, but {before:?} is followed by {}",
                entry.log_id
            );
            let record: EntryRecord = entry.clone().into();
            let handed = self.submitted.get(&index);
            assert!(
                handed.is_some_and(|handed| handed.contains(&record)),
                "{} was never handed over as {record:?}",
                entry.log_id
            );
            before = Some(entry.log_id);
        }
        assert_eq!(
            state.last_log_id, before,
            "the log ends with its last entry"
        );
        for (index, record) in self.acknowledged.range(purged + 1..) {
            let at = usize::try_from(index - purged - 1).expect("the log is short");
            let found = entries.get(at).map(|entry| entry.clone().into());
            assert_eq!(
                found.as_ref(),
                Some(record),
                "entry {index} was acknowledged"
            );
        }
        let committed = store.log.read_committed().await.expect("it is in memory");
        assert!(
            committed.is_none_or(|id| self.committed.contains(&id)),
            "{committed:?} was never said to be committed"
        );
        // The log may hold more than was acknowledged; from now on that counts.
        self.acknowledged.clear();
        self.record_append_acknowledged(&entries);
        self.last = before;
        purged
    }

    async fn check_state(&mut self, store: &mut Store, purged: u64) {
        let (last, _) = store.machine.applied_state().await.expect("it is there");
        let applied = last.map_or(0, |id: LogId| id.index);
        assert!(
            applied >= purged.max(self.checkpoint).max(self.snapshot),
            "the state is at {applied}; {purged} is purged, {} in a checkpoint, {} in a snapshot",
            self.checkpoint,
            self.snapshot
        );
        assert!(
            applied <= self.applied_max,
            "the state is at {applied}; only {} was ever applied",
            self.applied_max
        );
        assert_eq!(
            &current_store_state(store),
            self.history.state_after(applied),
            "the state"
        );
        // The caller may now purge the log up to there.
        self.checkpoint = applied;
        let entries = store.log.reader().try_get_log_entries(..).await;
        let rest = entries.expect("the log can be read").into_iter();
        for entry in
            rest.filter(|entry| (applied + 1..=self.applied_max).contains(&entry.log_id.index))
        {
            let index = entry.log_id.index;
            let result = store.machine.apply_entries([entry]).await;
            result.expect("the entry can be applied");
            assert_eq!(
                &current_store_state(store),
                self.history.state_after(index),
                "the state, replayed"
            );
        }
        self.applied_max = store.applied.last().map_or(0, |id| id.index);
    }

    /// Checks that the applied state matches the allocator's.
    pub(super) fn check_applied(&self, store: &Store, index: u64) {
        assert_eq!(
            &current_store_state(store),
            self.history.state_after(index),
            "the state, applied"
        );
    }

    async fn check_snapshot(&mut self, store: &mut Store) {
        let current = store.machine.get_current_snapshot().await;
        let current = current.expect("it is in memory");
        let last = current
            .as_ref()
            .and_then(|current| current.meta.last_log_id);
        let index = last.map_or(0, |id| id.index);
        assert!(
            (self.snapshot..=self.applied_max).contains(&index),
            "the newest snapshot covers {index}, durable was {}, applied {}",
            self.snapshot,
            self.applied_max
        );
        // openraft gets this value.
        self.snapshot = index;
        if let Some(current) = current {
            let meta = current
                .snapshot
                .verify()
                .expect("the newest snapshot is sound");
            assert_eq!(meta, current.meta, "it matches its metadata");
            let StateAfterEntry {
                last, membership, ..
            } = self.history.state_after(index);
            assert_eq!(
                (&meta.last_log_id, &meta.last_membership),
                (last, membership)
            );
        }
    }

    /// A later term than any before.
    pub(super) fn next_term(&self) -> u64 {
        let voted = self.vote.map_or(0, |vote| vote.leader_id.term);
        let logged = self.last.map_or(0, |last| last.leader_id.term);
        voted.max(logged) + 1
    }

    /// The entries after `index` that were ever applied.
    pub(super) fn previously_applied_after(&self, index: u64) -> Vec<LogEntry> {
        let known = self.history.entries.iter();
        let applied =
            known.filter(|entry| (index + 1..=self.applied_max).contains(&entry.log_id.index));
        applied.cloned().collect()
    }

    /// The entries of the log after the state.
    pub(super) fn unapplied_entries(&self) -> Vec<LogEntry> {
        let logged = self.acknowledged.range(self.applied_max + 1..);
        logged.map(|(_, record)| record.clone().into()).collect()
    }

    /// The next entries, in a term that begins after all that the log has.
    pub(super) fn next_entries(&mut self, term: u64, count: u64) -> Vec<LogEntry> {
        let next = self.last.map_or(0, |last| last.index) + 1;
        let entries: Vec<_> = (next..next + count)
            .map(|index| crate::world::sample_entry(term, index))
            .collect();
        // Later entries commit the unapplied ones.
        let follows = self.unapplied_entries().into_iter().chain(entries.clone());
        self.history.set_entries_after(self.applied_max, follows);
        entries
    }
}

/// The store's actual state, for comparison with the model.
fn current_store_state(store: &Store) -> StateAfterEntry {
    StateAfterEntry {
        last: store.applied.last(),
        digest: state_digest(store),
        membership: store.applied.membership(),
    }
}

/// Checks that no rows of older checkpoints remain: one manifest, and each page once.
pub(super) fn assert_no_stale_rows(host: &SimHost) {
    let mut rows = host.applied.open().expect("memory can be read");
    let mut lists = BTreeSet::new();
    let mut pages: BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>> = BTreeMap::new();
    let scanned = rows.scan(&mut |key, _| match key {
        [b'm', cut_and_part @ ..] => {
            lists.insert(cut_and_part[..8].to_vec());
        }
        [b'p', page_and_cut @ ..] => {
            let (page, cut) = page_and_cut.split_at(9);
            pages
                .entry(page.to_vec())
                .or_default()
                .insert(cut[..8].to_vec());
        }
        _ => assert_eq!(key, b"c", "there is one other row"),
    });
    scanned.expect("memory can be read");
    assert_eq!(lists.len(), 1, "lists of pages");
    let double = pages.iter().filter(|(_, cuts)| cuts.len() > 1).count();
    assert_eq!(double, 0, "pages of older checkpoints");
}

/// Checks that no incomplete files remain after a start.
fn assert_no_incomplete_files(host: &SimHost) {
    assert_eq!(host.applied.moved_aside(), 0, "a crash costs no checkpoint");
    let dir = Path::new(DATA_DIR);
    let snapshots = host.disk.list(&dir.join("snapshots"));
    let snapshots = snapshots.expect("it is there");
    let with = |ending: &str| {
        let has = |name: &&String| Path::new(name).extension() == Some(ending.as_ref());
        snapshots.iter().filter(has).count()
    };
    assert!(
        with("snapshot") <= 1 && with("tmp") == 0,
        "one snapshot and nothing that is half made: {snapshots:?}"
    );
    let marker = host.disk.exists(&dir.join("making"));
    assert!(
        !marker.expect("the disk can be read"),
        "the directory is made"
    );
    let segments = host.segments();
    let number = |path: &PathBuf| {
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        u64::from_str_radix(&name, 16).expect("a segment is named by its number")
    };
    assert!(
        segments
            .windows(2)
            .all(|pair| number(&pair[0]) + 1 == number(&pair[1])),
        "the segments follow each other: {segments:?}"
    );
}
