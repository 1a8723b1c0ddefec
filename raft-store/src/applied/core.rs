//! The worker that applies committed log entries to the state.
//!
//! It has its own thread, so that a large entry blocks neither the Raft runtime nor the HTTP runtime.

use std::sync::Arc;
use std::vec;

use allocator::answer::{Answer, Outcome};
use allocator::command::{Entry, Position};
use allocator::planted_bugs::{Bug, planted};
use openraft::EntryPayload;
use parking_lot::RwLockWriteGuard;
use thiserror::Error;
use tokio::sync::oneshot;

use super::{AppliedState, COMMANDS_PER_LOCK_MAX};
use crate::codec::DecodeError;
use crate::env::{Core, Inbox, Next, Wakeup};
use crate::failure::{StoreFailure, StoreFailureChannel};
use crate::observer::LockUse;
use crate::types::{Applied, LogEntry, LogId, Membership, StoredMembership};

/// An entry that cannot be applied. It is never skipped, because the node would diverge.
#[derive(Debug, Error)]
#[error("entry {index} cannot be applied")]
pub(crate) struct ApplyError {
    pub(crate) index: u64,
    #[source]
    pub(crate) source: DecodeError,
}

/// Entries to apply, in order, and where their results go.
#[derive(Debug)]
pub(crate) struct ApplyRequest {
    pub(crate) entries: Vec<LogEntry>,
    pub(crate) done: oneshot::Sender<Result<Vec<Applied>, ApplyError>>,
}

/// Applies incoming entries, one slice of commands at a time.
pub(crate) struct ApplyWorker {
    inbox: Inbox<ApplyRequest>,
    applied: Arc<AppliedState>,
    failures: StoreFailureChannel,
    /// Wakes the checkpointer when enough bytes have been applied.
    checkpoint: Wakeup,
    checkpoint_bytes: u64,
    /// The bytes applied since the checkpointer was last woken.
    bytes_since_wake: u64,
    active_request: Option<ActiveApplyRequest>,
}

struct ActiveApplyRequest {
    entries: vec::IntoIter<LogEntry>,
    partial_entry: Option<PartlyAppliedEntry>,
    results: Vec<Applied>,
    done: oneshot::Sender<Result<Vec<Applied>, ApplyError>>,
}

pub(super) struct PartlyAppliedEntry {
    pub(super) id: LogId,
    pub(super) entry: Entry,
    /// Encoded size.
    bytes: u64,
    answers: Vec<Answer>,
}

/// A decoded entry.
pub(super) enum DecodedEntry {
    Commands(PartlyAppliedEntry),
    Membership(LogId, Membership),
    Blank(LogId),
}

impl ApplyWorker {
    pub(crate) fn new(
        inbox: Inbox<ApplyRequest>,
        applied: Arc<AppliedState>,
        failures: StoreFailureChannel,
        checkpoint: Wakeup,
        checkpoint_bytes: u64,
    ) -> Self {
        Self {
            inbox,
            applied,
            failures,
            checkpoint,
            checkpoint_bytes,
            bytes_since_wake: 0,
            active_request: None,
        }
    }

    fn pop_next_request(&mut self) -> Option<ActiveApplyRequest> {
        let request = self.inbox.pop()?;
        Some(ActiveApplyRequest {
            results: Vec::with_capacity(request.entries.len()),
            entries: request.entries.into_iter(),
            partial_entry: None,
            done: request.done,
        })
    }

    /// Applies one slice of the current entry. Returns the resulting revision once the entry is complete.
    fn apply_command_slice(&mut self, open: &mut PartlyAppliedEntry) -> Option<u64> {
        let asked = self.applied.env.monotonic();
        let mut inner = self.applied.inner.write();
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
        ended
    }

    fn apply_non_command_entry(&self, step: &DecodedEntry) -> Applied {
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

    fn count_toward_checkpoint(&mut self, bytes: u64) {
        self.bytes_since_wake += bytes;
        if self.bytes_since_wake >= self.checkpoint_bytes {
            self.bytes_since_wake = 0;
            self.checkpoint.wake();
        }
    }

    fn fail(&mut self, work: ActiveApplyRequest, error: ApplyError) -> Next {
        let reason = error.source.to_string();
        self.failures.publish(StoreFailure::Apply {
            index: error.index,
            reason,
        });
        // The caller may be gone; the failure is published either way.
        drop(work.done.send(Err(error)));
        Next::Stop
    }
}

impl Core for ApplyWorker {
    fn step(&mut self) -> Next {
        let Some(mut work) = self
            .active_request
            .take()
            .or_else(|| self.pop_next_request())
        else {
            return if self.inbox.is_closed() {
                Next::Stop
            } else {
                Next::Wait(None)
            };
        };
        if let Some(mut open) = work.partial_entry.take() {
            if let Some(revision) = self.apply_command_slice(&mut open) {
                self.count_toward_checkpoint(open.bytes);
                work.results.push(Applied {
                    index: open.id.index,
                    revision,
                    answers: open.answers,
                });
            } else {
                work.partial_entry = Some(open);
            }
        } else {
            match work.entries.next().map(decode_entry).transpose() {
                Err(error) => return self.fail(work, error),
                Ok(None) => {
                    // openraft may have stopped waiting; the entries are applied anyway.
                    drop(work.done.send(Ok(work.results)));
                    return Next::Again;
                }
                Ok(Some(DecodedEntry::Commands(open))) => work.partial_entry = Some(open),
                Ok(Some(step)) => {
                    let result = self.apply_non_command_entry(&step);
                    work.results.push(result);
                }
            }
        }
        self.active_request = Some(work);
        Next::Again
    }
}

pub(super) fn decode_entry(entry: LogEntry) -> Result<DecodedEntry, ApplyError> {
    let id = entry.log_id;
    match entry.payload {
        EntryPayload::Blank => Ok(DecodedEntry::Blank(id)),
        EntryPayload::Membership(membership) => Ok(DecodedEntry::Membership(id, membership)),
        EntryPayload::Normal(payload) => {
            let entry = payload.decode().map_err(|source| ApplyError {
                index: id.index,
                source,
            })?;
            let answers = Vec::with_capacity(entry.commands.len());
            let bytes = payload.bytes().len() as u64;
            Ok(DecodedEntry::Commands(PartlyAppliedEntry {
                id,
                entry,
                bytes,
                answers,
            }))
        }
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
