//! Applies one log entry to the state, a slice of commands at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use ipam_types::answer::{Answer, Outcome};
use ipam_types::command::{Command, Entry, Position};
use openraft::EntryPayload;
use parking_lot::RwLockWriteGuard;
use thiserror::Error;

use super::{AppliedState, AppliedStateInner, COMMANDS_PER_LOCK_MAX};
use crate::codec::DecodeError;
use crate::env::Wakeup;
use crate::observer::LockUse;
use crate::types::{Applied, LogEntry, LogId, Membership, Payload, StoredMembership};

/// Time limit for applying a slice of commands inline, on the caller's thread. Once it has passed, the slice starts no
/// further command.
const INLINE_SLICE_DURATION_MAX: Duration = Duration::from_micros(500);

/// The error for a log entry that cannot be applied. Such an entry is never skipped, because this node's state would
/// then diverge from the other nodes'.
#[derive(Debug, Error)]
#[error("entry {index} cannot be applied")]
pub(crate) struct ApplyError {
    pub(crate) index: u64,
    #[source]
    pub(crate) source: DecodeError,
}

pub(crate) struct PartlyAppliedEntry {
    pub(super) id: LogId,
    pub(crate) entry: Entry,
    /// The size of the entry's encoded payload.
    bytes: u64,
    answers: Vec<Answer>,
}

/// A decoded entry.
pub(crate) enum DecodedEntry {
    Commands(PartlyAppliedEntry),
    Membership(LogId, Membership),
    Blank(LogId),
}

/// Applies log entries to the state. Callers must finish one entry before they begin the next.
#[derive(Debug)]
pub(crate) struct EntryApplier {
    applied: Arc<AppliedState>,
    /// Wakes the checkpointer when enough bytes have been applied.
    checkpoint: Wakeup,
    checkpoint_bytes: u64,
    /// The bytes of log applied since the checkpointer was last woken.
    bytes_since_wake: AtomicU64,
}

impl EntryApplier {
    pub(crate) fn new(
        applied: Arc<AppliedState>,
        checkpoint: Wakeup,
        checkpoint_bytes: u64,
    ) -> Self {
        Self {
            applied,
            checkpoint,
            checkpoint_bytes,
            bytes_since_wake: AtomicU64::new(0),
        }
    }

    /// Applies the next slice of an entry's commands. Returns the entry's result after its last command, and `None`
    /// while commands remain.
    pub(super) fn apply_slice(&self, open: &mut PartlyAppliedEntry) -> Option<Applied> {
        let asked = self.applied.env.monotonic();
        self.apply_slice_locked(self.applied.inner.write(), asked, open, None)
    }

    /// Like [`Self::apply_slice`], for a thread that must not block. Applies nothing if the state is locked or a command could
    /// take long.
    pub(super) fn apply_slice_inline(&self, open: &mut PartlyAppliedEntry) -> Option<Applied> {
        if !open.entry.commands.iter().all(|it| is_quick(&it.command)) {
            return None;
        }
        let asked = self.applied.env.monotonic();
        let deadline = Some(asked + INLINE_SLICE_DURATION_MAX);
        self.apply_slice_locked(self.applied.inner.try_write()?, asked, open, deadline)
    }

