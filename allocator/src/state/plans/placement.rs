//! Checks a completed draft against what is allocated: everything has a place, and nothing overlaps.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId};
use crate::state::State;
use crate::state::claims::lifecycle::claim_lifecycle_check;
use crate::state::layout::end_exclusions;
use crate::state::pools::closing::open_check;
use crate::state::pools::constraints::{drain_check, length_check};
use crate::state::pools::create::HOLDERS_SHOWN;
use crate::state::tenant::limit_check;
use crate::state::validation::blocked;
use crate::types::prefix_set::intersection;
use crate::types::{Alias, Name, Obstacle, PLAN_CLAIMS_MAX, Prefix, Rejection, count};

use super::complete::special_addresses;
use super::draft::{Redraft, listed};

/// A change that can be committed.
pub(super) struct Checked {
    pub(super) redraft: Redraft,
    /// The records of the drafted pools.
    pub(super) pools: BTreeMap<PoolId, Pool>,
    /// The claims in the CIDRs that are replaced, each with its pool afterwards.
    pub(super) claims: Vec<(AllocationId, PoolId)>,
    /// The reservations in those CIDRs.
    pub(super) reservations: Vec<AllocationId>,
}

/// The blocks that are put into each pool's tries, with the allocations that have them now.
type Arrivals = BTreeMap<PoolId, Vec<(Prefix, Option<AllocationId>)>>;

impl State {
    pub(super) fn plan_check(&self, mut redraft: Redraft) -> Result<Checked, Rejection> {
        self.plan_classes_check(&redraft)?;
        self.descendants_draft(&mut redraft)?;
        let mut pools = BTreeMap::new();
        for (id, draft) in &redraft.pools {
            let neighbours = draft.sources.iter().chain(&draft.parent);
            let mut neighbours = neighbours.filter_map(|id| self.tables.pools.get(*id));
            if !redraft.stays_closed {
                neighbours.try_for_each(open_check)?;
            }
            pools.insert(*id, self.record_of(&redraft, *id, draft)?);
        }
        let mut checked = Checked {
            redraft,
            pools,
            claims: Vec::new(),
            reservations: Vec::new(),
        };
        let mut arrivals = Arrivals::new();
        self.contents_place(&mut checked, &mut arrivals)?;
        let leaving = self.children_place(&checked, &mut arrivals)?;
        for (pool, blocks) in arrivals {
            self.arrivals_check(&checked, pool, blocks, &leaving)?;
        }
        self.roots_check(&checked)?;
        self.holders_check(&checked)?;
        self.ends_check(&checked)?;
        self.networks_check(&checked)?;
        let (tenant, added) = (checked.redraft.tenant, self.pools_added(&checked));
        let limit = self
            .tables
            .tenant(tenant)
            .spec
            .quota
            .pools
            .filter(|_| added > 0);
        let used = self.index.usage(tenant).map_or(0, |usage| usage.pools);
        limit_check("pools", limit.map(u128::from), used.into(), added.into())?;
        Ok(checked)
    }

    /// By how many the number of pools grows.
    pub(super) fn pools_added(&self, checked: &Checked) -> u64 {
        let ids = checked.pools.keys();
        let new = ids.filter(|id| self.tables.pools.get(**id).is_none());
        count(new.count().saturating_sub(checked.redraft.gone.len()))
    }

    /// A pool's record after the change.
    pub(super) fn pool_after<'a>(&'a self, checked: &'a Checked, id: PoolId) -> &'a Pool {
        let drafted = checked.pools.get(&id);
        drafted.unwrap_or_else(|| self.tables.pool(id))
    }

