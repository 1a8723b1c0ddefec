//! The undo journal: records writes after a savepoint, so that a dry run or a rejected command can be rolled back.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use crate::record::{
    Allocation, AllocationId, Class, ClassId, Content, Credential, CredentialId, InternedStringId,
    Meta, Pool, PoolId, ReconcileScopeId, ReconcileScopeRecord, SuspectId, SuspectedOrphan, Tenant,
    TenantId,
};
use crate::types::{EventKind, Rejection, Swept};

use super::Store;
use super::tables::RecordSwap;
use super::txn::Txn;

/// The contents of an event, without its time and actor.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewEvent {
    pub(crate) kind: EventKind,
    pub(crate) tenant: InternedStringId,
    pub(crate) pool: InternedStringId,
    pub(crate) generation: u64,
    pub(crate) allocation: AllocationId,
    /// Whether the event removes an allocation; see [`crate::record::Event::ends`].
    pub(crate) ends: bool,
}

impl NewEvent {
    /// An event for a tenant or one of its pools.
    pub(crate) fn for_tenant_or_pool(
        kind: EventKind,
        tenant: InternedStringId,
        pool: InternedStringId,
    ) -> Self {
        Self {
            kind,
            tenant,
            pool,
            generation: 0,
            allocation: 0,
            ends: false,
        }
    }
}

/// How to undo one write.
#[derive(Debug)]
pub(crate) enum UndoEntry {
    TenantInserted(TenantId),
    TenantRemoved(TenantId, Tenant),
    PoolInserted(PoolId),
    PoolRemoved(PoolId, Pool),
    PoolReplaced(PoolId, Pool),
    TenantReplaced(TenantId, Tenant),
    PoolContentSet(PoolId, Option<Content>),
    AllocationInserted(AllocationId),
    AllocationRemoved(AllocationId, Allocation),
    AllocationReplaced(AllocationId, Allocation),
    TextRemoved(u32, Arc<str>),
    Suspects(SuspectUndo),
    CredentialInserted(CredentialId),
    CredentialRemoved(CredentialId, Credential),
    CredentialReplaced(CredentialId, Credential),
    ClassInserted(ClassId),
    ClassRemoved(ClassId, Class),
    EventPushed,
    EndedPushed,
    ReplacedPushed,
    RecordsSwapped(RecordSwap),
}

/// A point to which the state can be rolled back.
#[derive(Debug)]
pub(crate) struct Savepoint {
    digest: u128,
    meta: Meta,
    has_new_revision: bool,
    ordinal: u32,
    swept: Swept,
    /// The journal's length when this savepoint was opened; `None` for the outermost savepoint.
    outer_journal_len: Option<usize>,
}

/// How to undo one write of a scope or suspect.
#[derive(Debug)]
pub(crate) enum SuspectUndo {
    ScopeInserted(ReconcileScopeId),
    ScopeRemoved(ReconcileScopeId, ReconcileScopeRecord),
    Inserted(SuspectId),
    Removed(SuspectId, SuspectedOrphan),
    Replaced(SuspectId, SuspectedOrphan),
}

