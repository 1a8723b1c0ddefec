//! Builds the request that brings a released claim back, from its record in the history.
//!
//! The request is an ordinary claim of an exact block, so it must pass the same checks as a new claim, and never gets
//! another block.

use alloc::boxed::Box;
use alloc::format;

use crate::record::{EndedAllocation, Holder, PoolId, TenantId};
use crate::state::find::{
    allocation_covering, claim_find, containment_chains, pools_by_name_or_alias,
    resolve_pools_for_block, tenant_find_or_reject,
};
use crate::state::past_pools::{pool_at, pool_named_at, pool_of_claim_at, values_known_from};
use crate::state::pools::gateway_holders::is_current_gateway;
use crate::state::space_moves::spaces_block_moved_through;
use crate::state::store::{State, Store};
use crate::state::validation::plan_blocked_rejection;
use crate::state::views::claims::{claim_view_by_id, ended_claim_view};
use crate::state::views::{allocation_view, interned_name};
use crate::types::{
    ClaimFrom, ClaimSpec, ClaimView, Name, Placement, PoolRef, Rejection, Succession,
};

use super::change_log::records_of_claim;
use super::past_allocations::{AllocationRecord, succession_of_record};

impl State {
    /// The last state of a released claim, whose `spec` is the request that restores the claim. Without a generation,
    /// it chooses the latest release of that name. With `is_not_leased`, the caller confirms that no DHCP client has
    /// the address.
    ///
    /// # Errors
    /// [`Rejection::ClaimNotFound`] if the history lacks the claim; [`Rejection::AddressTaken`] if the block is kept
    /// for another claim; [`Rejection::PlanBlocked`] if the claim was not released, or its name is in use; a not-found
    /// rejection for a missing tenant or pool.
    pub fn claim_to_restore(
        &self,
        (tenant, name): (&Name, &Name),
        generation: Option<u64>,
        is_not_leased: bool,
    ) -> Result<ClaimView, Rejection> {
        let store = &self.store;
        let own = tenant_find_or_reject(store, tenant)?;
        let not_found = || Rejection::ClaimNotFound {
            tenant: tenant.clone(),
            claim: name.clone(),
            ended: None,
        };
        let blocked =
            |problem: &str| plan_blocked_rejection(format!("The claim {name} {problem}."));
        let active = claim_find(store, own, name).map(|id| claim_view_by_id(store, id));
        let records = records_of_claim(store, own, name)
            .filter(|record| generation.is_none_or(|wanted| wanted == record.generation()));
        // Prefer a real release to a later rename or move, which may have freed the name for this restore.
        let rank = |record: &AllocationRecord<'_>| {
            (
                record.end().is_some() && succession_of_record(store, *record).is_none(),
                record.end(),
                record.generation(),
            )
        };
        let record = records.max_by_key(rank).ok_or_else(not_found)?;
        match (record.end(), succession_of_record(store, record)) {
            (Some(_), None) => {}
            (_, Some(Succession::Rename)) => {
                return Err(blocked(
                    "was renamed, not released. Its change log has the new name",
                ));
            }
            (_, Some(Succession::Move)) => return Err(blocked("was moved, not released")),
            _ => return Err(blocked("was not released")),
        }
        let mut view =
            ended_claim_view(store, own, name, record.generation()).ok_or_else(not_found)?;
        if let Some(other) = active
            .as_ref()
            .filter(|claim| (claim.block, &claim.spec.owner) != (view.block, &view.spec.owner))
        {
            return Err(blocked(&format!(
                "cannot be restored: another claim has that name now, and holds {}. Rename that one first",
                other.block
            )));
        }
        if active.is_some_and(|claim| {
            (&claim.spec.labels, &claim.spec.description)
                != (&view.spec.labels, &view.spec.description)
        }) {
            return Err(blocked(
                "has its block again, but other labels or another description. Its change log has the released ones",
            ));
        }
        if view.spec.is_range() {
            return Err(blocked(
                "held the range of a class. Claim it again with its class and scope",
            ));
        }
        let id = match record {
            AllocationRecord::Live(allocation) => allocation.pool,
            AllocationRecord::Ended(ended) => pool_for_restore(store, own, ended, &view)?,
        };
        let pool = store.pool(id);
        let reference = PoolRef {
            tenant: (pool.tenant != own).then(|| pool.spec.tenant.clone()),
            name: pool.spec.name.clone(),
        };
        // Check the tenant's access first. A tenant with which the pool is no longer shared must not learn the pool's name
        // or its holders.
        resolve_pools_for_block(store, (own, tenant), &reference, Some(view.block))
            .map_err(|_| blocked("was in a pool that is no longer shared with its tenant"))?;
        let holder = allocation_covering(store, id, view.block)
            .map(|covering| allocation_view(store, covering));
        let holder = holder.filter(|allocation| allocation.claim.is_some());
        let is_kept = holder.is_some();
        // Refuse here if the block's holder is another claim or has a wider block. Without this check, the request would
        // also get such a block if it is kept for the same owner.
        if let Some(held) = holder.filter(|allocation| {
            allocation.cidr != view.block
                || allocation.claim != Some((tenant.clone(), name.clone()))
        }) {
            return Err(Rejection::AddressTaken {
                cidr: view.block,
                held: Box::new(held),
            });
        }
        let is_leasable = pool.leased_range_overlapping(view.block).is_some();
        let placement = match view.spec.placement {
            Placement::Router if is_current_gateway(store, id, view.block.first()) => {
                Placement::Router
            }
            was if is_leasable && (is_not_leased || (is_kept && was == Placement::InDhcpRange)) => {
                Placement::InDhcpRange
            }
            _ => Placement::Ordinary,
        };
        let from = match view.spec.from {
            ClaimFrom::Class(mut choice) => {
                choice.pool = Some(reference.name);
                ClaimFrom::Class(choice)
            }
            // Claim from the block's pool, and only record the selector, because the selector might now choose a pool of
            // another space.
            ClaimFrom::Selector(selector) => {
                view.spec.exported_marks.selector = Some(selector);
                ClaimFrom::Pool(reference)
            }
            ClaimFrom::Pool(_) => ClaimFrom::Pool(reference),
        };
        view.spec = ClaimSpec {
            from,
            cidr: Some(view.block),
            prefix_length: None,
            grown_from: view.grown_from,
            placement,
            ..view.spec
        };
        Ok(view)
    }
}

