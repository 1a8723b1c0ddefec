//! Builds a second state next to the live one, by loading a snapshot and replaying the log up to the same entry.

use super::LoadedState;
use super::applier::{ApplyError, DecodedEntry, decode_entry, log_id_to_position};
use super::digests::{DigestMark, DigestRing};
use crate::types::{LogEntry, LogId, StoredMembership};

/// A second state that is catching up with the live one.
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

    /// The last entry in it.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.loaded.last
    }

    /// Applies the next entry.
    pub(crate) fn apply(&mut self, entry: LogEntry) -> Result<(), ApplyError> {
        let state = &mut self.loaded.state;
        let id = match decode_entry(entry)? {
            DecodedEntry::Blank(id) => id,
            DecodedEntry::Membership(id, membership) => {
                self.loaded.membership = StoredMembership::new(Some(id), membership);
                id
            }
            DecodedEntry::Commands(open) => {
                state.apply(log_id_to_position(open.id), &open.entry);
                open.id
            }
        };
        self.loaded.last = Some(id);
        self.digests.push(DigestMark {
            revision: state.revision(),
            index: id.index,
            digest: state.digest(),
        });
        Ok(())
    }
}
