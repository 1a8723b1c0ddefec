//! Splits a range that an earlier import claimed, so that a host inside it can get its own claim.

use api::Problem;
use api::requests::{Batch, BatchOperation, ClaimCreate};
use api::views::Claim;
use client::{Client, Error};
use ipam_types::name::Name;
use ipam_types::prefix::{Prefix, address_number, address_of_number};

use crate::inventory::pools::{enclosing_blocks, halves};
use crate::text::sanitize_names::{ORIGINAL_NAME_ANNOTATION, default_claim_name, sanitize_name};

/// If `problem` says that a block of an imported range has the host's address: releases that block, and claims the host and the
/// rest of the block, all or nothing. Returns whether that was done.
pub(crate) async fn split_range_around_host(
    client: &Client,
    tenant: &Name,
    host: &ClaimCreate,
    problem: &Problem,
) -> Result<bool, Error> {
    let address = host
        .cidr
        .as_deref()
        .and_then(|cidr| cidr.parse::<Prefix>().ok());
    let (Some(address), Some(held)) = (address, problem.held()) else {
        return Ok(false);
    };
    // Look up the address's current holder, because an earlier host of this import may already have split the block
    // that the problem names.
    let filter = client::Filter::new().by("contains", address.first().to_string());
    let holders = match client.claim_list(tenant, &filter).await {
        Ok(answer) => answer.body.items,
        Err(Error::Refused(_)) => return Ok(false),
        Err(error) => return Err(error),
    };
    let Some(range) = holders
        .iter()
        .find(|claim| Some(&claim.status.pool) == host.pool.as_ref())
    else {
        return Ok(false);
    };
    let block = range.status.allocated_cidr.0;
    let was_split = held.cidr.0 != block;
    if (block == address && !was_split) || !is_imported_range(client, tenant, range).await? {
        return Ok(false);
    }
    let base = range
        .annotations
        .0
        .get(ORIGINAL_NAME_ANNOTATION)
        .and_then(|written| sanitize_name(written));
    let is_unnamed = range
        .name
        .as_str()
        .starts_with(&default_claim_name(&block.to_string()));
    let base = base.or_else(|| (!is_unnamed).then(|| range.name.to_string()));
    let rest = enclosing_blocks(address)
        .take_while(|part| *part != block)
        .filter_map(sibling_block)
        .map(|part| {
            let mut annotations = range.annotations.clone();
            let name = match &base {
                Some(base) => {
                    annotations
                        .0
                        .entry(ORIGINAL_NAME_ANNOTATION.to_owned())
                        .or_insert_with(|| base.clone());
                    format!("{base}-{}", part.first())
                }
                None => range.name.as_str().replacen(
                    &default_claim_name(&block.to_string()),
                    &default_claim_name(&part.to_string()),
                    1,
                ),
            };
            ClaimCreate {
                name: Some(name),
                pool: host.pool.clone(),
                cidr: Some(part.to_string()),
                purpose: range.purpose,
                labels: range.labels.clone(),
                annotations,
                description: range.description.clone(),
                ..ClaimCreate::default()
            }
        });
    let release = BatchOperation::release(&range.name, range.status.generation);
    let claims = rest.chain([host.clone()]).map(BatchOperation::create);
    let batch = Batch {
        atomic: true,
        operations: [release].into_iter().chain(claims).collect(),
    };
    match client.batch_apply(tenant, &batch).await {
        Ok(_) => Ok(true),
        Err(Error::Refused(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether a claim is named like a block of an imported range, and has no owner, manager, lease or confirmation.
async fn is_imported_range(client: &Client, tenant: &Name, claim: &Claim) -> Result<bool, Error> {
    let (name, block) = (claim.name.as_str(), claim.status.allocated_cidr.0);
    if claim.owner.is_some()
        || claim.manager().is_some()
        || claim.status.expires_at.is_some()
        || claim.status.in_use_at.is_some()
    {
        return Ok(false);
    }
    let is_further = claim.annotations.0.contains_key(ORIGINAL_NAME_ANNOTATION)
        && name.contains(&format!("-{}", block.first()));
    if is_further || name.starts_with(&default_claim_name(&block.to_string())) {
        return Ok(true);
    }
    // The first block of a range has the range's plain name. Recognize it by the second block, which starts at the next
    // address and is named `NAME-ADDRESS`.
    let next = address_number(block.last())
        .checked_add(1)
        .and_then(|next| address_of_number(block.family(), next));
    let Some(second) = next.and_then(|next| Name::new(&format!("{name}-{next}")).ok()) else {
        return Ok(false);
    };
    match client.claim_show(tenant, &second).await {
        Ok(_) => Ok(true),
        Err(Error::Refused(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// The other half of a block's parent.
fn sibling_block(block: Prefix) -> Option<Prefix> {
    halves(block.parent()?).find(|half| *half != block)
}
