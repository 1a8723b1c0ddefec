//! Reads an object into the state, for a refresh or an import.

use serde_json::{Value, json};

use crate::attributes::Kind;
use crate::convert::{differing, items_mut};
use crate::diagnostic::{Diagnostic, Failure};
use crate::marker::{self, Relation};
use crate::remote::Remote;
use crate::schema::Role;
use crate::session::Session;
use crate::value::items;

/// Why ipamd reserves single addresses by itself.
const REASONS: [&str; 4] = [
    "gateway",
    "network address",
    "broadcast address",
    "subnet-router anycast address",
];

/// What a refresh has found.
#[derive(Debug)]
pub(crate) enum Refreshed {
    Found(Value),
    Gone,
    /// See [`Relation::TakenOver`].
    TakenOver,
}

pub(crate) async fn refresh(
    session: &Session,
    kind: Kind,
    state: &Value,
    warnings: &mut Vec<Diagnostic>,
) -> Result<Refreshed, Failure> {
    let mut remote = Remote::of(session, kind, state)?;
    let id = remote.id();
    let Some((object, relation)) = remote.find_for(state).await? else {
        return Ok(Refreshed::Gone);
    };
    let mut current = remote.flatten(&as_configured(&object, state));
    match relation {
        Relation::Own => {}
        Relation::TakenOver => return Ok(Refreshed::TakenOver),
        Relation::Foreign => {
            let detail = match kind {
                Kind::Pool => format!(
                    "The pool {id} was split or merged, or it was deleted and another client has created one."
                ),
                _ => format!(
                    "The {} {id} now belongs to another client, and leaves the state.",
                    kind.noun()
                ),
            };
            warnings.push(Diagnostic::new("The name belongs to another object", detail).at("name"));
            return Ok(Refreshed::Gone);
        }
    }
    warnings.extend(lease_warning(&object));
    let changed = differing(kind, state, &current);
    for attribute in kind.attributes() {
        let name = &attribute.name;
        let is_changed = changed.iter().any(|one| one.name == *name);
        // A default is filled in for a state that an earlier version of the provider wrote.
        let is_new = state[name].is_null() && attribute.is_computed();
        if matches!(attribute.role, Role::Request | Role::Local) || !(is_changed || is_new) {
            current[name] = state[name].clone();
        }
    }
    Ok(Refreshed::Found(current))
}

/// Reads the object with the ID `NAME` or `TENANT/NAME`.
pub(crate) async fn import(
    session: &Session,
    kind: Kind,
    id: &str,
    warnings: &mut Vec<Diagnostic>,
) -> Result<Value, Failure> {
    let names = match (kind, id.split_once('/')) {
        (Kind::Tenant, _) => json!({ "name": id }),
        (_, Some((tenant, name))) => json!({ "tenant": tenant, "name": name }),
        (_, None) => json!({ "tenant": session.tenant_of(&Value::Null)?, "name": id }),
    };
    let remote = Remote::of(session, kind, &names)?;
    let object = remote.show().await?;
    remote.alias_check(&object)?;
    let mut state = remote.flatten(&as_configured(&object, &Value::Null));
    if let Some(workspace) =
        marker::workspace_of(&state).filter(|other| session.workspace != *other)
    {
        let detail = format!(
            "Remove {id} from the state of the workspace {workspace:?}, or a destroy there will delete it."
        );
        warnings.push(Diagnostic::new(
            "Another workspace created this object",
            detail,
        ));
    }
    let name = remote.name.as_str();
    let generated_owner =
        marker::workspace_of(&state).map(|workspace| marker::generated_owner(workspace, name));
    if kind == Kind::Claim && generated_owner.is_some_and(|owner| state["owner"] == owner) {
        state["name_prefix"] = name
            .get(..name.len().saturating_sub(marker::SUFFIX_DIGITS))
            .into();
    }
    Ok(state)
}

/// A warning if the pool has given a claim a lease that its configuration does not mention.
pub(crate) fn lease_warning(claim: &Value) -> Option<Diagnostic> {
    let end = claim["status"]["expiresAt"]
        .as_str()
        .filter(|_| claim["ttlSeconds"].is_null())?;
    let detail = format!(
        "The pool has a maximum lease, so the claim {} expires at {end} and its block can then go to another holder. Terraform \
         does not renew leases.",
        claim["name"]
    );
    Some(Diagnostic::new("The claim has a lease", detail))
}

/// Whether ipamd has added this exclusion itself, for a former gateway, network or broadcast address.
pub(crate) fn is_automatic(exclusion: &Value) -> bool {
    let reason = exclusion["reason"]
        .as_str()
        .and_then(|reason| reason.strip_prefix("former "));
    reason.is_some_and(|reason| REASONS.contains(&reason))
}

/// A pool without the changes that ipamd makes to keep gateways in place when the pool grows. They are not drift.
pub(crate) fn as_configured(object: &Value, state: &Value) -> Value {
    let mut object = object.clone();
    if let Some(exclude) = object.get_mut("exclude").and_then(Value::as_array_mut) {
        exclude.retain(|one| {
            !is_automatic(one) || items(&state["exclude"]).any(|listed| *listed == one["addresses"])
        });
    }
    // ipamd lists the CIDRs of a child pool only if there are several.
    if !state["cidrs"].is_null() && object["cidrs"].is_null() {
        object["cidrs"] = object["status"]["allocatedCIDRs"].clone();
    }
    // The rule `first` or `last` is then shown as the address at which the gateway has stayed.
    let restore_rule = |network: &mut Value, configured: &Value| {
        let gateway = &network["gateway"];
        let has_stayed =
            gateway.is_string() && items(&state["networks"]).any(|one| one["gateway"] == *gateway);
        if has_stayed && (configured.is_null() || configured == "first" || configured == "last") {
            network["gateway"] = configured.clone();
        }
    };
    restore_rule(&mut object, &state["gateway"]);
    for entry in items_mut(&mut object, "cidrs") {
        if let Some(cidr) = entry["cidr"].as_str().map(str::to_owned) {
            restore_rule(entry, &state["cidr_settings"][&cidr]["gateway"]);
            if entry["gateway"].is_null() && entry["subnet"].is_null() {
                *entry = cidr.into();
            }
        }
    }
    object
}
