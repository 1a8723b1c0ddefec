//! Closes pools after a restore from a backup, and reopens them.
//!
//! A restore closes every pool, because any of its blocks may have been reallocated after the backup was taken. A
//! closed pool accepts only releases and recovery claims (for blocks that clients already use), and nothing in it
//! expires. Until the recovery ends, new root pools start closed, too. The pool of a pod network that is installed
//! under running pods also starts closed, and so does a recovered pool that has [controllers](super::controllers).

use alloc::boxed::Box;
use alloc::vec::Vec;

use ipam_types::manager_keys;

use crate::record::{Closure, Pool, PoolId};
use crate::rules::VersionedRule;
use crate::state::find::pool_find_or_reject;
use crate::state::recovery::{has_roll_call, recovery_status};
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::views::pools::pool_view;
use crate::types::{Manager, Name, Outcome, PoolSpec, Rejection};

use super::controllers::{check_controllers_reported, controllers_of};
use super::former::pool_change_commit;

/// Fails if the pool is closed.
pub(crate) fn check_pool_open(pool: &Pool) -> Result<(), Rejection> {
    if !pool.is_closed() {
        return Ok(());
    }
    Err(pool_closed_rejection(pool))
}

/// Checks that pods may get addresses from the pool during a roll call, while the tenant's hosts are asked for their
/// addresses. The pool must have been opened explicitly. For a host's child pool it is enough not to be closed, because
/// such a pool opens with its parent.
pub(crate) fn check_pool_open_to_pods(pool: &Pool) -> Result<(), Rejection> {
    if pool.closure == Closure::Never && !pool.is_host_block() {
        return Err(pool_closed_rejection(pool));
    }
    check_pool_open(pool)
}

fn pool_closed_rejection(pool: &Pool) -> Rejection {
    Rejection::PoolClosed {
        tenant: pool.spec.tenant.clone(),
        pool: pool.spec.name.clone(),
    }
}

pub(crate) fn pool_open(
    txn: &mut Txn<'_>,
    tenant: &Name,
    pool: &Name,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = pool_find_or_reject(store, tenant, pool)?;
    check_controllers_reported(store, store.pool(id))?;
    pool_open_commit(txn, id);
    Ok(Outcome::PoolEdited(Box::new(pool_view(txn.store(), id))))
}

/// Opens a closed pool and its hosts' child pools. During a roll call (while the tenant's hosts are asked for their
/// addresses), it also marks a pool that was never closed as opened, so that pods may use the pool.
pub(super) fn pool_open_commit(txn: &mut Txn<'_>, id: PoolId) {
    let pool = txn.store().pool(id);
    if pool.closure == Closure::Never && has_roll_call(txn.store(), &pool.spec.tenant) {
        let (at_ms, revision) = (txn.store().clock().now_ms(), txn.ensure_command_revision());
        pool_closed_state_set(txn, id, Closure::Reopened { at_ms, revision });
    }
    let store = txn.store();
    if !store.pool(id).is_closed() {
        return;
    }
    let children = store
        .pool_index(id)
        .usage
        .children
        .iter()
        .map(|(_, id)| *id);
    let blocks = children.filter(|child| store.pool(*child).is_host_block());
    let pools: Vec<PoolId> = blocks.chain([id]).collect();
    pools_open(txn, pools);
}

/// Ends the recovery and opens all pools. Fails if a closed pool still waits for a controller's report.
pub(crate) fn recovery_end(txn: &mut Txn<'_>) -> Result<Outcome, Rejection> {
    if txn.store().meta().recovering {
        let store = txn.store();
        for (_, pool) in store.tables().pools.iter() {
            check_controllers_reported(store, pool)?;
        }
        txn.ensure_command_revision();
        txn.clear_recovery();
        let pools = txn
            .store()
            .tables()
            .pools
            .iter()
            .map(|(id, _)| id)
            .collect();
        pools_open(txn, pools);
    }
    Ok(Outcome::RecoveryEnded(recovery_status(txn.store())))
}

/// Opens the given pools, except for any pool that still waits for a controller's report.
pub(crate) fn pools_open(txn: &mut Txn<'_>, pools: Vec<PoolId>) {
    let at_ms = txn.store().clock().now_ms();
    for id in pools {
        let pool = txn.store().pool(id);
        if pool.is_closed() && check_controllers_reported(txn.store(), pool).is_ok() {
            let revision = txn.ensure_command_revision();
            pool_closed_state_set(txn, id, Closure::Reopened { at_ms, revision });
        }
    }
}

pub(crate) fn pool_closed_state_set(txn: &mut Txn<'_>, id: PoolId, closure: Closure) {
    let pool = Pool {
        closure,
        ..txn.store().pool(id).clone()
    };
    pool_change_commit(txn, id, pool);
}

/// Decides whether a new pool starts closed. The lost cluster may have had the same pool, with addresses that are still
/// in use.
pub(crate) fn new_pool_closed_state(
    store: &Store,
    spec: &PoolSpec,
    parent: Option<PoolId>,
    origin: PoolCreationOrigin,
) -> Closure {
    let parent = parent.map(|id| store.pool(id));
    let has_controllers = !spec.controllers.is_empty()
        || parent.is_some_and(|parent| controllers_of(store, parent).next().is_some());
    let is_closed = match parent {
        Some(parent) if parent.is_closed() => true,
        // A pool with `keepEmptySeconds` is the child pool of a host that arrives late, when the parent is open again,
        // so it starts open.
        Some(_) if spec.keep_empty_seconds.is_some() => false,
        Some(_) | None if has_controllers && origin == PoolCreationOrigin::Recovery => true,
        Some(_) | None => {
            let is_in_use = origin == PoolCreationOrigin::Recovery;
            let has_pods = manager_keys::pool_manager(spec) == Some(Manager::Cni);
            if store.meta().recovering {
                is_in_use
                    || has_pods
                    || (parent.is_none()
                        && store.is_rule_active(VersionedRule::NewRootsStartClosed))
            } else {
                (is_in_use || has_roll_call(store, &spec.tenant))
                    && has_pods
                    && store.is_rule_active(VersionedRule::PodsRecoverWithoutRestore)
            }
        }
    };
    if is_closed {
        let since_ms = store.clock().wall_ms();
        Closure::Closed { since_ms }
    } else {
        Closure::Never
    }
}

/// Why a pool is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PoolCreationOrigin {
    /// The pool is new.
    Request,
    /// The pool is already in use, but the backup lacks it.
    Recovery,
}
