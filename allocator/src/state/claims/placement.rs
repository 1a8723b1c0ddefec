//! Lets a router or a fixed host in a DHCP range hold an address that its pool reserves.
//!
//! A claim's *placement* says whether it is for a router or for a fixed host. The claim takes the place of the
//! reservation, which returns when the claim ends.

use alloc::format;
use alloc::string::String;

use crate::record::{AllocationId, PoolId};
use crate::state::layout::RESERVATIONS_MAX;
use crate::state::pools::gateway_holders::{has_foreign_gateway, is_current_gateway};
use crate::state::pools::reserved::check_exact_block_obtainable;
use crate::state::store::Store;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::types::{ClaimSpec, Placement, Prefix, Rejection, len_to_u64};

/// Checks that the block suits the claim's placement: a router needs a gateway or next hop, and a fixed host needs an
/// address in a DHCP range. Both need a pool of their own tenant.
pub(super) fn check_placement(
    store: &Store,
    spec: &ClaimSpec,
    id: PoolId,
    block: Prefix,
) -> Result<(), Rejection> {
    let (pool, address) = (store.pool(id), block.first());
    let (problem, allowed) = match spec.placement {
        Placement::Ordinary => return Ok(()),
        _ if spec.tenant != pool.spec.tenant => (
            String::from("the pool belongs to another tenant"),
            "a pool of the tenant",
        ),
        Placement::Router if !is_current_gateway(store, id, address) => (
            format!("{address} is no gateway or next hop"),
            "the gateway or a next hop of a pool of single addresses",
        ),
        Placement::Router if has_foreign_gateway(store, id, block) => (
            format!("{address} is the gateway of another tenant"),
            "a gateway of the tenant",
        ),
        Placement::InDhcpRange if pool.leased_range_overlapping(block).is_none() => (
            format!("{address} lies in no DHCP range of the pool"),
            "an address of a current or former range",
        ),
        Placement::Router | Placement::InDhcpRange => return Ok(()),
    };
    Err(invalid_field_rejection(
        placement_field(spec.placement),
        &problem,
        String::from(allowed),
    ))
}

/// Checks that a claim can get the exact block that it names.
pub(super) fn check_block_obtainable_with_placement(
    store: &Store,
    spec: &ClaimSpec,
    pool: PoolId,
    cidr: Prefix,
) -> Result<(), Rejection> {
    if spec.placement == Placement::Ordinary {
        return check_exact_block_obtainable(store, pool, cidr, |_| false);
    }
    let index = store.pool_index(pool);
    let gives_way = |id: AllocationId| {
        store.allocation(id).is_pool_reservation()
            && !index.policy.excludes(cidr, spec.placement)
            && !has_foreign_gateway(store, pool, cidr)
    };
    check_exact_block_obtainable(store, pool, cidr, gives_way)?;
    check_placement(store, spec, pool, cidr)?;
    // The claim splits a reservation into smaller blocks. The reserved blocks and the claims with a placement are
    // limited together, because a pool with too many of them could not be edited.
    let parts = len_to_u64(
        index
            .excluded_blocks
            .len()
            .saturating_add(cidr.length().into()),
    );
    count_limit_check(
        "reserved blocks",
        parts.saturating_add(index.policy.placed_holder_count()),
        len_to_u64(RESERVATIONS_MAX),
    )
}

/// Checks that a claim for a router, or for a fixed host in a DHCP range, names one exact address.
pub(super) fn validate_placement(spec: &ClaimSpec, block: Option<Prefix>) -> Result<(), Rejection> {
    let is_host = block.is_some_and(Prefix::is_single) && !spec.reservation && !spec.is_range();
    if spec.placement == Placement::Ordinary || is_host {
        return Ok(());
    }
    Err(invalid_field_rejection(
        placement_field(spec.placement),
        "the claim is a reservation, or is not for one exact address",
        String::from("only with a single address as cidr"),
    ))
}

/// The field of the API that sets a placement.
pub(super) fn placement_field(placement: Placement) -> &'static str {
    if placement == Placement::Router {
        "router"
    } else {
        "inDhcpRange"
    }
}
