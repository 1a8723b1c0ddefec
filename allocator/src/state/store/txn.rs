//! The transaction of one command. The other files of the store add the write methods to `Txn`.

use crate::types::{Answer, Envelope, Outcome, PresentedCredential, Rejection, Swept};

use super::Store;
use super::memory::MemoryAlarm;
use super::pool_limit::PoolLimit;

/// The right to write to the store, for the duration of one command.
#[derive(Debug)]
pub(crate) struct Txn<'a> {
    pub(super) store: &'a mut Store,
    /// The actor that the command's events name.
    actor: RequestActor<'a>,
    /// The memory alarm, if it was raised when the command began.
    alarm: Option<MemoryAlarm>,
    /// The credential that the command carries.
    credential: Option<&'a PresentedCredential>,
    /// The pools to which the command's role confines it; `None` if the role has no such limit.
    pool_limit: Option<PoolLimit>,
    /// Whether the command has created its revision.
    pub(super) has_new_revision: bool,
    /// The ordinal that the next event of the command's revision gets.
    pub(super) ordinal: u32,
    /// The expirations that the command has processed.
    pub(super) swept: Swept,
    /// The number of expired allocations that the command ended to make room, and then restored because the command
    /// still failed.
    swept_rolled_back: usize,
}

/// Who requested a change.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestActor<'a> {
    pub(crate) actor: &'a str,
    pub(crate) source: &'a str,
}

impl<'a> RequestActor<'a> {
    /// The actor of a change that creates no event.
    pub(crate) const NOBODY: Self = Self {
        actor: "",
        source: "",
    };

    pub(crate) fn of(envelope: &'a Envelope) -> Self {
        Self {
            actor: &envelope.actor,
            source: &envelope.source,
        }
    }
}

impl<'a> Txn<'a> {
    pub(crate) fn begin(
        store: &'a mut Store,
        actor: RequestActor<'a>,
        alarm: Option<MemoryAlarm>,
    ) -> Self {
        Self {
            store,
            actor,
            alarm,
            credential: None,
            pool_limit: None,
            has_new_revision: false,
            ordinal: 0,
            swept: Swept::default(),
            swept_rolled_back: 0,
        }
    }

    /// Ends the transaction. A debug build checks that every savepoint is closed, and that the reservations of changed
    /// gateways were updated.
    pub(crate) fn finish(self) {
        debug_assert!(!self.store.is_journaling, "every savepoint is closed");
        debug_assert!(
            self.store.index.gateways.dirty_addresses.is_empty(),
            "a command that writes pools settles their gateways"
        );
    }

    /// The store, with the command's writes so far.
    pub(crate) fn store(&self) -> &Store {
        self.store
    }

    pub(crate) fn actor(&self) -> RequestActor<'a> {
        self.actor
    }

    /// Runs `change` so that its events name `actor` instead of the command's actor.
    pub(crate) fn with_actor(&mut self, actor: RequestActor<'a>, change: impl FnOnce(&mut Self)) {
        let own = core::mem::replace(&mut self.actor, actor);
        change(self);
        self.actor = own;
    }

    pub(crate) fn memory_alarm(&self) -> Option<MemoryAlarm> {
        self.alarm
    }

    pub(crate) fn pool_limit(&self) -> Option<&PoolLimit> {
        self.pool_limit.as_ref()
    }

    pub(crate) fn credential(&self) -> Option<&'a PresentedCredential> {
        self.credential
    }

    pub(crate) fn set_caller(
        &mut self,
        credential: Option<&'a PresentedCredential>,
        limit: Option<PoolLimit>,
    ) {
        (self.credential, self.pool_limit) = (credential, limit);
    }

    /// Returns the command's revision. The first call creates it.
    pub(crate) fn ensure_command_revision(&mut self) -> u64 {
        let meta = &mut self.store.meta;
        if !self.has_new_revision {
            self.has_new_revision = true;
            self.ordinal = 0;
            meta.revision = meta.revision.saturating_add(1);
            assert!(meta.revision < 1 << 53_u32, "revisions stay below 2^53");
        }
        meta.revision
    }

    pub(crate) fn has_new_revision(&self) -> bool {
        self.has_new_revision
    }

    /// Gives the following writes a revision of their own, as each operation of a non-atomic batch has.
    pub(crate) fn start_separate_change(&mut self) {
        self.has_new_revision = false;
    }

    pub(crate) fn swept_mut(&mut self) -> &mut Swept {
        &mut self.swept
    }

    pub(crate) fn swept_rolled_back(&self) -> usize {
        self.swept_rolled_back
    }

    pub(crate) fn count_swept_rolled_back(&mut self, allocations: usize) {
        self.swept_rolled_back = self.swept_rolled_back.saturating_add(allocations);
    }

    /// The answer to the command, at the current revision.
    pub(crate) fn answer(&self, result: Result<Outcome, Rejection>) -> Answer {
        Answer {
            revision: self.store.meta.revision,
            swept: if result.is_ok() {
                self.swept
            } else {
                Swept::default()
            },
            result,
        }
    }
}
