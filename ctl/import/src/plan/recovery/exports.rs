//! Determines whether an export is older or newer than the backup. Only a later export of the same tenant in the lost
//! cluster can know what the backup lacks.
//!
//! 1. Each exported row names its tenant since 0.5.0, and has a stamp (cluster, revision and time) since 0.6.0. The web
//!    console's rows have neither.
//! 2. Without a stamp, only generations can show that an export is older. Each change of a claim's name, block or owner
//!    starts a higher generation.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use api::fields::ClaimTarget;
use api::requests::ClaimCreate;
use api::views::TenantRecovery;
use ctl_core::failure::CliError;
use ctl_core::output::shown;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Phase;

use crate::facts::origin::Origin;
use crate::facts::{Fact, Item, Subject};
use crate::inventory::claims::{ClaimSummary, Inventory};
use crate::plan::step::{ImportStep, RowRef};

/// How the state that an export shows relates to the restored state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ExportAge {
    OfRestoredCluster,
    /// The export is from neither the restored cluster nor the lost one, but for example from another restore of the
    /// backup.
    OfOtherCluster,
    Older,
    /// The export has the backup's own revision. A backup has only the time of its last write, so the export may still
    /// have been made before the backup.
    Same,
    /// The export has no stamp, or the node is too old to say what it was restored from.
    Unknown,
    Newer,
}

impl ExportAge {
    /// Returns the age of the export that a fact is from. `None` if the fact is not from an export.
    pub(super) fn of(origin: &Origin, recovery: &TenantRecovery) -> Option<Self> {
        let Some(stamp) = origin.export.as_ref()?.stamp else {
            return Some(Self::Unknown);
        };
        let is_of_restored = match stamp.cluster.zip(recovery.cluster_id) {
            Some((exported, own)) => exported == own,
            // Without cluster IDs, decide by the revision. A restore skips more revisions than the lost cluster can
            // have used, so only the restored cluster reaches `restore_revision`.
            None => Some(stamp.revision) >= recovery.restore_revision,
        };
        Some(match recovery.restore {
            _ if is_of_restored => Self::OfRestoredCluster,
            None => Self::Unknown,
            Some(restore)
                if stamp
                    .cluster
                    .is_some_and(|it| it != restore.backup_cluster_id) =>
            {
                Self::OfOtherCluster
            }
            Some(restore) => match stamp.revision.cmp(&restore.backup_revision) {
                Ordering::Less => Self::Older,
                Ordering::Equal => Self::Same,
                Ordering::Greater => Self::Newer,
            },
        })
    }
}

pub(super) fn is_of_other_cluster(origin: &Origin, recovery: &TenantRecovery) -> bool {
    ExportAge::of(origin, recovery) == Some(ExportAge::OfOtherCluster)
}

/// Refuses an export of another tenant, or of the restored cluster.
pub(super) fn refuse_foreign_exports(
    items: &[Item],
    tenant: &Name,
    recovery: &TenantRecovery,
) -> Result<(), CliError> {
    for item in items {
        let (Item::Fact(Fact { origin, .. }) | Item::Invalid { origin, .. }) = item else {
            continue;
        };
        let what = match origin.export.as_ref().and_then(|it| it.tenant.as_ref()) {
            Some(other) if other != tenant.as_str() => format!("tenant {other}, not of {tenant}"),
            _ if ExportAge::of(origin, recovery) == Some(ExportAge::OfRestoredCluster) => {
                "the restored cluster, which cannot know what the backup lacks. Leave it out, and pass files from the lost cluster or its clients".to_owned()
            }
            _ => continue,
        };
        return Err(CliError::File(format!(
            "{} is from an export of {what}. No claim or pool was changed",
            origin.source.at()
        )));
    }
    Ok(())
}

/// Skips the rows of exports that are no newer than the restored state. Returns the pools whose exported claims may be
/// incomplete, each with the age of its export. Fails if the only files are exports older than the backup.
pub(super) fn drop_outdated_exports(
    items: &mut [Item],
    mut has_others: bool,
    recovery: &TenantRecovery,
) -> Result<BTreeMap<String, ExportAge>, CliError> {
    let mut doubts = BTreeMap::new();
    for item in items {
        let Item::Fact(fact) = item else { continue };
        let age = ExportAge::of(&fact.origin, recovery);
        has_others |= age != Some(ExportAge::Older);
        let Some(age) = age.filter(|it| *it < ExportAge::Unknown) else {
            continue;
        };
        if matches!(fact.subject, Subject::Host(_)) {
            let known = doubts.entry(shown(fact.named_pool())).or_insert(age);
            *known = age.min(*known);
        }
        if age != ExportAge::OfOtherCluster {
            *item = Item::Skipped(
                fact.origin.source.clone(),
                "its export is no newer than the restored state".to_owned(),
            );
        }
    }
    if has_others || doubts.is_empty() {
        return Ok(doubts);
    }
    let reason = "the export is older than the backup, so it cannot know what the backup lacks. Pass newer files. No claim or pool was changed, and no pool was opened";
    Err(CliError::File(reason.to_owned()))
}

pub(crate) fn refuse_older_claims<'a>(
    steps: impl Iterator<Item = &'a ImportStep>,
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
    // Skip Terraform states, which `admit_terraform_claim` checks, and other tenants' blocks and range claims, which
    // replace no claim.
    if location.origin.terraform.is_some()
        || location.origin.is_of_other_tenant
        || row.target == Some(ClaimTarget::ScopeRange)
    {
        return None;
    }
    let (generation, name) = (location.origin.generation?, row.name.as_ref()?);
    let block: Prefix = row.cidr.as_ref()?.parse().ok()?;
    // A released block no longer uses its name, so its row does not replace the claim with that name.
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

/// Skips the rows of an export if another file is a later, unfiltered export. A truncated export looks like a complete
/// one, so call this only if the operator says that the files are complete (`--release-unlisted`).
pub(super) fn drop_superseded_exports(items: &mut [Item], recovery: &TenantRecovery) {
    let dated = |item: &Item| {
        let fact = item
            .fact()
            .filter(|it| ExportAge::of(&it.origin, recovery) == Some(ExportAge::Newer))?;
        let stamp = fact.origin.stamp()?;
        Some((
            item.needs_pool(),
            stamp.revision,
            !stamp.filtered && !fact.origin.lacks_details(),
        ))
    };
    let mut latest = BTreeMap::new();
    for (is_claim, revision, _) in items
        .iter()
        .filter_map(dated)
        .filter(|(.., is_whole)| *is_whole)
    {
        let known = latest.entry(is_claim).or_default();
        *known = revision.max(*known);
    }
    for item in items {
        if let Some(((is_claim, revision, _), source)) = dated(item).zip(item.source())
            && latest.get(&is_claim) > Some(&revision)
        {
            *item = Item::Skipped(source.clone(), "another file is a later export".to_owned());
        }
    }
}
