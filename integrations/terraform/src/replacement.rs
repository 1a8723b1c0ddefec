//! Checks the plan of a replacement, which gives up a block. Terraform destroys first, so a create that fails leaves
//! the resource without any block.

use api::problem::{Code, Problem};
use api::views::Pool;
use api::vlan::VlanRequest;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::{self, tenant_qualified_name};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::in_place::OtherResourceChanges;
use crate::pool_of_block::innermost_pools;
use crate::remote::RemoteObject;
use crate::session::ProviderSession;
use crate::value::{is_fully_known, list_items};
use crate::{marker, vlan};

const MAY_FAIL_SUMMARY: &str = "The replacement may fail after the destroy";

/// Returns the warning that names the addresses which a replacement releases. The addresses are in the summary, because
/// Terraform shows only one warning for each summary.
pub(crate) fn replacement_warning(
    kind: ResourceKind,
    prior: &Value,
    replace: &[&str],
) -> Option<Diagnostic> {
    let blocks: Vec<&str> = match kind {
        ResourceKind::Tenant => return None,
        ResourceKind::Pool => list_items(&prior["allocated_cidrs"])
            .filter_map(Value::as_str)
            .collect(),
        ResourceKind::Claim => vec![prior["cidr"].as_str()?],
    };
    let summary = format!(
        "The {} {} would lose {}",
        kind.noun(),
        prior["id"].as_str()?,
        blocks.join(", ")
    );
    let mut replace = replace.to_vec();
    replace.dedup();
    let detail = format!(
        "The change of {} replaces it, and others can then get these addresses.",
        replace.join(" and ")
    );
    Some(Diagnostic::new(summary, detail).at_attribute(replace.first()?))
}

/// Tries the create of a replacement as a dry run. A refusal that the resource's own destroy may resolve is only a
/// warning. The plan of the create, which follows, fails if that destroy cannot help: see
/// [`occupied`](crate::occupied).
pub(crate) async fn dry_run_replacement(
    session: &ProviderSession,
    kind: ResourceKind,
    prior: &Value,
    config: &Value,
    others: &OtherResourceChanges,
) -> Result<Option<Diagnostic>, ProviderError> {
    let changing = &others.changing;
    let mut trial = config.clone();
    trial["name"] = format!("dry-run-{}", marker::random_suffix()).into();
    trial["tenant"] = session
        .tenant_of(config)
        .unwrap_or_else(|_| prior["tenant"].clone());
    let Some(tenant) = trial["tenant"]
        .as_str()
        .filter(|_| kind != ResourceKind::Tenant)
    else {
        return Ok(None);
    };
    let source = tenant_qualified_name(tenant, &config["pool"])
        .or_else(|| tenant_qualified_name(tenant, &config["parent"]));
    // If some values are unknown, warn that the create cannot be checked. A dry run without those values shows only
    // whether the access role allows the pool.
    let unchecked = (!is_fully_known(config)).then(|| unknown_values_warning(kind, prior, others));
    if unchecked.is_some() && source.is_none() {
        return Ok(unchecked);
    }
    let may_change = source
        .as_ref()
        .map_or(kind == ResourceKind::Claim && !changing.is_empty(), |id| {
            changing.contains(id)
        })
        || matches!(vlan::requested(&trial), Some(VlanRequest::SameAs(pool)) if changing.contains(&format!("{tenant}/{pool}")));
    let remote = RemoteObject::from_attributes(session, kind, &trial)?;
    let Err(failure) = remote
        .dry_run_create(convert::build_create_request(kind, &trial))
        .await
    else {
        return Ok(unchecked);
    };
    let holder = failure.problem().and_then(Problem::held).and_then(|held| {
        if kind == ResourceKind::Claim {
            held.claim
        } else {
            held.child
        }
    });
    let holder = holder.as_ref().map(Name::as_str);
    let vlan_holder = failure.problem().and_then(|it| it.facts.get("pool"));
    let may_free = match failure.code() {
        // Let the plan pass if the access role forbids the destroy too, as `viewer` does, which may still plan. A role
        // that allows the destroy must also allow the create.
        Some(Code::Forbidden) => {
            let old = RemoteObject::from_attributes(session, kind, prior)?;
            if !old.may_delete().await? {
                return Ok(None);
            }
            false
        }
        _ if unchecked.is_some() => return Ok(unchecked),
        Some(Code::AddressTaken) if holder.is_some() => prior["name"].as_str() == holder,
        Some(Code::VlanTaken) if vlan_holder == Some(&prior["name"]) => true,
        _ if may_change || changing.contains(tenant) => return Ok(None),
        Some(Code::PoolExhausted) => {
            source.is_none() || source == tenant_qualified_name(tenant, &prior["pool"])
        }
        Some(Code::QuotaExceeded | Code::RangeHeld | Code::VlansExhausted) => true,
        _ => false,
    };
    if !may_free {
        return Err(failure);
    }
    Ok(may_fail_warning(failure, config))
}

