//! The queries of the recovery that follows a restore.

use crate::state::recovery::{
    awaits_first_token, has_roll_call, is_recovering, recovery_status, restore_that_lost,
};
use crate::state::restore::restorable_completeness;
use crate::state::store::State;
use crate::types::{Completeness, Name, RecoveryView, Restore, RestoredTail};

impl State {
    /// The recovery state. Walks through all pools while a recovery is active.
    pub fn recovery(&self) -> RecoveryView {
        recovery_status(&self.store)
    }

    /// Whether the cluster was restored, and no operator has ended the recovery yet.
    pub fn is_recovering(&self) -> bool {
        is_recovering(&self.store)
    }

    /// The latest restores, oldest first.
    pub fn restores(&self) -> &[Restore] {
        &self.store.meta().restores
    }

    /// What is known about the last writes in the state that was restored last. It lists the recently written pools
    /// only during the recovery. `None` if there was no restore, or only before state version 7.
    pub fn restored_tail(&self) -> Option<&RestoredTail> {
        self.store.meta().restored_tail.as_deref()
    }

    /// Whether the tenant has a roll call in progress, in which its CNI hosts are asked to report their pods'
    /// addresses.
    pub fn has_roll_call(&self, tenant: &Name) -> bool {
        has_roll_call(&self.store, tenant)
    }

    /// Returns the restore in which `revision` was lost, or `None` if the revision can be this cluster's own. A lost
    /// revision lies in the range that a restore skipped, or far ahead, where another restore of the same backup began.
    pub fn restore_that_lost(&self, revision: u64) -> Option<&Restore> {
        restore_that_lost(&self.store, revision)
    }

    /// Whether access control is on but no token exists yet, so that the bootstrap token is accepted as in a new
    /// cluster.
    pub fn awaits_first_token(&self) -> bool {
        awaits_first_token(&self.store)
    }

    /// How complete a restore of this state would be, given the completeness of its backup, which is `None` for an
    /// ordinary backup file. During a recovery, the state still lacks the writes that the previous backup lacked.
    pub fn restorable_completeness(&self, backup: Option<Completeness>) -> Option<Completeness> {
        restorable_completeness(&self.store, backup)
    }
}
