//! Frees the released blocks that a complete export lacks. An export lists each block in its grace period, so the lost cluster had
//! reclaimed these.

use std::collections::BTreeSet;

use api::requests::AllocationReclaim;
use client::Client;
use ctl_core::failure::CliError;
use ipam_types::name::Name;

use super::allocations::{Allocations, BlockUse};
use super::differences::RecoveryDiff;
use super::report::{RecoveryChange, RecoveryReportRow};

/// Runs after the unlisted claims were released. Without a client, it only reports.
pub(super) async fn reclaim_unlisted(
    writer: Option<&Client>,
    tenant: &Name,
    differences: &mut RecoveryDiff<'_>,
    restore_revision: u64,
) -> Result<(), CliError> {
    let inventory = differences.inventory;
    let pools = inventory.pools.iter();
    let pools: Vec<_> = pools
        .filter(|(name, _)| differences.is_exported(name))
        .collect();
    let current = match writer {
        Some(client) if !pools.is_empty() => &Allocations::load(client, tenant, inventory).await?,
        _ => differences.allocations,
    };
    let unlisted = differences.unlisted_claims().into_iter();
    let just_released: BTreeSet<u64> = unlisted.map(|held| held.generation).collect();
    let lines = differences
        .claims
        .iter()
        .map(|it| &differences.lines[it.line]);
    let listed: BTreeSet<_> = lines
        .map(|it| (it.pool.clone(), it.block.clone()))
        .collect();
    for (name, pool) in pools {
        for taken in current
            .in_pool(name)
            .filter(|it| it.used_as == BlockUse::Released)
        {
            let block = taken.block.to_string();
            if taken.revision < restore_revision && !listed.contains(&(name.clone(), block.clone()))
            {
                differences.lines.push(RecoveryReportRow {
                    change: RecoveryChange::Reclaim,
                    block: block.clone(),
                    pool: name.clone(),
                    name: "-".to_owned(),
                    owner: None,
                    detail: "in its grace period in the backup, and not in the export".to_owned(),
                });
            } else if !just_released.contains(&taken.generation) {
                continue;
            }
            let Some(client) = writer else { continue };
            let reclaim = AllocationReclaim {
                cidr: block,
                space: Some(pool.status.space.to_string()),
                generation: taken.generation,
            };
            match client.allocation_reclaim(tenant, &reclaim).await {
                // It was freed or claimed meanwhile.
                Err(client::Error::Refused(it)) if matches!(it.status, 404 | 409 | 412) => {}
                outcome => drop(outcome?),
            }
        }
    }
    Ok(())
}
