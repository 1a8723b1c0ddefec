//! Chooses the pool for a claim with a label selector. Matching pools are tried in order of priority, then name.

use alloc::vec;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId, TenantId};
use crate::state::State;
use crate::types::{ClaimFrom, ClaimSpec, Name, PoolSelector, Rejection};

use super::plan::ClaimPlan;

/// Maximum number of pools that a claim tries.
const CANDIDATES_MAX: usize = 64;
/// Maximum number of pools examined to find them. If the selector requires a label with a single value, only the pools
/// with that label count; otherwise all of the tenant's.
const EXAMINED_MAX: usize = 2_000;

impl State {
    /// The pools that a claim may be served from, in the order in which they are tried.
    pub(crate) fn claim_pools(&self, spec: &ClaimSpec) -> Result<Vec<PoolId>, Rejection> {
        match (&spec.from, &spec.node_block) {
            (ClaimFrom::Selector(selector), _) => Ok(self.candidates(&spec.tenant, selector)),
            (ClaimFrom::Pool(pool), None) => {
                let tenant = self.tenant_find(&spec.tenant)?;
                Ok(vec![self.pool_resolve((tenant, &spec.tenant), pool)?])
            }
            (ClaimFrom::Pool(parent), Some(node)) => {
                let tenant = self.tenant_find(&spec.tenant)?;
                let parent = self.pool_resolve((tenant, &spec.tenant), parent)?;
                Ok(self.node_blocks(tenant, parent, &node.node))
            }
        }
    }

    /// Plans a claim in the first pool that can satisfy it, preferring a pool that has the holder's block in a grace
    /// period. If all pools reject it, the error is that of the first full pool, else the first quota error, else the
    /// first error. `None` if there are no pools.
    pub(crate) fn claim_plan_among(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        candidates: Vec<PoolId>,
    ) -> Option<Result<ClaimPlan, Rejection>> {
        let mut refused = None;
        let mut open = Vec::new();
        for id in candidates {
            match self.claim_check(spec, id) {
                Ok(wanted) => {
                    if let Some(kept) = self.returning(tenant, id, spec, &wanted) {
                        return Some(Ok(ClaimPlan::Return { tenant, kept }));
                    }
                    open.push((id, wanted));
                }
                Err(refusal) => refused = refused.or(Some(refusal)),
            }
        }
        let (mut full, mut quota) = (None, None);
        for (id, wanted) in open {
            match self.claim_plan_new(spec, tenant, id, &wanted) {
                Err(refusal @ Rejection::PoolExhausted { .. }) => full = full.or(Some(refusal)),
                // The block's size, and so its quota usage, differs between pools: another may fit.
                Err(refusal @ Rejection::QuotaExceeded { .. }) => quota = quota.or(Some(refusal)),
                Err(refusal) => refused = refused.or(Some(refusal)),
                plan => return Some(plan),
            }
        }
        // Prefer the error of a full pool, since expiry may free space in it.
        full.or(quota).or(refused).map(Err)
    }

    /// The tenant and name of each pool that matches the selector, in the order in which they are tried.
    pub fn pools_selected(&self, caller: &Name, selector: &PoolSelector) -> Vec<(Name, Name)> {
        let pools = self.candidates(caller, selector).into_iter();
        pools.map(|id| self.pool_names(id)).collect()
    }

    /// The pools that match the selector and are visible to the caller, in the order in which they are tried.
    pub(crate) fn candidates(&self, caller: &Name, selector: &PoolSelector) -> Vec<PoolId> {
        let owner = selector.tenant.as_ref().unwrap_or(caller);
        let Ok(tenant) = self.tenant_find(owner) else {
            return Vec::new();
        };
        let visible = |pool: &Pool| owner == caller || pool.spec.shared_with.allows(caller);
        self.index
            .selectors
            .around(tenant, selector)
            .into_iter()
            .flatten()
            .take(EXAMINED_MAX)
            .map(|(.., id)| *id)
            .filter(|id| {
                let pool = self.tables.pool(*id);
                visible(pool) && selector.matches(pool.family, &pool.spec.labels)
            })
            .take(CANDIDATES_MAX)
            .collect()
    }
}
