//! The index of VLAN IDs, and what a pool inherits of its ancestors' VLAN fields.
//!
//! The index has no domains, so that an edit or a move of a site need not touch the entries of its subnets.

use alloc::collections::BTreeSet;

use crate::record::{Pool, PoolId, TenantId};
use crate::types::{Name, VlanRange, vlan_id_in_text};

use super::usage::AddOrRemove;

/// The pools that have an ID of their own, in the field, the parameter or the label.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct VlanIndex(BTreeSet<(TenantId, u16, PoolId)>);

impl VlanIndex {
    pub(crate) fn add_or_remove_pool(&mut self, id: PoolId, pool: &Pool, step: AddOrRemove) {
        if let Some(vlan) = pool.spec.own_vlan() {
            match step {
                AddOrRemove::Add => self.0.insert((pool.tenant, vlan, id)),
                AddOrRemove::Remove => self.0.remove(&(pool.tenant, vlan, id)),
            };
        }
    }

    /// The pools of a tenant with this ID, in any domain.
    pub(crate) fn pools_with(&self, tenant: TenantId, vlan: u16) -> impl Iterator<Item = PoolId> {
        let found = self
            .0
            .range((tenant, vlan, 0)..=(tenant, vlan, PoolId::MAX));
        found.map(|(.., pool)| *pool)
    }

    /// All entries of a tenant, by ID.
    pub(crate) fn of_tenant(&self, tenant: TenantId) -> impl Iterator<Item = (u16, PoolId)> {
        let found = self
            .0
            .range((tenant, 0, 0)..=(tenant, u16::MAX, PoolId::MAX));
        found.map(|(_, vlan, pool)| (*vlan, *pool))
    }
}

/// The ID of the first pool of a lineage. A label that is no ID, such as `trunk`, hides the ancestors' one.
pub(crate) fn effective_vlan<'p>(mut lineage: impl Iterator<Item = &'p Pool>) -> Option<u16> {
    vlan_id_in_text(lineage.find_map(|it| it.spec.vlan_text())?)
}

pub(crate) fn effective_vlan_domain<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> Option<&'p Name> {
    within_first_tenant(lineage).find_map(|it| it.spec.vlan.domain.as_ref())
}

pub(crate) fn effective_vlan_ranges<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> Option<&'p [VlanRange]> {
    let mut all = within_first_tenant(lineage).map(|it| it.spec.vlan.ranges.as_slice());
    all.find(|it| !it.is_empty())
}

fn within_first_tenant<'p>(
    lineage: impl Iterator<Item = &'p Pool>,
) -> impl Iterator<Item = &'p Pool> {
    let mut first = None;
    lineage.take_while(move |it| *first.get_or_insert(it.tenant) == it.tenant)
}
