//! The worker that applies committed log entries to the state, and the handle that passes them to it.
//!
//! The worker has its own thread, so that a large entry blocks neither the Raft runtime nor the HTTP runtime. A small entry of
//! claims takes less time than waking that thread, so the handle applies it inline. The worker continues where the handle stops.

use std::sync::Arc;
use std::vec;

use openraft::EntryPayload;
use tokio::sync::oneshot;

use super::applier::{ApplyError, DecodedEntry, EntryApplier, PartlyAppliedEntry, decode_entry};
use crate::env::{Core, Inbox, InboxSender, Next, Wakeup, inbox};
use crate::failure::{StoreFailure, StoreFailureChannel};
use crate::types::{Applied, LogEntry};

/// Maximum payload size of an entry that is decoded and applied inline, on the caller's thread. Larger entries go to
/// the worker.
const INLINE_ENTRY_BYTES_MAX: usize = 16 << 10;

type ApplyResult = Result<Vec<Applied>, ApplyError>;

/// The handle that submits committed log entries to be applied. Await each result before you submit more entries.
#[derive(Debug, Clone)]
pub(crate) struct ApplyHandle {
    worker: InboxSender<ApplyRequest>,
    applier: Arc<EntryApplier>,
    failures: StoreFailureChannel,
}

/// Applies incoming entries, one slice of commands at a time.
pub(crate) struct ApplyWorker {
    inbox: Inbox<ApplyRequest>,
    applier: Arc<EntryApplier>,
    failures: StoreFailureChannel,
    active_request: Option<ApplyRequest>,
}

/// Entries to apply, in order, and where their results go.
struct ApplyRequest {
    /// An entry that is already decoded and may be partly applied. The worker finishes it before it starts on
    /// `entries`.
    partial_entry: Option<PartlyAppliedEntry>,
    entries: vec::IntoIter<LogEntry>,
    results: Vec<Applied>,
    done: oneshot::Sender<ApplyResult>,
}

impl ApplyHandle {
    /// Starts to apply entries, and returns a receiver for their results. The receiver is closed without a result if
    /// applying has stopped.
    pub(crate) fn submit(&self, mut entries: Vec<LogEntry>) -> oneshot::Receiver<ApplyResult> {
        let (done, result) = oneshot::channel();
        let mut partial_entry = self.decode_sole_small_entry(&entries);
        if let Some(open) = &mut partial_entry {
            let apply = || self.applier.apply_slice_inline(open);
            let Some(applied) = self.failures.catch_panic("apply", apply) else {
                return result;
            };
            if let Some(applied) = applied {
                drop(done.send(Ok(vec![applied])));
                return result;
            }
            entries.clear();
        }
        self.worker.send(ApplyRequest {
            partial_entry,
            results: Vec::with_capacity(entries.len()),
            entries: entries.into_iter(),
            done,
        });
        result
    }

    /// Decodes the entry if `entries` is a single small entry of commands, which may be applied inline. Returns `None`
    /// to leave the entries to the worker: several entries are a backlog, and after a storage failure the worker may
    /// have stopped, so nothing may bypass it.
    fn decode_sole_small_entry(&self, entries: &[LogEntry]) -> Option<PartlyAppliedEntry> {
        let [entry] = entries else { return None };
        let EntryPayload::Normal(payload) = &entry.payload else {
            return None;
        };
        if payload.bytes().len() > INLINE_ENTRY_BYTES_MAX || self.failures.first().is_some() {
            return None;
        }
        // If decoding fails, leave the entry to the worker, which reports the error.
        PartlyAppliedEntry::decode(entry.log_id, payload).ok()
    }
}

impl ApplyWorker {
    /// Creates the worker and the handle that submits entries to it. The handle wakes the worker through `wakeup`.
    pub(crate) fn new(
        applier: EntryApplier,
        failures: StoreFailureChannel,
        wakeup: Wakeup,
    ) -> (Self, ApplyHandle) {
        let (sender, inbox) = inbox(wakeup);
        let applier = Arc::new(applier);
        let handle = ApplyHandle {
            worker: sender,
            applier: Arc::clone(&applier),
            failures: failures.clone(),
        };
        let worker = Self {
            inbox,
            applier,
            failures,
            active_request: None,
        };
        (worker, handle)
    }

    fn fail(&mut self, work: ApplyRequest, error: ApplyError) -> Next {
        let reason = error.source.to_string();
        self.failures.publish(StoreFailure::Apply {
            index: error.index,
            reason,
        });
        // Ignore a caller that has stopped waiting: the failure is already published.
        drop(work.done.send(Err(error)));
        Next::Stop
    }
}

impl Core for ApplyWorker {
    fn step(&mut self) -> Next {
        let Some(mut work) = self.active_request.take().or_else(|| self.inbox.pop()) else {
            return if self.inbox.is_closed() {
                Next::Stop
            } else {
                Next::Wait(None)
            };
        };
        if let Some(mut open) = work.partial_entry.take() {
            match self.applier.apply_slice(&mut open) {
                Some(applied) => work.results.push(applied),
                None => work.partial_entry = Some(open),
            }
        } else {
            match work.entries.next().map(decode_entry).transpose() {
                Err(error) => return self.fail(work, error),
                Ok(None) => {
                    // Ignore a failed send: openraft may have stopped waiting, and the entries are applied either way.
                    drop(work.done.send(Ok(work.results)));
                    return Next::Again;
                }
                Ok(Some(DecodedEntry::Commands(open))) => work.partial_entry = Some(open),
                Ok(Some(step)) => {
                    let result = self.applier.apply_non_command_entry(&step);
                    work.results.push(result);
                }
            }
        }
        self.active_request = Some(work);
        Next::Again
    }
}
