//! Describes why ipamd cannot hold a block for the object that uses it.

use api::views::{Allocation, Lookup};
use ipam_types::view::Phase;

pub(crate) fn describe_lookup(lookup: &Lookup) -> Option<String> {
    if let Some(held) = &lookup.allocation {
        return Some(describe_overlap(held));
    }
    let pool = lookup.pools.last()?;
    Some(if lookup.held_in_part {
        format!("overlaps allocations in pool {pool}")
    } else {
        format!("lies in pool {pool}")
    })
}

/// Describes the allocation that a block overlaps, such as "overlaps 10.0.1.0/24 of claim east.node-1.ipv4 in pool
/// east". For a controller's claim, the name already shows the cluster and the Node or Service.
pub(crate) fn describe_overlap(held: &Allocation) -> String {
    let (cidr, pool) = (held.cidr, &held.pool);
    match (&held.claim, &held.child, &held.tenant) {
        (Some(claim), ..) if held.phase == Phase::Released => {
            format!("overlaps {cidr}, which pool {pool} keeps for the released claim {claim}")
        }
        (Some(claim), ..) => format!("overlaps {cidr} of claim {claim} in pool {pool}"),
        (_, Some(child), _) => format!("overlaps pool {child} ({cidr})"),
        (.., Some(tenant)) => format!("overlaps {cidr} of tenant {tenant}"),
        _ => format!("overlaps {cidr}, which pool {pool} reserves"),
    }
}
