//! Looks up the pools, the allocation and the claim that currently contain an address or block.

use alloc::boxed::Box;

use crate::record::{PoolId, TenantId};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, containment_chain, cross_tenant_allocations_in, tenant_and_pool_name,
    tenant_find_or_reject,
};
use crate::state::store::{State, Store};
use crate::state::views::claims::claim_view;
use crate::state::views::{allocation_start_requester, allocation_view};
use crate::types::{LookupView, Name, Prefix, Rejection};

impl State {
    /// Looks up an address or block: the pools that contain it, root first, and its allocation in the innermost pool. A
    /// child pool's own block yields that child, unless one allocation covers all of it. If no pool contains the block,
    /// the first 2,000 root CIDRs inside it determine whether it is partly allocated.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn lookup(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
    ) -> Result<LookupView, Rejection> {
        let store = &self.store;
        let tenant = tenant_find_or_reject(store, tenant)?;
        let (pools, allocations) = containment_chain(store, tenant, space, query);
        // If a child pool contains the block, return the allocation inside the child rather than the child's own
        // allocation, unless the query is exactly the child's block.
        let innermost = allocations
            .last()
            .copied()
            .filter(|id| allocations.len() == pools.len() || store.allocation(*id).block == query);
        let claim = innermost.and_then(|id| {
            let allocation = store.allocation(id);
            allocation
                .claim()
                .filter(|_| allocation.grace_period().is_none())
                .map(|claim| Box::new(claim_view(store, allocation, claim)))
        });
        Ok(LookupView {
            query,
            pools: pools
                .iter()
                .map(|id| tenant_and_pool_name(store, *id))
                .collect(),
            allocation: innermost.map(|id| allocation_view(store, id)),
            by: innermost
                .and_then(|id| allocation_start_requester(store, store.allocation(id).generation)),
            held_in_part: innermost.is_none()
                && has_allocation_inside(store, tenant, space, &pools, query),
            claim,
        })
    }
}

/// Whether anything inside the block is allocated: in the innermost enclosing pool, in a root inside the block if
/// there is no such pool, or to this tenant in another tenant's pool.
fn has_allocation_inside(
    store: &Store,
    tenant: TenantId,
    space: &Name,
    pools: &[PoolId],
    block: Prefix,
) -> bool {
    let holds = |pool: PoolId, block: Prefix| {
        let trie = store.pool_index(pool).trie_containing(block);
        trie.is_some_and(|trie| {
            trie.overlapping_allocation(&store.index().nodes, block)
                .is_some()
        })
    };
    let own = match pools.last() {
        Some(innermost) => holds(*innermost, block),
        None => store
            .index()
            .roots_inside(tenant, space, block)
            .take(LIST_ROWS_EXAMINED_MAX)
            .any(|(cidr, pool)| holds(pool, cidr)),
    };
    own || cross_tenant_allocations_in(store, tenant, space, block)
        .next()
        .is_some()
}
