//! Writes the records of reconciliation: scopes, and suspects (holders that a client's live set did not list).
//!
//! Each write changes one record, updates the digest and the indexes, and adds an entry to the undo journal.

use alloc::vec::Vec;

use crate::record::{ReconcileScopeId, ReconcileScopeRecord, SuspectId, SuspectedOrphan, TenantId};

use super::Store;
use super::journal::{SuspectUndo, UndoEntry};
use super::txn::Txn;

impl Txn<'_> {
    pub(crate) fn scope_insert(&mut self, scope: ReconcileScopeRecord) -> ReconcileScopeId {
        let id = self.store.tables.scopes.next_id();
        self.store.scope_insert_at(id, scope);
        self.store
            .record_undo(UndoEntry::Suspects(SuspectUndo::ScopeInserted(id)));
        id
    }

    /// Records the epoch and the time of a scope's latest reconcile. The scope keeps its id.
    pub(crate) fn mark_scope_reconciled(&mut self, id: ReconcileScopeId, epoch: u64) {
        let scope = self.store.scope_remove(id);
        let seen = ReconcileScopeRecord {
            epoch,
            seen_ms: self.store.meta.clock.now_ms(),
            ..scope
        };
        self.store.scope_insert_at(id, seen);
        self.store
            .record_undo(UndoEntry::Suspects(SuspectUndo::ScopeInserted(id)));
    }

    pub(crate) fn suspect_insert(&mut self, suspect: SuspectedOrphan) {
        let id = self.store.tables.suspects.next_id();
        self.store.suspect_insert_at(id, suspect);
        self.store
            .record_undo(UndoEntry::Suspects(SuspectUndo::Inserted(id)));
    }

    pub(crate) fn suspect_remove(&mut self, id: SuspectId) {
        let suspect: SuspectedOrphan = self.store.remove_record(id);
        self.store
            .index
            .suspects
            .suspect_remove(&self.store.tables, id, &suspect);
        self.store
            .record_undo(UndoEntry::Suspects(SuspectUndo::Removed(id, suspect)));
    }

    /// Replaces a suspect with its next state, which has the same scope and holder.
    pub(crate) fn suspect_replace(&mut self, id: SuspectId, suspect: SuspectedOrphan) {
        let same = {
            let before = self.store.tables.suspect(id);
            (before.scope, &before.holder) == (suspect.scope, &suspect.holder)
        };
        assert!(same, "a suspect keeps its scope and holder");
        let before = self.store.replace_record(id, suspect);
        self.store
            .record_undo(UndoEntry::Suspects(SuspectUndo::Replaced(id, before)));
    }

    /// Undoes one write of a scope or suspect. Journaling is off during a rollback, so the undoing adds no journal
    /// entry.
    pub(super) fn undo_suspect_write(&mut self, undo: SuspectUndo) {
        match undo {
            SuspectUndo::ScopeInserted(id) => {
                self.store.scope_remove(id);
            }
            SuspectUndo::ScopeRemoved(id, scope) => self.store.scope_insert_at(id, scope),
            SuspectUndo::Inserted(id) => self.suspect_remove(id),
            SuspectUndo::Removed(id, suspect) => self.store.suspect_insert_at(id, suspect),
            SuspectUndo::Replaced(id, suspect) => self.suspect_replace(id, suspect),
        }
    }

    /// Removes a scope with its suspects.
    pub(crate) fn remove_scope_with_suspects(&mut self, id: ReconcileScopeId) {
        let index = &self.store.index.suspects;
        let suspects: Vec<SuspectId> = index.suspects_of_scope(&self.store.tables, id).collect();
        for suspect in suspects {
            self.suspect_remove(suspect);
        }
        self.store.scope_remove(id);
    }

    /// Removes the scopes of a tenant that is being deleted.
    pub(crate) fn remove_tenant_scopes(&mut self, tenant: TenantId) {
        let index = &self.store.index.suspects;
        let scopes: Vec<ReconcileScopeId> =
            index.scopes_of_tenant(&self.store.tables, tenant).collect();
        for scope in scopes {
            self.remove_scope_with_suspects(scope);
        }
    }
}

impl Store {
    fn scope_insert_at(&mut self, id: ReconcileScopeId, scope: ReconcileScopeRecord) {
        self.index
            .suspects
            .scope_add(&self.tables, id, &scope)
            .expect("the change was validated");
        self.insert_record(id, scope);
    }

    fn scope_remove(&mut self, id: ReconcileScopeId) -> ReconcileScopeRecord {
        let scope: ReconcileScopeRecord = self.remove_record(id);
        self.index.suspects.scope_remove(id, &scope);
        self.record_undo(UndoEntry::Suspects(SuspectUndo::ScopeRemoved(
            id,
            scope.clone(),
        )));
        scope
    }

    fn suspect_insert_at(&mut self, id: SuspectId, suspect: SuspectedOrphan) {
        self.index
            .suspects
            .suspect_add(&self.tables, id, &suspect)
            .expect("the change was validated");
        self.insert_record(id, suspect);
    }
}
