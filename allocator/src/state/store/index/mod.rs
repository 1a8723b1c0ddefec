//! In-memory data derived from the records, so that commands need no scans: free-space tries, counters and indexes.
//!
//! None of it is persisted, hashed or replicated. It changes only together with a record, through the methods in this
//! module.

pub(crate) mod aliases;
pub(crate) mod classes;
pub(crate) mod credentials;
pub(crate) mod cross_tenant;
pub(crate) mod ended;
pub(crate) mod lifecycle;
pub(crate) mod owners;
pub(crate) mod policy;
pub(crate) mod pool;
pub(crate) mod selectors;
pub(crate) mod suspects;
mod swap;
pub(crate) mod usage;
pub(crate) mod utilization;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::free::FreeNodes;
use crate::ordered_index::OrderedIndex;
use crate::record::{
    Allocation, AllocationId, Claim, Holder, Pool, PoolBlock, PoolId, Tenant, TenantId,
};
use crate::state::layout;
use crate::types::{Count, Name, Phase, Prefix, Usage, usage_of};

use super::keys::{claim_key, pool_key, tenant_key};
use super::tables::{Contradiction, Tables};
use aliases::AliasIndex;
use classes::ClassIndex;
use credentials::CredentialIndex;
use cross_tenant::CrossTenantIndex;
use ended::EndedIndex;
use lifecycle::LifecycleIndex;
use owners::OwnerIndex;
use pool::PoolIndex;
use selectors::SelectorIndex;
use suspects::SuspectIndex;
use usage::Step;

/// All data that is derived from the records.
#[derive(Debug, Default)]
pub(crate) struct Index {
    pub(crate) nodes: FreeNodes,
    /// By id.
    pools: Vec<Option<Box<PoolIndex>>>,
    /// By id.
    usages: Vec<Option<Usage>>,
    /// Tenants by name.
    pub(crate) tenant_names: OrderedIndex,
    /// Pools by tenant and name.
    pub(crate) pool_names: OrderedIndex,
    /// Pools by tenant and alias.
    pub(crate) aliases: AliasIndex,
    /// Active claims by tenant and name. Those in a grace period are in `lifecycle`.
    pub(crate) claim_names: OrderedIndex,
    pub(crate) ended: EndedIndex,
    pub(crate) lifecycle: LifecycleIndex,
    pub(crate) owners: OwnerIndex,
    pub(crate) suspects: SuspectIndex,
    pub(crate) credentials: CredentialIndex,
    pub(crate) classes: ClassIndex,
    /// Blocks of root pools.
    pub(crate) roots: BTreeMap<(TenantId, Name, Prefix), PoolId>,
    /// Claims of all tenants.
    pub(crate) claims: u64,
    /// Allocations in other tenants' pools.
    pub(crate) foreign: CrossTenantIndex,
    /// Pools by the attributes that selectors match.
    pub(crate) selectors: SelectorIndex,
    /// Empty child pools by the time of their automatic deletion.
    pub(crate) empty: BTreeSet<(u64, PoolId)>,
}

impl Index {
    pub(crate) fn pool(&self, id: PoolId) -> Option<&PoolIndex> {
        self.pools.get(place(id))?.as_deref()
    }

    fn pool_mut(&mut self, id: PoolId) -> Option<&mut PoolIndex> {
        self.pools.get_mut(place(id))?.as_deref_mut()
    }

    pub(crate) fn usage(&self, id: TenantId) -> Option<&Usage> {
        self.usages.get(place(id))?.as_ref()
    }

    fn usage_mut(&mut self, id: TenantId) -> Option<&mut Usage> {
        self.usages.get_mut(place(id))?.as_mut()
    }

    pub(crate) fn tenant_add(
        &mut self,
        tables: &Tables,
        id: TenantId,
        tenant: &Tenant,
    ) -> Result<(), Contradiction> {
        if !self
            .tenant_names
            .insert(tenant_key(tenant), id, tables.tenant_keys())
        {
            return Err("two tenants have one name");
        }
        put(&mut self.usages, id, Usage::default());
        Ok(())
    }

