//! Refuses an export that is not a later state of the restored tenant. Its rows would replace claims that are in use.
//!
//! 1. Each row names the tenant that it was exported from, except in the exports of the console and of 0.4.0 and earlier.
//! 2. Each change of a claim's name, block or owner starts a higher generation. So a row that would replace a restored claim of a
//!    higher generation had ended before the backup. That does not hold between two restores of one backup, whose counters differ.

use api::fields::ClaimTarget;
use api::requests::ClaimCreate;
use ctl_core::failure::CliError;
use ctl_core::output::shown;
use ctl_import::{ImportStep, RowRef};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;

use crate::commands::inventory::{ClaimSummary, Inventory};

pub(super) fn refuse_foreign_exports(steps: &[ImportStep], tenant: &Name) -> Result<(), CliError> {
    for step in steps {
        if let ImportStep::Claim { location, .. }
        | ImportStep::Pool { location, .. }
        | ImportStep::Refused { location, .. } = step
            && let Some(origin) = &location.exported_from
            && origin != tenant.as_str()
        {
            return Err(CliError::File(format!(
                "{} is from an export of tenant {origin}, not of {tenant}. No claim or pool was changed",
                location.at()
            )));
        }
    }
    Ok(())
}

pub(super) fn refuse_outdated_exports(
    steps: &[ImportStep],
    inventory: &Inventory,
) -> Result<(), CliError> {
    for step in steps {
        if let ImportStep::Claim {
            location, claim, ..
        } = step
            && let Some(held) = newer_claim(inventory, location, claim)
        {
            return Err(CliError::File(format!(
                "{} would replace {}, which has a higher generation. If the export is older than the backup, leave it out; otherwise release that claim. No claim or pool was changed",
                location.at(),
                held.short_description()
            )));
        }
    }
    Ok(())
}

/// The restored claim that an exported row would replace, if it is newer than the row.
fn newer_claim<'a>(
    inventory: &'a Inventory,
    location: &RowRef,
    row: &ClaimCreate,
) -> Option<&'a ClaimSummary> {
    // A Terraform state has its own rule, and the others replace no claim.
    if location.terraform.is_some()
        || location.is_of_other_tenant
        || row.target == Some(ClaimTarget::ScopeRange)
    {
        return None;
    }
    let (generation, name) = (location.generation?, row.name.as_ref()?);
    let block: Prefix = row.cidr.as_ref()?.parse().ok()?;
    // A released block does not use its name.
    let is_held = row.exported.is_none_or(|it| it.phase != Phase::Released);
    let namesake = inventory.claims.get(name).filter(|_| is_held);
    let named = row.pool.as_ref();
    let pool = named.and_then(|it| inventory.resolve_alias(it, block));
    let overlapping = inventory.overlapping(&pool.unwrap_or_else(|| shown(named)), block);
    namesake.into_iter().chain(overlapping).find(|held| {
        let stays = is_held && (&held.name, held.block, &held.owner) == (name, block, &row.owner);
        held.is_from_backup && held.generation > generation && !stays
    })
}
