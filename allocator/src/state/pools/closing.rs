//! Closes pools after a restore from a backup, and reopens them.
//!
//! A restore closes every pool, because any of its blocks may have been reallocated after the backup was taken. A
//! closed pool accepts only releases and recovery claims (for blocks that clients already use), and nothing in it
//! expires. Until the recovery ends, new root pools start closed, too. So does the pool of a pod network that is
//! installed under running pods, and a recovered pool that has [controllers](super::controllers).

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::legacy;
use crate::record::{Closure, Pool, PoolId};
use crate::rules::VersionedRule;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::types::{Manager, Name, Outcome, PoolSpec, Rejection};

/// Fails if the pool is closed.
pub(crate) fn check_pool_open(pool: &Pool) -> Result<(), Rejection> {
    if !pool.is_closed() {
        return Ok(());
    }
    Err(pool_closed_rejection(pool))
}

/// During a roll call: fails unless the pool was opened. A host's block follows its parent.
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

impl Txn<'_> {
    pub(crate) fn pool_open(&mut self, tenant: &Name, pool: &Name) -> Result<Outcome, Rejection> {
        let id = self.store().pool_find_or_reject(tenant, pool)?;
        self.store()
            .check_controllers_reported(self.store().pool(id))?;
        self.pool_open_commit(id);
        Ok(Outcome::PoolEdited(Box::new(self.store().pool_view(id))))
    }

    /// Opens a closed pool and its hosts' blocks.
    pub(crate) fn pool_open_commit(&mut self, id: PoolId) {
        let pool = self.store().pool(id);
        if pool.closure == Closure::Never && self.store().has_roll_call(&pool.spec.tenant) {
            let (at_ms, revision) = (
                self.store().clock().now_ms(),
                self.ensure_command_revision(),
            );
            self.pool_closed_state_set(id, Closure::Reopened { at_ms, revision });
        }
        if !self.store().pool(id).is_closed() {
            return;
        }
        let children = self
            .store()
            .pool_index(id)
            .usage
            .children
            .iter()
            .map(|(_, id)| *id);
        let blocks = children.filter(|child| self.store().pool(*child).is_host_block());
        let pools: Vec<PoolId> = blocks.chain([id]).collect();
        self.pools_open(pools);
    }

    /// Opens all pools. From now on new pools start open.
    pub(crate) fn recovery_end(&mut self) -> Result<Outcome, Rejection> {
        if self.store().meta().recovering {
            for (_, pool) in self.store().tables().pools.iter() {
                self.store().check_controllers_reported(pool)?;
            }
            self.ensure_command_revision();
            self.clear_recovery();
            let pools = self
                .store()
                .tables()
                .pools
                .iter()
                .map(|(id, _)| id)
                .collect();
            self.pools_open(pools);
        }
        Ok(Outcome::RecoveryEnded(self.store().recovery_status()))
    }

    /// Leaves those closed that wait for a controller.
    pub(crate) fn pools_open(&mut self, pools: Vec<PoolId>) {
        let at_ms = self.store().clock().now_ms();
        for id in pools {
            let pool = self.store().pool(id);
            if pool.is_closed() && self.store().check_controllers_reported(pool).is_ok() {
                let revision = self.ensure_command_revision();
                self.pool_closed_state_set(id, Closure::Reopened { at_ms, revision });
            }
        }
    }

    pub(crate) fn pool_closed_state_set(&mut self, id: PoolId, closure: Closure) {
        let pool = Pool {
            closure,
            ..self.store().pool(id).clone()
        };
        self.pool_change_commit(id, pool);
    }
}

impl Store {
    /// Whether a new pool starts closed. The lost cluster may have had it, with addresses that are still in use.
    pub(crate) fn new_pool_closed_state(
        &self,
        spec: &PoolSpec,
        parent: Option<PoolId>,
        origin: PoolCreationOrigin,
    ) -> Closure {
        let parent = parent.map(|id| self.pool(id));
        let has_controllers = !spec.controllers.is_empty()
            || parent.is_some_and(|it| self.controllers_of(it).next().is_some());
        let is_closed = match parent {
            Some(parent) if parent.is_closed() => true,
            // A late host's block in a pool that is open again.
            Some(_) if spec.keep_empty_seconds.is_some() => false,
            Some(_) | None if has_controllers && origin == PoolCreationOrigin::Recovery => true,
            Some(_) | None => {
                let is_in_use = origin == PoolCreationOrigin::Recovery;
                let has_pods = legacy::pool_manager(spec) == Some(Manager::Cni);
                if self.meta().recovering {
                    is_in_use
                        || has_pods
                        || (parent.is_none()
                            && self.is_rule_active(VersionedRule::NewRootsStartClosed))
                } else {
                    (is_in_use || self.has_roll_call(&spec.tenant))
                        && has_pods
                        && self.is_rule_active(VersionedRule::PodsRecoverWithoutRestore)
                }
            }
        };
        if is_closed {
            let since_ms = self.clock().wall_ms();
            Closure::Closed { since_ms }
        } else {
            Closure::Never
        }
    }
}

/// Why a pool is created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PoolCreationOrigin {
    /// It is new.
    Request,
    /// It is in use already, and the backup lacks it.
    Recovery,
}
