//! Prepares the steps of all files for the comparison: their order, and the names by which the cluster knows their pools.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::fields::PoolRef;
use ctl_core::failure::CliError;
use ipam_types::name::Name;

use crate::facts::origin::TerraformResource;
use crate::inventory::claims::{Inventory, drop_own_tenant, is_node_block_pool, terraform_marker};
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
    }
    rename_host_blocks(steps, inventory);
    // Of two rows for one claim the first one counts, so those that know more go first.
    steps.sort_by_cached_key(|step| {
        let ImportStep::Claim { location, .. } = step else {
            return None;
        };
        let origin = &location.origin;
        let of_resource = origin
            .terraform
            .as_ref()
            .map(|_| Reverse(origin.generation));
        let is_unnamed = !origin.names_holder() && location.is_unnamed();
        Some((
            origin.authority,
            origin.generation.is_none(),
            of_resource,
            is_unnamed,
            origin.naming,
        ))
    });
    Ok(())
}

/// Of several versions of a state, such as `terraform.tfstate` and its backup, only the latest counts.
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

/// The output of `tofu show -json` has no serial, so nothing tells which of two versions is the latest.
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

/// An agent recovers its host's block under a new name. An export still has the old one.
fn rename_host_blocks(steps: &mut [ImportStep], inventory: &Inventory) {
    let mut by_place = BTreeMap::new();
    for (name, pool) in inventory
        .pools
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
