//! Builds the view of a pool, with its usage and its inherited settings.

use alloc::vec::Vec;

use crate::record::{Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout::{is_positional_gateway, resolve_gateway, unusable_addresses};
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::index::pool::PoolIndex;
use crate::state::store::index::vlans::{effective_vlan_domain, effective_vlan_ranges};
use crate::types::{
    Blocks, Capacity, ClaimCounts, Count, ExclusionKind, FormerAddresses, FormerUse, Fullness,
    Inherited, NetworkConfig, PoolCidrView, PoolSpec, PoolView, Range, ReservedAs, VlanView,
    add_counts, len_to_u64, subtract_counts,
};

use super::{effective_network_config, reservation_kind, vlan_for_view};

pub(crate) fn pool_view(store: &Store, id: PoolId) -> PoolView {
    let pool = store.pool(id);
    let index = store.pool_index(id);
    let capacity = pool_address_capacity(index);
    let largest = index.largest_free_length();
    let content = store.tables().pool_statuses.get(id);
    PoolView {
        network_config: effective_network_config(store, pool),
        capacity,
        blocks: default_block_counts(store, id),
        utilization_e4: utilization_e4(&capacity),
        fragmentation_e4: fragmentation_e4(pool.family.bits(), capacity.available, largest),
        largest_free_prefix_length: largest,
        out_of_policy: count_policy_violations(store, id),
        out_of_policy_since_ms: content.and_then(|content| content.out_of_policy_since_ms),
        exhausted_since_ms: content.and_then(|content| content.exhausted_since_ms),
        children: len_to_u64(index.usage.child_pools.len()),
        claims: index.usage.claims,
        content_revision: content.map_or(pool.revision, |content| content.revision),
        content_changed_at_ms: content.and_then(|content| content.changed_at_ms),
        leasable_ranges: leasable_ranges(store, id),
        fullness: store
            .is_rule_active(VersionedRule::PoolsReportFullness)
            .then(|| pool_fullness(store, id)),
        vlan: vlan_view(store, pool),
        ..pool_view_without_usage(store, pool)
    }
}

/// A pool's capacity in blocks of its default length; `None` if it has no default length.
pub(crate) fn default_block_counts(store: &Store, id: PoolId) -> Option<Blocks> {
    let pool = store.pool(id);
    pool.default_prefix_length.map(|prefix_length| Blocks {
        prefix_length,
        total: total_block_count(&pool.blocks, prefix_length),
        available: claimable_block_count(store, id, prefix_length),
    })
}

fn vlan_view(store: &Store, pool: &Pool) -> VlanView {
    let lineage = || pool_and_ancestors(store.tables(), pool);
    VlanView {
        id: vlan_for_view(store, lineage()),
        domain: effective_vlan_domain(lineage()).cloned(),
        ranges: effective_vlan_ranges(lineage())
            .unwrap_or_default()
            .to_vec(),
    }
}

/// How many more claims of this length the pool can serve.
fn claimable_block_count(store: &Store, id: PoolId, length: u8) -> Count {
    let pool = store.pool(id);
    let skipped = store
        .skipped_special_addresses(id)
        .filter(|_| pool.defaults_to_single_address() && length == pool.family.bits())
        .count();
    subtract_counts(
        store.pool_index(id).count_allocatable_blocks(length),
        Count::from(len_to_u64(skipped)),
    )
}

/// How full a pool is: the addresses that claims have used, and those that further claims can get. This is the only
/// definition of fullness.
pub(crate) fn pool_fullness(store: &Store, id: PoolId) -> Fullness {
    let (pool, usage) = (store.pool(id), &store.pool_index(id).usage);
    let (bits, children) = (pool.family.bits(), &store.index().child_blocks);
    let planned = children.planned_addresses(id, bits);
    let used = add_counts(usage.allocated, usage.released)
        .checked_sub(add_counts(planned, usage.placed))
        .unwrap_or_default();
    let is_site = !planned.is_zero();
    // Report no fullness for a host's block: the host gets another block when this one is full, so only the parent can
    // run out. Nor for a site (a pool with planned child pools) until claims use it.
    if pool.is_host_block() || (is_site && used.is_zero()) {
        return Fullness::default();
    }
    // A site's default prefix length counts only once its claims add up to one block of that length. Until then, the
    // default is only the size of the site's subnets.
    let default = pool.default_prefix_length.filter(|length| {
        !is_site || Count::power_of_two(bits.saturating_sub(*length)) <= Some(used)
    });
    let length = children.carved_length(id).or(default).unwrap_or(bits);
    let free = claimable_block_count(store, id, length)
        .checked_shl(bits.saturating_sub(length))
        .expect("the free blocks lie in the address space");
    Fullness { used, free }
}

/// The part of a pool's view that follows from the pool's own record. The record may come from the history.
pub(crate) fn pool_view_without_usage(store: &Store, pool: &Pool) -> PoolView {
    PoolView {
        spec: PoolSpec::clone(&pool.spec),
        space: pool.space.clone(),
        cidrs: pool
            .blocks
            .iter()
            .map(|block| cidr_view_with_inherited(store, block))
            .collect(),
        family: pool.family,
        min_prefix_length: pool.min_prefix_length,
        max_prefix_length: pool.max_prefix_length,
        default_prefix_length: pool.default_prefix_length,
        draining_since_ms: pool.not_allocating_since_ms(),
        closed_since_ms: pool.closed_since_ms(),
        revision: pool.revision,
        content_revision: pool.revision,
        content_changed_at_ms: None,
        created_at_ms: pool.created_at_ms,
        updated_at_ms: pool.updated_at_ms,
        alias_of: Vec::new(),
        origin: pool.origins.get(&pool.spec.name).cloned(),
        former_addresses: store
            .is_rule_active(VersionedRule::MarksAreTyped)
            .then(|| former_addresses(store, pool)),
        network_config: NetworkConfig::default(),
        capacity: Capacity::default(),
        blocks: None,
        utilization_e4: 0,
        fragmentation_e4: 0,
        largest_free_prefix_length: None,
        out_of_policy: 0,
        out_of_policy_since_ms: None,
        exhausted_since_ms: None,
        children: 0,
        claims: ClaimCounts::default(),
        leasable_ranges: Vec::new(),
        fullness: None,
        vlan: VlanView::default(),
    }
}

pub(crate) fn former_addresses(store: &Store, pool: &Pool) -> Vec<FormerAddresses> {
    let excluded = pool
        .spec
        .exclude
        .iter()
        .filter_map(|exclusion| match exclusion.kind {
            ExclusionKind::Former(was) => Some(FormerAddresses {
                range: exclusion.range(),
                was,
                reclaim_at_ms: None,
            }),
            ExclusionKind::Untyped | ExclusionKind::Listed | ExclusionKind::CidrEnd => None,
        });
    let leased = pool
        .former_dhcp_ranges
        .iter()
        .map(|former| FormerAddresses {
            range: former.range,
            was: FormerUse::DhcpRange,
            reclaim_at_ms: former
                .reclaim_ms
                .map(|ms| store.clock().earliest_wall_ms_at(ms)),
        });
    let mut all: Vec<FormerAddresses> = excluded.chain(leased).collect();
    all.sort_by_key(|former| former.range);
    all
}

/// The addresses that a DHCP server may lease: those that the pool reserves only for its DHCP ranges, without the
/// addresses that no host can use.
fn leasable_ranges(store: &Store, id: PoolId) -> Vec<Range> {
    let pool = store.pool(id);
    if pool.spec.dhcp_ranges.is_empty() {
        return Vec::new();
    }
    let reservations = store
        .pool_index(id)
        .excluded_blocks
        .values()
        .map(|id| store.allocation(*id));
    let leased = reservations
        .filter(|reservation| reservation_kind(store, reservation) == ReservedAs::DhcpRange);
    Range::coalesce(leased.flat_map(|reservation| {
        let around = pool
            .block_containing(reservation.block)
            .expect("an allocation lies in its pool");
        let unusable = unusable_addresses(around.subnet).map(|(address, _)| address);
        // Remove the gateway too, because a pool of blocks wider than one address does not reserve it.
        Range::from(reservation.block).without(unusable.chain(around.gateway).map(Range::single))
    }))
}

/// The view of a pool's CIDR, with the settings that its child pools inherit. Before state version 5 those settings are
/// left out, because older nodes could not decode them.
fn cidr_view_with_inherited(store: &Store, block: &PoolBlock) -> PoolCidrView {
    let mut view = cidr_view(block);
    if store.is_rule_active(VersionedRule::GatewaysAreReserved) {
        view.inherited = Inherited {
            gateway: block.rule,
            flat: Some(block.flat),
        };
    }
    view
}

/// The number of holders that violate the pool's current policy.
fn count_policy_violations(store: &Store, id: PoolId) -> u64 {
    store.pool_index(id).policy_violation_count(store.pool(id))
}

pub(crate) fn cidr_view(block: &PoolBlock) -> PoolCidrView {
    PoolCidrView {
        cidr: block.cidr,
        subnet: block.subnet,
        gateway: block.gateway,
        gateway_stays: is_positional_gateway(block.rule)
            && block.gateway != resolve_gateway(block.subnet, block.rule),
        inherited: Inherited::default(),
    }
}

/// A pool's capacity in addresses.
pub(crate) fn pool_address_capacity(index: &PoolIndex) -> Capacity {
    Capacity {
        total: index.total,
        allocated: index.usage.allocated,
        in_use: index.usage.in_use,
        released: index.usage.released,
        reserved: index.usage.reserved,
        available: index.available_address_count(),
    }
}

/// A pool's utilization, (allocated + released) / (total − reserved), in ten-thousandths and rounded down.
pub(crate) fn utilization_e4(capacity: &Capacity) -> u32 {
    add_counts(capacity.allocated, capacity.released)
        .ratio_in_basis_points(subtract_counts(capacity.total, capacity.reserved))
}

/// The share of the free addresses that lie outside the largest free block, in ten-thousandths, rounded down.
pub(crate) fn fragmentation_e4(bits: u8, free: Count, largest: Option<u8>) -> u32 {
    let largest = largest.and_then(|length| Count::power_of_two(bits.saturating_sub(length)));
    largest.map_or(0, |largest| {
        subtract_counts(free, largest).ratio_in_basis_points(free)
    })
}

/// How many blocks of this prefix length fit in the pool's CIDRs, whether they are free or not.
fn total_block_count(blocks: &[PoolBlock], length: u8) -> Count {
    let each = blocks
        .iter()
        .filter_map(|block| Count::power_of_two(length.checked_sub(block.cidr.length())?));
    each.fold(Count::ZERO, add_counts)
}
