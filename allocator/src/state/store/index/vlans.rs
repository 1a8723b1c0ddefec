//! The index of VLAN IDs, and what a pool inherits of its ancestors' VLAN fields.
//!
//! The index has no inherited domains, so that an edit or a move of a site need not touch the entries of its subnets.

use alloc::collections::BTreeSet;

use crate::record::{Pool, PoolId, TenantId};
use crate::types::{Name, VlanRange, vlan_id_in_text};

use super::usage::AddOrRemove;

/// The pools that can give a VLAN ID to a domain.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct VlanIndex {
    /// The pools that have an ID of their own, in the field, the parameter or the label.
    sources: BTreeSet<(TenantId, u16, PoolId)>,
    /// The child pools that set a domain but no VLAN, by that domain. Such a pool may inherit an ID from outside it.
    possible_heirs: BTreeSet<(TenantId, Option<Name>, PoolId)>,
}

impl VlanIndex {
    pub(crate) fn add_or_remove_pool(&mut self, id: PoolId, pool: &Pool, step: AddOrRemove) {
        if let Some(vlan) = pool.spec.own_vlan() {
            match step {
                AddOrRemove::Add => self.sources.insert((pool.tenant, vlan, id)),
                AddOrRemove::Remove => self.sources.remove(&(pool.tenant, vlan, id)),
            };
        }
        let domain = &pool.spec.vlan.domain;
        if domain.is_some() && pool.parent.is_some() && pool.spec.vlan_text().is_none() {
            let entry = (pool.tenant, domain.clone(), id);
            match step {
                AddOrRemove::Add => self.possible_heirs.insert(entry),
                AddOrRemove::Remove => self.possible_heirs.remove(&entry),
            };
        }
    }

    /// The child pools of a tenant that set this domain but no VLAN.
    pub(crate) fn possible_heirs_in(
        &self,
        tenant: TenantId,
        domain: &Name,
    ) -> impl Iterator<Item = PoolId> + use<'_> {
        let key = |id| (tenant, Some(domain.clone()), id);
        let found = self.possible_heirs.range(key(0)..=key(PoolId::MAX));
        found.map(|(.., pool)| *pool)
    }

    /// The child pools of a tenant that set any domain but no VLAN.
    pub(crate) fn possible_heirs_of(&self, tenant: TenantId) -> impl Iterator<Item = PoolId> {
        let found = self.possible_heirs.range((tenant, None, 0)..);
        found
            .take_while(move |(owner, ..)| *owner == tenant)
            .map(|(.., pool)| *pool)
    }

    /// The pools of a tenant with this ID, in any domain.
    pub(crate) fn pools_with(&self, tenant: TenantId, vlan: u16) -> impl Iterator<Item = PoolId> {
        let found = self
            .sources
            .range((tenant, vlan, 0)..=(tenant, vlan, PoolId::MAX));
        found.map(|(.., pool)| *pool)
    }

    /// The pools of a tenant that have an ID of their own, sorted by that ID.
    pub(crate) fn of_tenant(&self, tenant: TenantId) -> impl Iterator<Item = (u16, PoolId)> {
        let found = self
            .sources
            .range((tenant, 0, 0)..=(tenant, u16::MAX, PoolId::MAX));
        found.map(|(_, vlan, pool)| (*vlan, *pool))
    }
}

/// The ID of the first pool of a lineage. A label that is no ID, such as `trunk`, hides the ancestors' one.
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
