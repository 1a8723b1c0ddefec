//! The consistency check of DHCP ranges.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

use crate::state::pools::dhcp::check_dhcp_ranges;
use crate::state::store::Store;

use super::{VerifyFailure, check_invariant};

/// Checks that each pool's DHCP ranges are valid and overlap none of its child pools (invariant 23). Also checks the
/// index of the former ranges' deadlines (invariant 7).
pub(super) fn verify_dhcp_ranges(store: &Store) -> Result<(), VerifyFailure> {
    let mut deadlines = BTreeSet::new();
    for (id, pool) in store.tables().pools.iter() {
        let parent = pool.parent_id().map(|parent| store.pool(parent));
        let is_leased_in_parent = pool.blocks.iter().any(|block| {
            parent.is_some_and(|parent| parent.leased_range_overlapping(block.cidr).is_some())
        });
        check_invariant(
            check_dhcp_ranges(pool).is_ok() && !is_leased_in_parent,
            23,
            || format!("the DHCP ranges in pool {}", pool.spec.name),
        )?;
        deadlines.extend(pool.next_reclaim_ms().map(|due_ms| (due_ms, id)));
    }
    check_invariant(deadlines == store.index().dhcp_deadlines, 7, || {
        String::from("the former DHCP ranges by deadline")
    })
}