    pub(crate) fn tenant_remove(&mut self, id: TenantId, tenant: &Tenant) {
        let removed = self.tenant_names.remove(tenant_key(tenant), id);
        assert!(removed, "a tenant is indexed by its name");
        let usage = self.usages.get_mut(place(id)).and_then(Option::take);
        assert!(
            usage == Some(Usage::default()),
            "only a tenant that has nothing is removed"
        );
    }

    pub(crate) fn pool_add(
        &mut self,
        tables: &Tables,
        id: PoolId,
        pool: &Pool,
    ) -> Result<(), Contradiction> {
        put(&mut self.pools, id, Box::new(PoolIndex::new(pool)));
        self.pool_link(tables, id, pool)
    }

    /// Adds a pool to the indexes that lead to it.
    fn pool_link(&mut self, tables: &Tables, id: PoolId, pool: &Pool) -> Result<(), Contradiction> {
        if !self
            .pool_names
            .insert(pool_key(pool), id, tables.pool_keys())
        {
            return Err("two pools of a tenant have one name");
        }
        self.owners.pool_add(tables, id, pool)?;
        let usage = self.usage_mut(pool.tenant).ok_or("a pool has no tenant")?;
        usage.pools = usage.pools.saturating_add(1);
        self.aliases.change(id, pool, Step::Comes);
        self.foreign.child_change(tables, pool, Step::Comes);
        self.selectors.add(id, pool);
        self.classes.pool_add(id, pool)?;
        if pool.parent.is_none() {
            for block in &pool.blocks {
                if self
                    .root_overlapping(pool.tenant, &pool.space, block.cidr)
                    .is_some()
                {
                    return Err("two root pools overlap");
                }
                self.roots
                    .insert((pool.tenant, pool.space.clone(), block.cidr), id);
            }
        }
        Ok(())
    }

    pub(crate) fn pool_remove(&mut self, tables: &Tables, id: PoolId, pool: &Pool) {
        self.pool_index_drop(id);
        self.pool_unlink(tables, id, pool);
    }

    fn pool_index_drop(&mut self, id: PoolId) {
        let index = self.pools.get_mut(place(id)).and_then(Option::take);
        let available = index.map(|index| (index.available(), index.total));
        assert!(
            available.is_some_and(|(available, total)| available == total),
            "only a pool that holds nothing is removed"
        );
    }

    /// Removes a pool from the indexes that lead to it.
    fn pool_unlink(&mut self, tables: &Tables, id: PoolId, pool: &Pool) {
        let removed = self.pool_names.remove(pool_key(pool), id);
        assert!(removed, "a pool is indexed by its name");
        self.owners.pool_remove(id, pool);
        self.aliases.change(id, pool, Step::Goes);
        let usage = self.usage_mut(pool.tenant).expect("a pool has a tenant");
        usage.pools = usage.pools.saturating_sub(1);
        self.foreign.child_change(tables, pool, Step::Goes);
        self.selectors.remove(id, pool);
        self.classes.pool_remove(pool);
        if pool.parent.is_none() {
            for block in &pool.blocks {
                self.roots
                    .remove(&(pool.tenant, pool.space.clone(), block.cidr));
            }
        }
    }

    /// Updates the time of a pool's automatic deletion.
    pub(crate) fn empty_change(&mut self, id: PoolId, (before, after): (Option<u64>, Option<u64>)) {
        if let Some(due_ms) = before {
            self.empty.remove(&(due_ms, id));
        }
        if let Some(due_ms) = after {
            self.empty.insert((due_ms, id));
        }
    }

