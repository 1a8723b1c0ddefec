//! Inserts, replaces and removes credential records (tokens and bindings).

use crate::record::{Credential, CredentialId, table};
use crate::state::State;

use super::journal::UndoEntry;

impl State {
    pub(crate) fn credential_insert(&mut self, credential: Credential) -> CredentialId {
        let id = self.tables.credentials.next_id();
        self.credential_insert_at(id, credential);
        self.record_undo(UndoEntry::CredentialInserted(id));
        id
    }

    pub(crate) fn credential_insert_at(&mut self, id: CredentialId, credential: Credential) {
        self.index
            .credentials
            .add(id, &credential)
            .expect("the change was validated");
        self.add_to_digest_and_memory(table::CREDENTIALS_TABLE_ID, u64::from(id), &credential);
        self.tables
            .credentials
            .insert_at(id, credential, self.epoch);
    }

    pub(crate) fn credential_remove(&mut self, id: CredentialId) {
        self.access_lost = self.access_lost.saturating_add(1);
        let credential = self.tables.credentials.remove(id, self.epoch);
        self.index.credentials.remove(id, &credential);
        self.subtract_from_digest_and_memory(
            table::CREDENTIALS_TABLE_ID,
            u64::from(id),
            &credential,
        );
        self.record_undo(UndoEntry::CredentialRemoved(id, credential));
    }

    /// Replaces a credential with one that has the same specification.
    pub(crate) fn credential_replace(&mut self, id: CredentialId, credential: Credential) {
        self.add_to_digest_and_memory(table::CREDENTIALS_TABLE_ID, u64::from(id), &credential);
        let before = self.tables.credentials.replace(id, credential, self.epoch);
        self.subtract_from_digest_and_memory(table::CREDENTIALS_TABLE_ID, u64::from(id), &before);
        self.record_undo(UndoEntry::CredentialReplaced(id, before));
    }
}
