//! The pools to which the caller's access role confines the current command. `access::pool_limit` enforces the limit.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use core::iter;

use crate::record::{Pool, PoolId};
use crate::types::{Name, Permission, PoolLimitCause, PoolLimitRefusal, Rejection};

use super::Store;

/// Maximum number of a role's pools that a refusal names.
const REFUSAL_POOLS_MAX: usize = 8;

/// The pools in which the current command may write.
#[derive(Debug)]
pub(crate) struct PoolLimit {
    pub(crate) permission: Permission,
    pub(crate) tenant: Name,
    /// The pools that the role lists, with their names. A pool below another listed pool is left out.
    pub(crate) listed: BTreeMap<PoolId, Name>,
}

impl PoolLimit {
    /// Whether the pool `id` is listed or lies below a listed pool. `pool` looks up a pool's record, so that the caller
    /// can choose the tree before or after a command.
    pub(crate) fn contains<'p>(
        &self,
        id: PoolId,
        pool: impl Fn(PoolId) -> Option<&'p Pool>,
    ) -> bool {
        lineage(id, pool).any(|id| self.listed.contains_key(&id))
    }

    pub(crate) fn refuse(&self, cause: PoolLimitCause) -> Rejection {
        let names: BTreeSet<&Name> = self.listed.values().collect();
        Rejection::PoolLimit(Box::new(PoolLimitRefusal {
            role: self.permission.role(),
            tenant: self.tenant.clone(),
            has_more_pools: names.len() > REFUSAL_POOLS_MAX,
            pools: names.into_iter().take(REFUSAL_POOLS_MAX).cloned().collect(),
            cause,
        }))
    }

    /// The refusal of a write in a pool outside the limit. It names the pool only if the pool belongs to the role's
    /// tenant.
    pub(crate) fn refuse_outside(&self, pool: Option<&Pool>) -> Rejection {
        let own = pool.filter(|pool| pool.spec.tenant == self.tenant);
        self.refuse(PoolLimitCause::Outside(
            own.map(|pool| pool.spec.name.clone()),
        ))
    }
}

/// Whether a command with this limit may write in a pool.
pub(crate) fn is_within_pool_limit(store: &Store, limit: Option<&PoolLimit>, id: PoolId) -> bool {
    limit.is_none_or(|limit| limit.contains(id, |id| store.tables.pools.get(id)))
}

/// Refuses the command with `cause` if the caller's access role is limited to certain pools.
pub(crate) fn refuse_limited_role(
    limit: Option<&PoolLimit>,
    cause: PoolLimitCause,
) -> Result<(), Rejection> {
    limit.map_or(Ok(()), |limit| Err(limit.refuse(cause)))
}

/// A pool and its ancestors.
pub(crate) fn lineage<'p>(
    id: PoolId,
    pool: impl Fn(PoolId) -> Option<&'p Pool>,
) -> impl Iterator<Item = PoolId> {
    iter::successors(Some(id), move |id| pool(*id)?.parent_id()).take(u8::MAX.into())
}
