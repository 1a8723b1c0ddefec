//! Commits a checked change: swaps the records, settles the reservations and records the events.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId};
use crate::state::store::swap::Swap;
use crate::state::store::{Actor, Happened};
use crate::state::{State, layout};
use crate::types::{EventKind, FreedBy, Name, Prefix, Rejection, SpaceMove};

use super::placement::Checked;

impl State {
    /// Fails only if a pool would have too many reservations; the caller then rolls back.
    pub(super) fn plan_commit(
        &mut self,
        who: Actor<'_>,
        checked: Checked,
    ) -> Result<(), Rejection> {
        if let Some(moved) = self.space_move_of(&checked) {
            let revision = self.revision_open();
            self.space_move_record(SpaceMove { revision, ..moved });
        }
        let Checked {
            redraft,
            pools,
            claims,
            reservations,
        } = checked;
        let tenant = self.tables.tenant(redraft.tenant).text;
        for (kind, name) in &redraft.events {
            let name = self.text_intern(name.as_str());
            self.event_push(who, Happened::of(*kind, tenant, name));
        }
        // The pools whose allocations change.
        let mut touched: BTreeSet<PoolId> = BTreeSet::new();
        for (id, draft) in redraft.pools.iter().filter(|(_, it)| it.is_reshaped) {
            let sources = draft.sources.iter().map(|id| self.tables.pool(*id));
            touched.extend(
                sources
                    .filter_map(Pool::parent_id)
                    .chain(draft.parent)
                    .chain([*id]),
            );
        }
        for reservation in reservations {
            self.allocation_remove(reservation);
        }
        let mut swap = Swap::default();
        for (id, home) in claims {
            self.allocation_rehome(&mut swap, id, home);
        }
        for id in redraft.gone.keys() {
            self.content_remove(*id);
            self.blocks_give_up(who, &mut swap, *id, None);
            swap.pools.push((*id, None));
        }
        let mut events = Vec::new();
        for (id, pool) in &pools {
            let is_new = self.tables.pools.get(*id).is_none();
            events.push((
                *id,
                if is_new {
                    EventKind::PoolCreated
                } else {
                    EventKind::PoolChanged
                },
            ));
            if !is_new {
                self.blocks_give_up(who, &mut swap, *id, Some(pool));
            }
        }
        let added = self.records_finish(&mut swap, pools);
        self.swap(swap);
        for (id, kind) in events {
            let pool = self.tables.pool(id);
            let tenant = self.tables.tenant(pool.tenant).text;
            self.event_push(who, Happened::of(kind, tenant, pool.text));
        }
        for allocation in added {
            self.block_added(who, allocation);
        }
        for id in touched {
            self.reservations_settle(id)?;
            self.content_touch(id);
        }
        Ok(())
    }

    /// The move between spaces that a change makes, without its revision.
    fn space_move_of(&self, checked: &Checked) -> Option<SpaceMove> {
        let moved = checked.pools.iter().filter_map(|(id, after)| {
            let before = self.tables.pools.get(*id)?;
            (before.space != after.space).then_some((before, after))
        });
        let (before, after) = moved.clone().min_by_key(|(before, _)| before.depth)?;
        let tenants: BTreeSet<&Name> = moved.map(|(pool, _)| &pool.spec.tenant).collect();
        Some(SpaceMove {
            revision: 0,
            tenants: tenants.into_iter().cloned().collect(),
            cidrs: after.cidrs(),
            from: before.space.clone(),
            to: after.space.clone(),
        })
    }

    fn allocation_rehome(&self, swap: &mut Swap, id: AllocationId, pool: PoolId) {
        let before = self.tables.allocation(id);
        if before.pool != pool {
            let after = Allocation {
                pool,
                ..before.clone()
            };
            swap.allocations.push((id, Some(after)));
        }
    }

    /// Ends the allocations of a child pool for the blocks that it will not have as a child.
    fn blocks_give_up(
        &mut self,
        who: Actor<'_>,
        swap: &mut Swap,
        id: PoolId,
        after: Option<&Pool>,
    ) {
        let stays = |cidr| after.is_some_and(|pool| pool.parent.is_some() && pool.has_cidr(cidr));
        let carved = self.tables.pool(id).carved();
        let ending: Vec<(Prefix, AllocationId)> =
            carved.filter(|(cidr, _)| !stays(*cidr)).collect();
        for (_, allocation) in ending {
            self.block_removed(who, allocation, Some(FreedBy::PlanChange));
            swap.allocations.push((allocation, None));
        }
    }

    /// Adds the pools and their allocations in their parents to the swap. Returns the new allocations, whose generations
    /// have yet to be issued.
    fn records_finish(
        &mut self,
        swap: &mut Swap,
        pools: BTreeMap<PoolId, Pool>,
    ) -> Vec<AllocationId> {
        let (revision, wall_ms) = (self.revision_open(), self.meta.clock.wall_ms());
        let blocks = pools.values().map(|pool| pool.blocks.len());
        let ids = self
            .tables
            .allocations
            .next_ids(blocks.fold(0, usize::saturating_add));
        let mut vacant = ids.into_iter().zip(self.generations_ahead());
        let mut added = Vec::new();
        for (id, mut pool) in pools {
            let before = self.tables.pools.get(id);
            (pool.created_revision, pool.created_at_ms) = before
                .map_or((revision, wall_ms), |it| {
                    (it.created_revision, it.created_at_ms)
                });
            (pool.revision, pool.replanned_revision) = (revision, revision);
            pool.updated_at_ms = wall_ms;
            let held: BTreeMap<Prefix, AllocationId> =
                before.into_iter().flat_map(Pool::carved).collect();
            pool.text = self.text_intern(pool.spec.name.as_str());
            if let Some(parent) = pool.parent_id() {
                let mut carved = Vec::new();
                for cidr in pool.cidrs() {
                    if let Some(allocation) = held.get(&cidr) {
                        self.allocation_rehome(swap, *allocation, parent);
                        carved.push(*allocation);
                    } else if let Some((new, generation)) = vacant.next() {
                        let allocation = self.child_allocation((parent, id), cidr, generation);
                        swap.allocations.push((new, Some(allocation)));
                        carved.push(new);
                        added.push(new);
                    }
                }
                let mut carved = carved.into_iter();
                pool.parent = carved.next().map(|first| (parent, first));
                pool.further = carved.collect();
            }
            swap.pools.push((id, Some(pool)));
        }
        added
    }

    /// Makes a pool's reservations those that its policy calls for, around its holders.
    fn reservations_settle(&mut self, id: PoolId) -> Result<(), Rejection> {
        let mut missing = self.reservations(id, &layout::withheld_of(self.tables.pool(id)))?;
        let mut stale = Vec::new();
        for (block, allocation) in &self.pool_index(id).withheld {
            let holder = &self.tables.allocation(*allocation).holder;
            if matches!(holder, Holder::Reservation { reason } if missing.get(block) == Some(reason))
            {
                missing.remove(block);
            } else {
                stale.push(*allocation);
            }
        }
        for allocation in stale {
            self.allocation_remove(allocation);
        }
        for (block, reason) in missing {
            self.reserve(id, block, reason);
        }
        Ok(())
    }
}
