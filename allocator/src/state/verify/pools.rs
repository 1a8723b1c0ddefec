//! Consistency checks for pools: reservations, network configuration, allocation strategies and pool indexes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use crate::record::Holder;
use crate::state::pools::network_config::check_network_config;
use crate::state::store::index::cross_tenant::CrossTenantIndex;
use crate::state::store::index::policy::Policy;
use crate::state::store::index::selectors::SelectorIndex;
use crate::state::store::index::usage::Step;
use crate::state::store::index::utilization::Shares;
use crate::state::{State, layout};
use crate::types::{Count, Family, Strategy, plus};

use super::{AllocationsByPool, VerifyFailure, check};

impl State {
    /// Invariant 15.
    pub(crate) fn verify_withheld(
        &self,
        allocations: &AllocationsByPool<'_>,
    ) -> Result<(), VerifyFailure> {
        for (id, pool) in self.tables.pools.iter() {
            let name = &pool.spec.name;
            let index = self.pool_index(id);
            let withheld = layout::withheld_of(pool);
            let mut policy = Policy::new(withheld.clone());
            let total = withheld
                .keys()
                .fold(Count::ZERO, |sum, block| plus(sum, block.size()));
            let mut held = Count::ZERO;
            let mut reservations = BTreeMap::new();
            for (allocation_id, allocation) in allocations.get(&id).into_iter().flatten() {
                let block = allocation.block;
                match &allocation.holder {
                    Holder::Reservation { reason } => {
                        reservations.insert(block, *allocation_id);
                        let sound = withheld
                            .iter()
                            .any(|(whole, why)| whole.contains(block) && why == reason);
                        check(sound, 15, || format!("{block} is reserved in pool {name}"))?;
                        held = plus(held, block.size());
                    }
                    Holder::Claim(_) | Holder::Child { .. } => {
                        if allocation.obeys_policy() {
                            policy.change(block, Step::Comes);
                        }
                        for part in withheld.keys().filter(|part| part.overlaps(block)) {
                            let shared = if part.contains(block) { block } else { *part };
                            held = plus(held, shared.size());
                        }
                    }
                }
            }
            check(held == total, 15, || {
                format!("of {total} addresses that pool {name} withholds {held} are held")
            })?;
            check(
                policy == index.policy && reservations == index.withheld,
                15,
                || format!("the policy of pool {name}"),
            )?;
        }
        Ok(())
    }

    /// Invariant 17.
    pub(crate) fn verify_network_configs(&self) -> Result<(), VerifyFailure> {
        for (_, pool) in self.tables.pools.iter() {
            let sound = check_network_config(&pool.spec.network_config, pool.family).is_ok();
            check(sound, 17, || {
                format!("what pool {} hands out", pool.spec.name)
            })?;
        }
        Ok(())
    }

    /// Invariant 7 for the indexes of cross-tenant allocations and of selectors.
    pub(crate) fn verify_pool_indexes(&self) -> Result<(), VerifyFailure> {
        let mut foreign = CrossTenantIndex::default();
        for (id, allocation) in self.tables.allocations.iter() {
            if let Holder::Claim(claim) = &allocation.holder {
                let key = (claim.tenant, allocation.block, id);
                foreign.change(&self.tables, allocation.pool, key, Step::Comes);
            }
        }
        for (_, pool) in self.tables.pools.iter() {
            foreign.child_change(&self.tables, pool, Step::Comes);
        }
        check(foreign == self.index.foreign, 7, || {
            String::from("what is held of other tenants' pools")
        })?;
        let mut empty = BTreeSet::new();
        for (id, pool) in self.tables.pools.iter() {
            let content = self.tables.contents.get(id);
            let goes_back =
                pool.spec.keep_empty_seconds.is_some() && self.pool_index(id).holds_nothing();
            let since_ms = content.and_then(|content| content.empty_since_ms);
            check(goes_back == since_ms.is_some(), 7, || {
                format!("since when pool {} is empty", pool.spec.name)
            })?;
            empty.extend(pool.goes_back_ms(content).map(|due_ms| (due_ms, id)));
        }
        check(empty == self.index.empty, 7, || {
            String::from("the empty pools by when they go back")
        })?;
        let mut selectors = SelectorIndex::default();
        for (id, pool) in self.tables.pools.iter() {
            selectors.add(id, pool);
        }
        check(selectors == self.index.selectors, 7, || {
            String::from("the pools by label and priority")
        })
    }

    /// Invariant 14.
    pub(crate) fn verify_strategies(
        &self,
        allocations: &AllocationsByPool<'_>,
    ) -> Result<(), VerifyFailure> {
        for (id, pool) in self.tables.pools.iter() {
            let name = &pool.spec.name;
            let cursor = self.tables.contents.get(id).and_then(|one| one.cursor);
            let sound = cursor.is_none_or(|cursor| {
                pool.spec.strategy == Strategy::NextFit && Family::of(cursor) == pool.family
            });
            check(sound, 14, || format!("the cursor of pool {name}"))?;
            let index = self.pool_index(id);
            let least_utilized = pool.spec.strategy == Strategy::LeastUtilized;
            let mut shares = least_utilized.then(|| Shares::new(&index.tries));
            for (_, allocation) in allocations.get(&id).into_iter().flatten() {
                let place = index
                    .tries
                    .iter()
                    .position(|trie| trie.cidr().contains(allocation.block));
                if let (Some(shares), Some(place)) = (&mut shares, place) {
                    shares.change(place, allocation.block.size(), Step::Comes);
                }
            }
            check(shares == index.shares, 14, || {
                format!("the CIDRs of pool {name} by what is held of each")
            })?;
        }
        Ok(())
    }
}
