//! Validates a resource's configuration, and plans its change: an update in place, or a replacement if the block must change.

use std::collections::{BTreeMap, BTreeSet};

use api::Problem;
use api::problem::Code;
use serde_json::{Value, json};

use crate::attributes::Kind;
use crate::convert::{self, differing, qualified};
use crate::diagnostic::{Diagnostic, Failure};
use crate::in_place::Change;
use crate::marker;
use crate::remote::Remote;
use crate::schema::{Attribute, Role, Type};
use crate::session::{Session, invalid, name_at};
use crate::value::{entries, is_known, items, unknown};

/// A planned change.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) state: Value,
    /// The attributes that force a replacement.
    pub(crate) replace: Vec<&'static str>,
}

/// Checks what can be checked without ipamd, so that a replacement does not fail after its destroy.
pub(crate) fn validate(kind: Kind, config: &Value) -> Result<(), Failure> {
    if kind == Kind::Claim && config["name"].is_null() == config["name_prefix"].is_null() {
        let both_known = is_known(&config["name"]) && is_known(&config["name_prefix"]);
        if both_known {
            return Err(invalid("name", "Set either name or name_prefix.").into());
        }
    }
    if let Some(prefix) = config["name_prefix"].as_str() {
        name_at(
            "name_prefix",
            &json!(format!("{prefix}{}", marker::random_suffix())),
        )?;
    }
    if config["tenant"].is_string() {
        name_at("tenant", &config["tenant"])?;
    }
    if !config["annotations"][marker::ANNOTATION].is_null() {
        return Err(invalid(
            "annotations",
            format!("The provider sets {} itself.", marker::ANNOTATION),
        )
        .into());
    }
    for (details, list) in [("cidr_settings", "cidrs"), ("exclude_reasons", "exclude")] {
        let mut keys = entries(&config[details]).map(|(key, _)| key);
        let stray = keys.find(|key| !items(&config[list]).any(|entry| entry == *key));
        if let Some(key) = stray.filter(|_| is_known(&config[details]) && is_known(&config[list])) {
            return Err(invalid(details, format!("{key:?} is not an entry of {list}.")).into());
        }
    }
    for attribute in kind.attributes() {
        if let Some(keys) = keys_of_blank_object(&attribute.kind, &config[&attribute.name]) {
            let detail = format!(
                "An object has none of its keys: {keys}. Terraform drops other keys, so check their spelling."
            );
            return Err(invalid(&attribute.name, detail).into());
        }
    }
    let mut request = convert::request(kind, config);
    if request["name"].is_null() {
        request["name"] = json!("unknown");
    }
    let Err(problem) = convert::parse(kind, &request) else {
        return Ok(());
    };
    if is_known(config) {
        return Err(problem.into());
    }
    // The request lacks the unknown attributes, and those may also turn out to be null.
    let mut fields = problem.fields();
    fields.retain(|field| field.problem != "is missing");
    if fields.is_empty() {
        Ok(())
    } else {
        Err(Problem::invalid_fields(&fields).into())
    }
}

/// The valid keys of the first object in a value that sets none of them.
fn keys_of_blank_object(kind: &Type, value: &Value) -> Option<String> {
    match kind {
        Type::List(item) => items(value).find_map(|one| keys_of_blank_object(item, one)),
        Type::Map(item) => entries(value).find_map(|(_, one)| keys_of_blank_object(item, one)),
        Type::Object(attributes)
            if value.is_object() && entries(value).all(|(_, one)| one.is_null()) =>
        {
            let keys: Vec<&str> = attributes.iter().map(|one| one.name.as_str()).collect();
            Some(keys.join(", "))
        }
        _ => None,
    }
}

/// Plans a change. `renames` has the new ID of each pool that the plan renames so far, by its old ID.
pub(crate) async fn plan(
    session: &Session,
    kind: Kind,
    prior: &Value,
    config: &Value,
    renames: &BTreeMap<String, String>,
) -> Result<Plan, Failure> {
    if session.workspace.is_null() {
        let detail = "Set workspace in the provider block to a name that no other Terraform state uses, such as \
                      \"network-${terraform.workspace}\". The provider needs it to tell this state's objects from those of others.";
        return Err(Diagnostic::new("The provider has no workspace", detail).into());
    }
    let mut state = config.clone();
    for attribute in kind.attributes() {
        let name = &attribute.name;
        if attribute.role != Role::Output && !config[name].is_null() {
            continue;
        }
        state[name] = match attribute.role {
            Role::Output | Role::Resolved if prior.is_null() => unknown(),
            Role::Output | Role::Resolved => prior[name].clone(),
            _ => attribute.default.clone(),
        };
    }
    if kind != Kind::Tenant && (prior.is_null() || !session.tenant.is_null()) {
        state["tenant"] = session.tenant_of(config)?;
    }
    if prior.is_null() {
        return Ok(Plan {
            state,
            replace: Vec::new(),
        });
    }
    let changed = differing(kind, prior, &state);
    for Attribute { name, .. } in kind.attributes() {
        // The protocol lets a provider keep the state's spelling of a value, but not turn null into a value or back.
        if !changed.iter().any(|one| one.name == *name)
            && !prior[name].is_null()
            && !state[name].is_null()
        {
            state[name] = prior[name].clone();
        }
    }
    let mut change = Change {
        remote: Remote::of(session, kind, prior)?,
        replace: replacing(&changed, prior, &state),
        prior,
        config,
        renames,
        state,
    };
    match kind {
        Kind::Tenant => {}
        Kind::Pool => change.plan_pool().await?,
        Kind::Claim => change.plan_claim().await?,
    }
    Ok(Plan {
        state: change.state,
        replace: change.replace,
    })
}

