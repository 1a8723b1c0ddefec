//! Finds the backup's claims that the files do not list.

use std::collections::BTreeSet;

use allocator::command::Placement;
use allocator::name::Name;
use ctl_import::{Evidence, leased_ranges};

use super::RecoveryDiff;
use crate::commands::cluster::recover::check::space_of_evidence;
use crate::commands::inventory::{ClaimSummary, Inventory};

impl<'a> RecoveryDiff<'a> {
    /// The backup's claims in the files' pools that no row mentions. A reservation is among them only if a range has replaced it.
    /// Only an export can show that a router is gone, because the rows of gateways in other files are skipped.
    pub(crate) fn unlisted_claims(&self) -> Vec<&'a ClaimSummary> {
        let is_unlisted = |held: &&ClaimSummary| match (held.is_reservation, held.placement) {
            (true, _) => self.is_replaced_by_range(held),
            (false, Placement::Router) => self.pools_with_exported_claims.contains(&held.pool),
            (false, _) => self.pools_with_claims.contains(&held.pool),
        };
        self.unmatched_claims().filter(is_unlisted).collect()
    }

    /// Whether a current or former DHCP range of a complete export lies on a reservation.
    fn is_replaced_by_range(&self, held: &ClaimSummary) -> bool {
        let row = Name::new(&held.pool)
            .ok()
            .and_then(|pool| self.exact_pools.get(&pool));
        !self.pools_with_exported_claims.is_empty()
            && row
                .into_iter()
                .flat_map(leased_ranges)
                .any(|it| it.overlaps(held.block.into()))
    }

    /// The backup's reservations that an export lacks, and that stay.
    pub(crate) fn kept_reservations(&self) -> impl Iterator<Item = &ClaimSummary> {
        self.unmatched_claims().filter(move |held| {
            held.is_reservation && self.is_exported(&held.pool) && !self.is_replaced_by_range(held)
        })
    }

    fn unmatched_claims(&self) -> impl Iterator<Item = &'a ClaimSummary> {
        let claims = self.inventory.claims.values();
        claims
            .filter(|held| held.is_from_backup && !self.matched_claims.contains(held.name.as_str()))
    }

    /// Whether an export of claims covers the pool.
    pub(crate) fn is_exported(&self, pool: &str) -> bool {
        self.pools_with_exported_claims.contains(pool)
            || (self.exported_pools.contains(pool) && !self.pools_with_exported_claims.is_empty())
    }
}

/// The claims in the ranges of the files, and at the addresses that they mention.
pub(super) fn mentioned_claims<'a>(
    inventory: &'a Inventory,
    evidence: &[Evidence],
) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    for one in evidence.iter().filter(|it| it.lists_claims) {
        let space = space_of_evidence(inventory, one);
        let pools = inventory.pools.iter().filter(|(_, pool)| {
            let mut cidrs = pool.status.allocated_cidrs.iter();
            cidrs.any(|it| one.addresses.overlaps(it.0.into())) && Some(&pool.status.space) == space
        });
        let claims = pools.flat_map(|(pool, _)| inventory.overlapping(pool, one.addresses));
        names.extend(claims.map(|held| held.name.as_str()));
    }
    names
}
