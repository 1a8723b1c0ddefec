//! Updates the derived data before and after a [`RecordSwap`]. The cost is proportional to the swapped records, plus
//! the allocations in the CIDRs that pools lose.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::ControlFlow;

use crate::record::{AllocationId, Pool, PoolId};
use crate::state::store::tables::{RecordSwap, Tables};

use super::pool::PoolIndex;
use super::usage::{AddOrRemove, SubtreeUsage};
use super::{StateIndexes, grow_and_set_slot, id_to_index};

impl StateIndexes {
    /// Removes from the indexes everything that the swap invalidates. Returns the allocations that it took out of the
    /// free-space tries, which [`Self::record_swap_end`] must put back.
    pub(crate) fn record_swap_begin(
        &mut self,
        tables: &Tables,
        swap: &RecordSwap,
    ) -> Vec<AllocationId> {
        let mut lifted: Vec<AllocationId> = swap.allocations.iter().map(|(id, _)| *id).collect();
        for (id, after) in &swap.pools {
            for trie in self.pool(*id).into_iter().flat_map(|index| &index.tries) {
                if after
                    .as_ref()
                    .is_none_or(|pool| !pool.has_cidr(trie.cidr()))
                {
                    let _end = trie.visit_allocations_from(&self.nodes, None, &mut |id| {
                        lifted.push(id);
                        ControlFlow::Continue(())
                    });
                }
            }
        }
        lifted.sort_unstable();
        lifted.dedup();
        self.update_free_space_for_ids(tables, &lifted, AddOrRemove::Remove);
        for (id, _) in &swap.allocations {
            if let Some(allocation) = tables.allocations.get(*id) {
                self.lifecycle.remove_from_pool_indexes(*id, allocation);
            }
        }
        let mut pools = existing_swapped_pools(tables, swap);
        // Detach the deepest pools first, so that no usage is subtracted from an ancestor twice.
        pools.sort_by_key(|(_, pool)| Reverse(pool.depth));
        for (id, pool) in pools {
            let held = self.subtree_usage(id);
            self.update_subtree_usage(tables, pool.parent_id(), held, AddOrRemove::Remove);
            self.update_empty_pool_deadline(
                id,
                (pool.delete_at_ms(tables.pool_statuses.get(id)), None),
            );
            self.remove_pool_from_lookups(tables, id, pool);
        }
        lifted
    }

    /// Indexes the records that a swap has stored. `before` has the records that they replaced, and `lifted` is the
    /// result of `record_swap_begin`.
    pub(crate) fn record_swap_end(
        &mut self,
        tables: &Tables,
        before: &RecordSwap,
        lifted: &[AllocationId],
    ) {
        for (id, before) in &before.pools {
            match (before, tables.pools.get(*id)) {
                (_, None) => self.pool_index_drop(*id),
                (None, Some(pool)) => {
                    grow_and_set_slot(&mut self.pools, *id, Box::new(PoolIndex::new(pool)));
                }
                (Some(before), Some(pool)) => {
                    if (&before.blocks, &before.spec.exclude, &before.gateways)
                        != (&pool.blocks, &pool.spec.exclude, &pool.gateways)
                        || !before.leased_ranges().eq(pool.leased_ranges())
                    {
                        self.update_pool_tries_and_policy(tables, *id, pool);
                    }
                }
            }
        }
        let mut pools = existing_swapped_pools(tables, before);
        // Attach the pools nearest to the root first, so that no usage is added to an ancestor twice.
        pools.sort_by_key(|(_, pool)| pool.depth);
        for (id, pool) in pools {
            self.add_pool_to_lookups(tables, id, pool)
                .expect("a change of the plan was checked");
            self.update_empty_pool_deadline(
                id,
                (None, pool.delete_at_ms(tables.pool_statuses.get(id))),
            );
            let held = self.subtree_usage(id);
            self.update_subtree_usage(tables, pool.parent_id(), held, AddOrRemove::Add);
        }
        self.update_free_space_for_ids(tables, lifted, AddOrRemove::Add);
        for (id, _) in &before.allocations {
            if let Some(allocation) = tables.allocations.get(*id) {
                self.lifecycle.add_to_pool_indexes(tables, *id, allocation);
            }
        }
        for (id, _) in existing_swapped_pools(tables, before) {
            self.reindex_descendant_gateways(tables, id);
            self.reindex_descendant_vlans(tables, id);
        }
    }

    /// Indexes the gateways of a pool's descendants again, if their root now belongs to another tenant.
    fn reindex_descendant_gateways(&mut self, tables: &Tables, id: PoolId) {
        let index = self.pool(id).expect("each pool is indexed");
        let has_moved = |child: &&PoolId| {
            self.pool(**child)
                .is_some_and(|it| it.root_tenant != index.root_tenant)
        };
        let moved: Vec<PoolId> = index
            .usage
            .child_pools
            .keys()
            .filter(has_moved)
            .copied()
            .collect();
        for child in moved {
            self.add_or_remove_gateways(tables, child, tables.pool(child), AddOrRemove::Remove);
            self.add_or_remove_gateways(tables, child, tables.pool(child), AddOrRemove::Add);
            self.reindex_descendant_gateways(tables, child);
        }
    }

    fn update_free_space_for_ids(
        &mut self,
        tables: &Tables,
        ids: &[AllocationId],
        step: AddOrRemove,
    ) {
        for id in ids {
            if let Some(allocation) = tables.allocations.get(*id) {
                self.update_free_space(tables, *id, allocation, step)
                    .expect("a change of the plan was checked");
            }
        }
    }

    fn subtree_usage(&self, id: PoolId) -> SubtreeUsage {
        let index = self.pools.get(id_to_index(id)).and_then(Option::as_deref);
        index.map_or_default(|index| index.subtree)
    }
}

/// The pools that `swap` lists and that currently exist in `tables`, with their current records.
fn existing_swapped_pools<'t>(tables: &'t Tables, swap: &RecordSwap) -> Vec<(PoolId, &'t Pool)> {
    let ids = swap.pools.iter().map(|(id, _)| *id);
    ids.filter_map(|id| Some((id, tables.pools.get(id)?)))
        .collect()
}
