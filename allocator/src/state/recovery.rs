//! Tracks the recovery after a restore from a backup: whether it is active, which CNI hosts have re-registered their
//! pods' addresses, and which revisions were lost.
//!
//! A tenant that may have been reinstalled under running pods has a *roll call* instead. Until it ends, the CNI plugin's
//! new pools start closed, and pods get no address from a pool that nobody has opened.
//!
//! Closed pools are in [`super::pools::closing`], recovery claims in [`super::claims::recover`].

use crate::record::Allocation;
use crate::types::{Compacted, Name, RecoveryView, Restore, RestoredTail, len_to_u64};

use super::State;

/// An upper bound on how many revisions a member can lag behind its cluster.
const MEMBER_REVISION_LAG_MAX: u64 = 1 << 32_u32;

/// The value of `access_since` while access control is on and there is no token yet.
pub(super) const ACCESS_SINCE_NO_TOKEN_YET: u64 = 0;

impl State {
    /// The recovery state. Walks through all pools while a recovery is active.
    pub fn recovery(&self) -> RecoveryView {
        let pools = self
            .tables
            .pools
            .iter()
            .take_while(|_| self.is_recovering());
        RecoveryView {
            active: self.is_recovering(),
            restores: self.meta.restores.clone(),
            closed_pools: len_to_u64(pools.filter(|(_, pool)| pool.is_closed()).count()),
        }
    }

    /// The cluster was restored, and no operator has ended the recovery yet.
    pub fn is_recovering(&self) -> bool {
        self.meta.recovering
    }

    /// The latest restores, oldest first.
    pub fn restores(&self) -> &[Restore] {
        &self.meta.restores
    }

    /// The end of the restored state; it names pools only during the recovery. A restore before state version 7 has none.
    pub fn restored_tail(&self) -> Option<&RestoredTail> {
        self.meta.restored_tail.as_deref()
    }

    /// Whether the tenant's hosts are being asked for their addresses.
    pub fn has_roll_call(&self, tenant: &Name) -> bool {
        let id = self.tenant_find_or_reject(tenant);
        id.is_ok_and(|id| !self.tables.tenant(id).roll_call.is_empty())
    }

    /// The restore that lost this revision, if only another cluster can have had it: it lies in the range that a restore
    /// skipped, or far ahead, where another restore of the same backup began.
    pub fn restore_that_lost(&self, revision: u64) -> Option<&Restore> {
        let restores = &self.meta.restores;
        if revision.saturating_sub(self.meta.revision) > MEMBER_REVISION_LAG_MAX {
            return restores.last();
        }
        // A cursor just before the first revision after a restore is valid: clients resume there.
        restores.iter().find(|restore| {
            restore.backup_revision < revision && revision.saturating_add(1) < restore.revision
        })
    }

    /// The restore that lost this wall time: it lies between a backup and its restore.
    pub(super) fn restore_that_lost_time(&self, at_ms: u64) -> Option<&Restore> {
        let mut restores = self.meta.restores.iter();
        restores.find(|restore| restore.backup_at_ms < at_ms && at_ms < restore.at_ms)
    }

    /// The history that a restore lost, as an error that names the revision to resume from.
    pub(super) fn lost_history_error(&self, restore: &Restore) -> Compacted {
        let kept = self.meta.dropped.map(|id| id.revision.saturating_add(1));
        Compacted {
            oldest: restore.revision.max(kept.unwrap_or(0)),
        }
    }

    /// Whether the holder has confirmed the allocation since the last restore. In a closed pool nothing else changes a
    /// live allocation.
    pub(super) fn is_confirmed_since_restore(&self, allocation: &Allocation) -> bool {
        let restore = self.meta.restores.last();
        allocation.grace_period().is_none()
            && restore.is_none_or(|restore| allocation.revision >= restore.revision)
    }

    /// Whether access control is on but no token exists yet, so that the bootstrap token is accepted as in a new
    /// cluster.
    pub fn awaits_first_token(&self) -> bool {
        self.meta.access_since == Some(ACCESS_SINCE_NO_TOKEN_YET)
    }
}
