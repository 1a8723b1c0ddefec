//! Checks in the plan that a pool can be destroyed. Terraform releases the claims of a pool first, so a destroy that ipamd
//! refuses leaves the hosts without addresses.
//!
//! The plan fails only if the apply must fail. Otherwise it warns, because a provider does not know three things when it plans a
//! pool: whether the state has imported a claim, whether `-replace` names a claim, and whether `create_before_destroy` is set.

use api::plural::counted;
use ipam_types::command::FormerUse;
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert::resource_blocks;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::existing::require_existing_matches_plan;
use crate::holders::{Holder, count, hidden_holder_count, list_holders, shortened_list};
use crate::marker::ObjectOwnership;
use crate::remote::RemoteObject;
use crate::renamed::find_with_ownership;
use crate::reshape;
use crate::session::ProviderSession;
use crate::value::list_items;

/// Why a plan destroys a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DestroyCause {
    /// The pool was removed from the configuration, or a change replaces it and the resources that refer to its `id`.
    Configuration,
    /// `-replace`, a taint or a trigger replaces only the pool, and not the resources that refer to it.
    Request,
}

/// Fails if ipamd will refuse to delete the pool that has the state `prior`, and returns warnings if ipamd may refuse.
/// `successor` is the planned state of the pool's replacement, or null. `is_in_state` says whether Terraform has shown
/// an object with this ID yet.
pub(crate) async fn check_pool_destroy(
    session: &ProviderSession,
    prior: &Value,
    successor: &Value,
    cause: DestroyCause,
    is_in_state: impl Fn(ResourceKind, String) -> bool,
) -> Result<Vec<Diagnostic>, ProviderError> {
    if !session.has_client() {
        return Ok(Vec::new());
    }
    let mut remote = RemoteObject::from_attributes(session, ResourceKind::Pool, prior)?;
    let Some((pool, ObjectOwnership::Own)) = find_with_ownership(&mut remote, prior).await? else {
        return Ok(Vec::new());
    };
    let (id, holders) = (remote.id(), list_holders(&remote).await?);
    let mut warnings = Vec::new();
    if let Some(reason) =
        refusal_reason(&pool, &holders, &with_successor_settings(prior, successor))
    {
        if cause == DestroyCause::Configuration || !may_take_over(&remote, prior, successor) {
            let detail = format!(
                "{reason} If this plan removes the pool, or replaces it under another name, first apply that setting alone."
            );
            return Err(
                Diagnostic::new(format!("The pool {id} cannot be destroyed"), detail).into(),
            );
        }
        let detail = format!(
            "Unless the pool has create_before_destroy, the apply releases the claims that it replaces, and then fails. {reason}"
        );
        warnings.push(Diagnostic::new(
            format!("The destroy of the pool {id} may fail"),
            detail,
        ));
    }
    let mut names: Vec<String> = holders
        .iter()
        .filter(|holder| cause == DestroyCause::Request || holder.is_foreign(&remote, &is_in_state))
        .map(Holder::name)
        .collect();
    if let hidden @ 1.. = hidden_holder_count(&pool, &holders) {
        names.insert(0, format!("{} of other tenants", counted(hidden, "holder")));
    }
    if !names.is_empty() {
        let finding = match cause {
            DestroyCause::Configuration => format!(
                "The pool has holders that this workspace did not create: {}. Release or move each one that this state has not \
                 imported.",
                shortened_list(&names)
            ),
            DestroyCause::Request => format!(
                "-replace, a taint or a trigger replaces only the pool, and not its holders: {}. Replace each of them in the same \
                 way, or set create_before_destroy on the pool, so that they keep their addresses.",
                shortened_list(&names)
            ),
        };
        warnings.push(not_empty_warning(&id, &finding));
    }
    Ok(warnings)
}

/// The warning for a pool whose destroy may find a claim or child pool in it.
pub(crate) fn not_empty_warning(pool_id: &str, finding: &str) -> Diagnostic {
    Diagnostic::new(
        format!("The pool {pool_id} may not be empty for its destroy"),
        format!("{finding} Otherwise the apply fails, even if it has released other addresses."),
    )
}

/// The part of a new pool's planned state that [`with_successor_settings`] reads.
pub(crate) fn destroy_settings(planned: &Value) -> Value {
    let names = [
        "tenant",
        "name",
        "skip_grace_on_destroy",
        "dhcp_grace_seconds",
    ]
    .into_iter();
    names.map(|name| (name, planned[name].clone())).collect()
}

/// Returns a pool's state for its destroy, with `skip_grace_on_destroy = true` and `dhcp_grace_seconds = 0` taken over
/// from its replacement, `successor`. Terraform shows a destroy only the old state.
///
/// The settings are taken over only if the name stays the same. Under another name, `create_before_destroy` plans the
/// destroy again, without the replacement.
pub(crate) fn with_successor_settings(prior: &Value, successor: &Value) -> Value {
    let mut state = prior.clone();
    for (name, permitting) in [
        ("skip_grace_on_destroy", json!(true)),
        ("dhcp_grace_seconds", json!(0)),
    ] {
        if has_same_name(prior, successor) && successor[name] == permitting {
            state[name] = permitting;
        }
    }
    state
}

fn has_same_name(prior: &Value, successor: &Value) -> bool {
    prior["tenant"] == successor["tenant"] && prior["name"] == successor["name"]
}

/// Whether `create_before_destroy` would let the pool's replacement, `successor`, take over the pool, with its claims
/// and released blocks.
fn may_take_over(remote: &RemoteObject<'_>, prior: &Value, successor: &Value) -> bool {
    let held = resource_blocks(prior);
    let keeps_addresses = reshape::planned_pool_cidrs(prior, successor).is_none_or(|wanted| {
        wanted
            .iter()
            .any(|new| held.iter().any(|old| old.overlaps(*new)))
    });
    keeps_addresses && require_existing_matches_plan(remote, successor, prior, false).is_ok()
}

/// Returns why the pool's destroy would fail even after all its holders are released, with the remedy. Returns `None`
/// if nothing is in the way.
fn refusal_reason(pool: &Value, holders: &[Holder], state: &Value) -> Option<String> {
    if state["skip_grace_on_destroy"] == true {
        return None;
    }
    let kept = holders
        .iter()
        .filter(|holder| holder.is_kept_after_release(pool));
    let mut kept: Vec<String> = kept.map(Holder::name).collect();
    if let released @ 1.. = count(&pool["status"]["claims"]["released"]) {
        kept.insert(0, counted(released, "released block"));
    }
    if !kept.is_empty() {
        return Some(format!(
            "ipamd deletes no pool that keeps a block for a grace period or under the policy Retain, as it would for: {}. Remove \
             the claims first and wait until their blocks are free, or set skip_grace_on_destroy = true on the pool.",
            shortened_list(&kept)
        ));
    }
    let former = list_items(&pool["status"]["formerAddresses"])
        .filter(|former| former["was"] == FormerUse::DhcpRange.as_str())
        .map(|former| &former["addresses"]);
    let range = list_items(&pool["dhcpRanges"])
        .chain(former)
        .find_map(Value::as_str)?;
    (state["dhcp_grace_seconds"] != 0).then(|| {
        format!("DHCP clients may still lease {range}. Once none does, set dhcp_grace_seconds = 0 on the pool.")
    })
}
