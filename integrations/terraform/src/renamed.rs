//! Finds a resource's object under another name, if the name in the state leads to no object or to a different object.
//!
//! An imported claim has no marker, and a rename or growth changes its generation. The history links those generations.

use api::problem::Code;
use client::Filter;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::{differing_attributes, resource_blocks};
use crate::diagnostic::ProviderError;
use crate::marker::{ObjectOwnership, determine_ownership};
use crate::remote::{Listing, RemoteObject, list_all_pages};
use crate::session::parse_name_attribute;

/// Finds the object of a resource, even under another name, or else the object that has taken its place. If the object
/// was renamed, `remote.name` becomes its new name.
pub(crate) async fn find_with_ownership(
    remote: &mut RemoteObject<'_>,
    state: &Value,
) -> Result<Option<(Value, ObjectOwnership)>, ProviderError> {
    let named = remote.find_by_name(state).await?;
    let is_own = matches!(named, Some((_, ObjectOwnership::Own)));
    let Some(block) = resource_blocks(state).pop().filter(|_| !is_own) else {
        return Ok(named);
    };
    let found = match remote.kind {
        ResourceKind::Claim => find_claim(remote, state, &block.to_string()).await,
        _ if named
            .as_ref()
            .is_some_and(|(pool, _)| is_reached_by_alias(pool, state)) =>
        {
            Ok(None)
        }
        _ => find_pool(remote, state).await,
    };
    match found {
        Ok(Some((object, relation))) if relation == ObjectOwnership::Own || named.is_none() => {
            remote.name = parse_name_attribute("name", &object["name"])?;
            Ok(Some((object, relation)))
        }
        // Ignore `Forbidden`, because the access role `node` may not list objects.
        Err(failure) if !matches!(failure.code(), Some(Code::TenantNotFound | Code::Forbidden)) => {
            Err(failure)
        }
        _ => Ok(named),
    }
}

fn is_reached_by_alias(pool: &Value, state: &Value) -> bool {
    pool["name"] != state["name"] || !pool["status"]["aliasOf"].is_null()
}

/// Searches the tenant's pools for a renamed pool whose alias was freed. Pools of one import share a creation time, so
/// a pool without a marker must also have the state's blocks, space and parent.
async fn find_pool(
    remote: &RemoteObject<'_>,
    state: &Value,
) -> Result<Option<(Value, ObjectOwnership)>, ProviderError> {
    let pools = list_all_pages(
        remote.session,
        Listing::Pools,
        &remote.tenant,
        Filter::new(),
    )
    .await?;
    let found = pools.into_iter().find(|pool| {
        let current = remote.to_attributes(pool);
        determine_ownership(state, pool, &current) == ObjectOwnership::Own
            && (current["marker"].is_string()
                || !differing_attributes(ResourceKind::Pool, state, &current)
                    .iter()
                    .any(|one| ["allocated_cidrs", "space", "parent"].contains(&one.name.as_str())))
    });
    // Also compare the creation time, because the parts of a split pool have the original pool's marker.
    Ok(found.map(|pool| {
        if pool["status"]["createdAt"] == state["created_at"] {
            (pool, ObjectOwnership::Own)
        } else {
            (pool, ObjectOwnership::Foreign)
        }
    }))
}

/// Searches the block's history for the claim that continues the state's generation after renames or growth. If only
/// lost history could prove the link, the claim counts as `Foreign`, so that the plan fails instead of allocating
/// another block.
async fn find_claim(
    remote: &RemoteObject<'_>,
    state: &Value,
    block: &str,
) -> Result<Option<(Value, ObjectOwnership)>, ProviderError> {
    let filter = Filter::new().by("cidr", block);
    let rows = list_all_pages(remote.session, Listing::History, &remote.tenant, filter).await?;
    let first = rows
        .iter()
        .find(|row| row["generation"] == state["generation"] && row["claim"] == state["name"]);
    let last = std::iter::successors(first, |row| {
        rows.iter().find(|next| {
            !row["replacedBy"].is_null()
                && next["fromRevision"] == row["toRevision"]
                && next["generation"].as_u64() > row["generation"].as_u64()
        })
    })
    .last();
    let mut expected = state.clone();
    let candidates = match last {
        Some(row) => {
            expected["generation"] = row["generation"].clone();
            vec![row]
        }
        None => rows
            .iter()
            .filter(|row| row["to"].is_null() && row["claim"].is_string())
            .collect(),
    };
    let mut doubtful = None;
    for row in candidates {
        let name = parse_name_attribute("name", &row["claim"])?;
        let Some(claim) = (RemoteObject {
            name,
            ..remote.clone()
        })
        .fetch_if_exists()
        .await?
        else {
            continue;
        };
        let (current, status) = (remote.to_attributes(&claim), &claim["status"]);
        if determine_ownership(&expected, &claim, &current) == ObjectOwnership::Own {
            return Ok(Some((claim, ObjectOwnership::Own)));
        }
        if last.is_some()
            || (current["marker"].is_null() && status["firstAllocatedAt"] != status["allocatedAt"])
        {
            doubtful = Some((claim, ObjectOwnership::Foreign));
        }
    }
    Ok(doubtful)
}
