//! Chooses the pool for a claim with a label selector. Matching pools are tried in order of priority, then name.

use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{Allocation, AllocationId, Claim, Pool, PoolId, TenantId};
use crate::state::State;
use crate::state::validation::invalid_field_rejection;
use crate::types::{Alias, ClaimFrom, ClaimSpec, Name, PoolSelector, Rejection};

use super::decision::ClaimDecision;

/// Maximum number of pools that a claim tries.
pub(crate) const CANDIDATE_POOLS_MAX: usize = 64;
/// Maximum number of pools examined to find them. If the selector requires a label with a single value, only the pools
/// with that label count; otherwise all of the tenant's.
const SELECTOR_POOLS_EXAMINED_MAX: usize = 2_000;

impl State {
    /// The pools that a claim may be served from, in the order in which they are tried.
    pub(crate) fn claim_candidate_pools(&self, spec: &ClaimSpec) -> Result<Vec<PoolId>, Rejection> {
        match (&spec.from, &spec.node_block) {
            (ClaimFrom::Selector(selector), _) => {
                Ok(self.pools_matching_selector(&spec.tenant, selector))
            }
            (ClaimFrom::Class(choice), _) => self.class_candidate_pools(spec, choice),
            (ClaimFrom::Pool(pool), None) => {
                let tenant = self.tenant_find_or_reject(&spec.tenant)?;
                let mut pools =
                    self.resolve_pools_for_block((tenant, &spec.tenant), pool, spec.cidr)?;
                // An exact block decides among the pools of an alias.
                pools.retain(|id| spec.cidr.is_some() || self.is_within_pool_limit(*id));
                Ok(pools)
            }
            (ClaimFrom::Pool(parent), Some(node)) => {
                let tenant = self.tenant_find_or_reject(&spec.tenant)?;
                self.resolve_pool_or_alias((tenant, &spec.tenant), parent)?;
                let mut pools = self.node_block_pools(tenant, parent, &node.node);
                pools.retain(|id| self.is_within_pool_limit(*id));
                Ok(pools)
            }
        }
    }

    /// Puts the pool first that has the claim's preferred block or, among the pools of an alias, its exact block.
    pub(super) fn move_preferred_pool_first(
        &self,
        spec: &ClaimSpec,
        pools: &mut [PoolId],
    ) -> Result<(), Rejection> {
        let named = spec.pool().filter(|_| spec.node_block.is_none());
        let Some(block) = spec.preferred.or(named.and(spec.cidr)) else {
            return Ok(());
        };
        let has_it = |id: &PoolId| {
            let pool = self.tables.pool(*id);
            pool.block_containing(block).is_some()
                && named.is_none_or(|named| pool.spec.matches_name_or_alias(&named.name, block))
        };
        pools.sort_by_key(|id| !has_it(id));
        if spec.preferred.is_some() && pools.first().is_some_and(|first| !has_it(first)) {
            let allowed = String::from("an address or block of a pool that the claim may use");
            return Err(invalid_field_rejection(
                "preferred",
                "it does not lie in the pool",
                allowed,
            ));
        }
        Ok(())
    }

    /// The block in its grace period that the holder got by this selector, if its pool has since been merged into one
    /// whose labels do not match.
    pub(super) fn grace_block_in_merged_pool(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
    ) -> Option<AllocationId> {
        if !matches!(spec.from, ClaimFrom::Selector(_)) || self.index.aliases.is_empty() {
            return None;
        }
        let mut kept = self.grace_blocks_of_holder(spec, tenant).into_iter();
        kept.find(|id| {
            self.is_merged_block_requested(self.tables.allocation(*id), spec, tenant)
                && self.is_returned_by_its_pool(*id, spec, tenant)
        })
    }

    /// Whether a block was claimed by the same selector, from a pool that is now an alias.
    pub(super) fn is_merged_block_requested(
        &self,
        kept: &Allocation,
        spec: &ClaimSpec,
        tenant: TenantId,
    ) -> bool {
        let ClaimFrom::Selector(selector) = &spec.from else {
            return false;
        };
        let pool = self.tables.pool(kept.pool);
        let allows = |alias: &Alias| {
            alias.covers(kept.block)
                && (pool.tenant == tenant || alias.shared_with.allows(&spec.tenant))
        };
        kept.claim().and_then(Claim::pool_selector) == Some(&**selector)
            && self.is_within_pool_limit(kept.pool)
            && pool.spec.aliases.iter().any(allows)
    }

