//! Range claims (`target: ScopeRange`), which hold a class's carved pool instead of a block.
//!
//! The pool's addresses are allocated to the pool, so the claim's record takes no space. It is an allocation record only
//! so that range claims are found, listed, edited and watched like other claims.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use crate::record::{Allocation, AllocationId, Claim, Holder, PoolId};
use crate::state::State;
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::dhcp::check_no_leased_range;
use crate::state::store::RequestActor;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::types::{
    CASCADE_POOLS_MAX, ClaimSpec, ClassRefusal, EventKind, Outcome, Phase, Rejection, len_to_u64,
};

impl State {
    /// Makes a new claim the holder of a carved pool.
    pub(super) fn range_claim_create(
        &mut self,
        actor: RequestActor<'_>,
        spec: &ClaimSpec,
        id: PoolId,
    ) -> Result<Outcome, Rejection> {
        let pool = self.tables.pool(id);
        if !spec.recovery {
            check_pool_open(pool)?;
        }
        let block = match (pool.blocks.as_slice(), spec.cidr) {
            ([only], cidr) if cidr.is_none_or(|cidr| cidr == only.cidr) => only.cidr,
            ([only], _) => {
                let problem = "is not the block of the scope's pool";
                return Err(invalid_field_rejection(
                    "cidr",
                    problem,
                    format!("{} or absent", only.cidr),
                ));
            }
            _ => {
                let problem = format!(
                    "is ScopeRange, but the pool {} has several blocks",
                    pool.spec.name
                );
                return Err(invalid_field_rejection(
                    "target",
                    &problem,
                    "a pool with one block".into(),
                ));
            }
        };
        let named = spec.class().and_then(|choice| choice.pool.as_ref());
        if named.is_some_and(|name| *name != pool.spec.name) {
            let allowed = format!("{} or absent", pool.spec.name);
            return Err(invalid_field_rejection(
                "pool",
                "is not the pool of the scope",
                allowed,
            ));
        }
        let tenant = pool.tenant;
        let replaced = self.index.classes.range_claim_of_pool(id);
        if let Some(replaced) =
            replaced.filter(|it| spec.recovery && self.is_unrecovered_backup_claim(*it))
        {
            self.allocation_free_commit(actor, replaced, EventKind::Released);
        }
        self.check_no_range_claim(id)?;
        let claim = Claim {
            // The pool's lease applies to the blocks in it.
            lifecycle: None,
            ..self.build_claim_record(tenant, id, spec, None)
        };
        let (revision, generation) = (self.ensure_command_revision(), self.issue_generation());
        let range = self.allocation_insert(Allocation {
            block,
            phase: Phase::Allocated,
            returned: false,
            pool: id,
            generation,
            revision,
            allocated_at_ms: self.meta.clock.wall_ms(),
            holder: Holder::Claim(claim),
        });
        self.event_push(
            actor,
            self.build_claim_event(EventKind::Allocated, range, false),
        );
        Ok(Outcome::ClaimCreated(Box::new(
            self.claim_view_by_id(range),
        )))
    }

    /// Ends a range claim, and deletes its pool with the carved pools below. Rejected if anything else is in them.
    pub(crate) fn range_claim_release(
        &mut self,
        actor: RequestActor<'_>,
        id: AllocationId,
    ) -> Result<(), Rejection> {
        // Each pool comes after its parent.
        let mut pools = Vec::from([self.tables.allocation(id).pool]);
        let mut next = 0_usize;
        while let Some(pool) = pools.get(next).copied() {
            if next > 0 {
                self.check_no_range_claim(pool)?;
            }
            pools.extend(self.carved_children_or_reject(pool)?);
            count_limit_check("pools", len_to_u64(pools.len()), CASCADE_POOLS_MAX.into())?;
            next = next.saturating_add(1);
        }
        self.allocation_free_commit(actor, id, EventKind::Released);
        for pool in pools.into_iter().rev() {
            self.pool_delete_commit(actor, pool);
        }
        Ok(())
    }

    /// Checks that no range claim holds the pool.
    pub(crate) fn check_no_range_claim(&self, pool: PoolId) -> Result<(), Rejection> {
        let range = self.index.classes.range_claim_of_pool(pool);
        match range.and_then(|id| self.tables.allocation(id).claim()) {
            None => Ok(()),
            Some(claim) => Err(Rejection::from(ClassRefusal::RangeHeld {
                pool: self.tables.pool(pool).spec.name.clone(),
                claim: claim.name.clone(),
            })),
        }
    }

    /// The child pools of a pool that has nothing but carved pools in it.
    fn carved_children_or_reject(&self, id: PoolId) -> Result<Vec<PoolId>, Rejection> {
        let (pool, held) = (self.tables.pool(id), &self.pool_index(id).usage);
        // The backup may lack blocks that are in use.
        check_pool_open(pool)?;
        check_no_leased_range(pool)?;
        let children: Vec<PoolId> = held.child_pools.keys().copied().collect();
        let is_carved = |child: &PoolId| {
            let child = self.tables.pool(*child);
            child.tenant == pool.tenant && child.spec.carved_for.is_some()
        };
        let claims = held.claims.allocated.saturating_add(held.claims.released);
        if claims == 0 && children.iter().all(is_carved) {
            return Ok(children);
        }
        Err(Rejection::PoolInUse {
            pool: pool.spec.name.clone(),
            claims,
            children: len_to_u64(children.len()),
            holders: self.first_pool_holders(id),
        })
    }
}