    /// Finds a pool for each allocation in the CIDRs that are replaced.
    fn contents_place(
        &self,
        checked: &mut Checked,
        arrivals: &mut Arrivals,
    ) -> Result<(), Rejection> {
        let (redraft, pools) = (&checked.redraft, &checked.pools);
        let reshaped = redraft.pools.iter().filter(|(_, draft)| draft.is_reshaped);
        let reshaped = reshaped.map(|(id, _)| (*id, Vec::from([*id])));
        for (id, heirs) in reshaped.chain(redraft.gone.clone()) {
            let Some(index) = self.index.pool(id) else {
                continue;
            };
            let blocks_of = |heir: PoolId| {
                let blocks = pools.get(&heir).into_iter().flat_map(|pool| &pool.blocks);
                blocks.map(move |block| (block.cidr, heir))
            };
            let homes: BTreeMap<Prefix, PoolId> = heirs.into_iter().flat_map(blocks_of).collect();
            let mut homeless = Vec::new();
            let replaced = index.tries.iter();
            for trie in replaced.filter(|trie| homes.get(&trie.cidr()) != Some(&id)) {
                let _end = trie.allocations_from(&self.index.nodes, None, &mut |held| {
                    let allocation = self.tables.allocation(held);
                    let near = homes.range(..=allocation.block).next_back();
                    let home = near.filter(|(cidr, _)| cidr.contains(allocation.block));
                    match (&allocation.holder, home) {
                        (Holder::Reservation { .. }, _) => checked.reservations.push(held),
                        (Holder::Child { pool }, _) if pools.contains_key(pool) => {}
                        (_, None) => homeless.push(held),
                        (holder, Some((_, home))) => {
                            let arrival = (allocation.block, Some(held));
                            arrivals.entry(*home).or_default().push(arrival);
                            if matches!(holder, Holder::Claim(_)) {
                                checked.claims.push((held, *home));
                            }
                        }
                    }
                    let most = checked.claims.len().max(checked.reservations.len());
                    if homeless.len() >= HOLDERS_SHOWN || most > PLAN_CLAIMS_MAX {
                        return ControlFlow::Break(());
                    }
                    ControlFlow::Continue(())
                });
            }
            if checked.claims.len().max(checked.reservations.len()) > PLAN_CLAIMS_MAX {
                return Err(blocked(format!(
                    "The CIDRs that the change replaces have more than {PLAN_CLAIMS_MAX} allocations. Do it in steps: resize one CIDR at a time, or merge fewer pools at a time. If one CIDR has that many, add a CIDR beside it instead of replacing it."
                )));
            }
            let reason = || {
                let (pool, cidrs) = (self.pool_names(id).1, listed(homes.keys()));
                format!("Not all that the pool {pool} holds fits into {cidrs}.")
            };
            self.nobody_check(&homeless, reason)?;
        }
        Ok(())
    }

    /// Adds the blocks of the drafted child pools to the arrivals. Returns the allocations that they leave.
    fn children_place(
        &self,
        checked: &Checked,
        arrivals: &mut Arrivals,
    ) -> Result<BTreeSet<AllocationId>, Rejection> {
        let changed = checked.pools.keys().chain(checked.redraft.gone.keys());
        let before = changed.filter_map(|id| self.tables.pools.get(*id));
        let leaving = before.flat_map(Pool::carved).map(|(_, id)| id).collect();
        for (id, pool) in &checked.pools {
            let Some(parent_id) = pool.parent_id() else {
                continue;
            };
            let parent = self.pool_after(checked, parent_id);
            let before = self.tables.pools.get(*id).into_iter();
            let before: BTreeMap<Prefix, AllocationId> = before.flat_map(Pool::carved).collect();
            for cidr in pool.cidrs() {
                let allocation = before.get(&cidr).copied();
                if parent.block_of(cidr).is_none() {
                    let (name, cidrs) = (&parent.spec.name, listed(parent.cidrs()));
                    let reason =
                        format!("{cidr} would not lie in its parent {name}, which has {cidrs}.");
                    return Err(self.blocked_by(allocation.as_slice(), reason));
                }
                arrivals
                    .entry(parent_id)
                    .or_default()
                    .push((cidr, allocation));
            }
            self.parent_allows(checked, *id, parent_id)?;
        }
        Ok(leaving)
    }

