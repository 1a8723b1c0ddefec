//! The index of pools by label, ordered by priority and name, for claims that choose their pool with a selector.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};

use crate::record::{Pool, PoolId, TenantId};
use crate::types::{LabelRequirement, Name, PoolSelector};

/// A pool's sort key: its priority, name and ID. A claim with a selector tries the matching pools in ascending order of
/// this key.
type PoolRank = (u16, Name, PoolId);

/// Pools by the attributes that selectors match.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SelectorIndex {
    by_tenant: BTreeMap<TenantId, BTreeSet<PoolRank>>,
    labelled: BTreeMap<(TenantId, Box<str>, Box<str>), BTreeSet<PoolRank>>,
}

impl SelectorIndex {
    pub(crate) fn add(&mut self, id: PoolId, pool: &Pool) {
        let rank = pool_rank(id, pool);
        for (key, value) in &pool.spec.labels {
            let key = (pool.tenant, key.clone(), value.clone());
            self.labelled.entry(key).or_default().insert(rank.clone());
        }
        self.by_tenant.entry(pool.tenant).or_default().insert(rank);
    }

    pub(crate) fn remove(&mut self, id: PoolId, pool: &Pool) {
        let rank = pool_rank(id, pool);
        for (key, value) in &pool.spec.labels {
            let key = (pool.tenant, key.clone(), value.clone());
            remove_from_set_map(&mut self.labelled, &key, &rank);
        }
        remove_from_set_map(&mut self.by_tenant, &pool.tenant, &rank);
    }

    /// Returns the smallest indexed set of pools that includes every match of `selector`. The caller must still test
    /// each pool. `None` if no pool can match.
    pub(crate) fn candidate_pools(
        &self,
        tenant: TenantId,
        selector: &PoolSelector,
    ) -> Option<&BTreeSet<PoolRank>> {
        let mut least = self.by_tenant.get(&tenant)?;
        for requirement in &selector.labels.requirements {
            if let LabelRequirement::In(key, values) = requirement
                && let [value] = &**values
            {
                let set = self.labelled.get(&(tenant, key.clone(), value.clone()))?;
                if set.len() < least.len() {
                    least = set;
                }
            }
        }
        Some(least)
    }
}

fn pool_rank(id: PoolId, pool: &Pool) -> PoolRank {
    (pool.spec.priority, pool.spec.name.clone(), id)
}

fn remove_from_set_map<K: Ord>(
    sets: &mut BTreeMap<K, BTreeSet<PoolRank>>,
    key: &K,
    rank: &PoolRank,
) {
    if let Some(set) = sets.get_mut(key) {
        set.remove(rank);
        if set.is_empty() {
            sets.remove(key);
        }
    }
}
