//! Refuses an export that is not a later state of the restored tenant. An export does not name its tenant.
//!
//! A claim that was made before the backup and exported after it is in the backup. If the backup has none of these, and one of them
//! would replace a restored claim, the export is of another tenant, or older than the backup.

use std::collections::BTreeSet;

use allocator::prefix::Prefix;
use allocator::view::Phase;
use api::fields::ClaimTarget;
use api::requests::ClaimCreate;
use api::scalar::Time;
use ctl_core::failure::CliError;
use ctl_core::output::shown;
use ctl_import::{ImportStep, RowRef};

use crate::commands::inventory::{ClaimSummary, Inventory};

pub(super) fn refuse_foreign_exports(
    steps: &[ImportStep],
    inventory: &Inventory,
    backup_at: Time,
) -> Result<(), CliError> {
    // A correction of the clock changes the time of a claim, and a handover its generation.
    let held = || inventory.claims.values();
    let generations: BTreeSet<u64> = held().map(|it| it.generation).collect();
    let times: BTreeSet<Time> = held().map(|it| it.allocated_at).collect();
    let is_restored = |row: &RowRef| {
        row.generation.is_some_and(|it| generations.contains(&it))
            || row.allocated_at.is_some_and(|it| times.contains(&it))
    };
    let older = || steps.iter().filter_map(|it| older_claim(it, backup_at));
    let restored = older().filter(|(row, _)| is_restored(row));
    let own_files: BTreeSet<&str> = restored.map(|(row, _)| &*row.file).collect();
    let replacement = older()
        .filter(|(row, _)| !own_files.contains(&*row.file))
        .find_map(|(row, claim)| Some((row, replaced_claim(inventory, claim)?)));
    replacement.map_or(Ok(()), |(row, held)| {
        Err(CliError::File(format!(
            "{} would replace {}, but the file is of another tenant or older than the backup: the backup has none of its earlier claims. No claim or pool was changed; if the file is right, release the claims that it replaces",
            row.at(),
            held.short_description()
        )))
    })
}

/// The step, if it is an exported claim from before the backup, and of a kind that the inventory lists.
fn older_claim(step: &ImportStep, backup_at: Time) -> Option<(&RowRef, &ClaimCreate)> {
    let ImportStep::Claim {
        location, claim, ..
    } = step
    else {
        return None;
    };
    let is_listed = claim.exported?.phase != Phase::Released
        && claim.target != Some(ClaimTarget::ScopeRange)
        && !location.is_of_other_tenant;
    (is_listed && location.allocated_at? <= backup_at).then_some((location, claim))
}

/// The backup's claim that a row would end. One with the row's name and block would stay.
fn replaced_claim<'a>(inventory: &'a Inventory, row: &ClaimCreate) -> Option<&'a ClaimSummary> {
    let (name, block): (_, Prefix) = (row.name.as_ref()?, row.cidr.as_ref()?.parse().ok()?);
    let mut met = inventory
        .claims
        .get(name)
        .into_iter()
        .chain(inventory.overlapping(&shown(row.pool.as_ref()), block));
    met.find(|held| held.is_from_backup && (&held.name, held.block) != (name, block))
}
