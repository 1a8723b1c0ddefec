//! Cascading deletion of a pool, with the claims and child pools under it.
//!
//! It removes only what was allocated at or before a given revision, and never another tenant's objects. Blocks get no
//! grace period, since their pool is being deleted; blocks that are already in one are freed too. The cost is
//! proportional to the number of allocations under the pool.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId, TenantId};
use crate::state::State;
use crate::state::pools::create::HOLDERS_SHOWN;
use crate::state::store::{Actor, Happened};
use crate::state::validation::{number_check, revision_check};
use crate::types::{
    AllocationView, CASCADE_POOLS_MAX, EventKind, Outcome, PoolCascade, PoolCascaded, PoolSpec,
    PoolTally, RELEASE_BLOCKS_MAX, Rejection, count,
};

use super::owner_release::limit_check;

/// An object that the cascade removes.
enum End {
    /// A claim's allocation.
    Held(AllocationId),
    /// An allocation in its grace period.
    Kept(AllocationId),
    /// A child pool that has become empty.
    Child(PoolId),
}

/// What remains in a pool after this step.
#[derive(PartialEq, Eq)]
enum Left {
    /// Nothing remains.
    Nothing,
    /// Allocations remain for a later step.
    More,
    /// Allocations remain that are newer than the request's revision.
    Newer,
}

/// The plan of one cascade step.
struct Cascade {
    tenant: TenantId,
    as_of_revision: u64,
    most: usize,
    /// The objects to remove, in order: a pool's contents come before the pool.
    ends: Vec<End>,
    /// The reservations of those child pools, which count towards the step's limit.
    reservations: usize,
    remaining: u64,
    newer: u64,
    /// Whether the pool itself is deleted.
    deleted: bool,
    /// The number of pools visited.
    pools: u32,
    staying: Vec<PoolId>,
    /// Other tenants' claims and child pools, and the first of them.
    foreign: (u64, u64),
    shown: Vec<AllocationView>,
}

impl State {
    pub(crate) fn pool_cascade(
        &mut self,
        who: Actor<'_>,
        asked: &PoolCascade,
    ) -> Result<Outcome, Rejection> {
        let (id, plan) = self.cascade_plan(asked)?;
        let mut outcome = PoolCascaded {
            released: count(plan.ends.len()),
            remaining: plan.remaining,
            newer: plan.newer,
            deleted: plan.deleted,
            reclaimed: 0,
            pools: self.cascade_tallies(&plan.ends),
        };
        for pool in plan.staying {
            self.pool_drain(who, pool);
        }
        for end in plan.ends {
            match end {
                End::Held(id) => self.end_commit(who, id, EventKind::Released),
                End::Kept(id) => {
                    self.end_commit(who, id, EventKind::Reclaimed);
                    outcome.reclaimed = outcome.reclaimed.saturating_add(1);
                }
                End::Child(id) => {
                    self.pool_delete_commit(who, id);
                }
            }
        }
        if outcome.deleted {
            self.pool_delete_commit(who, id);
        }
        Ok(Outcome::PoolCascaded(Box::new(outcome)))
    }

    fn cascade_plan(&self, asked: &PoolCascade) -> Result<(PoolId, Cascade), Rejection> {
        limit_check(asked.limit)?;
        let id = self.pool_get(&asked.tenant, &asked.pool)?;
        self.fence_check(asked.as_of_revision)?;
        let pool = self.tables.pool(id);
        revision_check(asked.if_revision, pool.revision)?;
        let most = asked.limit.unwrap_or(RELEASE_BLOCKS_MAX);
        let mut plan = Cascade {
            tenant: pool.tenant,
            as_of_revision: asked.as_of_revision,
            most: usize::try_from(most).unwrap_or(usize::MAX),
            ends: Vec::new(),
            reservations: 0,
            remaining: 0,
            newer: 0,
            deleted: false,
            pools: 0,
            staying: Vec::new(),
            foreign: (0, 0),
            shown: Vec::new(),
        };
        if pool.created_revision.max(pool.replanned_revision) > asked.as_of_revision {
            // A newer pool with the same name, or one that may have absorbed others since, which a late retry must not touch.
            plan.newer = 1;
            return Ok((id, plan));
        }
        self.kept_gateways_check(id, id)?;
        plan.deleted = self.cascade_pool(&mut plan, id) == Left::Nothing;
        // If the search stopped at the limit on pools, the rest of the plan is incomplete.
        number_check("pools", plan.pools.into(), CASCADE_POOLS_MAX.into())?;
        if plan.foreign != (0, 0) {
            return Err(Rejection::PoolInUse {
                pool: asked.pool.clone(),
                claims: plan.foreign.0,
                children: plan.foreign.1,
                holders: plan.shown,
            });
        }
        for end in &plan.ends {
            if let End::Child(child) = end {
                self.kept_gateways_check(*child, id)?;
            }
        }
        if asked.limit.is_none() && plan.remaining > 0 {
            return Err(Rejection::TooMany {
                what: String::from("blocks"),
                count: count(plan.ends.len())
                    .saturating_add(count(plan.reservations))
                    .saturating_add(plan.remaining),
                limit: u64::from(RELEASE_BLOCKS_MAX),
            });
        }
        Ok((id, plan))
    }

