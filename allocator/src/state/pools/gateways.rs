//! Keeps gateway addresses stable when a pool is edited.
//!
//! Routers are configured outside ipamd, so a gateway must not move just because its subnet grew. Former gateway,
//! network and broadcast addresses become exclusions, so that they are not allocated. A former gateway outside the pool
//! is listed among the pool's exclusions too, for as long as the pool has hosts.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use ipam_types::manager_keys;

use crate::record::{GatewayRole, GatewayRolesByAddress, Holder, Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout;
use crate::state::layout::{
    DefaultClaimMode, default_claim_mode, is_former_gateway_exclusion, is_positional_gateway,
};
use crate::state::store::Store;
use crate::state::store::index::gateways::root_pool_tenant;
use crate::state::views::allocation_view;
use crate::types::{
    Address, Exclusion, Family, PoolSource, PoolSpec, Prefix, Rejection, ReservedAs, address_number,
};

use super::fields::ResolvedPoolFields;
use super::former::former_address_exclusion;
use super::gateway_reservations::{child_pool_containing, pools_containing_address};

/// Maximum number of allocations that are examined to find a host in a block. If the search reaches this limit, the
/// block is assumed to have a host.
const HOST_SEARCH_ALLOCATIONS_MAX: usize = 1_024;

/// Keeps a gateway at its old address if its rule (`first` or `last`) is unchanged and the address is still in the
/// subnet.
pub(super) fn preserve_gateway_addresses(before: &Pool, fields: &mut ResolvedPoolFields) {
    for block in &mut fields.blocks {
        if !is_positional_gateway(block.rule) {
            continue;
        }
        let there = before.blocks.iter().filter(|old| old.rule == block.rule);
        let there = there.filter_map(|old| old.gateway);
        let stays = there.filter(|gateway| block.subnet.contains_address(*gateway));
        if let Some(gateway) = stays.min() {
            block.gateway = Some(gateway);
        }
    }
}

/// Keeps a CIDR's resolved subnet and gateway if the edit changes neither setting for that CIDR.
pub(super) fn keep_unchanged_blocks(
    before: &Pool,
    spec: &PoolSpec,
    fields: &mut ResolvedPoolFields,
) {
    let settings = |spec: &PoolSpec, cidr: Prefix| {
        let listed = match &spec.source {
            PoolSource::Root { cidrs, .. } => cidrs,
            PoolSource::Child { .. } => &spec.child_cidrs,
        };
        let own = listed.iter().find(|entry| entry.cidr == cidr);
        (
            own.and_then(|entry| entry.subnet).or(spec.subnet),
            own.and_then(|entry| entry.gateway).or(spec.gateway),
        )
    };
    for block in &mut fields.blocks {
        let old = before.blocks.iter().find(|old| old.cidr == block.cidr);
        if let Some(old) =
            old.filter(|old| settings(&before.spec, old.cidr) == settings(spec, old.cidr))
        {
            *block = *old;
        }
    }
}

/// The gateways and unusable addresses that the edit would make allocatable.
pub(super) fn addresses_losing_reservation(
    before: &Pool,
    spec: &PoolSpec,
    fields: &ResolvedPoolFields,
) -> Vec<(Address, ReservedAs)> {
    let now = default_claim_mode(spec.usable_only, fields.bounds.default, fields.family);
    let was = default_claim_mode(
        before.spec.usable_only,
        before.default_prefix_length,
        before.family,
    );
    // Consider only the kinds of reservation that the pool has both before and after the edit. An edit that turns off a
    // whole kind is meant to free those addresses.
    let both = match (was, now) {
        (DefaultClaimMode::None, _) | (_, DefaultClaimMode::None) => return Vec::new(),
        (DefaultClaimMode::UsableOnly, DefaultClaimMode::UsableOnly) => {
            DefaultClaimMode::UsableOnly
        }
        _ => DefaultClaimMode::All,
    };
    let exclusions = layout::effective_exclusions(spec, &fields.blocks);
    let excluded_blocks = layout::compute_reserved_blocks(
        &fields.blocks,
        fields.family,
        now,
        &exclusions,
        &GatewayRolesByAddress::new(),
    );
    layout::compute_reserved_blocks(
        &before.blocks,
        before.family,
        both,
        &[],
        &GatewayRolesByAddress::new(),
    )
    .into_iter()
    .filter(|(block, _)| {
        let number = address_number(block.first());
        layout::is_range_within_blocks(&fields.blocks, number, number)
            && !excluded_blocks.keys().any(|other| other.contains(*block))
    })
    .map(|(address, why)| (address.first(), why.kind))
    .collect()
}

/// Returns the exclusions of former addresses in the pool that the edited `exclude` omits, and that the pool must keep.
/// Returns none if the edit empties `exclude`, because that frees the former addresses.
pub(super) fn omitted_automatic_exclusions(
    before: &Pool,
    spec: &PoolSpec,
    fields: &ResolvedPoolFields,
) -> Vec<Exclusion> {
    if spec.exclude.is_empty() {
        return Vec::new();
    }
    let is_left_out = |exclusion: &&Exclusion| {
        let mut stated = spec.exclude.iter();
        let (first, last) = (
            address_number(exclusion.first),
            address_number(exclusion.last),
        );
        !stated.any(|other| (other.first, other.last) == (exclusion.first, exclusion.last))
            && layout::is_range_within_blocks(&fields.blocks, first, last)
    };
    let left_out = before.spec.exclude.iter().filter(is_left_out);
    // Restore the standard reason, by which clients of earlier releases recognize an exclusion that ipamd has added.
    left_out
        .filter_map(|exclusion| {
            Some(Exclusion {
                reason: manager_keys::former_use(exclusion)?.reason().into(),
                ..exclusion.clone()
            })
        })
        .collect()
}

/// Whether the pool has claims of single addresses or DHCP clients, which use its subnets and gateways.
pub(crate) fn has_hosts(store: &Store, id: PoolId) -> bool {
    let pool = store.pool(id);
    store
        .pool_index(id)
        .policy
        .has_holder_of_length(pool.family.bits())
        || pool.leased_ranges().next().is_some()
}

/// Whether the pool has a host in the part that two blocks have in common.
pub(super) fn has_host_in_overlap(store: &Store, id: PoolId, own: Prefix, other: Prefix) -> bool {
    let part = if own.contains(other) { other } else { own };
    if own.overlaps(other) && store.pool(id).leased_range_overlapping(part).is_some() {
        return true;
    }
    let trie = store
        .pool_index(id)
        .trie_containing(part)
        .filter(|_| own.overlaps(other));
    let (mut left, mut found) = (HOST_SEARCH_ALLOCATIONS_MAX, false);
    let _end = trie.map(|trie| {
        trie.visit_allocations_from(&store.index().nodes, Some(part.first()), &mut |id| {
            let allocation = store.allocation(id);
            if allocation.block.first() > part.last() {
                return ControlFlow::Break(());
            }
            left = left.saturating_sub(1);
            found = left == 0 || (allocation.block.is_single() && allocation.is_ordinary_holder());
            if found {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })
    });
    found
}

/// Adds to `spec` an exclusion for each gateway that the hosts of the pool `source` still use, but that their pool will
/// not have after a change. `spec` and `fields` describe the pool that gets the hosts. `used` lists the gateways of
/// `source` to consider.
pub(crate) fn carry_over_former_gateways(
    store: &Store,
    source: PoolId,
    used: impl Iterator<Item = (Address, GatewayRole)>,
    spec: &mut PoolSpec,
    fields: &ResolvedPoolFields,
) {
    if !store.is_rule_active(VersionedRule::GatewaysAreReserved) {
        return;
    }
    let before = store.pool(source);
    let has_host = |old: &&PoolBlock| {
        has_hosts(store, source)
            && fields
                .blocks
                .iter()
                .any(|new| has_host_in_overlap(store, source, old.cidr, new.cidr))
    };
    let subnets: Vec<Prefix> = before
        .blocks
        .iter()
        .filter(has_host)
        .map(|block| block.subnet)
        .collect();
    let is_of_hosts = fields.bounds.default == Some(fields.family.bits());
    for (address, role) in used {
        let is_used = subnets
            .iter()
            .any(|subnet| role == GatewayRole::Former || subnet.contains_address(address));
        let stays = fields.next_hops.contains(&address)
            || (is_of_hosts
                && fields
                    .blocks
                    .iter()
                    .any(|block| block.gateway == Some(address)));
        // Check whether an exclusion already covers the gateway. An ordinary exclusion counts only if the gateway was
        // already a former gateway and lies in no child pool, because an ordinary exclusion does not reach into a child
        // pool, nor follow the hosts out of the pool.
        let is_in_child = child_pool_containing(store, source, address).is_some();
        let is_listed = spec.exclude.iter().any(|exclusion| {
            (exclusion.first, exclusion.last) == (address, address)
                && (is_former_gateway_exclusion(exclusion)
                    || (role == GatewayRole::Former && !is_in_child))
        });
        // Like a gateway, a former next hop in the pool stays reserved even without hosts. Unlike a gateway, a next hop
        // may lie outside the hosts' subnet.
        let is_own = is_of_hosts
            && !is_in_child
            && fields
                .blocks
                .iter()
                .any(|block| block.cidr.contains_address(address));
        let is_kept_hop = before.next_hops.contains(&address)
            && (is_own || (!subnets.is_empty() && is_in_space_of(store, before, address)));
        if (is_used || is_kept_hop) && !stays && !is_listed {
            spec.exclude.push(former_address_exclusion(
                store,
                address,
                ReservedAs::Gateway,
            ));
        }
    }
}

/// Whether an address has the pool's family, and lies in any pool of its space.
fn is_in_space_of(store: &Store, pool: &Pool, address: Address) -> bool {
    let mut tenants = [pool.tenant, root_pool_tenant(store.tables(), pool)].into_iter();
    Family::of(address) == pool.family
        && tenants
            .any(|tenant| !pools_containing_address(store, tenant, &pool.space, address).is_empty())
}

/// Checks that the rules `first` and `last` put no new gateway on an address that is allocated in the pool itself. From
/// state version 6 on, `gateway_holders::check_derived_gateways` replaces this check.
pub(super) fn check_gateways_unallocated(
    store: &Store,
    id: PoolId,
    spec: &PoolSpec,
    fields: &ResolvedPoolFields,
) -> Result<(), Rejection> {
    if store.is_rule_active(VersionedRule::GatewaysAvoidHolders)
        || default_claim_mode(spec.usable_only, fields.bounds.default, fields.family)
            == DefaultClaimMode::None
    {
        return Ok(());
    }
    let before = &store.pool(id).blocks;
    let there: Vec<Address> = before.iter().filter_map(|block| block.gateway).collect();
    let index = store.pool_index(id);
    for block in fields
        .blocks
        .iter()
        .filter(|block| is_positional_gateway(block.rule))
    {
        let Some(gateway) = block.gateway.filter(|gateway| !there.contains(gateway)) else {
            continue;
        };
        let single = Prefix::single(gateway);
        let held = index
            .trie_containing(single)
            .and_then(|trie| trie.overlapping_allocation(&store.index().nodes, single));
        let Some(held) = held else {
            continue;
        };
        let is_withheld = match &store.allocation(held).holder {
            Holder::Reservation { .. } => true,
            Holder::Claim(claim) => claim.asked.reservation,
            Holder::Child { .. } => store.is_rule_active(VersionedRule::GatewaysAreReserved),
        };
        if !is_withheld {
            return Err(Rejection::AddressTaken {
                cidr: single,
                held: Box::new(allocation_view(store, held)),
            });
        }
    }
    Ok(())
}
