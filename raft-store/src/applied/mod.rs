//! The in-memory state that results from the applied log entries, behind a read-write lock. All reads are served from
//! it.
//!
//! Invariants:
//! 1. A reader never sees a partly applied command.
//! 2. The write lock is held for at most [`COMMANDS_PER_LOCK_MAX`] commands at a time, then yielded to waiting readers.
//! 3. Snapshots are taken only at the end of an entry.
//! 4. The published (index, revision) is never ahead of the state that [`AppliedState::read`] returns.

mod applier;
mod core;
mod digests;
mod replay;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allocator::State;
use allocator::snapshot::Snapshot;
use ipam_types::answer::Answer;
use ipam_types::command::Envelope;
use parking_lot::{RwLock, RwLockWriteGuard};
use tokio::sync::watch;

pub(crate) use self::applier::{DecodedEntry, EntryApplier, decode_entry};
pub(crate) use self::core::{ApplyHandle, ApplyWorker};
pub use self::digests::{DigestAnswer, DigestMark};
pub(crate) use self::replay::RebuiltState;
use crate::env::Env;
use crate::observer::{LockUse, StoreObserver};
use crate::types::{LogId, StoredMembership};
use digests::DigestRing;

/// Maximum number of commands applied per acquisition of the lock.
pub(crate) const COMMANDS_PER_LOCK_MAX: usize = 256;

/// How far this node has applied the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AppliedAt {
    /// The index of the last applied entry; `None` if no entry has been applied.
    pub index: Option<u64>,
    /// The state's revision after the last applied entry.
    pub revision: u64,
}

/// A state with its log position and membership.
#[derive(Debug)]
pub(crate) struct LoadedState {
    /// The allocator's state.
    pub(crate) state: State,
    /// The id of the last log entry that the state includes; `None` if it includes none.
    pub(crate) last: Option<LogId>,
    /// The cluster's membership as of the last applied entry.
    pub(crate) membership: StoredMembership,
    /// The index and digest of the log entry that first reached the state's revision; `None` if that entry is unknown.
    pub(crate) digest_mark: Option<DigestMark>,
}

impl LoadedState {
    /// The empty state, before any log entry is applied.
    pub(crate) fn empty() -> Self {
        Self {
            state: State::new(),
            last: None,
            membership: StoredMembership::default(),
            digest_mark: None,
        }
    }
}

/// A snapshot of the state with its log position and membership.
#[derive(Debug)]
pub(crate) struct StateSnapshot {
    pub(crate) state: Snapshot,
    pub(crate) last: Option<LogId>,
    pub(crate) membership: StoredMembership,
    pub(crate) digest_mark: Option<DigestMark>,
    /// The bytes of log applied between the start of the process and the snapshot.
    pub(crate) applied_bytes: u64,
    /// The memory that the state's records take.
    pub(crate) memory_bytes: u64,
}

type SnapshotCallback = Box<dyn FnOnce(StateSnapshot) + Send + Sync>;

/// The live in-memory state behind its read-write lock. Log entries are applied to it, and reads are served from it.
pub struct AppliedState {
    inner: RwLock<AppliedStateInner>,
    position: watch::Sender<AppliedAt>,
    /// A copy of the active state version that can be read without the lock. It may lag slightly behind the state.
    version: AtomicU32,
    /// Whether access control is on. This copy can be read without the state's lock.
    has_access_control: AtomicBool,
    has_large_claims: AtomicBool,
    access_lost: AtomicU64,
    applied_bytes: AtomicU64,
    replacement_count: AtomicU64,
    /// This node's id, and the last entry that its log had at startup. Commands' results are kept only for later
    /// entries that this node proposed. While this is unset, the results of all entries are kept.
    proposer: OnceLock<(u64, Option<LogId>)>,
    env: Arc<dyn Env>,
    observer: Arc<dyn StoreObserver>,
}

struct AppliedStateInner {
    state: State,
    last: Option<LogId>,
    membership: StoredMembership,
    digests: DigestRing,
    /// Whether an entry is partly applied.
    mid_entry: bool,
    /// Whether a command is partly applied. Another thread can find this true only if applying panicked.
    mid_command: bool,
    snapshot_waiters: Vec<SnapshotCallback>,
}

impl AppliedState {
    pub(crate) fn new(
        env: Arc<dyn Env>,
        observer: Arc<dyn StoreObserver>,
        loaded: LoadedState,
    ) -> Arc<Self> {
        let LoadedState {
            state,
            last,
            membership,
            digest_mark,
        } = loaded;
        let at = AppliedAt {
            index: last.map(|id| id.index),
            revision: state.revision(),
        };
        let digests = DigestRing::starting_at_revision(state.revision(), digest_mark);
        Arc::new(Self {
            version: AtomicU32::new(state.version()),
            has_access_control: AtomicBool::new(state.access_since().is_some()),
            has_large_claims: AtomicBool::new(state.has_large_claims()),
            access_lost: AtomicU64::new(0),
            inner: RwLock::new(AppliedStateInner {
                state,
                last,
                membership,
                digests,
                mid_entry: false,
                mid_command: false,
                snapshot_waiters: Vec::new(),
            }),
            position: watch::Sender::new(at),
            applied_bytes: AtomicU64::new(0),
            replacement_count: AtomicU64::new(0),
            proposer: OnceLock::new(),
            env,
            observer,
        })
    }