impl Txn<'_> {
    /// How to undo the writes since the outermost savepoint, oldest first.
    pub(crate) fn journal(&self) -> &[UndoEntry] {
        &self.store.journal
    }

    pub(crate) fn has_open_savepoint(&self) -> bool {
        self.store.is_journaling
    }

    /// Opens a savepoint: later writes can be rolled back.
    pub(crate) fn savepoint(&mut self) -> Savepoint {
        let outer_journal_len = self.store.is_journaling.then_some(self.store.journal.len());
        let savepoint = Savepoint {
            digest: self.store.digest(),
            meta: self.store.meta.clone(),
            has_new_revision: self.has_new_revision,
            ordinal: self.ordinal,
            swept: self.swept,
            outer_journal_len,
        };
        self.store.is_journaling = true;
        savepoint
    }

    /// Keeps the writes since the savepoint. An enclosing savepoint can still roll them back.
    pub(crate) fn savepoint_commit(&mut self, savepoint: &Savepoint) {
        self.store.is_journaling = savepoint.outer_journal_len.is_some();
        if !self.store.is_journaling {
            self.store.journal = Vec::new();
        }
    }

    /// Rolls back the writes since the savepoint, in reverse order.
    pub(crate) fn savepoint_rollback(&mut self, savepoint: &Savepoint) {
        self.store.is_journaling = false;
        self.store.is_rolling_back = true;
        let mut journal = take(&mut self.store.journal);
        let keep = savepoint.outer_journal_len.unwrap_or(0);
        while journal.len() > keep
            && let Some(undo) = journal.pop()
        {
            self.undo_write(undo);
        }
        self.store.is_rolling_back = false;
        self.store.meta.clone_from(&savepoint.meta);
        self.has_new_revision = savepoint.has_new_revision;
        self.ordinal = savepoint.ordinal;
        self.swept = savepoint.swept;
        self.store.journal = journal;
        self.store.index.gateways.dirty_addresses.clear();
        self.savepoint_commit(savepoint);
        assert!(
            self.store.digest() == savepoint.digest,
            "a rollback restores the state"
        );
    }

    /// Runs `attempt`, and rolls back its writes if it is rejected.
    pub(crate) fn with_rollback_on_rejection<T>(
        &mut self,
        attempt: impl FnOnce(&mut Self) -> Result<T, Rejection>,
    ) -> Result<T, Rejection> {
        let savepoint = self.savepoint();
        let result = attempt(self);
        match result {
            Ok(_) => self.savepoint_commit(&savepoint),
            Err(_) => self.savepoint_rollback(&savepoint),
        }
        result
    }

    /// Undoes one write. Journaling is off during a rollback, so the undoing adds no journal entry.
    fn undo_write(&mut self, undo: UndoEntry) {
        match undo {
            UndoEntry::TenantInserted(id) => self.tenant_remove(id),
            UndoEntry::TenantRemoved(id, tenant) => self.store.tenant_insert_at(id, tenant),
            UndoEntry::PoolInserted(id) => self.pool_remove(id),
            UndoEntry::PoolRemoved(id, pool) => self.store.pool_insert_at(id, pool),
            UndoEntry::PoolReplaced(id, pool) => self.pool_replace(id, pool),
            UndoEntry::TenantReplaced(id, tenant) => self.tenant_replace(id, tenant),
            UndoEntry::PoolContentSet(pool, content) => {
                self.store.set_pool_status(
                    pool,
                    self.store.tables.pool_statuses.get(pool).copied(),
                    content,
                );
            }
            UndoEntry::AllocationInserted(id) => self.allocation_remove(id),
            UndoEntry::AllocationRemoved(id, allocation) => {
                self.store.allocation_insert_at(id, allocation);
            }
            UndoEntry::AllocationReplaced(id, allocation) => {
                self.allocation_replace(id, allocation);
            }
            UndoEntry::TextRemoved(place, text) => self.store.text_insert_at(place, text),
            UndoEntry::Suspects(undo) => self.undo_suspect_write(undo),
            UndoEntry::CredentialInserted(id) => self.credential_remove(id),
            UndoEntry::CredentialRemoved(id, credential) => {
                self.store.credential_insert_at(id, credential);
            }
            UndoEntry::CredentialReplaced(id, credential) => {
                self.credential_replace(id, credential);
            }
            UndoEntry::RecordsSwapped(swap) => self.swap_records(swap),
            UndoEntry::ClassInserted(id) => self.class_remove(id),
            UndoEntry::ClassRemoved(id, class) => self.class_insert_at(id, class),
            UndoEntry::EventPushed => {
                let event = self
                    .store
                    .tables
                    .events
                    .pop_newest(self.store.epoch)
                    .expect("the pushed event exists");
                self.store.clean_up_dropped_event(
                    self.store.tables.events.next_sequence_number(),
                    &event,
                );
            }
            UndoEntry::ReplacedPushed => {
                let replaced = self.store.tables.replaced.pop_newest(self.store.epoch);
                let number = self.store.tables.replaced.next_sequence_number();
                self.store
                    .clean_up_replaced_record(number, &replaced.expect("the pushed record exists"));
            }
            UndoEntry::EndedPushed => {
                let ended = self
                    .store
                    .tables
                    .ended
                    .pop_newest(self.store.epoch)
                    .expect("the pushed record exists");
                let number = self.store.tables.ended.next_sequence_number();
                self.store.clean_up_dropped_allocation(number, &ended);
            }
        }
    }
}

impl Store {
    pub(super) fn record_undo(&mut self, undo: UndoEntry) {
        if self.is_journaling {
            self.journal.push(undo);
        }
    }
}
