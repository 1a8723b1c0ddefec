//! Prepares the steps of all files for the comparison: their order, and the names by which the cluster knows their pools.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::fields::PoolRef;
use api::host_labels::DNS_NAME_LABEL;
use api::vlan::VlanRequest;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use crate::facts::origin::TerraformResource;
use crate::inventory::claims::{Inventory, is_node_block_pool, terraform_marker};
use crate::inventory::pools::drop_own_tenant;
use crate::plan::step::ImportStep;

pub(crate) fn prepare_steps(
    steps: &mut [ImportStep],
    tenant: &Name,
    inventory: &Inventory,
) -> Result<(), CliError> {
    skip_older_states(steps);
    refuse_unordered_states(steps)?;
    for step in steps.iter_mut() {
        drop_own_tenant(named_pool(step), tenant);
        // Request the VLAN ID as shared, because in the backup it may belong to a pool that has lost it since.
        if let ImportStep::Pool { pool, .. } = step
            && let Some(VlanRequest::Id(id)) = pool.vlan
        {
            pool.vlan = Some(VlanRequest::Shared(id));
        }
    }
    rename_host_blocks(steps, inventory);
    follow_aliases(steps);
    // Sort the rows that know more first, because the first of two rows for one claim wins.
    steps.sort_by_cached_key(|step| {
        let ImportStep::Claim {
            location, claim, ..
        } = step
        else {
            return None;
        };
        let origin = &location.origin;
        // An export without a tenant may be from the web console, which writes no annotations, so it ranks lower.
        let lacks_tenant = origin.export.as_ref().is_some_and(|it| it.tenant.is_none());
        let of_resource = origin
            .terraform
            .as_ref()
            .map(|_| Reverse(origin.generation));
        let lacks_domain = !claim.labels.0.contains_key(DNS_NAME_LABEL);
        let of_sighting = (!origin.names_holder())
            .then(|| (location.is_unnamed(), lacks_domain, origin.is_dynamic));
        Some((
            origin.authority,
            origin.generation.is_none(),
            origin.lacks_details(),
            lacks_tenant,
            of_resource,
            of_sighting,
            origin.naming,
        ))
    });
    Ok(())
}

/// Skips the rows of all but the latest version of each Terraform state, as when both `terraform.tfstate` and its
/// backup are given.
fn skip_older_states(steps: &mut [ImportStep]) {
    let mut latest = BTreeMap::new();
    for resource in steps.iter().filter_map(terraform_resource) {
        let serial = latest.entry(resource.lineage.clone()).or_default();
        *serial = resource.serial.max(*serial);
    }
    for step in steps {
        if terraform_resource(step).is_some_and(|it| it.serial < latest[&it.lineage])
            && let ImportStep::Claim { location, .. } | ImportStep::Pool { location, .. } = step
        {
            *step = ImportStep::Skipped {
                location: location.clone(),
                reason: "another file has a later version of its Terraform state".to_owned(),
                detail: None,
            };
        }
    }
}

/// Fails if two files have the same Terraform resource and cannot be ordered. The output of `tofu show -json` has no
/// serial, so nothing tells which version is the latest.
fn refuse_unordered_states(steps: &[ImportStep]) -> Result<(), CliError> {
    let mut by_marker = BTreeMap::new();
    for step in steps {
        let (location, annotations) = match step {
            ImportStep::Claim {
                location, claim, ..
            } => (location, &claim.annotations),
            ImportStep::Pool { location, pool } => (location, &pool.annotations),
            _ => continue,
        };
        if let Some(resource) = &location.origin.terraform
            && let Some((file, serial)) = by_marker.insert(
                terraform_marker(annotations),
                (&location.origin.source.file, resource.serial),
            )
            && *file != location.origin.source.file
            && serial.and(resource.serial).is_none()
        {
            return Err(CliError::Usage(format!(
                "{} is also in {file}; pass only the current state, or the output of 'tofu state pull'",
                location.at()
            )));
        }
    }
    Ok(())
}

/// Updates the pool names in an older export from the aliases in a later export, because a pool may have been split,
/// merged or renamed between the two.
fn follow_aliases(steps: &mut [ImportStep]) {
    let mut aliases = BTreeMap::<String, Vec<_>>::new();
    for step in steps.iter() {
        if let ImportStep::Pool { location, pool } = step {
            for alias in &pool.aliases {
                let blocks = alias
                    .cidrs
                    .iter()
                    .filter_map(|it| it.parse::<Prefix>().ok());
                aliases
                    .entry(alias.name.clone())
                    .or_default()
                    .extend(blocks.map(|it| (it, pool.name.clone(), location.origin.stamp())));
            }
        }
    }
    for step in steps {
        let (ImportStep::Claim { location, .. } | ImportStep::Pool { location, .. }) = step else {
            continue;
        };
        let Some(own) = location.origin.stamp() else {
            continue;
        };
        let block = location.cidr.parse::<Prefix>().ok();
        let later = |name: &str| {
            aliases
                .get(name)
                .into_iter()
                .flatten()
                .filter(move |(.., stamp)| stamp.is_some_and(|it| it.revision > own.revision))
        };
        if let ImportStep::Pool { location, pool } = step
            && later(&pool.name).next().is_some()
        {
            *step = ImportStep::skipped(
                location.clone(),
                "a later export has its pool under another name",
            );
        } else if let Some(named) = named_pool(step).filter(|it| it.tenant.is_none())
            && let Some((_, name, _)) =
                later(&named.name).find(|(it, ..)| block.is_some_and(|block| it.contains(block)))
        {
            named.name.clone_from(name);
        }
    }
}

/// Gives each exported block of a host (`nodeBlock`) the name that it has in the cluster. A CNI agent recovers its
/// host's block under a new name, while an export still has the old name.
fn rename_host_blocks(steps: &mut [ImportStep], inventory: &Inventory) {
    let mut by_place = BTreeMap::new();
    for (name, pool) in inventory
        .pools()
        .iter()
        .filter(|(_, it)| is_node_block_pool(it))
    {
        let parent = pool.parent.as_ref().map(ToString::to_string);
        let block = pool.status.allocated_cidrs.first().map(ToString::to_string);
        by_place.insert(
            (parent, block, pool.owner.as_ref().map(ToString::to_string)),
            name,
        );
    }
    let mut renamed = BTreeMap::new();
    for step in steps.iter_mut() {
        if let ImportStep::Pool { location, pool } = step
            && let place = (
                pool.parent.as_ref().map(ToString::to_string),
                pool.cidr.clone(),
                pool.owner.clone(),
            )
            && let Some(name) = by_place.get(&place).filter(|name| ***name != pool.name)
        {
            renamed.insert(pool.name.clone(), *name);
            *step = ImportStep::Exists(location.clone());
        }
    }
    for pool in steps.iter_mut().filter_map(named_pool) {
        if let Some(name) = renamed.get(&pool.name).filter(|_| pool.tenant.is_none()) {
            pool.name.clone_from(name);
        }
    }
}

/// The pool of a claim, or the parent of a pool.
fn named_pool(step: &mut ImportStep) -> Option<&mut PoolRef> {
    match step {
        ImportStep::Claim { claim, .. } => claim.pool.as_mut(),
        ImportStep::Pool { pool, .. } => pool.parent.as_mut(),
        _ => None,
    }
}

fn terraform_resource(step: &ImportStep) -> Option<&TerraformResource> {
    match step {
        ImportStep::Claim { location, .. } | ImportStep::Pool { location, .. } => {
            location.origin.terraform.as_deref()
        }
        _ => None,
    }
}