    /// Runs a closure under the read lock. Keep the closure short, because no log entry can be applied while it runs.
    ///
    /// # Panics
    /// If applying panicked in the middle of a command. The process is then shutting down.
    pub fn read<R>(&self, look: impl FnOnce(&State) -> R) -> R {
        let inner = self.inner.read();
        let since = self.env.monotonic();
        inner.assert_no_partial_command();
        let seen = look(&inner.state);
        drop(inner);
        self.report_lock_time(LockUse::ReadHeld, since);
        seen
    }

    /// Reports the time elapsed since `since` to the observer, and returns the current time.
    fn report_lock_time(&self, what: LockUse, since: Duration) -> Duration {
        let now = self.env.monotonic();
        self.observer
            .state_lock_timed(what, now.saturating_sub(since));
        now
    }

    /// Returns the result that a command would have if it were applied now. Changes nothing.
    ///
    /// # Panics
    /// If applying panicked in the middle of a command. The process is then shutting down.
    pub fn dry_run(&self, envelope: &Envelope) -> Answer {
        self.try_out(|state| state.dry_run(envelope))
    }

    /// Runs `trial`, such as a dry run, under the write lock. `trial` must leave the state as it found it.
    ///
    /// # Panics
    /// If applying panicked in the middle of a command. The process is then shutting down.
    pub fn try_out<R>(&self, trial: impl FnOnce(&mut State) -> R) -> R {
        let mut inner = self.inner.write();
        inner.assert_no_partial_command();
        inner.mid_command = true;
        let answer = trial(&mut inner.state);
        inner.mid_command = false;
        answer
    }

    /// Takes an in-memory snapshot of the state between two commands, for long checks that must not hold the state's
    /// lock. Drop the snapshot soon: while it exists, writes must copy the pages that they change.
    ///
    /// # Panics
    /// If applying panicked in the middle of a command. The process is then shutting down.
    pub fn snapshot(&self) -> Snapshot {
        let mut inner = self.inner.write();
        inner.assert_no_partial_command();
        inner.state.snapshot()
    }

    /// Keeps commands' results only for the entries that `node` proposes after the entry `after`, and discards the
    /// results of all other entries. Only the first call has an effect.
    pub(crate) fn keep_answers_for_proposer(&self, node: u64, after: Option<LogId>) {
        self.proposer.get_or_init(|| (node, after));
    }

    fn keeps_answers_for_entry(&self, id: LogId) -> bool {
        let proposer = self.proposer.get();
        proposer.is_none_or(|(node, after)| *node == id.leader_id.node_id && Some(id) > *after)
    }

    /// Subscribes to the index of the last applied entry and the state's revision.
    pub fn watch(&self) -> watch::Receiver<AppliedAt> {
        self.position.subscribe()
    }

    /// How far the log has been applied.
    pub fn at(&self) -> AppliedAt {
        *self.position.borrow()
    }

    /// The active state version on this node, which never decreases.
    pub fn version(&self) -> u32 {
        self.version.load(Ordering::Acquire)
    }

    /// Whether access control is enabled on this node. It is never disabled again.
    pub fn has_access_control(&self) -> bool {
        self.has_access_control.load(Ordering::Acquire)
    }

    /// [`State::has_large_claims`] after the last entry, without taking the state's lock.
    pub fn has_large_claims(&self) -> bool {
        self.has_large_claims.load(Ordering::Acquire)
    }

    /// A pair of counters that changes whenever a caller may have lost a privilege on this node. While the pair is
    /// unchanged, earlier authorizations stay valid.
    pub fn access_epoch(&self) -> (u64, u64) {
        (self.replaced(), self.access_lost.load(Ordering::Acquire))
    }

    fn publish_lock_free_copies(&self, state: &State) {
        self.version.store(state.version(), Ordering::Release);
        let has_access_control = state.access_since().is_some();
        self.has_access_control
            .store(has_access_control, Ordering::Release);
        self.has_large_claims
            .store(state.has_large_claims(), Ordering::Release);
        self.access_lost
            .store(state.access_lost(), Ordering::Release);
    }

    /// The last entry that has been applied.
    pub fn last(&self) -> Option<LogId> {
        self.inner.read().last
    }

    /// The last membership that has been applied.
    pub fn membership(&self) -> StoredMembership {
        self.inner.read().membership.clone()
    }

