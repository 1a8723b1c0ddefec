//! Handles changes to the skipped addresses of pools: the name servers, and the ends of subnets that have a gateway.
//!
//! A pool does not choose a skipped address for a host. Nothing is reserved for it, so a claim can still name it.
//! `Store::skipped_special_addresses` lists these addresses.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::record::{Holder, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout::unusable_addresses;
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::types::{Address, Exclusion, PoolSpec, Prefix, Range};

use super::former::former_address_exclusion;
use super::gateway_reservations::child_pool_containing;
use super::gateways::has_hosts;

/// Updates whether these pools count as exhausted, after their name servers may have changed. Does the same for the
/// descendants that inherit the name servers.
pub(crate) fn refresh_exhaustion_below(txn: &mut Txn<'_>, mut pools: Vec<PoolId>) {
    if !txn
        .store()
        .is_rule_active(VersionedRule::NameServersAreSkipped)
    {
        return;
    }
    while let Some(id) = pools.pop() {
        let status = txn.store().tables().pool_statuses.get(id);
        if status.is_some_and(|status| {
            status.exhausted_since_ms.is_some() != txn.store().is_exhausted(id)
        }) {
            txn.mark_allocations_changed(id);
        }
        let store = txn.store();
        let children = store.pool_index(id).usage.child_pools.keys();
        pools
            .extend(children.filter(|child| store.pool(**child).spec.network_config.dns.is_none()));
    }
}

/// Excludes the skipped ends (such as the broadcast address) of the subnets of the pools `sources`, if these ends lie
/// inside a wider subnet of `blocks`. Hosts with the old mask could not reach a host that got such an address.
///
/// This is the rule of state version 7. From version 8 on, [`super::former_ends`] replaces it.
pub(super) fn exclude_widened_subnet_ends(
    store: &Store,
    sources: &[PoolId],
    spec: &mut PoolSpec,
    blocks: &[PoolBlock],
) {
    if !store.is_rule_active(VersionedRule::WidenedSubnetsKeepTheirEnds) || spec.all_addresses {
        return;
    }
    // Ignore a pool such as a site, which may have a gateway rule only so that its child pools inherit it.
    let is_subnet = |id: &&PoolId| {
        has_hosts(store, **id)
            || (store.pool(**id).defaults_to_single_address()
                && store.pool_index(**id).usage.children.is_empty())
    };
    let mut former: BTreeMap<Address, Exclusion> = BTreeMap::new();
    let subnets = sources.iter().filter(is_subnet);
    for old in subnets.flat_map(|id| store.blocks_with_skipped_ends(store.pool(*id))) {
        for (address, kind) in unusable_addresses(old.subnet) {
            let becomes_usable = |new: &PoolBlock| {
                new.cidr.contains_address(address)
                    && new.subnet.contains(old.subnet)
                    && !sources
                        .iter()
                        .any(|id| had_subnet_at(store, *id, address, new.subnet))
                    && new.gateway != Some(address)
                    && unusable_addresses(new.subnet).all(|(end, _)| end != address)
            };
            if blocks.iter().any(becomes_usable)
                && !spec
                    .exclude
                    .iter()
                    .any(|exclusion| exclusion.range().overlaps(Range::single(address)))
                && !is_held_in_any(store, sources, address)
            {
                former.insert(address, former_address_exclusion(store, address, kind));
            }
        }
    }
    spec.exclude.extend(former.into_values());
}

/// Whether the address is held in one of the pools, by a claim or by a child pool that is not in `pools`.
fn is_held_in_any(store: &Store, pools: &[PoolId], address: Address) -> bool {
    let single = Prefix::single(address);
    let tries = pools
        .iter()
        .filter_map(|id| store.pool_index(*id).trie_containing(single));
    let mut held = tries.filter_map(|trie| trie.covering_allocation(&store.index().nodes, single));
    held.any(|id| match &store.allocation(id).holder {
        Holder::Claim(_) => true,
        Holder::Child { pool } => !pools.contains(pool),
        Holder::Reservation { .. } => false,
    })
}

/// Whether the address lies in a block of the pool that has this subnet, and in none of the pool's children.
fn had_subnet_at(store: &Store, id: PoolId, address: Address, subnet: Prefix) -> bool {
    let block = store.pool(id).block_containing(Prefix::single(address));
    block.is_some_and(|block| block.subnet == subnet)
        && child_pool_containing(store, id, address).is_none()
}