    /// Updates a pool's derived data after an edit.
    pub(crate) fn pool_change(&mut self, tables: &Tables, id: PoolId, before: &Pool, after: &Pool) {
        let key = |block: &PoolBlock| (after.tenant, after.space.clone(), block.cidr);
        if after.parent.is_none() {
            for block in &before.blocks {
                self.roots.remove(&key(block));
            }
            for block in &after.blocks {
                self.roots.insert(key(block), id);
            }
        }
        if (before.spec.priority, &before.spec.labels) != (after.spec.priority, &after.spec.labels)
        {
            self.selectors.remove(id, before);
            self.selectors.add(id, after);
        }
        self.classes.pool_remove(before);
        self.classes
            .pool_add(id, after)
            .expect("a plan only makes what contradicts nothing");
        self.aliases.change(id, before, Step::Goes);
        self.aliases.change(id, after, Step::Comes);
        self.pool_reshape(tables, id, after);
    }

    /// Updates a pool's tries and policy. The CIDRs that it lost hold nothing.
    fn pool_reshape(&mut self, tables: &Tables, id: PoolId, after: &Pool) {
        let withheld = layout::withheld_of(after);
        let Some(index) = self.pools.get_mut(place(id)).and_then(Option::as_deref_mut) else {
            return;
        };
        index.blocks_change(after);
        let holders = index.holders_in(
            &self.nodes,
            tables,
            withheld.keys(),
            usize::MAX,
            Allocation::obeys_policy,
        );
        index.policy.withhold(withheld, holders.into_iter());
    }

    /// The root CIDR of a (tenant, space) that overlaps a block. Root CIDRs are disjoint, so only the neighbours need
    /// checking.
    pub(crate) fn root_overlapping(
        &self,
        tenant: TenantId,
        space: &Name,
        block: Prefix,
    ) -> Option<(Prefix, PoolId)> {
        let key = (tenant, space.clone(), block);
        let before = self.roots.range(..&key).next_back();
        let after = self.roots.range(&key..).next();
        [before, after]
            .into_iter()
            .flatten()
            .find_map(|((owner, domain, there), pool)| {
                (*owner == tenant && domain == space && there.overlaps(block))
                    .then_some((*there, *pool))
            })
    }

    /// The root blocks of a space that lie in a block, by address.
    pub(crate) fn roots_inside(
        &self,
        tenant: TenantId,
        space: &Name,
        block: Prefix,
    ) -> impl Iterator<Item = (Prefix, PoolId)> {
        let roots = self.roots.range((tenant, space.clone(), block)..);
        roots
            .take_while(move |((owner, domain, there), _)| {
                *owner == tenant && domain == space && block.contains(*there)
            })
            .map(|((_, _, there), pool)| (*there, *pool))
    }

