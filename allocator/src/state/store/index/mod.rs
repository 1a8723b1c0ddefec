//! In-memory data derived from the records, so that commands need no scans: free-space tries, counters and indexes.
//!
//! None of it is persisted, hashed or replicated. It changes only together with a record, through the methods of
//! [`StateIndexes`].

pub(crate) mod aliases;
mod allocations;
pub(crate) mod children;
pub(crate) mod classes;
pub(crate) mod credentials;
pub(crate) mod cross_tenant;
pub(crate) mod edits;
pub(crate) mod ended;
pub(crate) mod gateways;
pub(crate) mod lifecycle;
pub(crate) mod owners;
pub(crate) mod policy;
pub(crate) mod pool;
pub(crate) mod selectors;
pub(crate) mod suspects;
mod swap;
pub(crate) mod usage;
pub(crate) mod utilization;
pub(crate) mod vlans;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::iter;
use core::ops::Bound;

use crate::free::TrieNodeStore;
use crate::ordered_index::OrderedIndex;
use crate::record::{Pool, PoolBlock, PoolId, Tenant, TenantId};
use crate::state::layout;
use crate::types::{Name, Prefix, Usage, block_quota_usage};

use super::keys::{pool_key, tenant_key};
use super::tables::{InconsistencyReason, Tables};
use aliases::AliasIndex;
use children::ChildBlockIndex;
use classes::ClassIndex;
use credentials::CredentialIndex;
use cross_tenant::CrossTenantIndex;
use ended::EndedAllocationIndex;
use gateways::{GatewayIndex, root_pool_tenant};
use lifecycle::LifecycleIndex;
use owners::OwnerIndex;
use pool::PoolIndex;
use selectors::SelectorIndex;
use suspects::SuspectIndex;
use usage::AddOrRemove;

/// All data that is derived from the records.
#[derive(Debug, Default)]
pub(crate) struct StateIndexes {
    pub(crate) nodes: TrieNodeStore,
    /// The derived data of each pool, indexed by pool id.
    pools: Vec<Option<Box<PoolIndex>>>,
    /// The quota usage of each tenant, indexed by tenant id.
    usages: Vec<Option<Usage>>,
    /// Tenants by name.
    pub(crate) tenant_names: OrderedIndex,
    /// Pools by tenant and name.
    pub(crate) pool_names: OrderedIndex,
    /// Pools by tenant and alias.
    pub(crate) aliases: AliasIndex,
    /// Active claims by tenant and name. Released claims in a grace period are in `lifecycle` instead.
    pub(crate) claim_names: OrderedIndex,
    pub(crate) ended: EndedAllocationIndex,
    pub(crate) edits: edits::EditIndex,
    pub(crate) lifecycle: LifecycleIndex,
    pub(crate) owners: OwnerIndex,
    pub(crate) suspects: SuspectIndex,
    pub(crate) credentials: CredentialIndex,
    pub(crate) classes: ClassIndex,
    pub(crate) child_blocks: ChildBlockIndex,
    pub(crate) gateways: GatewayIndex,
    pub(crate) vlans: vlans::VlanIndex,
    /// Maps each CIDR of a root pool, with its tenant and space, to that pool.
    pub(crate) roots: BTreeMap<(TenantId, Name, Prefix), PoolId>,
    /// The number of active claims in all tenants.
    pub(crate) claims: u64,
    /// Allocations in other tenants' pools.
    pub(crate) cross_tenant: CrossTenantIndex,
    /// Pools by the attributes that selectors match.
    pub(crate) selectors: SelectorIndex,
    /// The pools that a change of the plan has affected, by the revision of the last such change.
    pub(crate) replanned_pools: BTreeSet<(u64, PoolId)>,
    /// Empty child pools by the time of their automatic deletion.
    pub(crate) empty_pools: BTreeSet<(u64, PoolId)>,
    /// Pools by the time at which their next former DHCP range is freed.
    pub(crate) dhcp_deadlines: BTreeSet<(u64, PoolId)>,
}

impl StateIndexes {
    pub(crate) fn pool(&self, id: PoolId) -> Option<&PoolIndex> {
        self.pools.get(id_to_index(id))?.as_deref()
    }

    fn pool_mut(&mut self, id: PoolId) -> Option<&mut PoolIndex> {
        self.pools.get_mut(id_to_index(id))?.as_deref_mut()
    }

    pub(crate) fn tenant_usage(&self, id: TenantId) -> Option<&Usage> {
        self.usages.get(id_to_index(id))?.as_ref()
    }

    fn tenant_usage_mut(&mut self, id: TenantId) -> Option<&mut Usage> {
        self.usages.get_mut(id_to_index(id))?.as_mut()
    }

    pub(crate) fn tenant_add(
        &mut self,
        tables: &Tables,
        id: TenantId,
        tenant: &Tenant,
    ) -> Result<(), InconsistencyReason> {
        if !self
            .tenant_names
            .insert(tenant_key(tenant), id, tables.tenant_keys())
        {
            return Err("two tenants have one name");
        }
        grow_and_set_slot(&mut self.usages, id, Usage::default());
        Ok(())
    }

