//! The index of pools by their aliases.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::record::{Pool, PoolId, TenantId};
use crate::types::{Name, Prefix};

use super::usage::AddOrRemove;

/// The pools that have one alias. Each entry is the alias's first block in a pool and that pool's id, so the pools are
/// in address order.
type AliasedPools = BTreeSet<(Option<Prefix>, PoolId)>;

/// Maps a tenant and an alias to the pools that have the alias.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AliasIndex(BTreeMap<(TenantId, Name), AliasedPools>);

impl AliasIndex {
    /// Adds or removes the aliases of a pool.
    pub(crate) fn add_or_remove_pool(&mut self, id: PoolId, pool: &Pool, step: AddOrRemove) {
        for alias in &pool.spec.aliases {
            let key = (pool.tenant, alias.name.clone());
            let entry = (alias.cidrs.first().copied(), id);
            let pools = self.0.entry(key.clone()).or_default();
            match step {
                AddOrRemove::Add => pools.insert(entry),
                AddOrRemove::Remove => pools.remove(&entry),
            };
            if pools.is_empty() {
                self.0.remove(&key);
            }
        }
    }

    /// The pools that have this alias, by address.
    pub(crate) fn pools_with_alias(
        &self,
        tenant: TenantId,
        name: &Name,
    ) -> impl Iterator<Item = PoolId> + use<'_> {
        let pools = self.0.get(&(tenant, name.clone()));
        pools.into_iter().flatten().map(|(_, id)| *id)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