    pub(crate) fn allocation_add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), Contradiction> {
        self.space_change(tables, id, allocation, Step::Comes)?;
        self.claim_add(tables, id, allocation)
    }

    /// Adds an allocation to the free-space trie and the counters, or removes it.
    fn space_change(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
        step: Step,
    ) -> Result<(), Contradiction> {
        if allocation.is_range() {
            return Ok(());
        }
        let index = self.pools.get_mut(place(allocation.pool));
        let index = index.and_then(Option::as_deref_mut);
        let index = index.ok_or("a hold has no pool")?;
        let trie = index.trie_mut(allocation.block);
        let trie = trie.ok_or("a hold lies outside of its pool")?;
        let done = match step {
            Step::Comes => trie.take(&mut self.nodes, allocation.block, id).is_ok(),
            Step::Goes => trie.give(&mut self.nodes, allocation.block) == Some(id),
        };
        if !done {
            return Err("two holds overlap");
        }
        index.share_change(allocation.block, step);
        index.held.change(allocation, step);
        if allocation.obeys_policy() {
            index.policy.change(allocation.block, step);
        }
        match &allocation.holder {
            Holder::Claim(claim) => {
                let key = (claim.tenant, allocation.block, id);
                self.foreign.change(tables, allocation.pool, key, step);
                let usage = self.usage_mut(claim.tenant);
                usage_change(
                    usage.ok_or("a claim has no tenant")?,
                    allocation.block,
                    step,
                );
                let size = allocation.block.size();
                self.held_below_change(tables, Some(allocation.pool), size, step);
            }
            Holder::Child { .. } => {}
            Holder::Reservation { .. } => {
                match step {
                    Step::Comes => index.withheld.insert(allocation.block, id),
                    Step::Goes => index.withheld.remove(&allocation.block),
                };
            }
        }
        Ok(())
    }

    pub(crate) fn allocation_remove(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) {
        if let Some(claim) = allocation.claim() {
            self.lifecycle_remove(id, allocation, claim);
        }
        self.space_change(tables, id, allocation, Step::Goes)
            .expect("a hold stands in the trie of its pool");
    }

    /// Removes an allocation from the lifecycle indexes before it changes. Its block, pool and tenant must not change.
    pub(crate) fn allocation_change_begin(&mut self, id: AllocationId, allocation: &Allocation) {
        let claim = allocation.claim().expect("only a claim's hold has a life");
        self.lifecycle_remove(id, allocation, claim);
        if let Some(index) = self.pool_mut(allocation.pool) {
            index.held.change(allocation, Step::Goes);
        }
    }

    /// Adds an allocation to the lifecycle indexes after it has changed.
    pub(crate) fn allocation_change_end(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) {
        self.claim_add(tables, id, allocation)
            .expect("a plan only makes what contradicts nothing");
        if let Some(index) = self.pool_mut(allocation.pool) {
            index.held.change(allocation, Step::Comes);
        }
    }

    /// Indexes a claim by name, owner and lifecycle. No other index is read or changed.
    fn claim_add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), Contradiction> {
        let Some(claim) = allocation.claim() else {
            return Ok(());
        };
        if (allocation.phase == Phase::Released) != allocation.kept().is_some() {
            return Err("what is released is not what is kept");
        }
        if allocation.phase != Phase::Released {
            if !self
                .claim_names
                .insert(claim_key(claim), id, tables.claim_keys())
            {
                return Err("two claims of a tenant have one name");
            }
            self.claims = self.claims.saturating_add(1);
        }
        self.classes.claim_change(id, allocation, Step::Comes);
        self.owners.allocation_add(tables, id, allocation)?;
        self.lifecycle.add(tables, id, allocation)
    }

    fn lifecycle_remove(&mut self, id: AllocationId, allocation: &Allocation, claim: &Claim) {
        if allocation.phase != Phase::Released {
            let removed = self.claim_names.remove(claim_key(claim), id);
            assert!(removed, "a claim is indexed by its name");
            self.claims = self.claims.saturating_sub(1);
        }
        self.classes.claim_change(id, allocation, Step::Goes);
        self.owners.allocation_remove(id, allocation);
        self.lifecycle.remove(id, allocation);
    }

    /// Updates the subtree usage of a pool and its ancestors, of which there are at most 16.
    fn held_below_change(
        &mut self,
        tables: &Tables,
        mut next: Option<PoolId>,
        size: Count,
        step: Step,
    ) {
        while let Some(id) = next {
            if let Some(index) = self.pool_mut(id) {
                step.addresses(&mut index.held_below, size);
            }
            next = tables
                .pools
                .get(id)
                .and_then(|pool| pool.parent)
                .map(|(parent, _)| parent);
        }
    }
}

/// Adds a claim's block to its tenant's usage, or subtracts it.
pub(crate) fn usage_change(usage: &mut Usage, block: Prefix, step: Step) {
    let part = usage_of(block);
    step.number(&mut usage.claims, part.claims);
    step.number(&mut usage.ipv4_addresses, part.ipv4_addresses);
    let (there, part) = (usage.ipv6_prefixes_64, part.ipv6_prefixes_64);
    usage.ipv6_prefixes_64 = match step {
        Step::Comes => there.saturating_add(part),
        Step::Goes => there.saturating_sub(part),
    };
}

fn place(id: u32) -> usize {
    usize::try_from(id).unwrap_or(usize::MAX)
}

fn put<T>(places: &mut Vec<Option<T>>, id: u32, value: T) {
    let place = place(id);
    while places.len() <= place {
        places.push(None);
    }
    if let Some(slot) = places.get_mut(place) {
        *slot = Some(value);
    }
}