    pub(crate) fn tenant_remove(&mut self, id: TenantId, tenant: &Tenant) {
        let removed = self.tenant_names.remove(tenant_key(tenant), id);
        assert!(removed, "a tenant is indexed by its name");
        let usage = self.usages.get_mut(id_to_index(id)).and_then(Option::take);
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
    ) -> Result<(), InconsistencyReason> {
        grow_and_set_slot(&mut self.pools, id, Box::new(PoolIndex::new(pool)));
        self.add_pool_to_lookups(tables, id, pool)
    }

    /// Adds a pool to the lookup indexes.
    fn add_pool_to_lookups(
        &mut self,
        tables: &Tables,
        id: PoolId,
        pool: &Pool,
    ) -> Result<(), InconsistencyReason> {
        if !self
            .pool_names
            .insert(pool_key(pool), id, tables.pool_keys())
        {
            return Err("two pools of a tenant have one name");
        }
        self.owners.pool_add(tables, id, pool)?;
        if pool.replanned_revision > 0 {
            self.replanned_pools.insert((pool.replanned_revision, id));
        }
        let usage = self
            .tenant_usage_mut(pool.tenant)
            .ok_or("a pool has no tenant")?;
        usage.pools = usage.pools.saturating_add(1);
        self.aliases.add_or_remove_pool(id, pool, AddOrRemove::Add);
        self.cross_tenant
            .add_or_remove_child_pool(tables, pool, AddOrRemove::Add);
        self.add_or_remove_gateways(tables, id, pool, AddOrRemove::Add);
        self.selectors.add(id, pool);
        self.vlans.add_pool(tables, id, pool);
        self.child_blocks.add_or_remove_pool(pool, AddOrRemove::Add);
        self.add_or_remove_dhcp_deadline(id, pool, AddOrRemove::Add);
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
        self.remove_pool_from_lookups(tables, id, pool);
        self.pool_index_drop(id);
    }

    fn add_or_remove_gateways(
        &mut self,
        tables: &Tables,
        id: PoolId,
        pool: &Pool,
        step: AddOrRemove,
    ) {
        let index = self.pool_mut(id).expect("each pool is indexed");
        if matches!(step, AddOrRemove::Add) {
            index.root_tenant = root_pool_tenant(tables, pool);
        }
        let root = index.root_tenant;
        self.gateways
            .add_or_remove_pool(tables, (id, pool), root, step);
    }

    fn add_or_remove_dhcp_deadline(&mut self, id: PoolId, pool: &Pool, step: AddOrRemove) {
        if let Some(due_ms) = pool.next_reclaim_ms() {
            match step {
                AddOrRemove::Add => self.dhcp_deadlines.insert((due_ms, id)),
                AddOrRemove::Remove => self.dhcp_deadlines.remove(&(due_ms, id)),
            };
        }
    }

    fn pool_index_drop(&mut self, id: PoolId) {
        let index = self.pools.get_mut(id_to_index(id)).and_then(Option::take);
        let available = index.map(|index| (index.available_address_count(), index.total));
        assert!(
            available.is_some_and(|(available, total)| available == total),
            "only a pool that holds nothing is removed"
        );
    }

    /// Removes a pool from the lookup indexes.
    fn remove_pool_from_lookups(&mut self, tables: &Tables, id: PoolId, pool: &Pool) {
        let removed = self.pool_names.remove(pool_key(pool), id);
        assert!(removed, "a pool is indexed by its name");
        self.owners.pool_remove(id, pool);
        self.replanned_pools.remove(&(pool.replanned_revision, id));
        self.aliases
            .add_or_remove_pool(id, pool, AddOrRemove::Remove);
        let usage = self
            .tenant_usage_mut(pool.tenant)
            .expect("a pool has a tenant");
        usage.pools = usage.pools.saturating_sub(1);
        self.cross_tenant
            .add_or_remove_child_pool(tables, pool, AddOrRemove::Remove);
        self.add_or_remove_gateways(tables, id, pool, AddOrRemove::Remove);
        self.selectors.remove(id, pool);
        self.vlans.remove_pool(id, pool);
        self.child_blocks
            .add_or_remove_pool(pool, AddOrRemove::Remove);
        self.add_or_remove_dhcp_deadline(id, pool, AddOrRemove::Remove);
        self.classes.pool_remove(pool);
        if pool.parent.is_none() {
            for block in &pool.blocks {
                self.roots
                    .remove(&(pool.tenant, pool.space.clone(), block.cidr));
            }
        }
    }

    /// Updates the time of a pool's automatic deletion.
    pub(crate) fn update_empty_pool_deadline(
        &mut self,
        id: PoolId,
        (before, after): (Option<u64>, Option<u64>),
    ) {
        if let Some(due_ms) = before {
            self.empty_pools.remove(&(due_ms, id));
        }
        if let Some(due_ms) = after {
            self.empty_pools.insert((due_ms, id));
        }
    }

