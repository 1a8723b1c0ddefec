//! Checks the plan of a replacement, which gives up a block. Terraform destroys first, so a create that fails leaves none.

use std::collections::BTreeSet;

use api::problem::{Code, Problem};
use api::vlan::VlanRequest;
use ipam_types::name::Name;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::{self, tenant_qualified_name};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::remote::RemoteObject;
use crate::session::ProviderSession;
use crate::value::{is_fully_known, list_items};
use crate::{marker, vlan};

const MAY_FAIL_SUMMARY: &str = "The replacement may fail after the destroy";

/// Names the addresses that are released. They are in the summary, because Terraform shows one warning for each summary.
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

/// Tries the create as a dry run. A refusal that the resource's own destroy may resolve is only a warning. `changing` has the IDs
/// of the tenants and pools that the plan changes, which a dry run cannot take into account.
pub(crate) async fn dry_run_replacement(
    session: &ProviderSession,
    kind: ResourceKind,
    prior: &Value,
    config: &Value,
    changing: &BTreeSet<String>,
) -> Result<Option<Diagnostic>, ProviderError> {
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
    // Without its unknown values, a request shows only whether the role allows its pool.
    let unchecked = (!is_fully_known(config)).then(|| {
        let detail = "Some of its values are not known yet, so the plan cannot try the create. Apply what they depend on first, or \
                      set create_before_destroy.";
        Diagnostic::new(MAY_FAIL_SUMMARY, detail)
    });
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
        // A viewer may plan. A role that allows the destroy must allow the create too.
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
