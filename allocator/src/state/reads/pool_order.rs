//! Orders pools by the names that they had at a listing's order revision, and allocations by the pools that they were
//! in then.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;
use core::ops::ControlFlow;

use crate::ordered_index::IndexKey;
use crate::record::{Allocation, AllocationId, Holder, Pool, PoolId, TenantId};
use crate::state::find::{pool_find, tenant_name};
use crate::state::past_claims::{ClaimRecord, claim_at};
use crate::state::past_pools::{
    PoolAt, blocks_around, former_pool_of_block, parent_at, pool_at, pool_named_at,
};
use crate::state::store::Store;
use crate::types::{Name, Prefix};

use super::candidates::pools_named;
use super::listing::ListStep;
use super::page::merge_sorted;

/// How many allocations of a former pool are collected at a time from the pools that have its addresses now.
const ALLOCATIONS_PER_ROUND: usize = 64;

/// The order of pools and allocations in one step of a listing.
pub(crate) struct PoolOrder<'s> {
    step: &'s ListStep<'s>,
    /// The order revision; `None` if the current pools give the same order.
    revision: Option<u64>,
    /// The tenant to whose pools the order revision is limited, if any.
    only: Option<TenantId>,
    /// The CIDRs of the pools that the plan has changed since the order revision.
    changed_cidrs: BTreeSet<(Prefix, PoolId)>,
    /// The blocks of those pools in their parents.
    changed_children: BTreeSet<(Prefix, AllocationId)>,
}

impl<'s> PoolOrder<'s> {
    /// The order in which a tenant's list continues after the key `after`.
    pub(crate) fn new<K>(step: &'s ListStep<'s>, tenant: TenantId, after: Option<&K>) -> Self {
        let changed = after.map(|_| changed_pools(step)).into_iter().flatten();
        let own = changed.filter(|(id, pool)| {
            pool.tenant == tenant || parent_tenants(step, *id).contains(&Some(tenant))
        });
        Self::with_changed(step, own.collect())
    }