/// Finds the pool in which to restore a freed block: its original pool, or else a pool with that name or alias, or else
/// the pool to which changes of the plan would have transferred the claim if it had stayed active.
fn pool_for_restore(
    store: &Store,
    tenant: TenantId,
    ended: &EndedAllocation,
    view: &ClaimView,
) -> Result<PoolId, Rejection> {
    let last = ended.gone.saturating_sub(1);
    let then = pool_named_at(store, &view.pool_tenant, &view.pool, last);
    let same = then.filter(|(id, pool)| {
        store
            .tables()
            .pools
            .get(*id)
            .is_some_and(|now| now.created_revision == pool.created_revision)
    });
    let space = interned_name(store, ended.space);
    let spaces = spaces_block_moved_through(store, &space, ended.block, last);
    let named = pools_by_name_or_alias(store, &view.pool_tenant, &view.pool).unwrap_or_default();
    let owner = tenant_find_or_reject(store, &view.pool_tenant).ok();
    let chains = spaces
        .iter()
        .filter_map(|space| Some(containment_chains(store, owner?, space, ended.block)));
    let known = ended.gone.max(values_known_from(store));
    let successors = chains
        .flatten()
        .flat_map(|(pools, _)| pools.into_iter().rev())
        .filter(|id| {
            let then = pool_of_claim_at(store, (*id, store.pool(*id)), ended.block, known);
            then.is_some_and(|(_, pool)| {
                (&pool.spec.tenant, &pool.spec.name) == (&view.pool_tenant, &view.pool)
            })
        });
    let found = same
        .map(|(id, _)| id)
        .into_iter()
        .chain(named)
        .chain(successors)
        .find(|id| {
            let pool = store.pool(*id);
            pool.block_containing(ended.block).is_some() && spaces.contains(&pool.space)
        });
    let (pool, block) = (&view.pool, ended.block);
    let mut id = found.ok_or_else(|| {
        plan_blocked_rejection(format!(
            "The pool {pool} is gone, or no longer has {block} in the space {space}. Create or resize it first."
        ))
    })?;
    // Descend into the tenant's child pools that were inserted around the block. Any other child pool was carved from
    // the free block, and is the block's new holder.
    while let Some(held) = allocation_covering(store, id, ended.block)
        && let Holder::Child { pool } = store.allocation(held).holder
        && let child = store.pool(pool)
        && child.tenant == tenant
        && let Some((_, new)) = pool_at(store, pool, child.created_revision)
        && new.replanned_revision == new.created_revision
    {
        id = pool;
    }
    Ok(id)
}
