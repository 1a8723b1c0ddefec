//! The index of classes, and of the pools and claims that refer to them.

use alloc::collections::BTreeMap;
use core::ops::Bound;

use crate::record::{Allocation, AllocationId, Class, ClassId, Pool, PoolId, TenantId};
use crate::state::store::tables::InconsistencyReason;
use crate::types::{Family, Labels, Name, len_to_u64};

use super::usage::AddOrRemove;

/// Identifies a class by tenant and name. It does not use the class's id, because a pool may offer a class that does
/// not exist.
type ClassKey = (TenantId, Name);

/// Classes by name, with their pools and claims. No map has an empty entry.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ClassIndex {
    names: BTreeMap<TenantId, BTreeMap<Name, ClassId>>,
    defaults: BTreeMap<(TenantId, Family), BTreeMap<Name, ClassId>>,
    /// For each class, the pools that offer it, ordered by pool priority and name.
    offers: BTreeMap<ClassKey, BTreeMap<(u16, Name), PoolId>>,
    /// For each class, its carved pools by scope.
    carved_pools: BTreeMap<ClassKey, BTreeMap<Labels, PoolId>>,
    /// For each class, the number of its claims, including those in a grace period.
    claims: BTreeMap<ClassKey, u64>,
    /// Maps a carved pool to the range claim that holds the whole pool.
    ranges: BTreeMap<PoolId, AllocationId>,
}

impl ClassIndex {
    pub(crate) fn find(&self, tenant: TenantId, name: &Name) -> Option<ClassId> {
        self.names.get(&tenant)?.get(name).copied()
    }

    /// Iterates over a tenant's classes whose names sort after `after`, in order of name.
    pub(crate) fn classes_after<'a>(
        &'a self,
        tenant: TenantId,
        after: Option<&'a Name>,
    ) -> impl Iterator<Item = ClassId> + 'a {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let names = self.names.get(&tenant).into_iter();
        names
            .flat_map(move |names| names.range::<Name, _>((from, Bound::Unbounded)))
            .map(|(_, id)| *id)
    }

    /// The tenant's default class for an address family. If there are several, the first by name.
    pub(crate) fn default_class(&self, tenant: TenantId, family: Family) -> Option<ClassId> {
        let defaults = self.defaults.get(&(tenant, family))?;
        defaults.values().next().copied()
    }

    /// The pools that offer a class, by priority and name.
    pub(crate) fn offering_pools(
        &self,
        tenant: TenantId,
        class: &Name,
    ) -> impl Iterator<Item = PoolId> + use<'_> {
        let offers = self.offers.get(&(tenant, class.clone())).into_iter();
        offers.flat_map(BTreeMap::values).copied()
    }

    /// A class's carved pool for a scope.
    pub(crate) fn carved_pool(
        &self,
        tenant: TenantId,
        class: &Name,
        scope: &Labels,
    ) -> Option<PoolId> {
        let pools = self.carved_pools.get(&(tenant, class.clone()))?;
        pools.get(scope).copied()
    }

    /// The numbers of a class's carved pools and claims.
    pub(crate) fn pool_and_claim_counts(&self, tenant: TenantId, class: &Name) -> (u64, u64) {
        let key = (tenant, class.clone());
        (
            self.carved_pools
                .get(&key)
                .map_or(0, |pools| len_to_u64(pools.len())),
            self.claims.get(&key).copied().unwrap_or(0),
        )
    }

    /// The range claim that holds a pool.
    pub(crate) fn range_claim_of_pool(&self, pool: PoolId) -> Option<AllocationId> {
        self.ranges.get(&pool).copied()
    }

    pub(crate) fn class_add(
        &mut self,
        id: ClassId,
        class: &Class,
    ) -> Result<(), InconsistencyReason> {
        let spec = &class.spec;
        if spec.is_default {
            let defaults = self.defaults.entry((class.tenant, spec.family));
            defaults.or_default().insert(spec.name.clone(), id);
        }
        let names = self.names.entry(class.tenant).or_default();
        match names.insert(spec.name.clone(), id) {
            None => Ok(()),
            Some(_) => Err("two classes of a tenant have one name"),
        }
    }

    pub(crate) fn class_remove(&mut self, class: &Class) {
        let spec = &class.spec;
        remove_from_nested_map(&mut self.defaults, &(class.tenant, spec.family), &spec.name);
        remove_from_nested_map(&mut self.names, &class.tenant, &spec.name);
    }

    pub(crate) fn pool_add(&mut self, id: PoolId, pool: &Pool) -> Result<(), InconsistencyReason> {
        let spec = &pool.spec;
        for class in &spec.classes {
            let offers = self.offers.entry((pool.tenant, class.clone())).or_default();
            offers.insert((spec.priority, spec.name.clone()), id);
        }
        let Some(class) = &spec.carved_for else {
            return Ok(());
        };
        let pools = self
            .carved_pools
            .entry((pool.tenant, class.clone()))
            .or_default();
        match pools.insert(spec.scope.clone(), id) {
            None => Ok(()),
            Some(_) => Err("a class has two pools for one scope"),
        }
    }

    pub(crate) fn pool_remove(&mut self, pool: &Pool) {
        let spec = &pool.spec;
        for class in &spec.classes {
            let rank = (spec.priority, spec.name.clone());
            remove_from_nested_map(&mut self.offers, &(pool.tenant, class.clone()), &rank);
        }
        if let Some(class) = &spec.carved_for {
            remove_from_nested_map(
                &mut self.carved_pools,
                &(pool.tenant, class.clone()),
                &spec.scope,
            );
        }
    }

    /// Updates the claim count of a claim's class, and the map of range claims, when the claim is added or removed.
    pub(crate) fn add_or_remove_claim(
        &mut self,
        id: AllocationId,
        allocation: &Allocation,
        step: AddOrRemove,
    ) {
        let Some(claim) = allocation.claim() else {
            return;
        };
        let Some(class) = claim.class_choice().and_then(|choice| choice.name.as_ref()) else {
            return;
        };
        let key = (claim.tenant, class.clone());
        let claims = self.claims.entry(key.clone()).or_default();
        step.apply_to_counter(claims, 1);
        if *claims == 0 {
            self.claims.remove(&key);
        }
        if claim.holds_carved_pool() {
            match step {
                AddOrRemove::Add => self.ranges.insert(allocation.pool, id),
                AddOrRemove::Remove => self.ranges.remove(&allocation.pool),
            };
        }
    }
}

fn remove_from_nested_map<K: Ord, L: Ord>(
    maps: &mut BTreeMap<K, BTreeMap<L, u32>>,
    outer: &K,
    inner: &L,
) {
    if let Some(map) = maps.get_mut(outer) {
        map.remove(inner);
        if map.is_empty() {
            maps.remove(outer);
        }
    }
}
