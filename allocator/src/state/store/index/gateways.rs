//! The index of gateways: which pools use an address as their gateway, and which addresses may need their reservation
//! updated.
//!
//! Every write of a pool passes through here, so no command has to know how it affects gateways.
//! `state::pools::gateway_reservations` then updates the reservations of the changed addresses.

use alloc::collections::{BTreeMap, BTreeSet};
use core::iter;

use crate::record::{GatewayRole, Pool, PoolBlock, PoolId, TenantId};
use crate::state::layout::current_and_former_gateways;
use crate::state::store::tables::Tables;
use crate::types::{Address, Name, Prefix};

use super::usage::AddOrRemove;

/// An address in a space of a tenant.
pub(crate) type TenantSpaceAddress = (TenantId, Name, Address);

/// The gateways of all pools.
#[derive(Debug, Default)]
pub(crate) struct GatewayIndex {
    /// Maps a gateway address and a pool that uses it to the gateway's role, current or former. Each pair is entered
    /// under the pool's tenant, and under the tenant of its root pool.
    pub(crate) pools_by_gateway: BTreeMap<(TenantSpaceAddress, PoolId), GatewayRole>,
    /// The gateways of the pools whose root pool belongs to another tenant, entered under the root pool's tenant.
    pub(crate) guest_gateways: BTreeSet<(TenantSpaceAddress, PoolId)>,
    /// The addresses whose reservations may be out of date.
    pub(crate) dirty_addresses: BTreeSet<TenantSpaceAddress>,
}

impl GatewayIndex {
    /// Adds a pool's gateways to the index or removes them, and marks the affected addresses as dirty. `root` is the
    /// tenant of the pool's root pool.
    pub(crate) fn add_or_remove_pool(
        &mut self,
        tables: &Tables,
        (id, pool): (PoolId, &Pool),
        root: TenantId,
        step: AddOrRemove,
    ) {
        self.add_or_remove_entries((id, pool), root, step);
        self.mark_gateways_changed(tables, pool, root);
    }

    /// Updates the index after a pool's edit, and marks as dirty only the gateways that the edit can affect. Marking
    /// all gateways inside the pool would be slow, because the root of many sites has thousands.
    pub(super) fn replace_pool(
        &mut self,
        tables: &Tables,
        id: PoolId,
        (before, after): (&Pool, &Pool),
        root: TenantId,
    ) {
        let has_new_sharing = before.spec.shared_with != after.spec.shared_with;
        // A change of sharing affects only other tenants' gateways. If the pool itself lies under another tenant's root
        // pool, that can be any gateway, so mark them all.
        let affects_all = before.defaults_to_single_address() != after.defaults_to_single_address()
            || (has_new_sharing && after.tenant != root);
        for (pool, other, step) in [
            (before, after, AddOrRemove::Remove),
            (after, before, AddOrRemove::Add),
        ] {
            self.add_or_remove_entries((id, pool), root, step);
            let is_affected = |block: &PoolBlock| affects_all || !other.blocks.contains(block);
            self.mark_named_and_contained(tables, pool, root, is_affected);
        }
        for block in after.blocks.iter().filter(|_| has_new_sharing) {
            let key = |address, id| ((root, after.space.clone(), address), id);
            let inside = key(block.cidr.first(), 0)..=key(block.cidr.last(), PoolId::MAX);
            let guests = self.guest_gateways.range(inside);
            self.dirty_addresses
                .extend(guests.map(|(address, _)| address.clone()));
        }
    }

    fn add_or_remove_entries(
        &mut self,
        (id, pool): (PoolId, &Pool),
        root: TenantId,
        step: AddOrRemove,
    ) {
        for (address, role) in current_and_former_gateways(pool) {
            let key = |tenant| ((tenant, pool.space.clone(), address), id);
            for tenant in [pool.tenant, root] {
                match step {
                    AddOrRemove::Add => {
                        self.pools_by_gateway.entry(key(tenant)).or_insert(role);
                    }
                    AddOrRemove::Remove => drop(self.pools_by_gateway.remove(&key(tenant))),
                }
            }
            if pool.tenant != root {
                match step {
                    AddOrRemove::Add => self.guest_gateways.insert(key(root)),
                    AddOrRemove::Remove => self.guest_gateways.remove(&key(root)),
                };
            }
        }
    }

    /// Marks as dirty the gateways that a pool or its ancestors use, and all gateways inside the pool.
    pub(crate) fn mark_gateways_changed(&mut self, tables: &Tables, pool: &Pool, root: TenantId) {
        self.mark_named_and_contained(tables, pool, root, |_| true);
    }

    /// Marks as dirty the gateways that a pool or its ancestors use, and the gateways inside the pool's blocks that
    /// `is_affected` accepts.
    fn mark_named_and_contained(
        &mut self,
        tables: &Tables,
        pool: &Pool,
        root: TenantId,
        is_affected: impl Fn(&PoolBlock) -> bool,
    ) {
        let tenants: BTreeSet<TenantId> = pool_and_ancestors(tables, pool)
            .map(|above| above.tenant)
            .chain([root])
            .collect();
        let mut addresses: BTreeSet<Address> = current_and_former_gateways(pool)
            .map(|(address, _)| address)
            .collect();
        addresses.extend(pool.gateways.keys());
        addresses.extend(
            pool_and_ancestors(tables, pool)
                .flat_map(|above| above.spec.network_config.next_hops()),
        );
        for block in &pool.blocks {
            // Mark the ancestors' gateways too, because an ancestor's gateway decides where the same gateway of a
            // descendant applies.
            addresses.extend(
                pool_and_ancestors(tables, pool)
                    .filter_map(|above| above.block_containing(block.cidr)?.gateway),
            );
            if is_affected(block) {
                for tenant in &tenants {
                    let inside = self.gateways_in_block(*tenant, &pool.space, block.cidr);
                    addresses.extend(inside.map(|(address, ..)| address));
                }
            }
        }
        for tenant in tenants {
            let keys = addresses
                .iter()
                .map(|address| (tenant, pool.space.clone(), *address));
            self.dirty_addresses.extend(keys);
        }
    }

    /// The gateways inside `block` in a tenant's space, each with a pool that uses or formerly used it, and its role.
    pub(crate) fn gateways_in_block(
        &self,
        tenant: TenantId,
        space: &Name,
        block: Prefix,
    ) -> impl Iterator<Item = (Address, PoolId, GatewayRole)> {
        let key = |address, id| ((tenant, space.clone(), address), id);
        let inside = self
            .pools_by_gateway
            .range(key(block.first(), 0)..=key(block.last(), PoolId::MAX));
        inside.map(|(((.., address), user), role)| (*address, *user, *role))
    }
}

/// Iterates over a pool and its ancestors, up to the root. Stops after 255 pools, in case corrupt records form a cycle.
pub(crate) fn pool_and_ancestors<'t>(
    tables: &'t Tables,
    pool: &'t Pool,
) -> impl Iterator<Item = &'t Pool> + Clone {
    iter::successors(Some(pool), |pool| tables.pools.get(pool.parent_id()?)).take(u8::MAX.into())
}

/// The tenant of a pool's root, whose address space the pool is part of.
pub(crate) fn root_pool_tenant(tables: &Tables, pool: &Pool) -> TenantId {
    pool_and_ancestors(tables, pool)
        .last()
        .map_or(pool.tenant, |root| root.tenant)
}
