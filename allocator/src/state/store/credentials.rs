//! Inserts, replaces and removes credential records (tokens and bindings).

use crate::record::{Credential, CredentialId};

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
        let credential: Credential = self.store.remove_record(id);
        self.store.index.credentials.remove(id, &credential);
        self.store
            .record_undo(UndoEntry::CredentialRemoved(id, credential));
    }

    /// Replaces a credential's record. The specification must not change, because the indexes are not updated.
    pub(crate) fn credential_replace(&mut self, id: CredentialId, credential: Credential) {
        let before = self.store.replace_record(id, credential);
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
        self.insert_record(id, credential);
    }
}