    /// Some blocks in a grace period, in any pool: those of the claim's owner or, without one, the latest of its name.
    pub(super) fn grace_blocks_of_holder(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
    ) -> Vec<AllocationId> {
        let (index, tables) = (&self.index, &self.tables);
        match &spec.owner {
            Some(owner) => {
                let kept = index
                    .owners
                    .grace_blocks
                    .ids_of_owner(tables, tenant, owner);
                kept.take(CANDIDATE_POOLS_MAX).collect()
            }
            None => Vec::from_iter(
                index
                    .lifecycle
                    .grace_block_by_claim_name(tables, tenant, &spec.name),
            ),
        }
    }

    /// Decides a claim in the first pool that can satisfy it, preferring a pool that has the holder's block in a grace
    /// period. If all pools reject it, the error is that of the first full pool, else the first quota error, else the
    /// first error. `None` if there are no pools.
    pub(crate) fn claim_decide_among_pools(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
        candidates: Vec<PoolId>,
    ) -> Option<Result<ClaimDecision, Rejection>> {
        let mut refused = None;
        let mut open = Vec::new();
        // Of the pools of an alias, only the first can have an exact block, and explains best why it does not.
        let is_exact = spec.pool().is_some() && spec.node_block.is_none() && spec.cidr.is_some();
        let tried = if is_exact { 1 } else { usize::MAX };
        for id in candidates.into_iter().take(tried) {
            match self.check_claim_against_pool(spec, id) {
                Ok(wanted) => {
                    if let Some(grace_block) =
                        self.find_reusable_grace_block(tenant, id, spec, &wanted)
                    {
                        return Some(Ok(ClaimDecision::ReuseGraceBlock {
                            tenant,
                            grace_block,
                        }));
                    }
                    open.push((id, wanted));
                }
                Err(refusal) => refused = refused.or(Some(refusal)),
            }
        }
        let (mut full, mut quota) = (None, None);
        for (id, wanted) in open {
            match self.claim_decide_new_block(spec, tenant, id, &wanted) {
                Err(refusal @ Rejection::PoolExhausted { .. }) => full = full.or(Some(refusal)),
                // The block's size, and so its quota usage, differs between pools: another may fit.
                Err(refusal @ Rejection::QuotaExceeded { .. }) => quota = quota.or(Some(refusal)),
                Err(refusal) => refused = refused.or(Some(refusal)),
                decision => return Some(decision),
            }
        }
        // Prefer the error of a full pool, since expiry may free space in it.
        full.or(quota).or(refused).map(Err)
    }

    /// The tenant and name of each pool that matches the selector, in the order in which they are tried.
    pub fn pools_selected(&self, caller: &Name, selector: &PoolSelector) -> Vec<(Name, Name)> {
        let pools = self.pools_matching_selector(caller, selector).into_iter();
        pools.map(|id| self.tenant_and_pool_name(id)).collect()
    }

    /// The pools that match the selector and are visible to the caller, in the order in which they are tried.
    pub(crate) fn pools_matching_selector(
        &self,
        caller: &Name,
        selector: &PoolSelector,
    ) -> Vec<PoolId> {
        let owner = selector.tenant.as_ref().unwrap_or(caller);
        let Ok(tenant) = self.tenant_find_or_reject(owner) else {
            return Vec::new();
        };
        let visible = |pool: &Pool| owner == caller || pool.spec.shared_with.allows(caller);
        self.index
            .selectors
            .candidate_pools(tenant, selector)
            .into_iter()
            .flatten()
            .take(SELECTOR_POOLS_EXAMINED_MAX)
            .map(|(.., id)| *id)
            .filter(|id| {
                let pool = self.tables.pool(*id);
                visible(pool)
                    && selector.matches(pool.family, &pool.spec.labels)
                    && self.is_within_pool_limit(*id)
            })
            .take(CANDIDATE_POOLS_MAX)
            .collect()
    }
}
