//! The undo journal: records writes after a savepoint, so that a dry run or a rejected command can be rolled back.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use crate::record::{
    Allocation, AllocationId, Class, ClassId, Content, Credential, CredentialId, Meta, Pool,
    PoolId, ScopeId, ScopeRecord, Suspect, SuspectId, Tenant, TenantId, TextId,
};
use crate::state::State;
use crate::types::{EventKind, Outcome, Rejection, Swept};

use super::swap::Swap;

/// Who requested a change.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Actor<'a> {
    pub(crate) actor: &'a str,
    pub(crate) source: &'a str,
}

/// The contents of an event, without its time and actor.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Happened {
    pub(crate) kind: EventKind,
    pub(crate) tenant: TextId,
    pub(crate) pool: TextId,
    pub(crate) generation: u64,
    pub(crate) allocation: AllocationId,
    /// See [`crate::record::Event::ends`].
    pub(crate) ends: bool,
}

impl Happened {
    /// An event for a tenant or one of its pools.
    pub(crate) fn of(kind: EventKind, tenant: TextId, pool: TextId) -> Self {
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
pub(crate) enum Undo {
    TenantInserted(TenantId),
    TenantRemoved(TenantId, Tenant),
    PoolInserted(PoolId),
    PoolRemoved(PoolId, Pool),
    PoolReplaced(PoolId, Pool),
    TenantReplaced(TenantId, Tenant),
    ContentSet(PoolId, Option<Content>),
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
    Swapped(Swap),
}

/// A point to which the state can be rolled back.
#[derive(Debug)]
pub(crate) struct Savepoint {
    digest: u128,
    meta: Meta,
    revision_open: bool,
    ordinal: u32,
    swept: Swept,
    /// The journal's length, if this savepoint is nested in another.
    outer: Option<usize>,
}

/// How to undo one write of a scope or suspect.
#[derive(Debug)]
pub(crate) enum SuspectUndo {
    ScopeInserted(ScopeId),
    ScopeRemoved(ScopeId, ScopeRecord),
    Inserted(SuspectId),
    Removed(SuspectId, Suspect),
    Replaced(SuspectId, Suspect),
}

impl State {
    pub(crate) fn note(&mut self, undo: Undo) {
        if self.attempting {
            self.journal.push(undo);
        }
    }

    /// Opens a savepoint: later writes can be rolled back.
    pub(crate) fn savepoint(&mut self) -> Savepoint {
        let outer = self.attempting.then_some(self.journal.len());
        let savepoint = Savepoint {
            digest: self.digest(),
            meta: self.meta.clone(),
            revision_open: self.revision_open,
            ordinal: self.ordinal,
            swept: self.swept,
            outer,
        };
        self.attempting = true;
        savepoint
    }

    /// Keeps the writes since the savepoint. An enclosing savepoint can still roll them back.
    pub(crate) fn savepoint_keep(&mut self, savepoint: &Savepoint) {
        self.attempting = savepoint.outer.is_some();
        if !self.attempting {
            self.journal = Vec::new();
        }
    }

    /// Rolls back the writes since the savepoint, in reverse order.
    pub(crate) fn savepoint_restore(&mut self, savepoint: &Savepoint) {
        self.attempting = false;
        let mut journal = take(&mut self.journal);
        let keep = savepoint.outer.unwrap_or(0);
        while journal.len() > keep
            && let Some(undo) = journal.pop()
        {
            self.undo(undo);
        }
        self.meta.clone_from(&savepoint.meta);
        self.revision_open = savepoint.revision_open;
        self.ordinal = savepoint.ordinal;
        self.swept = savepoint.swept;
        self.journal = journal;
        self.savepoint_keep(savepoint);
        assert!(
            self.digest() == savepoint.digest,
            "what was taken back left the state as it was"
        );
    }

    /// Rolls back the writes of an attempt that is rejected.
    pub(crate) fn all_or_nothing(
        &mut self,
        attempt: impl FnOnce(&mut Self) -> Result<Outcome, Rejection>,
    ) -> Result<Outcome, Rejection> {
        let savepoint = self.savepoint();
        let result = attempt(self);
        match result {
            Ok(_) => self.savepoint_keep(&savepoint),
            Err(_) => self.savepoint_restore(&savepoint),
        }
        result
    }

    /// Undoes one write. Journaling is off here, so this is not recorded.
    fn undo(&mut self, undo: Undo) {
        match undo {
            Undo::TenantInserted(id) => self.tenant_remove(id),
            Undo::TenantRemoved(id, tenant) => self.tenant_put(id, tenant),
            Undo::PoolInserted(id) => self.pool_remove(id),
            Undo::PoolRemoved(id, pool) => self.pool_put(id, pool),
            Undo::PoolReplaced(id, pool) => self.pool_replace(id, pool),
            Undo::TenantReplaced(id, tenant) => self.tenant_replace(id, tenant),
            Undo::ContentSet(pool, content) => {
                self.content_set(pool, self.tables.contents.get(pool).copied(), content);
            }
            Undo::AllocationInserted(id) => self.allocation_remove(id),
            Undo::AllocationRemoved(id, allocation) => self.allocation_put(id, allocation),
            Undo::AllocationReplaced(id, allocation) => self.allocation_replace(id, allocation),
            Undo::TextRemoved(place, text) => self.text_put(place, text),
            Undo::Suspects(undo) => self.suspects_undo(undo),
            Undo::CredentialInserted(id) => self.credential_remove(id),
            Undo::CredentialRemoved(id, credential) => self.credential_put(id, credential),
            Undo::CredentialReplaced(id, credential) => self.credential_replace(id, credential),
            Undo::Swapped(swap) => self.swap(swap),
            Undo::ClassInserted(id) => self.class_remove(id),
            Undo::ClassRemoved(id, class) => self.class_put(id, class),
            Undo::EventPushed => {
                let event = self
                    .tables
                    .events
                    .pop_newest(self.epoch)
                    .expect("a pushed event is there");
                self.event_gone(self.tables.events.end(), &event);
            }
            Undo::EndedPushed => {
                let ended = self
                    .tables
                    .ended
                    .pop_newest(self.epoch)
                    .expect("a pushed record is there");
                let number = self.tables.ended.end();
                self.ended_gone(number, &ended);
            }
        }
    }
}