    /// The state's digest after the first log entry that brought the revision to at least `revision`. If `revision` is
    /// `None`, returns the latest digest.
    pub fn digest_at(&self, revision: Option<u64>) -> DigestAnswer {
        self.inner.read().digests.digest_at_revision(revision)
    }

    /// The digest after an entry; `None` if that entry is not applied yet or is too old.
    pub fn digest_after_entry(&self, index: u64) -> Option<u128> {
        self.inner.read().digests.digest_after_entry(index)
    }

    /// How often another node's snapshot has replaced the state since the process started.
    pub fn replaced(&self) -> u64 {
        self.replacement_count.load(Ordering::Relaxed)
    }

    /// Bytes of the log applied since the start of the process.
    pub(crate) fn applied_bytes(&self) -> u64 {
        self.applied_bytes.load(Ordering::Relaxed)
    }

    /// The id of the last applied entry, and the membership as of that entry.
    pub(crate) fn last_id_and_membership(&self) -> (Option<LogId>, StoredMembership) {
        let inner = self.inner.read();
        (inner.last, inner.membership.clone())
    }

    /// Passes an in-memory snapshot of the state to `receive`: at the end of the entry that is being applied, or
    /// immediately if there is no such entry.
    pub(crate) fn snapshot_at_entry_end(
        &self,
        receive: impl FnOnce(StateSnapshot) + Send + Sync + 'static,
    ) {
        let mut inner = self.inner.write();
        if inner.mid_entry {
            inner.snapshot_waiters.push(Box::new(receive));
        } else {
            let capture = self.snapshot_locked(&mut inner);
            drop(inner);
            receive(capture);
        }
    }

    /// Replaces the state with one loaded from a snapshot.
    pub(crate) fn replace(&self, loaded: LoadedState) {
        let inner = self.inner.write();
        assert!(
            !inner.mid_entry,
            "a snapshot is installed between two entries"
        );
        self.replace_locked(inner, RebuiltState::new(loaded));
    }

    /// Replaces the live state with `replay` if both have applied the same last entry, and returns `None`. Otherwise
    /// hands `replay` back, so that it can catch up.
    pub(crate) fn replace_if_caught_up(&self, replay: RebuiltState) -> Option<RebuiltState> {
        let inner = self.inner.write();
        if inner.mid_entry || inner.last != replay.last_log_id() {
            return Some(replay);
        }
        self.replace_locked(inner, replay);
        None
    }

    fn replace_locked(
        &self,
        mut inner: RwLockWriteGuard<'_, AppliedStateInner>,
        replay: RebuiltState,
    ) {
        let RebuiltState { loaded, digests } = replay;
        let LoadedState {
            state,
            last,
            membership,
            digest_mark: _,
        } = loaded;
        let at = AppliedAt {
            index: last.map(|id| id.index),
            revision: state.revision(),
        };
        inner.digests = digests;
        self.publish_lock_free_copies(&state);
        let old = std::mem::replace(&mut inner.state, state);
        inner.last = last;
        inner.membership = membership;
        self.replacement_count.fetch_add(1, Ordering::Relaxed);
        self.position.send_replace(at);
        drop(inner);
        // Freeing a large state is slow, so do it outside the lock.
        drop(old);
    }

    fn snapshot_locked(&self, inner: &mut AppliedStateInner) -> StateSnapshot {
        StateSnapshot {
            state: inner.state.snapshot(),
            last: inner.last,
            membership: inner.membership.clone(),
            digest_mark: inner.digests.first_mark_of_latest_revision(),
            applied_bytes: self.applied_bytes(),
            memory_bytes: inner.state.memory_use().total_bytes(),
        }
    }

    /// Finishes an entry: records and publishes its position and digest, and serves the callers that wait for a
    /// snapshot. Returns the state's revision.
    fn finish_entry(
        &self,
        inner: &mut RwLockWriteGuard<'_, AppliedStateInner>,
        id: LogId,
        bytes: u64,
    ) -> u64 {
        inner.mid_entry = false;
        inner.last = Some(id);
        let revision = inner.state.revision();
        let digest = inner.state.digest();
        self.publish_lock_free_copies(&inner.state);
        inner.digests.push(DigestMark {
            index: id.index,
            revision,
            digest,
        });
        self.applied_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.position.send_replace(AppliedAt {
            index: Some(id.index),
            revision,
        });
        for receive in std::mem::take(&mut inner.snapshot_waiters) {
            receive(self.snapshot_locked(inner));
        }
        revision
    }
}

impl AppliedStateInner {
    fn assert_no_partial_command(&self) {
        assert!(!self.mid_command, "the state is between two commands");
    }
}

impl fmt::Debug for AppliedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppliedState")
            .field("at", &self.at())
            .finish_non_exhaustive()
    }
}