    /// Plans the removal of a pool's contents, unless the limit on pools is exceeded. The recursion is as deep as the
    /// pool tree.
    fn cascade_pool(&self, plan: &mut Cascade, id: PoolId) -> Left {
        plan.pools = plan.pools.saturating_add(1);
        let (mut more, mut newer) = (false, false);
        for trie in &self.pool_index(id).tries {
            let _end = trie.allocations_from(&self.index.nodes, None, &mut |allocation| {
                if plan.pools > CASCADE_POOLS_MAX {
                    return ControlFlow::Break(());
                }
                match self.cascade_allocation(plan, allocation) {
                    Left::Nothing => {}
                    Left::More => more = true,
                    Left::Newer => newer = true,
                }
                ControlFlow::Continue(())
            });
        }
        if let Some(range) = self.index.classes.range(id)
            && !more
            && !newer
        {
            // The range claim goes last, so that it holds the pool as long as anything is left in it.
            let left = self.cascade_allocation(plan, range);
            (more, newer) = (left == Left::More, left == Left::Newer);
        }
        if !more && !newer {
            return Left::Nothing;
        }
        plan.staying.push(id);
        if newer { Left::Newer } else { Left::More }
    }

    fn cascade_allocation(&self, plan: &mut Cascade, id: AllocationId) -> Left {
        let allocation = self.tables.allocation(id);
        let mut given = allocation.given_revision() <= plan.as_of_revision;
        if let Holder::Child { pool } = allocation.holder {
            let child = self.tables.pool(pool);
            if child.further.contains(&id) {
                // The child pool is planned at its first block.
                return Left::Nothing;
            }
            given &= child.replanned_revision <= plan.as_of_revision;
        }
        match &allocation.holder {
            // It is removed with the pool.
            Holder::Reservation { .. } => Left::Nothing,
            Holder::Claim(claim) if claim.tenant != plan.tenant => {
                plan.foreign.0 = plan.foreign.0.saturating_add(1);
                self.cascade_foreign(plan, id)
            }
            Holder::Child { pool } if self.tables.pool(*pool).tenant != plan.tenant => {
                plan.foreign.1 = plan.foreign.1.saturating_add(1);
                self.cascade_foreign(plan, id)
            }
            Holder::Claim(_) | Holder::Child { .. } if !given => plan.stays(Left::Newer),
            Holder::Claim(_) => plan.ends(ended(id, allocation)),
            Holder::Child { pool } => match self.cascade_pool(plan, *pool) {
                Left::Nothing => {
                    let left = plan.ends_child(*pool, self.pool_index(*pool).withheld.len());
                    if left != Left::Nothing {
                        plan.staying.push(*pool);
                    }
                    left
                }
                left => plan.stays(left),
            },
        }
    }

    /// Records another tenant's allocation, which causes the whole cascade to be rejected.
    fn cascade_foreign(&self, plan: &mut Cascade, id: AllocationId) -> Left {
        if plan.shown.len() < HOLDERS_SHOWN {
            plan.shown.push(self.allocation_view(id));
        }
        Left::Newer
    }

    /// Counts the released claims by pool.
    fn cascade_tallies(&self, ends: &[End]) -> Box<[PoolTally]> {
        let mut pools: BTreeMap<PoolId, u64> = BTreeMap::new();
        for end in ends {
            if let End::Held(id) = end {
                let released = pools.entry(self.tables.allocation(*id).pool).or_default();
                *released = released.saturating_add(1);
            }
        }
        self.tallies(&pools)
    }

    /// Marks the pool as draining.
    fn pool_drain(&mut self, who: Actor<'_>, id: PoolId) {
        let pool = self.tables.pool(id);
        if pool.spec.drain {
            return;
        }
        let pool = pool.clone();
        let (revision, wall_ms) = (self.revision_open(), self.meta.clock.wall_ms());
        let tenant = self.tables.tenant(pool.tenant).text;
        let happened = Happened::of(EventKind::PoolChanged, tenant, pool.text);
        let drained = Pool {
            spec: Arc::new(PoolSpec {
                drain: true,
                ..PoolSpec::clone(&pool.spec)
            }),
            draining_since_ms: Some(wall_ms),
            revision,
            updated_at_ms: wall_ms,
            ..pool
        };
        self.pool_replace(id, drained);
        self.event_push(who, happened);
    }
}

fn ended(id: AllocationId, allocation: &Allocation) -> End {
    if allocation.kept().is_some() {
        End::Kept(id)
    } else {
        End::Held(id)
    }
}

impl Cascade {
    /// Schedules a removal in this step if the limit allows, and otherwise leaves it for a later one.
    fn ends(&mut self, end: End) -> Left {
        if self.ends.len().saturating_add(self.reservations) < self.most {
            self.ends.push(end);
            Left::Nothing
        } else {
            self.stays(Left::More)
        }
    }

    /// Schedules the removal of a child pool with its reservations. If these exceed the limit, it gets a step of its
    /// own.
    fn ends_child(&mut self, pool: PoolId, reservations: usize) -> Left {
        let ending = self.ends.len().saturating_add(self.reservations);
        let room = self.most.saturating_sub(ending);
        if reservations >= room && ending > 0 {
            return self.stays(Left::More);
        }
        self.reservations = self.reservations.saturating_add(reservations);
        self.ends.push(End::Child(pool));
        Left::Nothing
    }

    /// Counts an object that stays for the given reason.
    fn stays(&mut self, left: Left) -> Left {
        let counted = match left {
            Left::Newer => &mut self.newer,
            Left::More | Left::Nothing => &mut self.remaining,
        };
        *counted = counted.saturating_add(1);
        left
    }
}