/// The warning for a replacement whose create cannot be tried, because some values are unknown. It does not advise
/// `create_before_destroy` if the resource's pool is replaced too: Terraform would also apply that setting to the pool,
/// whose replacement would then fail.
fn unknown_values_warning(
    kind: ResourceKind,
    prior: &Value,
    others: &OtherResourceChanges,
) -> Diagnostic {
    let source = prior["tenant"].as_str().zip(kind.source_attribute());
    let pool_id = source.and_then(|(tenant, name)| tenant_qualified_name(tenant, &prior[name]));
    let detail = if pool_id.is_some_and(|id| others.replaced.contains_key(&id)) {
        "This plan also replaces its pool, so it cannot try the create. Check that the new pool has room for the block, and does \
         not reserve it."
    } else {
        "Some of its values are not known yet, so the plan cannot try the create. Apply what they depend on first, or set \
         create_before_destroy on this resource."
    };
    Diagnostic::new(MAY_FAIL_SUMMARY, detail)
}

/// The attribute that has the [`exact_blocks`] of a configuration.
pub(crate) fn block_attribute(config: &Value) -> &'static str {
    if config["cidr"].is_null() {
        "cidrs"
    } else {
        "cidr"
    }
}

/// The blocks that a configuration asks for by address.
pub(crate) fn exact_blocks(config: &Value) -> Vec<Prefix> {
    let entries = list_items(&config["cidrs"]).chain([&config["cidr"]]);
    entries.filter_map(convert::parse_cidr_or_address).collect()
}

/// If the resource refers to a pool that this plan replaces, returns the blocks within which the new pool will lie. The
/// only sign of that reference is an unknown `pool` or `parent`, which comes from the pool's unknown `id`.
fn followed_pool_bounds<'a>(
    kind: ResourceKind,
    prior: &Value,
    config: &Value,
    others: &'a OtherResourceChanges,
) -> Option<&'a Vec<Prefix>> {
    let field = kind
        .source_attribute()
        .filter(|field| !is_fully_known(&config[*field]))?;
    others.successor_bounds.get(&tenant_qualified_name(
        prior["tenant"].as_str()?,
        &prior[field],
    )?)
}

/// The blocks within which the replacement of a pool will lie: its own blocks if the configuration states them, or else
/// those of its parent's replacement.
pub(crate) fn successor_bounds(
    prior: &Value,
    config: &Value,
    others: &OtherResourceChanges,
) -> Option<Vec<Prefix>> {
    let own = exact_blocks(config);
    if own.is_empty() || !is_fully_known(&config["cidrs"]) {
        return followed_pool_bounds(ResourceKind::Pool, prior, config, others).cloned();
    }
    Some(own)
}

/// Refuses a replacement that follows its pool to other addresses, but asks for a block that no pool will have. A dry run cannot
/// find this, because the new pool does not exist yet.
pub(crate) async fn require_block_in_successor(
    session: &ProviderSession,
    kind: ResourceKind,
    prior: &Value,
    config: &Value,
    others: &OtherResourceChanges,
) -> Result<(), ProviderError> {
    let Some(bounds) = followed_pool_bounds(kind, prior, config, others) else {
        return Ok(());
    };
    let tenant = RemoteObject::from_attributes(session, kind, prior)?.tenant;
    let stays = |pool: &Pool| {
        let id = format!("{}/{}", pool.tenant.as_ref().unwrap_or(&tenant), pool.name);
        !others.replaced.contains_key(&id) && prior["id"] != id
    };
    for block in exact_blocks(config) {
        // Accept a block that lies in the replacement of any pool, or in a pool that stays, because the unknown pool
        // reference may turn out to name another pool.
        let mut successors = others.successor_bounds.values().flatten();
        if successors.any(|bound| bound.contains(block))
            || innermost_pools(session, &tenant, block)
                .await?
                .iter()
                .any(stays)
        {
            continue;
        }
        let bounds: Vec<String> = bounds.iter().map(Prefix::to_string).collect();
        let detail = format!(
            "This plan replaces the pool of this {}, and {block} is outside {}, where the new pool will be. Change the block too.",
            kind.noun(),
            bounds.join(", ")
        );
        return Err(Diagnostic::new("The block is not in the new pool", detail)
            .at_attribute(block_attribute(config))
            .into());
    }
    Ok(())
}

fn may_fail_warning(failure: ProviderError, config: &Value) -> Option<Diagnostic> {
    failure
        .into_diagnostics(config)
        .pop()
        .map(|refusal| Diagnostic {
            summary: MAY_FAIL_SUMMARY.to_owned(),
            detail: format!(
                "It succeeds only if the destroy frees what it needs. {}",
                refusal.detail
            ),
            ..refusal
        })
}