    /// Updates a pool's derived data after an edit.
    pub(crate) fn reindex_edited_pool(
        &mut self,
        tables: &Tables,
        id: PoolId,
        before: &Pool,
        after: &Pool,
    ) {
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
        let former_domain = self.vlans.domain_of(id).cloned();
        self.vlans.remove_pool(id, before);
        self.vlans.add_pool(tables, id, after);
        if self.vlans.domain_of(id) != former_domain.as_ref() {
            self.reindex_descendant_vlans(tables, id);
        }
        self.classes.pool_remove(before);
        self.classes
            .pool_add(id, after)
            .expect("the change was validated");
        self.aliases
            .add_or_remove_pool(id, before, AddOrRemove::Remove);
        self.aliases.add_or_remove_pool(id, after, AddOrRemove::Add);
        self.child_blocks
            .add_or_remove_pool(before, AddOrRemove::Remove);
        self.child_blocks
            .add_or_remove_pool(after, AddOrRemove::Add);
        self.add_or_remove_dhcp_deadline(id, before, AddOrRemove::Remove);
        self.add_or_remove_dhcp_deadline(id, after, AddOrRemove::Add);
        let (old, new) = (&before.spec, &after.spec);
        if (
            &before.blocks,
            before.defaults_to_single_address(),
            &old.exclude,
            &old.shared_with,
            &old.network_config.routes,
            &before.next_hops,
        ) != (
            &after.blocks,
            after.defaults_to_single_address(),
            &new.exclude,
            &new.shared_with,
            &new.network_config.routes,
            &after.next_hops,
        ) {
            let root = self.pool(id).expect("each pool is indexed").root_tenant;
            self.gateways
                .replace_pool(tables, id, (before, after), root);
        }
        self.update_pool_tries_and_policy(tables, id, after);
    }

    /// Moves the descendants that inherit a pool's VLAN domain to the domain under which the pool is indexed.
    fn reindex_descendant_vlans(&mut self, tables: &Tables, id: PoolId) {
        let mut moved = Vec::from([id]);
        while let Some(parent) = moved.pop() {
            let index = self
                .pools
                .get(id_to_index(parent))
                .and_then(Option::as_deref);
            let children = index
                .iter()
                .flat_map(|index| index.usage.child_pools.keys().copied());
            moved.extend(children.filter(|child| self.vlans.follow_parent(tables, parent, *child)));
        }
    }

    /// Updates a pool's free-space tries and its index of policy violations after an edit. Any CIDR that the edit
    /// removed must have no allocations.
    fn update_pool_tries_and_policy(&mut self, tables: &Tables, id: PoolId, after: &Pool) {
        let new = policy::PolicyViolationIndex::new(layout::pool_reserved_blocks(after));
        let Some(index) = self
            .pools
            .get_mut(id_to_index(id))
            .and_then(Option::as_deref_mut)
        else {
            return;
        };
        index.update_cidrs_and_strategy(after);
        let holders = index.allocated_blocks_overlapping(
            &self.nodes,
            tables,
            new.blocks().keys(),
            usize::MAX,
            |it| it.is_ordinary_holder() && new.excludes(it.block, it.marks().placement),
        );
        index.policy.set_excluded(new, holders.into_iter());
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

    /// The spaces in which a tenant has root pools, by name. Costs one lookup per space.
    pub(crate) fn root_spaces(&self, tenant: TenantId) -> impl Iterator<Item = &Name> {
        // Start at the name "0". No valid name sorts before it.
        let lowest = Name::new("0").expect("a digit is a name");
        let first = Bound::Included((tenant, lowest, Prefix::FIRST));
        let space_from = move |start| {
            let ((owner, space, _), _) = self.roots.range((start, Bound::Unbounded)).next()?;
            (*owner == tenant).then_some(space)
        };
        iter::successors(space_from(first), move |space| {
            space_from(Bound::Excluded((tenant, (*space).clone(), Prefix::LAST)))
        })
    }

    /// The CIDRs of root pools in a tenant's space that lie inside `block`, each with its pool, in address order.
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
}

/// Adds a claim's block to its tenant's usage, or subtracts it.
pub(crate) fn update_tenant_usage(usage: &mut Usage, block: Prefix, step: AddOrRemove) {
    let part = block_quota_usage(block);
    step.apply_to_counter(&mut usage.claims, part.claims);
    step.apply_to_counter(&mut usage.ipv4_addresses, part.ipv4_addresses);
    let (there, part) = (usage.ipv6_prefixes_64, part.ipv6_prefixes_64);
    usage.ipv6_prefixes_64 = match step {
        AddOrRemove::Add => there.saturating_add(part),
        AddOrRemove::Remove => there.saturating_sub(part),
    };
}

fn id_to_index(id: u32) -> usize {
    usize::try_from(id).unwrap_or(usize::MAX)
}

fn grow_and_set_slot<T>(slots: &mut Vec<Option<T>>, id: u32, value: T) {
    let index = id_to_index(id);
    while slots.len() <= index {
        slots.push(None);
    }
    if let Some(slot) = slots.get_mut(index) {
        *slot = Some(value);
    }
}
