//! Finds the backup's claims that the files do not list.
//!
//! A file speaks only for the claims that it could list: an export for all, a Terraform state for those of its workspace, a table
//! for those that no workspace has, and a DHCP server for none.

use std::collections::{BTreeMap, BTreeSet};

use api::requests::ClaimCreate;
use ctl_import::{Evidence, RowRef, leased_ranges};
use ipam_types::command::Placement;
use ipam_types::name::Name;

use super::RecoveryDiff;
use crate::commands::cluster::recover::check::space_of_evidence;
use crate::commands::inventory::{ClaimSummary, Inventory, terraform_marker};

/// Which claims the files are able to list.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// The pools with rows of tables, and those with resources of Terraform states.
    table_pools: BTreeSet<String>,
    state_pools: BTreeSet<String>,
    /// The workspaces of the states, each with its latest generation.
    workspaces: BTreeMap<String, u64>,
}

impl Coverage {
    pub(crate) fn add_row(&mut self, location: &RowRef, claim: &ClaimCreate, pool: &str) {
        if location.terraform.is_none() {
            if !location.kind.is_for_dhcp_clients() {
                self.table_pools.insert(pool.to_owned());
            }
            return;
        }
        self.state_pools.insert(pool.to_owned());
        if let Some(workspace) = workspace_of(terraform_marker(&claim.annotations)) {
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
    /// Whether a file speaks for a claim.
    fn is_covered(&self, held: &ClaimSummary) -> bool {
        self.is_exported(&held.pool)
            || match workspace_of(held.marker.as_ref()) {
                Some(workspace) => self.coverage.workspaces.contains_key(workspace),
                None => self.coverage.table_pools.contains(&held.pool),
            }
    }

    /// Whether the files would list an unlisted claim if it still existed. A state may be older than the claim.
    pub(crate) fn has_ended(&self, held: &ClaimSummary) -> bool {
        let latest = self.coverage.latest_generation(held);
        self.is_exported(&held.pool)
            || (self.is_covered(held) && latest.is_none_or(|it| held.generation <= it))
    }

    /// The pools that Terraform uses, and in which no file speaks for some client, each with a claim of that client. It may have
    /// made more claims since the backup.
    pub(crate) fn pools_with_other_clients(&self) -> BTreeMap<&'a str, &'a ClaimSummary> {
        let of_others = self.unlisted_claims().into_iter().filter(|held| {
            held.host.is_none()
                && !self.is_covered(held)
                && (held.marker.is_some() || self.coverage.state_pools.contains(&held.pool))
        });
        of_others.map(|held| (held.pool.as_str(), held)).collect()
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