/// The changed attributes that an edit cannot change.
fn replacing(changed: &[&'static Attribute], prior: &Value, planned: &Value) -> Vec<&'static str> {
    let replaces = |attribute: &&&Attribute| {
        let value = &planned[&attribute.name];
        match attribute.role {
            Role::Resolved | Role::Fixed => true,
            Role::Request => !value.is_null(),
            Role::Local if attribute.name == "name_prefix" => {
                let name = prior["name"].as_str().unwrap_or_default();
                !value.is_null()
                    && !value
                        .as_str()
                        .is_some_and(|prefix| name.starts_with(prefix))
            }
            Role::Setting | Role::Local | Role::Output => false,
        }
    };
    changed
        .iter()
        .filter(replaces)
        .map(|attribute| attribute.name.as_str())
        .collect()
}

/// Tries the create of a replacement as a dry run, because Terraform destroys first. A refusal that the destroy may resolve is only
/// a warning. `changing` has the IDs of the tenants and pools that the plan changes, which a dry run cannot take into account.
pub(crate) async fn replacement_check(
    session: &Session,
    kind: Kind,
    config: &Value,
    changing: &BTreeSet<String>,
) -> Result<Option<Diagnostic>, Failure> {
    let mut trial = config.clone();
    trial["name"] = format!("dry-run-{}", marker::random_suffix()).into();
    trial["tenant"] = session.tenant_of(config).unwrap_or_default();
    let Some(tenant) = trial["tenant"]
        .as_str()
        .filter(|_| kind != Kind::Tenant && is_known(config))
    else {
        return Ok(None);
    };
    let source =
        qualified(tenant, &config["pool"]).or_else(|| qualified(tenant, &config["parent"]));
    let may_change = source.map_or(kind == Kind::Claim && !changing.is_empty(), |id| {
        changing.contains(&id)
    });
    if may_change || changing.contains(tenant) {
        return Ok(None);
    }
    let remote = Remote::of(session, kind, &trial)?;
    let Err(failure) = remote.try_create(convert::request(kind, &trial)).await else {
        return Ok(None);
    };
    match failure.code() {
        // A viewer may plan.
        Some(Code::Forbidden) => Ok(None),
        Some(
            Code::PoolExhausted
            | Code::AddressTaken
            | Code::CidrOverlap
            | Code::QuotaExceeded
            | Code::RangeHeld,
        ) => Ok(failure.diagnostics(config).pop().map(|refusal| Diagnostic {
            summary: "The replacement may fail after the destroy".to_owned(),
            detail: format!(
                "It succeeds only if this plan frees what it needs. {}",
                refusal.detail
            ),
            ..refusal
        })),
        _ => Err(failure),
    }
}

/// A warning if a create would take over an existing object, while the user can still stop it.
pub(crate) async fn takeover_warning(
    session: &Session,
    kind: Kind,
    planned: &Value,
) -> Result<Option<Diagnostic>, Failure> {
    let (Ok(remote), true) = (Remote::of(session, kind, planned), session.is_connected()) else {
        return Ok(None);
    };
    let current = match remote.show().await {
        Ok(object) => remote.flatten(&object),
        Err(failure)
            if matches!(
                failure.code(),
                Some(Code::TenantNotFound | Code::PoolNotFound | Code::ClaimNotFound)
            ) =>
        {
            return Ok(None);
        }
        Err(failure) => return Err(failure),
    };
    let is_own_workspace =
        marker::workspace_of(&current).is_some_and(|workspace| session.workspace == workspace);
    Ok(is_own_workspace.then(|| {
        let detail = format!(
            "The {} {} already exists in the workspace {}, so this resource will take it over if it fits. That is expected after an \
             interrupted apply, and with create_before_destroy. Otherwise stop: another resource has this name, or another \
             state has this workspace.",
            kind.noun(),
            remote.id(),
            session.workspace
        );
        Diagnostic::new("An existing object will be taken over", detail).at("name")
    }))
}
