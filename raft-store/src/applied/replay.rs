//! Builds a second state next to the live one, by loading a snapshot and replaying the log up to the same entry.

use super::LoadedState;
use super::applier::{ApplyError, DecodedEntry, decode_entry, log_id_to_position};
use super::digests::{DigestMark, DigestRing};
use crate::types::{LogEntry, LogId, StoredMembership};

/// A second state, built from a snapshot, that replays the log until it has caught up with the live state.
#[derive(Debug)]
pub(crate) struct RebuiltState {
    pub(super) loaded: LoadedState,
    pub(super) digests: DigestRing,
}

impl RebuiltState {
    /// Starts from a loaded state.
    pub(crate) fn new(loaded: LoadedState) -> Self {
        let digests = DigestRing::starting_at_revision(loaded.state.revision(), loaded.digest_mark);
        Self { loaded, digests }
    }

    /// The id of the last log entry that the rebuilt state includes.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.loaded.last
    }

    /// Applies the next entry.
    pub(crate) fn apply(&mut self, entry: LogEntry) -> Result<(), ApplyError> {
        let id = self.loaded.apply(decode_entry(entry)?);
        let state = &self.loaded.state;
        self.digests.push(DigestMark {
            revision: state.revision(),
            index: id.index,
            digest: state.digest(),
        });
        Ok(())
    }
}

impl LoadedState {
    /// Applies the next entry, and returns its id.
    pub(crate) fn apply(&mut self, entry: DecodedEntry) -> LogId {
        let id = match entry {
            DecodedEntry::Blank(id) => id,
            DecodedEntry::Membership(id, membership) => {
                self.membership = StoredMembership::new(Some(id), membership);
                id
            }
            DecodedEntry::Commands(open) => {
                self.state.apply(log_id_to_position(open.id), &open.entry);
                open.id
            }
        };
        self.last = Some(id);
        id
    }
}
