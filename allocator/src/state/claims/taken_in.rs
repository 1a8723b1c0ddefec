//! Keeps the requests of hosts working after an inserted pool has taken in their claims.
//!
//! The pool that they name still exists, so its name cannot be an alias. The inserted pool has an annotation instead, and its
//! claims also match the requests for its ancestors. New claims never get a block from it that way.

use core::iter;

use crate::record::{Allocation, AllocationId, CLAIMS_TAKEN_FROM_ANNOTATION, PoolId, TenantId};
use crate::rules::VersionedRule;
use crate::state::State;
use crate::types::{ClaimSpec, Name, PoolRef};

impl State {
    /// Whether a caller's reference names a claim's pool, or one from which the claim may have been taken in.
    pub(super) fn is_claim_in_referenced_pool(
        &self,
        allocation: &Allocation,
        asked: &PoolRef,
        caller: &Name,
    ) -> bool {
        let mut pools =
            iter::once(allocation.pool).chain(self.pools_claims_were_taken_from(allocation.pool));
        pools.any(|id| self.is_block_in_referenced_pool((id, allocation.block), asked, caller))
    }

    /// The holder's block in its grace period, if it was taken in from a pool that the claim may use.
    pub(super) fn grace_block_in_inserted_pool(
        &self,
        spec: &ClaimSpec,
        tenant: TenantId,
    ) -> Option<AllocationId> {
        if self.index.lifecycle.grace_blocks.is_empty() || spec.node_block.is_some() {
            return None;
        }
        let kept = self.grace_blocks_of_holder(spec, tenant);
        kept.into_iter().find_map(|id| {
            let kept = self.tables.allocation(id);
            let pool = self.tables.pool(kept.pool);
            let mut former = self.pools_claims_were_taken_from(kept.pool).peekable();
            former.peek()?;
            let candidates = self.claim_candidate_pools(spec).ok()?;
            let is_requested = former.any(|id| candidates.contains(&id))
                && (pool.tenant == tenant || pool.spec.shared_with.allows(&spec.tenant))
                && spec
                    .pool()
                    .is_none_or(|it| self.is_claim_in_referenced_pool(kept, it, &spec.tenant));
            if !is_requested {
                return None;
            }
            let wanted = self.check_claim_against_pool(spec, kept.pool).ok()?;
            self.find_reusable_grace_block(tenant, kept.pool, spec, &wanted)
        })
    }

    /// The ancestors of a pool that has taken in claims; none for another pool.
    fn pools_claims_were_taken_from(&self, id: PoolId) -> impl Iterator<Item = PoolId> {
        let pool = self.tables.pool(id);
        let has_taken_in = self.is_rule_active(VersionedRule::ClaimsMoveBetweenPools)
            && pool
                .spec
                .annotations
                .contains_key(CLAIMS_TAKEN_FROM_ANNOTATION);
        let parent = pool.parent_id().filter(|_| has_taken_in);
        iter::successors(parent, |id| self.tables.pool(*id).parent_id())
    }
}