    /// Checks the new blocks of a reshaped child pool against its parent's rules, as for a new child.
    fn parent_allows(
        &self,
        checked: &Checked,
        id: PoolId,
        parent_id: PoolId,
    ) -> Result<(), Rejection> {
        let Some(draft) = checked.redraft.pools.get(&id).filter(|it| it.is_reshaped) else {
            return Ok(());
        };
        let (parent, tenant) = (self.pool_after(checked, parent_id), &draft.spec.tenant);
        let sources = draft.sources.iter().map(|id| self.tables.pool(*id));
        let siblings = sources.filter(|source| source.parent_id() == Some(parent_id));
        let had: Vec<Prefix> = siblings.flat_map(Pool::cidrs).collect();
        for cidr in draft.blocks.iter().map(|block| block.cidr) {
            if !had.contains(&cidr) {
                length_check("cidrs", Some(cidr.length()), parent)?;
            }
            if intersection(&[cidr], &had) == [cidr] {
                continue;
            }
            drain_check(parent)?;
            let allows = |alias: &Alias| alias.shared_with.allows(tenant) && alias.covers(cidr);
            if parent.spec.tenant != *tenant
                && !parent.spec.shared_with.allows(tenant)
                && !parent.spec.aliases.iter().any(allows)
            {
                return Err(blocked(format!(
                    "The parent pool does not share {cidr} with the tenant {tenant}."
                )));
            }
        }
        Ok(())
    }

    /// Checks that the blocks that are put into a pool overlap neither each other nor what stays there.
    fn arrivals_check(
        &self,
        checked: &Checked,
        id: PoolId,
        mut blocks: Vec<(Prefix, Option<AllocationId>)>,
        leaving: &BTreeSet<AllocationId>,
    ) -> Result<(), Rejection> {
        let pool = self.pool_after(checked, id);
        let reason = |cidr: Prefix| format!("{cidr} is not free in the pool {}.", pool.spec.name);
        blocks.sort_unstable();
        for (one, next) in blocks.iter().zip(blocks.iter().skip(1)) {
            if one.0.overlaps(next.0) {
                let holders: Vec<AllocationId> = one.1.into_iter().chain(next.1).collect();
                return Err(self.blocked_by(&holders, reason(one.0)));
            }
        }
        let tries = self
            .index
            .pool(id)
            .into_iter()
            .flat_map(|index| &index.tries);
        for trie in tries.filter(|trie| pool.has_cidr(trie.cidr())) {
            let start = blocks.partition_point(|(block, _)| *block < trie.cidr());
            let inside = blocks.iter().skip(start).map(|(block, _)| *block);
            for block in inside.take_while(|block| trie.cidr().contains(*block)) {
                let Some(first) = trie.overlapping(&self.index.nodes, block) else {
                    continue;
                };
                let first = self.tables.allocation(first).block.first();
                let mut staying = Vec::new();
                let _end = trie.allocations_from(&self.index.nodes, Some(first), &mut |held| {
                    let is_beyond = !self.tables.allocation(held).block.overlaps(block);
                    if is_beyond || staying.len() >= HOLDERS_SHOWN {
                        return ControlFlow::Break(());
                    }
                    staying.extend((!leaving.contains(&held)).then_some(held));
                    ControlFlow::Continue(())
                });
                self.nobody_check(&staying, || reason(block))?;
            }
        }
        Ok(())
    }

    /// Checks that no two root pools of a space would overlap.
    fn roots_check(&self, checked: &Checked) -> Result<(), Rejection> {
        let tenant = checked.redraft.tenant;
        let overlap = |cidr: Prefix, other: Prefix, pool: &Name, space: &Name| {
            blocked(format!(
                "{cidr} overlaps {other} of the pool {pool} in the space {space}."
            ))
        };
        let mut drafted: Vec<(&Name, Prefix, &Name)> = Vec::new();
        for pool in checked.pools.values().filter(|pool| pool.parent.is_none()) {
            for cidr in pool.cidrs() {
                let around = self.index.root_overlapping(tenant, &pool.space, cidr);
                let inside = self.index.roots_inside(tenant, &pool.space, cidr);
                let mut staying = around.into_iter().chain(inside).filter(|(_, id)| {
                    !checked.pools.contains_key(id) && !checked.redraft.gone.contains_key(id)
                });
                if let Some((other, id)) = staying.next() {
                    return Err(overlap(cidr, other, &self.pool_names(id).1, &pool.space));
                }
                drafted.push((&pool.space, cidr, &pool.spec.name));
            }
        }
        drafted.sort_unstable();
        let mut pairs = drafted.iter().zip(drafted.iter().skip(1));
        match pairs.find(|(one, next)| one.0 == next.0 && one.1.overlaps(next.1)) {
            Some((one, next)) => Err(overlap(next.1, one.1, one.2, one.0)),
            None => Ok(()),
        }
    }

