//! Checks the result of a recovery: every address that the files show in use must be held or reserved.
//!
//! A real run reads the cluster's state again for this check, and uses nothing that the plan has concluded.

use std::collections::BTreeMap;

use ipam_types::command::Range;
use ipam_types::prefix::Prefix;

use super::evidence::{Evidence, space_of_evidence};
use super::report::{RecoveryChange, RecoveryReportRow};
use crate::inventory::claims::Inventory;

/// Returns a conflict for each piece of evidence with an address that a pool could still allocate. `held` returns the
/// addresses in a block of a pool that are taken, and not in their grace period.
pub(crate) fn find_free_evidence(
    inventory: &Inventory,
    held: impl Fn(&str, Prefix) -> Vec<Range>,
    evidence: &[Evidence],
) -> Vec<RecoveryReportRow> {
    // Collect the free ranges by space and first address. They do not overlap within a space, because a child pool
    // counts as an allocation of its parent.
    let mut free = BTreeMap::new();
    for (name, pool) in inventory.pools() {
        for cidr in &pool.status.allocated_cidrs {
            for range in Range::from(cidr.0).without(held(name, cidr.0)) {
                free.insert((&pool.status.space, range.first), (range, name));
            }
        }
    }
    let conflicts = evidence.iter().filter_map(|one| {
        let space = space_of_evidence(inventory, one)?;
        let ((of, _), (range, pool)) = free.range(..=(space, one.addresses.last)).next_back()?;
        let addresses = range.intersection(one.addresses).filter(|_| *of == space)?;
        Some(RecoveryReportRow {
            change: RecoveryChange::Conflict,
            block: addresses.to_string(),
            pool: String::clone(pool),
            name: "-".to_owned(),
            owner: None,
            detail: format!(
                "{} shows it in use, but it is neither held nor reserved; run the command again, or exclude it from the pool",
                one.at
            ),
        })
    });
    conflicts.collect()
}
