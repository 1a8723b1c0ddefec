//! The index of VLAN IDs, and the functions that resolve the VLAN fields which a pool inherits from its ancestors.
//!
//! The index is keyed by each pool's effective VLAN domain, so that the cost of work in one domain does not depend on
//! the other domains. When a site gets another domain, the entries of its subnets therefore move too.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::record::{Pool, PoolId, TenantId};
use crate::state::store::tables::Tables;
use crate::types::{Name, VlanRange, vlan_id_in_text};

use super::gateways::pool_and_ancestors;
use super::usage::AddOrRemove;

/// An index of the pools that can make a VLAN ID count as taken in a VLAN domain.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct VlanIndex {
    /// The effective VLAN domain of each pool that has one.
    domains: BTreeMap<PoolId, Name>,
    /// The pools that set a VLAN ID themselves, in the field, the parameter or the label. Each entry is (tenant,
    /// effective domain, VLAN ID, pool).
    sources: BTreeSet<(TenantId, Option<Name>, u16, PoolId)>,
    /// The child pools that set a VLAN domain but no VLAN ID, as (tenant, domain, pool). Such a pool may inherit an ID
    /// from a pool outside its domain.
    possible_heirs: BTreeSet<(TenantId, Option<Name>, PoolId)>,
}

impl VlanIndex {
    /// Adds a pool, whose ancestors must be in `tables`.
    pub(crate) fn add_pool(&mut self, tables: &Tables, id: PoolId, pool: &Pool) {
        let domain = effective_vlan_domain(pool_and_ancestors(tables, pool));
        self.add_pool_to_domain(id, pool, domain.cloned());
    }

    pub(crate) fn remove_pool(&mut self, id: PoolId, pool: &Pool) {
        let domain = self.domains.remove(&id);
        self.update_entries(id, pool, domain, AddOrRemove::Remove);
    }

    /// The effective VLAN domain under which a pool is indexed. `None` if it has no domain.
    pub(super) fn domain_of(&self, id: PoolId) -> Option<&Name> {
        self.domains.get(&id)
    }

    /// Moves the child pool `id` to the VLAN domain under which its parent is indexed, if the child inherits its
    /// domain. Returns whether the child has moved.
    pub(super) fn follow_parent(&mut self, tables: &Tables, parent: PoolId, id: PoolId) -> bool {
        let inherits = |pool: &&Pool| {
            pool.spec.vlan.domain.is_none() && pool.tenant == tables.pool(parent).tenant
        };
        let Some(pool) = tables.pools.get(id).filter(inherits) else {
            return false;
        };
        let has_moved = self.domain_of(id) != self.domain_of(parent);
        if has_moved {
            self.remove_pool(id, pool);
            self.add_pool_to_domain(id, pool, self.domain_of(parent).cloned());
        }
        has_moved
    }

    fn add_pool_to_domain(&mut self, id: PoolId, pool: &Pool, domain: Option<Name>) {
        self.domains
            .extend(domain.clone().map(|domain| (id, domain)));
        self.update_entries(id, pool, domain, AddOrRemove::Add);
    }

    fn update_entries(&mut self, id: PoolId, pool: &Pool, domain: Option<Name>, step: AddOrRemove) {
        if let Some(vlan) = pool.spec.own_vlan() {
            let entry = (pool.tenant, domain, vlan, id);
            match step {
                AddOrRemove::Add => self.sources.insert(entry),
                AddOrRemove::Remove => self.sources.remove(&entry),
            };
        }
        let own = &pool.spec.vlan.domain;
        if own.is_some() && pool.parent.is_some() && pool.spec.vlan_text().is_none() {
            let entry = (pool.tenant, own.clone(), id);
            match step {
                AddOrRemove::Add => self.possible_heirs.insert(entry),
                AddOrRemove::Remove => self.possible_heirs.remove(&entry),
            };
        }
    }

    /// The child pools of a tenant that set the VLAN domain `domain` but no VLAN ID.
    pub(crate) fn possible_heirs_in(
        &self,
        tenant: TenantId,
        domain: &Name,
    ) -> impl Iterator<Item = PoolId> + use<'_> {
        let key = |id| (tenant, Some(domain.clone()), id);
        let found = self.possible_heirs.range(key(0)..=key(PoolId::MAX));
        found.map(|(.., pool)| *pool)
    }

    /// The child pools of a tenant that set any VLAN domain but no VLAN ID.
    pub(crate) fn possible_heirs_of(&self, tenant: TenantId) -> impl Iterator<Item = PoolId> {
        let found = self.possible_heirs.range((tenant, None, 0)..);
        found
            .take_while(move |(owner, ..)| *owner == tenant)
            .map(|(.., pool)| *pool)
    }

    /// The pools in these domains of a tenant whose own VLAN ID is in `vlans`, sorted by that ID and then by pool. The
    /// domain `None` has the pools without a domain.
    pub(crate) fn sources_in(
        &self,
        tenant: TenantId,
        domains: &BTreeSet<Option<&Name>>,
        vlans: RangeInclusive<u16>,
    ) -> Vec<(u16, PoolId)> {
        let mut found = Vec::new();
        for domain in domains {
            let key = |vlan: &u16, id| (tenant, domain.cloned(), *vlan, id);
            let entries =
                (self.sources).range(key(vlans.start(), 0)..=key(vlans.end(), PoolId::MAX));
            found.extend(entries.map(|(.., vlan, id)| (*vlan, *id)));
        }
        found.sort_unstable();
        found
    }
}

/// The effective VLAN ID of the first pool of `lineage`, which is a pool and its ancestors. A VLAN label that is not an
/// ID, such as `trunk`, hides the ancestors' ID, so the result is `None`.
pub(crate) fn effective_vlan<'p>(mut lineage: impl Iterator<Item = &'p Pool>) -> Option<u16> {
    vlan_id_in_text(lineage.find_map(|pool| pool.spec.vlan_text())?)
}

pub(crate) fn effective_vlan_domain<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> Option<&'p Name> {
    within_first_tenant(lineage).find_map(|pool| pool.spec.vlan.domain.as_ref())
}

pub(crate) fn effective_vlan_ranges<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> Option<&'p [VlanRange]> {
    let mut all = within_first_tenant(lineage).map(|pool| pool.spec.vlan.ranges.as_slice());
    all.find(|ranges| !ranges.is_empty())
}

fn within_first_tenant<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> impl Iterator<Item = &'p Pool> {
    let mut first = None;
    lineage.take_while(move |pool| *first.get_or_insert(pool.tenant) == pool.tenant)
}