    /// Checks that the claims can go on as they are: none becomes a gateway or an unusable address, and their new pools
    /// would accept their requests.
    fn holders_check(&self, checked: &Checked) -> Result<(), Rejection> {
        for (id, draft) in checked
            .redraft
            .pools
            .iter()
            .filter(|(_, it)| it.is_reshaped)
        {
            let special = special_addresses(self.pool_after(checked, *id));
            for source in &draft.sources {
                let before = special_addresses(self.tables.pool(*source));
                for (address, what) in special.iter().filter(|(it, _)| !before.contains_key(it)) {
                    let trie = self.pool_index(*source).trie(*address);
                    let held = trie.and_then(|trie| trie.covering(&self.index.nodes, *address));
                    let held = held.filter(|held| {
                        let allocation = self.tables.allocation(*held);
                        allocation.claim().is_some() && allocation.obeys_policy()
                    });
                    self.nobody_check(held.as_slice(), || {
                        let (address, pool) = (address.first(), &draft.spec.name);
                        format!("{address} would become the {what} of the pool {pool}.")
                    })?;
                }
            }
        }
        let is_refused = |(held, home): &&(AllocationId, PoolId)| {
            let allocation = self.tables.allocation(*held);
            !accepts(self.pool_after(checked, *home), allocation)
                && accepts(self.tables.pool(allocation.pool), allocation)
        };
        let refused = checked.claims.iter().filter(is_refused);
        let refused: Vec<AllocationId> =
            refused.map(|(held, _)| *held).take(HOLDERS_SHOWN).collect();
        self.nobody_check(&refused, || {
            String::from(
                "The pool would refuse the prefix length, lease or grace period that some of its claims request. Edit the pool that stays first.",
            )
        })
    }

    /// Checks that no claim comes to lie in what its pool reserves at the ends of a CIDR. It could not return there.
    fn ends_check(&self, checked: &Checked) -> Result<(), Rejection> {
        let mut ends = BTreeMap::new();
        for (id, pool) in &checked.pools {
            let reserved = end_exclusions(&pool.spec, &pool.blocks).into_iter();
            ends.extend(reserved.map(|end| ((*id, end.first), end.last)));
        }
        let is_covered = |(held, home): &&(AllocationId, PoolId)| {
            let allocation = self.tables.allocation(*held);
            let near = ends.range(..=(*home, allocation.block.last())).next_back();
            near.is_some_and(|((pool, _), last)| pool == home && *last >= allocation.block.first())
                && allocation.obeys_policy()
        };
        let covered = checked.claims.iter().filter(is_covered);
        let covered: Vec<AllocationId> =
            covered.map(|(held, _)| *held).take(HOLDERS_SHOWN).collect();
        self.nobody_check(&covered, || {
            String::from("Claims would lie in the reservations at the ends of a new CIDR. Edit the pool's reservations first.")
        })
    }

    /// Fails if any allocation is in the way.
    fn nobody_check(
        &self,
        holders: &[AllocationId],
        reason: impl FnOnce() -> String,
    ) -> Result<(), Rejection> {
        if holders.is_empty() {
            return Ok(());
        }
        Err(self.blocked_by(holders, reason()))
    }

    fn blocked_by(&self, holders: &[AllocationId], reason: String) -> Rejection {
        let holders = holders.iter().take(HOLDERS_SHOWN);
        Rejection::PlanBlocked(Box::new(Obstacle {
            reason,
            holders: holders.map(|id| self.allocation_view(*id)).collect(),
            alternatives: Vec::new(),
        }))
    }
}

/// Whether the pool would accept the request of a claim, and give it a block of the length that it has.
fn accepts(pool: &Pool, allocation: &Allocation) -> bool {
    let Some(claim) = allocation.claim().filter(|claim| !claim.asked.reservation) else {
        return true;
    };
    let length = allocation.block.length();
    let is_stated = claim.asked.cidr || claim.asked.prefix_length.is_some();
    (pool.min_prefix_length..=pool.max_prefix_length).contains(&length)
        && (is_stated || pool.default_prefix_length == Some(length))
        && claim_lifecycle_check(false, &claim.lifecycle_asked(), &pool.spec.lifecycle).is_ok()
}