    /// The order of a list that has each allocation under the tenant of its pool. `begun` is the tenant at the cursor.
    pub(crate) fn by_pool_tenant(step: &'s ListStep<'s>, begun: TenantId) -> Self {
        let has_changed_tenant = |(id, _): PoolAt<'_>| {
            let [then, now] = parent_tenants(step, id);
            then.zip(now).is_some_and(|(then, now)| then != now)
        };
        if changed_pools(step).any(has_changed_tenant) {
            return Self::with_changed(step, changed_pools(step).collect());
        }
        Self {
            only: Some(begun),
            ..Self::new(step, begun, Some(&()))
        }
    }

    /// The order of the current pools.
    pub(crate) fn current(step: &'s ListStep<'s>) -> Self {
        Self::with_changed(step, Vec::new())
    }

    fn with_changed(step: &'s ListStep<'s>, changed: Vec<PoolAt<'s>>) -> Self {
        if changed.is_empty() {
            step.use_current_order();
        }
        let mut order = Self {
            step,
            revision: (!changed.is_empty()).then(|| step.keep_order()),
            only: None,
            changed_cidrs: BTreeSet::new(),
            changed_children: BTreeSet::new(),
        };
        for (id, pool) in changed {
            let cidrs = pool.blocks.iter().map(|block| (block.cidr, id));
            order.changed_cidrs.extend(cidrs);
            order.changed_children.extend(pool.allocations_in_parent());
        }
        order
    }

    /// The order revision of a tenant's pools; `None` if they are in their current order.
    pub(crate) fn revision_for(&self, tenant: TenantId) -> Option<u64> {
        self.revision
            .filter(|_| self.only.is_none_or(|only| only == tenant))
    }

    /// The name that places a current pool in the list; `None` if the pool is newer than the order.
    pub(crate) fn name_of(&self, id: PoolId) -> Option<&'s Name> {
        let (store, pool) = (self.step.store, self.step.store.pool(id));
        match self.revision_for(pool.tenant) {
            None => Some(&pool.spec.name),
            Some(revision) if pool.created_revision > revision => None,
            Some(revision) => Some(&pool_at(store, id, revision)?.1.spec.name),
        }
    }

    /// The ID of a pool of the order, if the pool still exists and belongs to the listing.
    pub(crate) fn current_id(&self, pool: Option<PoolAt<'_>>) -> Option<PoolId> {
        let (id, then) = pool?;
        let now = self.step.store.tables().pools.get(id)?;
        (now.created_revision == then.created_revision && !self.step.skips_pool(now)).then_some(id)
    }

    /// The pool that has a name in this order.
    pub(crate) fn pool_named(&self, tenant: TenantId, name: &Name) -> Option<PoolAt<'s>> {
        let store = self.step.store;
        match self.revision_for(tenant) {
            None => pool_find(store, tenant, name).map(|id| (id, store.pool(id))),
            Some(revision) => pool_named_at(store, tenant_name(store, tenant), name, revision),
        }
    }

    /// The names after `after`, in order, each with the pool that has it in this order. With `named`, the result may be
    /// limited to the pools of that name or alias.
    pub(crate) fn pools_after(
        &'s self,
        tenant: TenantId,
        named: Option<&Name>,
        after: Option<&'s Name>,
    ) -> Box<dyn Iterator<Item = (&'s Name, Option<PoolAt<'s>>)> + 's> {
        let store = self.step.store;
        let name_of = move |id: PoolId| &store.pool(id).spec.name;
        let row = move |id| (name_of(id), Some((id, store.pool(id))));
        if self.revision_for(tenant).is_some() {
            let (edits, text) = (&store.index().edits, tenant_name(store, tenant));
            let former = iter::successors(edits.former_pool_name_after(text, after), move |name| {
                edits.former_pool_name_after(text, Some(name))
            });
            let all = merge_sorted(pools_after(store, tenant, after).map(name_of), former);
            return Box::new(all.map(move |name| {
                let pool = self.pool_named(tenant, name);
                self.step.skip_if(pool.is_none());
                (name, pool)
            }));
        }
        let Some(name) = named else {
            return Box::new(pools_after(store, tenant, after).map(row));
        };
        let mut pools = pools_named(store, tenant, name);
        pools.retain(|id| Some(name_of(*id)) > after);
        pools.sort_by_key(|id| name_of(*id));
        Box::new(pools.into_iter().map(row))
    }

    /// The pool that places an allocation in the list; `None` if the allocation is newer than the order.
    pub(crate) fn pool_of(&self, id: AllocationId) -> Option<PoolAt<'s>> {
        let (store, allocation) = (self.step.store, self.step.store.allocation(id));
        let pool = (allocation.pool, store.pool(allocation.pool));
        let Some(revision) = self.revision_for(pool.1.tenant) else {
            return Some(pool);
        };
        if let Holder::Child { pool: child } = allocation.holder
            && let Some(parent) = former_parent(store, child, allocation.block, revision)
        {
            return Some(parent);
        }
        let (now, block) = (store.meta().revision, block_at(store, allocation, revision));
        let former = former_pool_of_block(store, (pool, now), block, revision);
        // A claim that is older than the listing had a pool. The cluster may have forgotten a move between spaces.
        let is_old = allocation.generation <= self.step.listing().generation;
        (self.step).expire_if(former.is_none() && is_old && allocation.claim().is_some());
        former
    }

    /// Visits the blocks after `after` that may be a pool's allocations in this order, by address. `visit` gets the
    /// allocation's ID if it is one of them. With `overlapping`, visits only the blocks that overlap that block.
    pub(crate) fn visit_allocations(
        &self,
        pool: PoolAt<'_>,
        overlapping: Option<Prefix>,
        mut after: Option<Prefix>,
        visit: &mut dyn FnMut(Prefix, Option<AllocationId>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if self.revision_for(pool.1.tenant).is_none() {
            return self.visit_current(pool.0, overlapping, after, &mut |block, id| {
                visit(block, Some(id))
            });
        }
        let is_member = |id| self.pool_of(id).is_some_and(|(of, _)| of == pool.0);
        loop {
            let mut rows = self.collect_round(pool, overlapping, after);
            // Put the pool's allocation first among equal blocks, because a key cannot tell them apart.
            let rank = |id| (!is_member(id), self.step.rank_among_equal_keys(id));
            rows.sort_by(|a, b| (a.0.cmp(&b.0)).then_with(|| rank(a.1).cmp(&rank(b.1))));
            let is_last_round = rows.len() < ALLOCATIONS_PER_ROUND;
            for (block, id) in rows.into_iter().take(ALLOCATIONS_PER_ROUND) {
                visit(block, is_member(id).then_some(id))?;
                after = Some(block);
            }
            if is_last_round {
                return ControlFlow::Continue(());
            }
        }
    }

    /// Collects the next allocations in a former pool's CIDRs, from each pool that may have got its allocations.
    fn collect_round(
        &self,
        (id, pool): PoolAt<'_>,
        overlapping: Option<Prefix>,
        after: Option<Prefix>,
    ) -> Vec<(Prefix, AllocationId)> {
        let store = self.step.store;
        // A pool that already had these addresses in this space, and was no ancestor, cannot have got the allocations.
        let may_have_got = |(cidr, other): &(Prefix, PoolId)| {
            // A newer pool may have the ID of one that was deleted.
            let existed = |revision: &u64| store.pool(*other).created_revision <= *revision;
            let then = (self.revision.filter(existed)).and_then(|it| pool_at(store, *other, it));
            then.is_none_or(|(_, it)| {
                it.depth < pool.depth
                    || it.space != pool.space
                    || it.block_containing(*cidr).is_none()
            })
        };
        let mut rows = BTreeSet::new();
        for cidr in pool.blocks.iter().map(|block| block.cidr) {
            let Some(cidr) = intersection(cidr, overlapping.unwrap_or(cidr)) else {
                continue;
            };
            let others = entries_overlapping(&self.changed_cidrs, cidr).filter(may_have_got);
            for (part, source) in others.chain([(cidr, id)]) {
                let mut left = 0..ALLOCATIONS_PER_ROUND;
                let mut add = |block, id| {
                    rows.insert((block, id));
                    left.next()
                        .map_or(ControlFlow::Break(()), |_| ControlFlow::Continue(()))
                };
                let _end = self.visit_current(source, intersection(part, cidr), after, &mut add);
            }
            let children = entries_overlapping(&self.changed_children, cidr);
            rows.extend(children.filter(|(block, _)| Some(*block) > after));
        }
        rows.into_iter().collect()
    }

    fn visit_current(
        &self,
        pool: PoolId,
        overlapping: Option<Prefix>,
        after: Option<Prefix>,
        visit: &mut dyn FnMut(Prefix, AllocationId) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let store = self.step.store;
        let Some(index) = store.index().pool(pool) else {
            return ControlFlow::Continue(());
        };
        let (nodes, first) = (&store.index().nodes, after.map(Prefix::first));
        index.visit_allocations(nodes, overlapping, first, &mut |id| {
            let block = store.allocation(id).block;
            if Some(block) <= after {
                return ControlFlow::Continue(());
            }
            visit(block, id)
        })
    }

    /// The allocations after `after` that a tenant has in other tenants' pools in this order, by address.
    pub(crate) fn cross_tenant_after(
        &'s self,
        tenant: TenantId,
        after: Option<(Prefix, AllocationId)>,
    ) -> impl Iterator<Item = (Prefix, AllocationId)> + 's {
        let store = self.step.store;
        let moved = self.changed_children.iter().copied().filter(move |row| {
            let holder = &store.allocation(row.1).holder;
            Some(*row) > after
                && matches!(holder, Holder::Child { pool } if store.pool(*pool).tenant == tenant)
        });
        let current = store.index().cross_tenant.allocations_after(tenant, after);
        merge_sorted(current, moved).filter(move |(_, id)| {
            let is_child = matches!(store.allocation(*id).holder, Holder::Child { .. });
            !is_child || (self.pool_of(*id)).is_some_and(|(_, pool)| pool.tenant != tenant)
        })
    }
}

