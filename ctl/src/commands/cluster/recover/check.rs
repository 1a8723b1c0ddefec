//! Checks the result of a recovery: every address of the evidence must be held or reserved.
//!
//! The check reads the state again, and uses nothing that the comparison has concluded. A block in its grace period counts as free.

use std::collections::BTreeMap;

use client::Client;
use ctl_core::failure::CliError;
use ctl_import::Evidence;
use ipam_types::command::Range;
use ipam_types::name::Name;

use super::allocations::Allocations;
use super::report::{RecoveryChange, RecoveryReportRow};
use crate::commands::inventory::Inventory;

/// One conflict for each piece of evidence with an address that a pool could allocate.
pub(super) async fn find_free_evidence(
    client: &Client,
    tenant: &Name,
    evidence: &[Evidence],
) -> Result<Vec<RecoveryReportRow>, CliError> {
    let inventory = Inventory::load_pools_only(client, tenant).await?;
    let allocations = Allocations::load(client, tenant, &inventory).await?;
    // A child pool is an allocation of its parent, so the free ranges of a space do not overlap.
    let mut free = BTreeMap::new();
    for (name, pool) in &inventory.pools {
        for cidr in &pool.status.allocated_cidrs {
            let taken = allocations.overlapping(name, cidr.0);
            let held = taken.filter(|it| !it.is_released());
            for range in Range::from(cidr.0).without(held.map(|it| it.block.into())) {
                free.insert((&pool.status.space, range.first), (range, name));
            }
        }
    }
    let conflicts = evidence.iter().filter_map(|one| {
        let space = space_of_evidence(&inventory, one)?;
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
    Ok(conflicts.collect())
}

/// `None` in another tenant's pool, which this tenant's recovery does not open.
pub(super) fn space_of_evidence<'a>(
    inventory: &'a Inventory,
    one: &'a Evidence,
) -> Option<&'a Name> {
    let pool = one.pool.as_deref().unwrap_or_default();
    let known = inventory.pools.get(pool).map(|it| &it.status.space);
    known.or((!pool.contains('/')).then_some(&one.space))
}
