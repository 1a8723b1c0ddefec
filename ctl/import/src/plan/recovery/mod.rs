//! Plans a recovery: what makes a restored tenant agree with the facts, and which pools may then open.
//!
//! 1. The order of the files does not matter. [`merge`] combines the facts about one address, and the higher generation wins.
//! 2. A holder wins over the backup, and over an earlier run. It never displaces a claim in an open pool, or a pod that its host
//!    has recovered. A Terraform state displaces nothing that is newer.
//! 3. A fixed host or a sighting ends no claim, and takes no name or MAC address away.
//! 4. Only facts that could list every claim of a pool release the unlisted ones, or open a pool that has any.

pub(crate) mod check;
pub(crate) mod differences;
pub(crate) mod evidence;
mod exports;
mod merge;
mod merge_pools;
pub(crate) mod outdated;
pub(crate) mod policy;
pub(crate) mod report;
pub(crate) mod reserved;
mod servers;
pub(crate) mod spaces;
mod steps;
pub(crate) mod summary;

use std::collections::BTreeMap;

use api::plural::counted;
use api::views::{Pool, TenantRecovery};
use ctl_core::failure::CliError;
use ipam_types::name::Name;

use self::differences::RecoveryDiff;
use self::evidence::Evidence;
use self::exports::is_of_other_cluster;
use self::merge::Verdict;
use super::options::PlanOptions;
use super::step::ImportStep;
use super::vlans::VlanPlan;
use crate::args::RecoverFlags;
use crate::facts::servers::ServerFacts;
use crate::facts::{Fact, Item};
use crate::inventory::allocations::Allocations;
use crate::inventory::claims::Inventory;

/// A restored tenant.
#[derive(Debug)]
pub(crate) struct Restored {
    pub(crate) recovery: TenantRecovery,
    pub(crate) inventory: Inventory,
    pub(crate) allocations: Allocations,
}

struct MergedRows {
    steps: Vec<ImportStep>,
    /// The verdict for each of `steps`. `None` for a step that is applied by itself.
    verdicts: Vec<Option<Verdict>>,
    evidence: Vec<Evidence>,
}

/// Plans the recovery of a tenant from the facts of all files. Removes the pools that an export replaces from
/// `restored`.
pub(crate) fn plan_recovery<'a>(
    mut items: Vec<Item>,
    servers: ServerFacts,
    restored: &'a mut Restored,
    options: &PlanOptions,
    flags: RecoverFlags,
) -> Result<RecoveryDiff<'a>, CliError> {
    let recovery = &restored.recovery;
    exports::refuse_foreign_exports(&items, &options.tenant, recovery)?;
    let doubts = exports::drop_outdated_exports(&mut items, !servers.is_empty(), recovery)?;
    if flags.release_unlisted {
        exports::drop_superseded_exports(&mut items, recovery);
    }
    // Keep a copy of the facts if exports are mixed with other files. If an export replaces pools, the facts that do
    // not name their pools must be placed again.
    let is_exported = |it: &Fact| it.origin.export.is_some();
    let mut facts = items.iter().filter_map(Item::fact);
    let is_mixed =
        facts.clone().any(is_exported) && !(facts.all(is_exported) && servers.is_empty());
    let again = (flags.release_unlisted && is_mixed).then(|| (items.clone(), servers.clone()));
    let mut rows = place_and_merge(items, servers, restored, options)?;
    let counting = rows
        .steps
        .iter()
        .zip(&rows.verdicts)
        .filter(|(_, it)| it.is_none())
        .map(|(step, _)| step);
    exports::refuse_older_claims(counting.clone(), &restored.inventory)?;
    let replaced = if flags.release_unlisted {
        pools_to_replace(counting, &restored.inventory, recovery)
    } else {
        Vec::new()
    };
    let replaced = restored.remove_pools(&replaced);
    if let Some((items, servers)) = again.filter(|_| !replaced.is_empty()) {
        rows = place_and_merge(items, servers, restored, options)?;
    }
    let mut plan = RecoveryDiff::new(
        &restored.inventory,
        &restored.allocations,
        &restored.recovery,
        rows.evidence,
        flags,
    );
    (plan.replaced_pools, plan.coverage.doubts) = (replaced, doubts);
    let mut vlans = VlanPlan::new(restored.inventory.pools().values());
    plan.notes.extend(vlans.settle(&mut rows.steps));
    compare_steps(rows.steps.into_iter().zip(rows.verdicts), &mut plan);
    plan.finish();
    Ok(plan)
}