/// A tenant's pools after a name, in the order of their current names.
pub(crate) fn pools_after(
    store: &Store,
    tenant: TenantId,
    after: Option<&Name>,
) -> impl Iterator<Item = PoolId> {
    let key = IndexKey::from_text(u64::from(tenant), after.map_or("", Name::as_str));
    let ids = store
        .index()
        .pool_names
        .iter_after(key, store.tables().pool_keys());
    ids.take_while(move |id| store.pool(*id).tenant == tenant)
}

/// The pools of all tenants that the plan has changed since the order revision.
pub(crate) fn changed_pools<'s>(step: &ListStep<'s>) -> impl Iterator<Item = PoolAt<'s>> + use<'s> {
    let (store, first) = (step.store, step.listing().order_revision.saturating_add(1));
    let changed = store.index().replanned_pools.range((first, 0)..);
    changed.map(move |(_, id)| (*id, store.pool(*id)))
}

/// The part of an allocation's block that its holder had at `revision`. A claim may since have grown beyond its pool of
/// that time.
fn block_at(store: &Store, allocation: &Allocation, revision: u64) -> Prefix {
    let grown = (allocation.length_before_growth()).and_then(|_| ClaimRecord::live(allocation));
    let then = grown.and_then(|record| claim_at(store, record, revision));
    let part = then.filter(|it| allocation.block.contains(it.block));
    part.map_or(allocation.block, |it| it.block)
}