    fn apply_slice_locked(
        &self,
        mut inner: RwLockWriteGuard<'_, AppliedStateInner>,
        asked: Duration,
        open: &mut PartlyAppliedEntry,
        deadline: Option<Duration>,
    ) -> Option<Applied> {
        inner.assert_no_partial_command();
        let since = self.applied.report_lock_time(LockUse::ApplyWaited, asked);
        let first = open.answers.len();
        if first == 0 {
            inner.mid_entry = true;
            inner.mid_command = true;
            inner
                .state
                .entry_begin(log_id_to_position(open.id), &open.entry.stamp);
            inner.mid_command = false;
        }
        let last = (first + COMMANDS_PER_LOCK_MAX).min(open.entry.commands.len());
        for envelope in &open.entry.commands[first..last] {
            inner.mid_command = true;
            let is_last_of_many = first + 1 < open.entry.commands.len()
                && open.answers.len() + 1 == open.entry.commands.len();
            if planted(Bug::AppliedTwice) && self.applied.applied_bytes() == 0 {
                inner.state.command_apply(envelope);
            }
            let mut answer = if is_last_of_many && planted(Bug::LastCommandSkipped) {
                inner.state.dry_run(envelope)
            } else {
                inner.state.command_apply(envelope)
            };
            inner.mid_command = false;
            if !self.applied.keeps_answers_for_entry(open.id) {
                answer.result = Ok(Outcome::Done);
            }
            open.answers.push(answer);
            if deadline.is_some_and(|deadline| self.applied.env.monotonic() >= deadline) {
                break;
            }
        }
        let mut ended = None;
        if open.answers.len() == open.entry.commands.len() {
            inner.mid_command = true;
            inner.state.entry_end();
            inner.mid_command = false;
            ended = Some(self.applied.finish_entry(&mut inner, open.id, open.bytes));
        }
        RwLockWriteGuard::unlock_fair(inner);
        self.applied.report_lock_time(LockUse::ApplyHeld, since);
        let revision = ended?;
        self.count_toward_checkpoint(open.bytes);
        Some(Applied {
            index: open.id.index,
            revision,
            answers: std::mem::take(&mut open.answers),
        })
    }

    pub(super) fn apply_non_command_entry(&self, step: &DecodedEntry) -> Applied {
        let mut inner = self.applied.inner.write();
        let id = match step {
            DecodedEntry::Membership(id, membership) => {
                inner.membership = StoredMembership::new(Some(*id), membership.clone());
                *id
            }
            DecodedEntry::Blank(id) => *id,
            DecodedEntry::Commands(open) => open.id,
        };
        let revision = self.applied.finish_entry(&mut inner, id, 0);
        Applied {
            index: id.index,
            revision,
            answers: Vec::new(),
        }
    }

    fn count_toward_checkpoint(&self, bytes: u64) {
        let before = self.bytes_since_wake.fetch_add(bytes, Ordering::Relaxed);
        if before + bytes >= self.checkpoint_bytes {
            self.bytes_since_wake.store(0, Ordering::Relaxed);
            self.checkpoint.wake();
        }
    }
}

/// Whether a command concerns only one claim in one pool. The cost of such a command does not grow with the state, so
/// it may be applied inline.
fn is_quick(command: &Command) -> bool {
    match command {
        Command::ClaimCreate(claim) => claim.pool().is_some(),
        Command::ClaimRelease(_) | Command::ClaimConfirm(_) | Command::ClaimRenew(_) => true,
        _ => false,
    }
}

pub(crate) fn decode_entry(entry: LogEntry) -> Result<DecodedEntry, ApplyError> {
    let id = entry.log_id;
    match entry.payload {
        EntryPayload::Blank => Ok(DecodedEntry::Blank(id)),
        EntryPayload::Membership(membership) => Ok(DecodedEntry::Membership(id, membership)),
        EntryPayload::Normal(payload) => {
            PartlyAppliedEntry::decode(id, &payload).map(DecodedEntry::Commands)
        }
    }
}

impl PartlyAppliedEntry {
    pub(super) fn decode(id: LogId, payload: &Payload) -> Result<Self, ApplyError> {
        let entry = payload.decode().map_err(|source| ApplyError {
            index: id.index,
            source,
        })?;
        Ok(Self {
            id,
            answers: Vec::with_capacity(entry.commands.len()),
            bytes: payload.bytes().len() as u64,
            entry,
        })
    }
}

/// Converts a log id to the allocator's position type.
pub(super) fn log_id_to_position(id: LogId) -> Position {
    Position {
        term: id.leader_id.term,
        node: id.leader_id.node_id,
        index: id.index,
    }
}
