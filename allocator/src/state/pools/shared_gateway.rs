//! Protects the gateway that the parts of a split network share.
//!
//! Only the part that contains the gateway's address reserves it. So that part may not give the address up while other
//! pools use it, and no part may choose a gateway that another part could allocate.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use crate::record::{Pool, PoolBlock, PoolId};
use crate::state::State;
use crate::state::validation::blocked;
use crate::types::{Address, PLAN_POOLS_MAX, Prefix, Rejection};

impl State {
    /// The gateways of other pools that this pool keeps from being allocated, each with a pool that uses it.
    pub(crate) fn gateways_kept_for(&self, id: PoolId) -> Vec<(Address, PoolId)> {
        let pool = self.tables.pool(id);
        let mut kept = Vec::new();
        for block in self.shared_blocks(pool) {
            let is_inside = |gateway: &Address| block.cidr.contains_address(*gateway);
            // A former gateway is an exclusion.
            if block.gateway.filter(is_inside).is_none() && pool.spec.exclude.is_empty() {
                continue;
            }
            for other in self.neighbours(id, block.subnet) {
                let gateways = self.tables.pool(other).blocks.iter();
                let gateways = gateways.filter_map(|block| block.gateway).filter(is_inside);
                kept.extend(gateways.map(|gateway| (gateway, other)));
            }
        }
        kept
    }

    /// Checks that a pool goes on reserving the gateways of the hosts in other pools.
    pub(crate) fn kept_gateways_check(
        &self,
        id: PoolId,
        stays_reserved: impl Fn(Address) -> bool,
    ) -> Result<(), Rejection> {
        let reserved = &self.pool_index(id).withheld;
        let mut kept = self.gateways_kept_for(id).into_iter();
        let lost = kept.find(|(gateway, user)| {
            self.has_hosts(*user)
                && reserved.keys().any(|it| it.contains_address(*gateway))
                && !stays_reserved(*gateway)
        });
        lost.map_or(Ok(()), |lost| Err(self.gateway_in_use(id, lost)))
    }

    /// Checks that no new gateway of a pool is free in another part of its subnet.
    pub(crate) fn new_gateways_check(
        &self,
        id: PoolId,
        blocks: &[PoolBlock],
    ) -> Result<(), Rejection> {
        let pool = self.tables.pool(id);
        for before in self.shared_blocks(pool) {
            let after = blocks.iter().find(|block| block.cidr == before.cidr);
            let gateway = after.and_then(|block| block.gateway);
            let Some(gateway) = gateway.filter(|_| gateway != before.gateway) else {
                continue;
            };
            let single = Prefix::single(gateway);
            let is_free_in = |other: &PoolId| {
                let trie = self.pool_index(*other).trie(single);
                trie.is_some_and(|trie| trie.overlapping(&self.index.nodes, single).is_none())
            };
            if let Some(other) = self
                .neighbours(id, before.subnet)
                .into_iter()
                .find(is_free_in)
            {
                let other = self.pool_names(other).1;
                return Err(blocked(format!(
                    "The gateway {gateway} is free in the pool {other}, which could allocate it. Give {other} this gateway first."
                )));
            }
        }
        Ok(())
    }

    /// The rejection of a change after which a pool would not reserve another pool's gateway.
    pub(crate) fn gateway_in_use(
        &self,
        id: PoolId,
        (gateway, user): (Address, PoolId),
    ) -> Rejection {
        let (pool, user) = (self.pool_names(id).1, self.pool_names(user).1);
        blocked(format!(
            "The pool {pool} reserves {gateway}, the gateway of the pool {user}. Merge the two, give {user} another gateway, or delete {user} first."
        ))
    }

    /// Whether the pool has claims of single addresses, whose holders use its subnets and gateways.
    pub(crate) fn has_hosts(&self, id: PoolId) -> bool {
        let bits = self.tables.pool(id).family.bits();
        self.pool_index(id).policy.has_holder_of(bits)
    }

    /// The blocks that a change of the plan has left as part of a wider subnet. If the parent has that subnet too, any new child
    /// inherits the gateway and reserves it.
    fn shared_blocks<'a>(&'a self, pool: &'a Pool) -> impl Iterator<Item = &'a PoolBlock> {
        // An import carries the aliases, but no revisions.
        let is_replanned = pool.replanned_revision != 0 || !pool.spec.aliases.is_empty();
        let parent = pool.parent_id().map(|parent| self.tables.pool(parent));
        pool.blocks.iter().filter(move |block| {
            let above = parent.and_then(|parent| parent.block_of(block.cidr));
            is_replanned
                && block.subnet != block.cidr
                && !above.is_some_and(|above| above.flat && above.gateway == block.gateway)
        })
    }

    /// The tenant's pools in a subnet of the pool's space, without the pool and its descendants.
    fn neighbours(&self, id: PoolId, subnet: Prefix) -> Vec<PoolId> {
        let pool = self.tables.pool(id);
        let children = |parent: PoolId| {
            let inside = self.pool_index(parent).held.children.range((subnet, 0)..);
            let inside = inside.take_while(|(block, _)| subnet.contains(*block));
            inside.map(|(_, child)| *child).take(PLAN_POOLS_MAX)
        };
        let (around, _) = self.chain(pool.tenant, &pool.space, subnet);
        let mut open: Vec<PoolId> = pool.parent_id().into_iter().flat_map(children).collect();
        open.extend(around.last().into_iter().copied().flat_map(children));
        let roots = self.index.roots_inside(pool.tenant, &pool.space, subnet);
        open.extend(roots.map(|(_, root)| root).take(PLAN_POOLS_MAX));
        let mut found = BTreeSet::new();
        while let Some(other) = open.pop().filter(|_| found.len() < PLAN_POOLS_MAX) {
            if other != id && self.tables.pool(other).tenant == pool.tenant && found.insert(other) {
                open.extend(children(other));
            }
        }
        found.into_iter().collect()
    }
}
