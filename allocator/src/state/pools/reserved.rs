//! Reserves the addresses that a pool excludes from allocation. One that is already allocated is reserved once it is
//! freed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Holder, PoolId};
use crate::state::State;
use crate::state::layout::RESERVATIONS_MAX;
use crate::state::validation::number_check;
use crate::types::{Phase, Prefix, Rejection, count};

impl State {
    /// The blocks to reserve for a pool's exclusions: all parts that are not already allocated.
    pub(crate) fn reservations(
        &self,
        id: PoolId,
        withheld: &BTreeMap<Prefix, Arc<str>>,
    ) -> Result<BTreeMap<Prefix, Arc<str>>, Rejection> {
        let index = self.pool_index(id);
        let nodes = &self.index.nodes;
        let held = index.holders_in(
            nodes,
            &self.tables,
            withheld.keys(),
            RESERVATIONS_MAX,
            |allocation| !allocation.is_own_reservation(),
        );
        let mut reservations = BTreeMap::new();
        for (block, reason) in withheld {
            let _end = leave_out(*block, &held, &mut |part| {
                reservations.insert(part, Arc::clone(reason));
                // This many are rejected, so there is no need to find more.
                if reservations.len() > RESERVATIONS_MAX {
                    return ControlFlow::Break(());
                }
                ControlFlow::Continue(())
            });
        }
        let most = reservations.len().max(held.len());
        number_check("exclude", count(most), count(RESERVATIONS_MAX))?;
        Ok(reservations)
    }

    /// Removes the allocation of a claim or child pool, and reserves any part of its block that the pool now excludes.
    pub(crate) fn allocation_end(&mut self, id: AllocationId) {
        let allocation = self.tables.allocation(id);
        let (pool, block) = (allocation.pool, allocation.block);
        let policy = &self.pool_index(pool).policy;
        if !policy.withholds(block) {
            self.allocation_remove(id);
            return;
        }
        let parts: Vec<(Prefix, Arc<str>)> = policy
            .withheld_in(block)
            .map(|(part, reason)| (part, Arc::clone(reason)))
            .collect();
        self.allocation_remove(id);
        for (part, reason) in parts {
            self.reserve(pool, part, reason);
        }
    }

    /// Reserves a free block.
    pub(crate) fn reserve(&mut self, pool: PoolId, block: Prefix, reason: Arc<str>) {
        let (revision, generation) = (self.revision_open(), self.generation_next());
        self.allocation_insert(Allocation {
            block,
            phase: Phase::Allocated,
            returned: false,
            pool,
            generation,
            revision,
            allocated_at_ms: self.meta.clock.wall_ms(),
            holder: Holder::Reservation { reason },
        });
    }
}

/// The largest parts of a block that overlap none of the given disjoint blocks.
fn leave_out(
    block: Prefix,
    held: &BTreeSet<Prefix>,
    keep: &mut impl FnMut(Prefix) -> ControlFlow<()>,
) -> ControlFlow<()> {
    // Of those that begin at or before the last address only the last one can reach into the block.
    let last = Prefix::single(block.last());
    let Some(near) = held
        .range(..=last)
        .next_back()
        .filter(|near| near.overlaps(block))
    else {
        return keep(block);
    };
    if near.contains(block) {
        return ControlFlow::Continue(());
    }
    let length = block.length().saturating_add(1);
    for half in [block.first(), block.last()] {
        // The recursion goes down to single addresses at most.
        let half = Prefix::around(half, length).expect("a block that contains another has halves");
        leave_out(half, held, keep)?;
    }
    ControlFlow::Continue(())
}
