//! Finds the backup's claims that the files do not list.
//!
//! A file covers only the claims that it could list. An export covers all claims, a Terraform state those of its
//! workspace, and a table those of no workspace. Fixed hosts and sightings cover no claims.

use std::collections::{BTreeMap, BTreeSet};

use api::fields::ClaimTarget;
use api::requests::{AllocationReclaim, ClaimCreate};
use ipam_types::command::Placement;
use ipam_types::name::Name;
use ipam_types::view::Phase;

use super::RecoveryDiff;
use crate::facts::origin::Origin;
use crate::inventory::allocations::{Allocations, BlockUse};
use crate::inventory::claims::{ClaimSummary, Inventory, terraform_marker};
use crate::inventory::dhcp_ranges::leased_ranges;
use crate::plan::recovery::evidence::{Evidence, space_of_evidence};
use crate::plan::recovery::exports::{ExportAge, is_of_other_cluster};
use crate::plan::recovery::report::{RecoveryChange, RecoveryReportRow, unlisted_claim_row};

/// Which claims the files are able to list.
#[derive(Debug, Default)]
pub(crate) struct Coverage {
    /// The pools with rows of tables or exports. `state_pools` has the pools with resources of Terraform states.
    table_pools: BTreeSet<String>,
    state_pools: BTreeSet<String>,
    /// The pools that an export describes.
    pub(super) exported_pools: BTreeSet<String>,
    /// The pools of which an export lists a claim.
    pools_with_exported_claims: BTreeSet<String>,
    /// The workspaces of the Terraform states, each with the highest generation among its claims.
    workspaces: BTreeMap<String, u64>,
    /// The pools whose exported claims may lack those made after the backup, because the export is outdated or of
    /// another cluster. Each has the age of its export.
    pub(crate) doubts: BTreeMap<String, ExportAge>,
}

impl Coverage {
    /// Whether a file names the holders in a pool.
    pub(super) fn has_holders(&self, pool: &str) -> bool {
        // A Terraform state is not enough if an export of another cluster has rows in the pool, because those rows hide
        // the clients that the state does not cover.
        self.table_pools.contains(pool)
            || (self.state_pools.contains(pool)
                && self.doubts.get(pool) != Some(&ExportAge::OfOtherCluster))
    }

    /// Whether an export of claims covers the pool.
    pub(super) fn is_exported(&self, pool: &str) -> bool {
        self.pools_with_exported_claims.contains(pool)
            || (self.exported_pools.contains(pool) && !self.pools_with_exported_claims.is_empty())
    }

    /// Whether any file is of a kind that could list this claim.
    fn is_covered(&self, held: &ClaimSummary) -> bool {
        self.is_exported(&held.pool)
            || match workspace_of(held.marker.as_ref()) {
                Some(workspace) => self.workspaces.contains_key(workspace),
                None => self.table_pools.contains(&held.pool),
            }
    }

    /// Whether a claim that no file lists must have ended, because the files would list it if it still existed. A
    /// Terraform state cannot show that for a claim that is newer than all of its own.
    pub(crate) fn has_ended(&self, held: &ClaimSummary) -> bool {
        let latest = self.latest_generation(held);
        // If any export is outdated, do not treat the other files as complete: they may list only what that export
        // lacks.
        let is_listable = self.doubts.is_empty()
            && self.is_covered(held)
            && latest.is_none_or(|it| held.generation <= it);
        (held.is_reservation || self.has_holders(&held.pool))
            && (self.is_exported(&held.pool) || is_listable)
    }