fn place_and_merge(
    mut items: Vec<Item>,
    servers: ServerFacts,
    restored: &Restored,
    options: &PlanOptions,
) -> Result<MergedRows, CliError> {
    let (inventory, mut pools) = (&restored.inventory, restored.inventory.index.clone());
    servers::add_server_facts(&mut items, servers, inventory, options).map_err(CliError::File)?;
    spaces::choose_spaces(&mut items, &pools, &options.space);
    let (mut steps, evidence) =
        evidence::place_facts(items, &mut pools, inventory, &restored.allocations, options);
    steps::prepare_steps(&mut steps, &options.tenant, inventory)?;
    let verdicts = merge::merge_rows(&mut steps, &pools, inventory, &restored.recovery);
    Ok(MergedRows {
        steps,
        verdicts,
        evidence,
    })
}

impl Restored {
    /// Forgets these pools with everything in them, and returns them.
    fn remove_pools(&mut self, names: &[Name]) -> Vec<Pool> {
        let removed: Vec<Pool> = names
            .iter()
            .map(|it| self.inventory.pools()[it.as_str()].clone())
            .collect();
        for pool in &removed {
            self.inventory.remove_pool_subtree(&pool.name);
            self.allocations.remove_pool_subtree(pool, &self.inventory);
        }
        removed
    }
}

/// Returns the backup's pools that an export contradicts. The recovery deletes them, and creates them again from the
/// export.
fn pools_to_replace<'a>(
    steps: impl Iterator<Item = &'a ImportStep>,
    inventory: &Inventory,
    recovery: &TenantRecovery,
) -> Vec<Name> {
    let (mut pools, mut claims) = (Vec::new(), Vec::new());
    for step in steps {
        match step {
            ImportStep::Pool { location, .. } | ImportStep::Claim { location, .. }
                if location.origin.terraform.is_some()
                    || location.origin.has_derived_name()
                    || is_of_other_cluster(&location.origin, recovery) => {}
            ImportStep::Pool { pool, .. } => pools.push(&**pool),
            ImportStep::Claim {
                location, claim, ..
            } if location.origin.export.is_some() => claims.push(&**claim),
            ImportStep::Refused { .. } => return Vec::new(),
            _ => {}
        }
    }
    // Replace no pool without an export of the claims, because the claims of a deleted pool can come only from the
    // files.
    if claims.iter().all(|claim| claim.exported.is_none()) {
        return Vec::new();
    }
    outdated::pools_contradicting_export(inventory, &pools, &claims)
}

fn compare_steps(
    steps: impl Iterator<Item = (ImportStep, Option<Verdict>)>,
    plan: &mut RecoveryDiff<'_>,
) {
    let mut skipped = BTreeMap::<String, u64>::new();
    let mut skip = |reason: &str| *skipped.entry(reason.to_owned()).or_default() += 1;
    for (step, verdict) in steps {
        match step {
            ImportStep::Pool { location, pool } => {
                plan.shared
                    .extend((!pool.shared_with.is_empty()).then(|| pool.name.clone()));
                plan.compare_pool_row(&location, *pool, verdict.is_some());
            }
            ImportStep::Claim {
                location, claim, ..
            } if location.origin.is_of_other_tenant => {
                plan.shared.extend(claim.pool.map(|pool| pool.name));
                skip("another tenant has the block, and recovers it itself");
            }
            ImportStep::Claim {
                location, claim, ..
            } => plan.compare_claim_row(&location, *claim, verdict),
            ImportStep::Class { .. } => {
                skip("a class holds no addresses; create it first with 'ipamctl import'");
            }
            ImportStep::Exists(_) => plan.unchanged += 1,
            ImportStep::PoolExists(row, vlan) => plan.existing_networks.push((row, vlan)),
            ImportStep::Skipped { reason, .. } => skip(&reason),
            ImportStep::Refused {
                location,
                code,
                mut detail,
                ..
            } => {
                plan.unreadable += 1;
                if code == "pool_not_found" {
                    "no pool has this block; add the pool to the files, as a table with the columns name, cidrs and gateway. If another tenant shares the pool, write TENANT/NAME in the column pool".clone_into(&mut detail);
                }
                plan.notes.push(format!("{}: {detail}", location.at()));
            }
            ImportStep::SkippedAddress(..) => {}
            ImportStep::Note(text) => plan.notes.push(text),
        }
    }
    for (reason, rows) in skipped {
        plan.notes
            .push(format!("{} skipped: {reason}", counted(rows, "row")));
    }
}

#[cfg(test)]
mod tests;
