//! Answers queries about the recovery after a restore from a backup: whether the recovery is active, and which
//! revisions and times were lost.
//!
//! A tenant that may have been reinstalled under running pods has a *roll call* instead of a recovery: its hosts are
//! asked to report their pods' addresses. Until the roll call ends, the CNI plugin's new pools start closed, and pods
//! get no address from a pool that nobody has opened.
//!
//! Closed pools are in [`super::pools::closing`], recovery claims in [`super::claims::recover`], and the hosts' reports
//! in [`super::host_reports`].

use crate::record::Allocation;
use crate::types::{Compacted, Name, RecoveryView, Restore, len_to_u64};

use super::find::tenant_find_or_reject;
use super::store::Store;

/// An upper bound on how many revisions a member can lag behind its cluster.
const MEMBER_REVISION_LAG_MAX: u64 = 1 << 32_u32;

/// The value of `access_since` while access control is on and there is no token yet.
pub(super) const ACCESS_SINCE_NO_TOKEN_YET: u64 = 0;

/// Returns the state of the recovery. Implements [`State::recovery`](crate::State::recovery).
pub(super) fn recovery_status(store: &Store) -> RecoveryView {
    let pools = store
        .tables()
        .pools
        .iter()
        .take_while(|_| is_recovering(store));
    RecoveryView {
        active: is_recovering(store),
        restores: store.meta().restores.clone(),
        closed_pools: len_to_u64(pools.filter(|(_, pool)| pool.is_closed()).count()),
    }
}

/// Whether a recovery is active. Implements [`State::is_recovering`](crate::State::is_recovering).
pub(super) fn is_recovering(store: &Store) -> bool {
    store.meta().recovering
}

/// Whether the tenant has a roll call in progress. Implements [`State::has_roll_call`](crate::State::has_roll_call).
pub(super) fn has_roll_call(store: &Store, tenant: &Name) -> bool {
    let id = tenant_find_or_reject(store, tenant);
    id.is_ok_and(|id| !store.tenant(id).roll_call.is_empty())
}

/// Returns the restore that lost this revision, if any.
/// Implements [`State::restore_that_lost`](crate::State::restore_that_lost).
pub(super) fn restore_that_lost(store: &Store, revision: u64) -> Option<&Restore> {
    let restores = &store.meta().restores;
    if revision.saturating_sub(store.meta().revision) > MEMBER_REVISION_LAG_MAX {
        return restores.last();
    }
    // Do not count the revision just before the restore's first revision as lost, because clients resume from that
    // cursor.
    restores.iter().find(|restore| {
        restore.backup_revision < revision && revision.saturating_add(1) < restore.revision
    })
}

/// The restore that lost the changes made at this wall time; `None` unless the time lies between a backup and its
/// restore.
pub(super) fn restore_that_lost_time(store: &Store, at_ms: u64) -> Option<&Restore> {
    let mut restores = store.meta().restores.iter();
    restores.find(|restore| restore.backup_at_ms < at_ms && at_ms < restore.at_ms)
}

/// The error for a read of history that a restore lost. The error names the revision to resume from.
pub(super) fn lost_history_error(store: &Store, restore: &Restore) -> Compacted {
    let kept = store.meta().dropped.map(|id| id.revision.saturating_add(1));
    Compacted {
        oldest: restore.revision.max(kept.unwrap_or(0)),
    }
}

/// Whether the holder has confirmed a live allocation since the last restore, or there was no restore. The allocation's
/// revision shows this, because in a closed pool only a confirmation changes a live allocation.
pub(super) fn is_confirmed_since_restore(store: &Store, allocation: &Allocation) -> bool {
    let restore = store.meta().restores.last();
    allocation.grace_period().is_none()
        && restore.is_none_or(|restore| allocation.revision >= restore.revision)
}

/// Whether access control is on but no token exists yet.
/// Implements [`State::awaits_first_token`](crate::State::awaits_first_token).
pub(super) fn awaits_first_token(store: &Store) -> bool {
    store.meta().access_since == Some(ACCESS_SINCE_NO_TOKEN_YET)
}