    fn add_row(&mut self, origin: &Origin, claim: &ClaimCreate, pool: &str) {
        if origin.terraform.is_none() {
            self.table_pools.insert(pool.to_owned());
            return;
        }
        self.state_pools.insert(pool.to_owned());
        if let Some(workspace) = workspace_of(terraform_marker(&claim.annotations)) {
            let latest = self.workspaces.entry(workspace.to_owned()).or_default();
            *latest = origin.generation.unwrap_or_default().max(*latest);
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
    /// Records that a row is in a pool, and which of the pool's claims the row's file covers.
    pub(crate) fn cover_pool(&mut self, origin: &Origin, claim: &ClaimCreate, pool: &str) {
        self.pools_with_claims.insert(pool.to_owned());
        if !origin.names_holder()
            || origin.is_implied
            || origin.is_dynamic
            || is_of_other_cluster(origin, self.recovery)
        {
            return;
        }
        self.coverage.add_row(origin, claim, pool);
        // Record that an export of claims covers the pool. A released block alone does not show that, because a
        // `SliceIpam` lists released blocks too, and is not an export.
        if claim
            .exported
            .is_some_and(|it| origin.export.is_some() || it.phase != Phase::Released)
            && origin.terraform.is_none()
            && claim.target != Some(ClaimTarget::ScopeRange)
        {
            self.coverage
                .pools_with_exported_claims
                .insert(pool.to_owned());
        }
    }

    /// Adds the unlisted claims to the report, and returns those to release. Nothing is released unless
    /// `--release-unlisted` is set and every row was applied.
    pub(crate) fn report_unlisted(&mut self) -> Vec<&'a ClaimSummary> {
        let (may_release, mut released) = (
            self.flags.release_unlisted && self.failed_count() == 0,
            Vec::new(),
        );
        for held in self.unlisted_claims() {
            let change = if may_release && self.coverage.has_ended(held) {
                released.push(held);
                RecoveryChange::Release
            } else {
                RecoveryChange::Unlisted
            };
            self.lines.push(unlisted_claim_row(change, held));
        }
        released
    }

    /// Returns the requests that free released blocks, and adds their lines to the report. An export lists every block
    /// in its grace period, so the lost cluster had reclaimed those that the export lacks. `current` has the
    /// allocations after the unlisted claims were released.
    pub(crate) fn report_reclaimed(&mut self, current: &Allocations) -> Vec<AllocationReclaim> {
        let just_released: BTreeSet<u64> = self
            .unlisted_claims()
            .iter()
            .map(|it| it.generation)
            .collect();
        let lines = self.claims.iter().map(|it| &self.lines[it.line]);
        let listed: BTreeSet<_> = lines
            .map(|it| (it.pool.clone(), it.block.clone()))
            .collect();
        let mut reclaims = Vec::new();
        for (name, pool) in self.inventory.pools() {
            let is_exported = self.coverage.is_exported(name);
            for taken in current
                .in_pool(name)
                .filter(|it| is_exported && it.used_as == BlockUse::Released)
            {
                let cidr = taken.block.to_string();
                if Some(taken.revision) < self.recovery.restore_revision
                    && !listed.contains(&(name.clone(), cidr.clone()))
                {
                    self.lines.push(RecoveryReportRow {
                        change: RecoveryChange::Reclaim,
                        block: cidr.clone(),
                        pool: name.clone(),
                        name: "-".to_owned(),
                        owner: None,
                        detail: "in its grace period in the backup, and not in the export"
                            .to_owned(),
                    });
                } else if !just_released.contains(&taken.generation) {
                    continue;
                }
                reclaims.push(AllocationReclaim {
                    cidr,
                    space: Some(pool.status.space.to_string()),
                    generation: taken.generation,
                });
            }
        }
        reclaims
    }

    /// Returns the pools that Terraform uses and that have a client which no file covers, each with a claim of that
    /// client. The client may have made more claims since the backup.
    pub(crate) fn pools_with_other_clients(&self) -> BTreeMap<&'a str, &'a ClaimSummary> {
        let of_others = self.unlisted_claims().into_iter().filter(|held| {
            held.host.is_none()
                && !self.coverage.is_covered(held)
                && (held.marker.is_some() || self.coverage.state_pools.contains(&held.pool))
        });
        of_others.map(|held| (held.pool.as_str(), held)).collect()
    }

    /// The backup's claims in the files' pools that no row mentions. A reservation is among them only if a range has replaced it.
    /// Only an export can show that a router is gone, because the rows of gateways in other files are skipped.
    pub(crate) fn unlisted_claims(&self) -> Vec<&'a ClaimSummary> {
        let is_unlisted = |held: &&ClaimSummary| match (held.is_reservation, held.placement) {
            (true, _) => self.is_replaced_by_range(held),
            (false, Placement::Router) => self
                .coverage
                .pools_with_exported_claims
                .contains(&held.pool),
            (false, _) => self.pools_with_claims.contains(&held.pool),
        };
        self.unmatched_claims().filter(is_unlisted).collect()
    }

    /// Whether a current or former DHCP range of a complete export lies on a reservation.
    fn is_replaced_by_range(&self, held: &ClaimSummary) -> bool {
        let row = Name::new(&held.pool)
            .ok()
            .and_then(|pool| self.exact_pools.get(&pool));
        !self.coverage.pools_with_exported_claims.is_empty()
            && row
                .into_iter()
                .flat_map(leased_ranges)
                .any(|it| it.overlaps(held.block.into()))
    }

    /// The backup's reservations that an export lacks, and that the recovery keeps all the same.
    pub(crate) fn kept_reservations(&self) -> impl Iterator<Item = &ClaimSummary> {
        self.unmatched_claims().filter(move |held| {
            held.is_reservation
                && self.coverage.is_exported(&held.pool)
                && !self.is_replaced_by_range(held)
        })
    }

    fn unmatched_claims(&self) -> impl Iterator<Item = &'a ClaimSummary> {
        let claims = self.inventory.claims.values();
        claims
            .filter(|held| held.is_from_backup && !self.matched_claims.contains(held.name.as_str()))
    }
}

/// The names of the claims that lie in a range of the files, or at an address that the files mention.
pub(crate) fn mentioned_claims<'a>(
    inventory: &'a Inventory,
    evidence: &[Evidence],
) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    for one in evidence.iter().filter(|it| it.lists_claims) {
        let space = space_of_evidence(inventory, one);
        let pools = inventory.pools().iter().filter(|(_, pool)| {
            let mut cidrs = pool.status.allocated_cidrs.iter();
            cidrs.any(|it| one.addresses.overlaps(it.0.into())) && Some(&pool.status.space) == space
        });
        let claims = pools.flat_map(|(pool, _)| inventory.overlapping(pool, one.addresses));
        names.extend(claims.map(|held| held.name.as_str()));
    }
    names
}
