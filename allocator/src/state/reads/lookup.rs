//! Looks up the pools, the allocation and the claim that currently contain an address or block.

use alloc::boxed::Box;

use crate::record::{PoolId, TenantId};
use crate::state::State;
use crate::state::find::LIST_ROWS_MAX;
use crate::types::{LookupView, Name, Prefix, Rejection};

impl State {
    /// Who has that address or block: the pools around it, the root first, and what the innermost of
    /// them holds there. For exactly a child pool's own block, which the child itself does not hold as
    /// a whole, that is the child. Where no pool of the space contains it, it is at most held in part:
    /// by what the first 2,000 root blocks inside it hold.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn lookup(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
    ) -> Result<LookupView, Rejection> {
        let tenant = self.tenant_find(tenant)?;
        let (pools, allocations) = self.chain(tenant, space, query);
        // Where a child pool contains the block, what the child holds there is asked for, and not that
        // the parent holds the child; unless it is the child that is asked for.
        let innermost = allocations.last().copied().filter(|id| {
            allocations.len() == pools.len() || self.tables.allocation(*id).block == query
        });
        let claim = innermost.and_then(|id| {
            let allocation = self.tables.allocation(id);
            allocation
                .claim()
                .filter(|_| allocation.kept().is_none())
                .map(|claim| Box::new(self.claim_view(allocation, claim)))
        });
        Ok(LookupView {
            query,
            pools: pools.iter().map(|id| self.pool_names(*id)).collect(),
            allocation: innermost.map(|id| self.allocation_view(id)),
            by: innermost.and_then(|id| self.begun_by(self.tables.allocation(id).generation)),
            held_in_part: innermost.is_none() && self.held_inside(tenant, space, &pools, query),
            claim,
        })
    }

    /// Something inside a block is held from the innermost of the pools that contain it, or, where
    /// none does, from a root inside it; or the tenant holds something there of other tenants' pools.
    fn held_inside(&self, tenant: TenantId, space: &Name, pools: &[PoolId], block: Prefix) -> bool {
        let holds = |pool: PoolId, block: Prefix| {
            let trie = self.pool_index(pool).trie(block);
            trie.is_some_and(|trie| trie.overlapping(&self.index.nodes, block).is_some())
        };
        let own = match pools.last() {
            Some(innermost) => holds(*innermost, block),
            None => self
                .index
                .roots_inside(tenant, space, block)
                .take(LIST_ROWS_MAX)
                .any(|(cidr, pool)| holds(pool, cidr)),
        };
        own || self.foreign_inside(tenant, space, block).next().is_some()
    }
}
