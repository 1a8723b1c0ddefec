//! Inserts, replaces and removes credential records (tokens and bindings).

use crate::record::{Credential, CredentialId, table};

use super::Store;
use super::journal::UndoEntry;
use super::txn::Txn;

impl Txn<'_> {
    pub(crate) fn credential_insert(&mut self, credential: Credential) -> CredentialId {
        let id = self.store.tables.credentials.next_id();
        self.store.credential_insert_at(id, credential);
        self.store.record_undo(UndoEntry::CredentialInserted(id));
        id
    }

    pub(crate) fn credential_remove(&mut self, id: CredentialId) {
        self.store.access_lost = self.store.access_lost.saturating_add(1);
        let credential = self.store.tables.credentials.remove(id, self.store.epoch);
        self.store.index.credentials.remove(id, &credential);
        self.store.subtract_from_digest_and_memory(
            table::CREDENTIALS_TABLE_ID,
            u64::from(id),
            &credential,
        );
        self.store
            .record_undo(UndoEntry::CredentialRemoved(id, credential));
    }

    /// Replaces a credential's record. The specification must not change, because the indexes are not updated.
    pub(crate) fn credential_replace(&mut self, id: CredentialId, credential: Credential) {
        self.store.add_to_digest_and_memory(
            table::CREDENTIALS_TABLE_ID,
            u64::from(id),
            &credential,
        );
        let before = self
            .store
            .tables
            .credentials
            .replace(id, credential, self.store.epoch);
        self.store.subtract_from_digest_and_memory(
            table::CREDENTIALS_TABLE_ID,
            u64::from(id),
            &before,
        );
        self.store
            .record_undo(UndoEntry::CredentialReplaced(id, before));
    }
}

impl Store {
    pub(super) fn credential_insert_at(&mut self, id: CredentialId, credential: Credential) {
        self.index
            .credentials
            .add(id, &credential)
            .expect("the change was validated");
        self.add_to_digest_and_memory(table::CREDENTIALS_TABLE_ID, u64::from(id), &credential);
        self.tables
            .credentials
            .insert_at(id, credential, self.epoch);
    }
}
