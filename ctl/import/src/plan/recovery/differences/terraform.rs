//! Compares the resources of a Terraform state with the restored state.
//!
//! A state may be older than the backup, so it replaces nothing that is newer than its resource. Generations order claims, and
//! times of creation order pools.

use api::requests::{ClaimCreate, PoolCreate};
use api::views::Pool;
use ctl_core::output::shown;
use ipam_types::prefix::Prefix;

use super::RecoveryDiff;
use crate::inventory::allocations::{Allocations, BlockUse, TakenBlock};
use crate::inventory::claims::{Inventory, terraform_marker};
use crate::plan::recovery::outdated::networks;
use crate::plan::step::RowRef;

const OLDER_STATE_ADVICE: &str =
    "pass the current state, or remove the resource from it with 'tofu state rm'";

impl RecoveryDiff<'_> {
    /// Corrects the pool of a resource's claim, because a Terraform state keeps the configured pool after a change of
    /// the address plan. If the claim has to carve its pool again, returns the pool that currently contains the block.
    pub(crate) fn place_terraform_claim(
        &self,
        location: &RowRef,
        claim: &mut ClaimCreate,
        block: Prefix,
    ) -> Option<String> {
        let resource = location.origin.terraform.as_ref()?;
        let named = claim.pool.as_mut().filter(|it| it.tenant.is_none())?;
        let name = self
            .inventory
            .resolve_alias(named, block)
            .unwrap_or_else(|| named.name.clone());
        let innermost_below = |is_top: &dyn Fn(&Pool) -> bool| {
            let around = self.inventory.pools().iter().filter(|(name, pool)| {
                let mut cidrs = pool.status.allocated_cidrs.iter();
                cidrs.any(|it| it.0.contains(block))
                    && self.inventory.pool_and_ancestors(name).any(is_top)
            });
            around
                .map(|(name, _)| name.clone())
                .max_by_key(|name| self.inventory.pool_and_ancestors(name).count())
        };
        if let Some(pool) = innermost_below(&|pool| pool.name.as_str() == name) {
            if claim.class.is_none() {
                named.name = pool;
            }
            return None;
        }
        if self.described_pools.contains(&name)
            || (claim.class.is_none() && resource.node_block.is_none())
        {
            return None;
        }
        (claim.pool, claim.exported) = (None, None);
        claim.node_block.clone_from(&resource.node_block);
        match &resource.node_block {
            Some(node) => innermost_below(&|pool| pool.name.as_str() == node.parent.to_string()),
            None => innermost_below(&|pool| !pool.classes.is_empty()),
        }
    }

    /// Returns whether a resource's claim should be compared like any other row with a name. Returns `false` if the
    /// cluster has something newer, and then records a confirmation or a conflict.
    pub(crate) fn admit_terraform_claim(
        &mut self,
        location: &RowRef,
        claim: &mut ClaimCreate,
        pool: &str,
        block: Prefix,
    ) -> bool {
        let (inventory, generation) = (
            self.inventory,
            location.origin.generation.unwrap_or_default(),
        );
        let marker = terraform_marker(&claim.annotations);
        let namesake = inventory
            .claims
            .get(claim.name.as_deref().unwrap_or_default());
        let mut newer = inventory.overlapping(pool, block);
        newer.extend(namesake);
        let own = newer.iter().find(|held| {
            let is_changed = held.generation > generation
                || (held.generation == generation && claim.name.as_ref() != Some(&held.name));
            is_changed
                && marker.is_some()
                && held.marker.as_ref() == marker
                && held.block.contains(block)
                // Do not keep a claim with another owner that an earlier run recorded in a closed pool. That run may
                // have had an older state, and the resource would not recognize that owner.
                && (held.is_from_backup || held.owner == claim.owner || !self.inventory.is_pool_closed_or_unknown(pool))
        });
        if let Some(held) = own {
            self.record_claim_in_use(held, None);
            return false;
        }
        newer.retain(|held| {
            // Do not count the same claim as newer if it was recovered from a table, which lacks the resource's marker.
            let is_same = !held.is_from_backup
                && held.marker.is_none()
                && held.block == block
                && claim.name.as_ref() == Some(&held.name);
            held.generation > generation && !is_same
        });
        let is_newer =
            |it: &TakenBlock| it.used_as == BlockUse::Foreign && it.generation > generation;
        let conflict = match newer.first() {
            Some(held) if !held.is_from_backup => Some(format!(
                "{} was recorded since the restore; release that claim if the state is right",
                held.short_description()
            )),
            Some(held) => Some(format!(
                "{} is newer than the state; {OLDER_STATE_ADVICE}",
                held.short_description()
            )),
            None if self.allocations.overlapping(pool, block).any(is_newer) => Some(format!(
                "another tenant's claim is newer than the state; {OLDER_STATE_ADVICE}"
            )),
            None if namesake.is_some_and(|it| it.block == block) => None,
            None => self.allocations.unreadable_reason(pool),
        };
        if let Some(detail) = conflict {
            self.mark_matched(&newer);
            self.record_conflict(claim, detail);
            return false;
        }
        // A Terraform state lacks the claim's phase, so keep the phase of the existing claim of the same generation.
        if let (Some(status), Some(held)) = (&mut claim.exported, namesake)
            && held.generation == generation
        {
            status.phase = held.phase;
        }
        true
    }
}

/// Returns why the Terraform resource of a pool cannot be applied. `None` if it can, or if the row is not from a
/// Terraform state.
pub(super) fn terraform_pool_conflict(
    inventory: &Inventory,
    allocations: &Allocations,
    location: &RowRef,
    row: &PoolCreate,
) -> Option<String> {
    let created_at = location.origin.terraform.as_ref()?.created_at;
    let Some(known) = inventory.pools().get(&row.name) else {
        let parent = shown(row.parent.as_ref());
        let blocks = row.resolved_cidrs.iter();
        let mut taken = blocks.flat_map(|it| allocations.overlapping(&parent, it.cidr.0));
        let newer = taken.find(|it| {
            matches!(it.used_as, BlockUse::Own | BlockUse::Foreign)
                && Some(it.allocated_at) > created_at
        });
        let conflict = newer.map(|it| {
            format!(
                "the holder of {} is newer than the state; {OLDER_STATE_ADVICE}",
                it.block
            )
        });
        return conflict.or_else(|| allocations.unreadable_reason(&parent));
    };
    let marker = terraform_marker(&known.annotations);
    if marker.is_some()
        && marker != terraform_marker(&row.annotations)
        && Some(known.status.created_at) > created_at
    {
        return Some(format!(
            "the pool is newer than the state; {OLDER_STATE_ADVICE}"
        ));
    }
    (networks(&known.status.cidrs) != networks(&row.resolved_cidrs)).then(|| {
            format!("the pool differs from the state in its blocks or gateways; repeat that change with ipamctl. If the pool is right, {OLDER_STATE_ADVICE}")
        })
}
