//! Says what keeps a pool from being deleted.

use ipam_types::name::Name;
use ipam_types::view::{AllocationView, Phase};

use crate::plural::counted;
use crate::scalar::Time;

/// Builds the `detail` that says what prevents a pool's deletion. The count `claims` includes blocks in their grace
/// period, and `holders` has only the pool's first holders.
pub(super) fn pool_in_use_detail(
    pool: &Name,
    claims: u64,
    children: u64,
    holders: &[AllocationView],
) -> String {
    let children = counted(children, "child pool");
    let released = || holders.iter().filter(|it| it.phase == Phase::Released);
    let Some(first) = released().next() else {
        return format!(
            "The pool {pool} holds {} and {children}.",
            counted(claims, "claim")
        );
    };
    let is_complete = holders.iter().filter(|it| it.child.is_none()).count() as u64 == claims;
    let blocks = released().count() as u64;
    let held = match claims.saturating_sub(blocks) {
        _ if !is_complete => format!("{claims} claims or released blocks,"),
        0 => counted(blocks, "released block"),
        active => format!(
            "{}, {}",
            counted(active, "claim"),
            counted(blocks, "released block")
        ),
    };
    let block = first.cidr;
    let kept = match first.reclaim_at_ms {
        Some(at_ms) => format!("The grace period of {block} ends at {}", Time(at_ms)),
        None => format!("{block} is retained until an operator reclaims it"),
    };
    format!(
        "The pool {pool} holds {held} and {children}. {kept}. A deletion with a cascade does not wait for that."
    )
}
