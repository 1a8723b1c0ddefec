//! Finds the backup's claims that the files do not list.

use std::collections::{BTreeMap, BTreeSet};

use allocator::command::Placement;
use allocator::name::Name;
use api::requests::ClaimCreate;
use ctl_import::{Evidence, RowRef, leased_ranges};

use super::RecoveryDiff;
use crate::commands::cluster::recover::check::space_of_evidence;
use crate::commands::inventory::{ClaimSummary, Inventory, terraform_marker};

/// Which claims the files are able to list.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// The pools with rows that are not from a Terraform state, and whether any of those is not from a DHCP server either.
    pools: BTreeMap<String, bool>,
    /// The workspaces of the states, each with its latest generation.
    workspaces: BTreeMap<String, u64>,
}

impl Coverage {
    pub(crate) fn add_row(&mut self, location: &RowRef, claim: &ClaimCreate, pool: &str) {
        if location.terraform.is_none() {
            *self.pools.entry(pool.to_owned()).or_default() |= !location.kind.is_for_dhcp_clients();
        } else if let Some(workspace) = workspace_of(terraform_marker(&claim.annotations)) {
            let latest = self.workspaces.entry(workspace.to_owned()).or_default();
            *latest = location.generation.unwrap_or_default().max(*latest);
        }
    }

    fn latest_generation(&self, held: &ClaimSummary) -> Option<u64> {
        self.workspaces
            .get(workspace_of(held.marker.as_ref())?)
            .copied()
    }
}

fn workspace_of(marker: Option<&String>) -> Option<&str> {
    Some(marker?.split_once('/')?.0)
}

impl<'a> RecoveryDiff<'a> {
    /// Whether the files would list an unlisted claim if it still existed.
    pub(crate) fn has_ended(&self, held: &ClaimSummary) -> bool {
        match self.coverage.latest_generation(held) {
            _ if self.is_exported(&held.pool) => true,
            Some(latest) => held.generation <= latest,
            None => self.coverage.pools.get(&held.pool) == Some(&true),
        }
    }

    /// The pools that only Terraform states cover, although other clients have claims there. Those may have made more since.
    pub(crate) fn pools_with_other_clients(&self) -> BTreeSet<&'a str> {
        let of_others = self.unlisted_claims().into_iter().filter(|held| {
            held.host.is_none()
                && !self.coverage.pools.contains_key(&held.pool)
                && self.coverage.latest_generation(held).is_none()
        });
        of_others.map(|held| held.pool.as_str()).collect()
    }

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