/// The parent in which the addresses of a child pool's `block` were at `revision`, also if a split or merge has passed
/// them to the pool `id` since. Of several parents, returns the one that a listing reaches last.
fn former_parent(store: &Store, id: PoolId, block: Prefix, revision: u64) -> Option<PoolAt<'_>> {
    let pool = store.pool(id);
    let own = pool_at(store, id, revision).filter(|_| pool.created_revision <= revision);
    if own.is_some_and(|(_, then)| then.has_cidr(block)) {
        return parent_at(store, id, revision);
    }
    let aliases = pool.spec.aliases.iter();
    let replaced = aliases
        .take_while(|_| pool.replanned_revision > revision)
        .filter_map(|alias| pool_named_at(store, &pool.spec.tenant, &alias.name, revision));
    let holders = (own.into_iter().chain(replaced))
        .filter(|(_, then)| then.blocks.iter().any(|it| it.cidr.overlaps(block)));
    holders
        .filter_map(|(holder, _)| parent_at(store, holder, revision))
        .max_by_key(|(_, parent)| &parent.spec.name)
}

/// The tenant of a pool's parent at the order revision, and now.
fn parent_tenants(step: &ListStep<'_>, id: PoolId) -> [Option<TenantId>; 2] {
    let listing = step.listing();
    let tenant_of = |(_, parent): (PoolId, &Pool)| parent.tenant;
    [listing.order_revision, listing.latest_revision]
        .map(|revision| parent_at(step.store, id, revision).map(tenant_of))
}

fn intersection(one: Prefix, other: Prefix) -> Option<Prefix> {
    let narrower = if one.contains(other) { other } else { one };
    one.overlaps(other).then_some(narrower)
}

/// The entries whose block contains `block` or lies inside it.
fn entries_overlapping(
    set: &BTreeSet<(Prefix, u32)>,
    block: Prefix,
) -> impl Iterator<Item = (Prefix, u32)> {
    let wider = blocks_around(block).filter(move |wider| *wider != block);
    let inside = (block, Prefix::single(block.last()));
    (wider.map(|wider| (wider, wider)).chain([inside]))
        .flat_map(move |(first, last)| set.range((first, 0)..=(last, u32::MAX)).copied())
}
