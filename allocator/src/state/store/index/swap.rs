//! Updates the derived data around a [`Swap`]. The cost is that of the swapped records, plus the allocations in the
//! CIDRs that go.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::ControlFlow;

use crate::record::{AllocationId, Pool, PoolId};
use crate::state::store::swap::Swap;
use crate::state::store::tables::Tables;
use crate::types::Count;

use super::pool::PoolIndex;
use super::usage::Step;
use super::{Index, place, put};

impl Index {
    /// Removes what the swap invalidates, and returns the allocations that [`Self::swap_end`] must place.
    pub(crate) fn swap_begin(&mut self, tables: &Tables, swap: &Swap) -> Vec<AllocationId> {
        let mut lifted: Vec<AllocationId> = swap.allocations.iter().map(|(id, _)| *id).collect();
        for (id, after) in &swap.pools {
            for trie in self.pool(*id).into_iter().flat_map(|index| &index.tries) {
                if after
                    .as_ref()
                    .is_none_or(|pool| !pool.has_cidr(trie.cidr()))
                {
                    let _end = trie.allocations_from(&self.nodes, None, &mut |id| {
                        lifted.push(id);
                        ControlFlow::Continue(())
                    });
                }
            }
        }
        lifted.sort_unstable();
        lifted.dedup();
        self.spaces_change(tables, &lifted, Step::Goes);
        for (id, _) in &swap.allocations {
            if let Some(allocation) = tables.allocations.get(*id) {
                self.lifecycle.pool_leave(*id, allocation);
            }
        }
        let mut pools = existing(tables, swap);
        // The deepest first, so that nothing is subtracted from a pool twice.
        pools.sort_by_key(|(_, pool)| Reverse(pool.depth));
        for (id, pool) in pools {
            let held = self.held_below(id);
            self.held_below_change(tables, pool.parent_id(), held, Step::Goes);
            self.empty_change(id, (pool.goes_back_ms(tables.contents.get(id)), None));
            self.pool_unlink(tables, id, pool);
        }
        lifted
    }

    /// Indexes the swapped records. `before` has the ones that they replaced.
    pub(crate) fn swap_end(&mut self, tables: &Tables, before: &Swap, lifted: &[AllocationId]) {
        for (id, before) in &before.pools {
            match (before, tables.pools.get(*id)) {
                (_, None) => self.pool_index_drop(*id),
                (None, Some(pool)) => put(&mut self.pools, *id, Box::new(PoolIndex::new(pool))),
                (Some(before), Some(pool)) => {
                    if before.blocks != pool.blocks || before.spec.exclude != pool.spec.exclude {
                        self.pool_reshape(tables, *id, pool);
                    }
                }
            }
        }
        let mut pools = existing(tables, before);
        // The highest first, so that nothing is added to a pool twice.
        pools.sort_by_key(|(_, pool)| pool.depth);
        for (id, pool) in pools {
            self.pool_link(tables, id, pool)
                .expect("a change of the plan was checked");
            self.empty_change(id, (None, pool.goes_back_ms(tables.contents.get(id))));
            let held = self.held_below(id);
            self.held_below_change(tables, pool.parent_id(), held, Step::Comes);
        }
        self.spaces_change(tables, lifted, Step::Comes);
        for (id, _) in &before.allocations {
            if let Some(allocation) = tables.allocations.get(*id) {
                self.lifecycle.pool_enter(tables, *id, allocation);
            }
        }
    }

    fn spaces_change(&mut self, tables: &Tables, ids: &[AllocationId], step: Step) {
        for id in ids {
            if let Some(allocation) = tables.allocations.get(*id) {
                self.space_change(tables, *id, allocation, step)
                    .expect("a change of the plan was checked");
            }
        }
    }

    fn held_below(&self, id: PoolId) -> Count {
        let index = self.pools.get(place(id)).and_then(Option::as_deref);
        index.map_or(Count::ZERO, |index| index.held_below)
    }
}

/// The pools of a swap that the tables have now.
fn existing<'t>(tables: &'t Tables, swap: &Swap) -> Vec<(PoolId, &'t Pool)> {
    let ids = swap.pools.iter().map(|(id, _)| *id);
    ids.filter_map(|id| Some((id, tables.pools.get(id)?)))
        .collect()
}
