//! The seven guards that protected gateways before state version 5. They remain only to replay older logs: do not extend them.
//!
//! Only its own pool reserved a gateway then, so commands were refused if another pool could allocate it. From version 5 on, each
//! guard accepts everything, and `pools::gateway_reservations` reserves the address.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;
use core::{iter, slice};

use crate::record::{Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::State;
use crate::state::layout::ReservedBlocks;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{Address, Name, PLAN_POOLS_MAX, PoolSpec, Prefix, Rejection};

use super::draft::PoolDraft;
use super::placement::ValidatedPlan;

impl State {
    /// The gateways of other pools that this pool keeps from being allocated, each with a pool that uses it.
    fn gateways_reserved_for_others(&self, id: PoolId) -> Vec<(Address, PoolId)> {
        let pool = self.tables.pool(id);
        let mut kept = Vec::new();
        for block in self.blocks_in_wider_subnet(pool) {
            let is_inside = |gateway: &Address| block.cidr.contains_address(*gateway);
            // A former gateway is an exclusion.
            if !block.gateway.iter().any(is_inside) && pool.spec.exclude.is_empty() {
                continue;
            }
            for other in self.other_pools_in_subnet(id, block.subnet) {
                let gateways = self.tables.pool(other).blocks.iter();
                let gateways = gateways.filter_map(|block| block.gateway).filter(is_inside);
                kept.extend(gateways.map(|gateway| (gateway, other)));
            }
        }
        kept
    }

    /// Checks that a pool may be deleted, together with the rest of `top` and its descendants.
    pub(crate) fn check_delete_keeps_gateways(
        &self,
        id: PoolId,
        top: PoolId,
    ) -> Result<(), Rejection> {
        let above = |id: &PoolId| self.tables.pool(*id).parent_id();
        let stays = |user: PoolId| !iter::successors(Some(user), above).any(|it| it == top);
        let mut kept = self.gateways_reserved_for_others(id).into_iter();
        let lost = kept.find(|(_, user)| stays(*user));
        lost.map_or(Ok(()), |lost| {
            Err(self.gateway_unreserved_rejection(id, lost))
        })
    }

    /// Checks that an edited pool goes on keeping the gateways of other pools, and that others keep its new ones.
    pub(crate) fn check_edit_keeps_gateways(
        &self,
        id: PoolId,
        spec: &PoolSpec,
        blocks: &[PoolBlock],
        reserved: &ReservedBlocks,
    ) -> Result<(), Rejection> {
        let pool = self.tables.pool(id);
        for (gateway, user) in self.gateways_reserved_for_others(id) {
            let has_it = |it: &Prefix| it.contains_address(gateway);
            let subnet = pool
                .block_containing(Prefix::single(gateway))
                .map(|it| it.subnet);
            let after = blocks.iter().find(|block| has_it(&block.cidr));
            let is_shared = after
                .zip(subnet)
                .is_some_and(|(it, was)| it.subnet.contains(was));
            let is_freed = self.pool_index(id).excluded_blocks.keys().any(has_it)
                && !reserved.keys().any(has_it);
            let goes_if_empty =
                spec.keep_empty_seconds.is_some() && pool.spec.keep_empty_seconds.is_none();
            if !is_shared || is_freed || goes_if_empty {
                return Err(self.gateway_unreserved_rejection(id, (gateway, user)));
            }
        }
        let is_new = |block: &&PoolBlock| pool.blocks.iter().all(|it| it.gateway != block.gateway);
        let mut new = blocks.iter().filter(is_new);
        new.try_for_each(|block| self.check_siblings_reserve_gateway(id, block))
    }

    /// Checks that no other part of a split network could allocate the gateway of a block in or below this pool.
    pub(crate) fn check_siblings_reserve_gateway(
        &self,
        id: PoolId,
        block: &PoolBlock,
    ) -> Result<(), Rejection> {
        let Some(gateway) = block.gateway else {
            return Ok(());
        };
        for part in iter::successors(Some(id), |id| self.tables.pool(*id).parent_id()) {
            let mut shared = self.blocks_in_wider_subnet(self.tables.pool(part));
            let shared =
                shared.find(|it| it.cidr.contains(block.cidr) && it.gateway != block.gateway);
            let others = shared.map(|shared| self.other_pools_in_subnet(part, shared.subnet));
            let mut others = others.into_iter().flatten();
            if let Some(other) = others.find(|other| self.could_allocate_address(*other, gateway)) {
                let other = self.tenant_and_pool_name(other).1;
                return Err(plan_blocked_rejection(format!(
                    "The gateway {gateway} lies in the pool {other}, which does not reserve it. Give {other} this gateway first."
                )));
            }
        }
        Ok(())
    }

    /// Checks that a gateway which is new to a pool's hosts, or new to its space, cannot be allocated by another pool.
    pub(super) fn check_new_gateways_unallocatable(
        &self,
        plan: &ValidatedPlan,
        id: PoolId,
        draft: &PoolDraft,
    ) -> Result<(), Rejection> {
        if !self.legacy_gateway_checks_apply() {
            return Ok(());
        }
        let after = self.pool_after_plan(plan, id);
        for gateway in after.blocks.iter().filter_map(|block| block.gateway) {
            let single = Prefix::single(gateway);
            let is_new = draft.sources.iter().any(|id| {
                let source = self.tables.pool(*id);
                let had_it = source.blocks.iter().any(|it| it.gateway == Some(gateway));
                (self.has_hosts(*id) || source.spec.usable_only)
                    && (!had_it || source.space != after.space)
            });
            if !is_new {
                continue;
            }
            let (around, _) = self.containment_chain(after.tenant, &after.space, single);
            let other = around.last().filter(|other| !draft.sources.contains(other));
            // A new ancestor cannot allocate what this pool takes from it.
            let is_below = around.iter().any(|it| draft.sources.contains(it));
            let other = other.filter(|_| is_below || after.block_containing(single).is_none());
            if let Some(other) = other.filter(|other| self.could_allocate_address(**other, gateway))
            {
                let (pool, other) = (&after.spec.name, self.tenant_and_pool_name(*other).1);
                return Err(plan_blocked_rejection(format!(
                    "{gateway} would be the gateway of the pool {pool}, but it lies in the pool {other}, which does not reserve it. Exclude it there first."
                )));
            }
        }
        Ok(())
    }

    /// Checks that the gateways which a pool reserves for other pools stay in a pool of their space.
    pub(super) fn check_plan_keeps_gateways(
        &self,
        plan: &ValidatedPlan,
        id: PoolId,
    ) -> Result<(), Rejection> {
        for (gateway, user) in self.gateways_reserved_for_others(id) {
            let successor_ids = plan.draft.removed_pools.get(&user);
            let users = successor_ids
                .map_or(slice::from_ref(&user), Vec::as_slice)
                .iter();
            let successors = plan.draft.removed_pools.get(&id);
            let successors = successors.map_or(slice::from_ref(&id), Vec::as_slice);
            let is_kept_in = |space: &Name| {
                let mut successors = successors.iter().map(|id| self.pool_after_plan(plan, *id));
                successors.any(|it| {
                    it.space == *space && it.block_containing(Prefix::single(gateway)).is_some()
                })
            };
            for after in users.map(|user| self.pool_after_plan(plan, *user)) {
                let uses_it = after.blocks.iter().any(|it| it.gateway == Some(gateway));
                if uses_it && after.space == self.tables.pool(id).space && !is_kept_in(&after.space)
                {
                    return Err(self.gateway_unreserved_rejection(id, (gateway, user)));
                }
            }
        }
        Ok(())
    }

    /// Checks that the part of a split pool that has the shared gateway is not deleted when it is empty.
    pub(super) fn check_split_keeps_gateway(
        &self,
        id: PoolId,
        parts: &[PoolBlock],
    ) -> Result<(), Rejection> {
        let pool = self.tables.pool(id);
        let shares_gateway = |part: &PoolBlock| part.subnet != part.cidr && part.gateway.is_some();
        let is_inherited = pool
            .parent_id()
            .is_some_and(|parent| self.tables.pool(parent).blocks.iter().all(|it| it.flat));
        if self.legacy_gateway_checks_apply()
            && pool.spec.keep_empty_seconds.is_some()
            && !is_inherited
            && parts.iter().any(shares_gateway)
        {
            return Err(plan_blocked_rejection(format!(
                "The part with the shared gateway would be deleted when it is empty. Remove keepEmptySeconds from the pool {} first.",
                pool.spec.name
            )));
        }
        Ok(())
    }

    /// Whether a resize to these CIDRs must be refused, because it gives up the address of a block's gateway.
    pub(super) fn resize_refused_for_gateway(&self, block: &PoolBlock, cidrs: &[Prefix]) -> bool {
        let is_lost = |gateway| {
            block.cidr.contains_address(gateway)
                && !cidrs.iter().any(|cidr| cidr.contains_address(gateway))
        };
        self.legacy_gateway_checks_apply() && block.gateway.is_some_and(is_lost)
    }

    fn legacy_gateway_checks_apply(&self) -> bool {
        !self.is_rule_active(VersionedRule::GatewaysAreReserved)
    }

    /// Whether an address is free in a pool, or becomes free when its claim is released.
    fn could_allocate_address(&self, id: PoolId, address: Address) -> bool {
        let single = Prefix::single(address);
        let block = self.tables.pool(id).block_containing(single);
        let trie = self.pool_index(id).trie_containing(single);
        let held = trie.and_then(|trie| trie.overlapping_allocation(&self.index.nodes, single));
        let claim = held.map(|held| self.tables.allocation(held).claim());
        block.is_some_and(|block| block.gateway != Some(address))
            && claim.is_none_or(|claim| claim.is_some_and(|claim| !claim.asked.reservation))
    }

    /// The rejection of a change after which a pool would not reserve another pool's gateway.
    fn gateway_unreserved_rejection(
        &self,
        id: PoolId,
        (gateway, user): (Address, PoolId),
    ) -> Rejection {
        let (pool, user) = (
            self.tenant_and_pool_name(id).1,
            self.tenant_and_pool_name(user).1,
        );
        plan_blocked_rejection(format!(
            "The pool {pool} reserves {gateway}, the gateway of the pool {user}. Merge the two, give {user} another gateway, or delete {user} first."
        ))
    }

    /// The blocks that a change of the plan has left as part of a wider subnet. If the parent has that subnet too, any new child
    /// inherits the gateway and reserves it.
    fn blocks_in_wider_subnet<'a>(&'a self, pool: &'a Pool) -> impl Iterator<Item = &'a PoolBlock> {
        // An import carries the aliases, but no revisions.
        let is_replanned = pool.replanned_revision != 0 || !pool.spec.aliases.is_empty();
        let parent = pool.parent_id().map(|parent| self.tables.pool(parent));
        pool.blocks.iter().filter(move |block| {
            let above = parent.and_then(|parent| parent.block_containing(block.cidr));
            self.legacy_gateway_checks_apply()
                && is_replanned
                && block.subnet != block.cidr
                && !above.is_some_and(|above| above.flat && above.gateway == block.gateway)
        })
    }

    /// The tenant's pools in a subnet of the pool's space, without the pool and its descendants.
    fn other_pools_in_subnet(&self, id: PoolId, subnet: Prefix) -> Vec<PoolId> {
        let pool = self.tables.pool(id);
        let children = |parent: PoolId| {
            let inside = self.pool_index(parent).usage.children.range((subnet, 0)..);
            let inside = inside.take_while(|(block, _)| subnet.contains(*block));
            inside.map(|(_, child)| *child).take(PLAN_POOLS_MAX)
        };
        let (around, _) = self.containment_chain(pool.tenant, &pool.space, subnet);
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
