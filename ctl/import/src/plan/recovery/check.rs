//! Checks the result of a recovery: every address of the evidence must be held or reserved.
//!
//! A real run reads the state again for this, and uses nothing that the plan has concluded.

use std::collections::BTreeMap;

use ipam_types::command::Range;
use ipam_types::prefix::Prefix;

use super::evidence::{Evidence, space_of_evidence};
use super::report::{RecoveryChange, RecoveryReportRow};
use crate::inventory::claims::Inventory;

/// One conflict for each piece of evidence with an address that a pool could allocate.
/// `held` returns the addresses in a block of a pool that are taken, and not in their grace period.
pub(crate) fn find_free_evidence(
    inventory: &Inventory,
    held: impl Fn(&str, Prefix) -> Vec<Range>,
    evidence: &[Evidence],
) -> Vec<RecoveryReportRow> {
    // A child pool is an allocation of its parent, so the free ranges of a space do not overlap.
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
