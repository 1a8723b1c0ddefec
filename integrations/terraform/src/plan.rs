//! Validates a resource's configuration, and plans its change: an update in place, or a replacement if the block must change.

use api::Problem;
use ipam_types::manager_keys::TERRAFORM_MARKER_ANNOTATION;
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert::{self, differing_attributes};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::in_place::{InPlaceChange, OtherResourceChanges};
use crate::marker;
use crate::notes::PlanToApplyNote;
use crate::private::ResourcePrivateState;
use crate::remote::RemoteObject;
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::session::{ProviderSession, invalid_attribute_error, parse_name_attribute};
use crate::value::{is_fully_known, list_items, map_entries, unknown_value};

/// A planned change.
#[derive(Debug)]
pub(crate) struct ResourcePlan {
    pub(crate) state: Value,
    /// The attributes that force a replacement.
    pub(crate) replace: Vec<&'static str>,
}

/// Checks what can be checked without ipamd, so that a replacement does not fail after its destroy.
pub(crate) fn validate_config_offline(
    kind: ResourceKind,
    config: &Value,
) -> Result<(), ProviderError> {
    // Allow both `name` and `name_prefix` if the name starts with the prefix, because a configuration that Terraform
    // generates for an import has both.
    let names = config["name"].as_str().zip(config["name_prefix"].as_str());
    let is_generated = names.is_some_and(|(name, prefix)| name.starts_with(prefix));
    if kind == ResourceKind::Claim
        && config["name"].is_null() == config["name_prefix"].is_null()
        && !is_generated
    {
        let both_known = is_fully_known(&config["name"]) && is_fully_known(&config["name_prefix"]);
        if both_known {
            return Err(invalid_attribute_error("name", "Set either name or name_prefix.").into());
        }
    }
    if let Some(prefix) = config["name_prefix"].as_str() {
        parse_name_attribute(
            "name_prefix",
            &json!(format!("{prefix}{}", marker::random_suffix())),
        )?;
    }
    if config["tenant"].is_string() {
        parse_name_attribute("tenant", &config["tenant"])?;
    }
    if !config["annotations"][TERRAFORM_MARKER_ANNOTATION].is_null() {
        return Err(invalid_attribute_error(
            "annotations",
            format!("The provider sets {TERRAFORM_MARKER_ANNOTATION} itself."),
        )
        .into());
    }
    for (details, list) in [("cidr_settings", "cidrs"), ("exclude_reasons", "exclude")] {
        let mut keys = map_entries(&config[details]).map(|(key, _)| key);
        let stray = keys.find(|key| !list_items(&config[list]).any(|entry| entry == *key));
        if let Some(key) =
            stray.filter(|_| is_fully_known(&config[details]) && is_fully_known(&config[list]))
        {
            return Err(invalid_attribute_error(
                details,
                format!("{key:?} is not an entry of {list}."),
            )
            .into());
        }
    }
    for attribute in kind.attributes() {
        if let Some(keys) = keys_hint_for_empty_object(&attribute.kind, &config[&attribute.name]) {
            let detail = format!(
                "An object has none of its keys: {keys}. Terraform drops other keys, so check their spelling."
            );
            return Err(invalid_attribute_error(&attribute.name, detail).into());
        }
    }
    crate::host::validate_host_attributes(config)?;
    crate::vlan::validate(config)?;
    validate_dhcp_grace(&config["dhcp_grace_seconds"])?;
    let mut request = convert::build_create_request(kind, config);
    if request["name"].is_null() {
        request["name"] = json!("unknown");
    }
    if kind == ResourceKind::Claim && crate::pool_of_block::needs_pool(&request) {
        request["pool"] = json!("unknown");
    }
    let Err(problem) = convert::parse_create_request(kind, &request) else {
        return Ok(());
    };
    if is_fully_known(config) {
        return Err(problem.into());
    }
    // Ignore the errors about missing fields, because the request lacks the unknown attributes. Those attributes may
    // also turn out to be null.
    let mut fields = problem.fields();
    fields.retain(|field| field.problem != "is missing");
    if fields.is_empty() {
        Ok(())
    } else {
        Err(Problem::invalid_fields(&fields).into())
    }
}

/// Validates `dhcp_grace_seconds`. No create request has this value, so the server's parser does not check it.
fn validate_dhcp_grace(seconds: &Value) -> Result<(), Diagnostic> {
    if !is_fully_known(seconds) || serde_json::from_value::<Option<u32>>(seconds.clone()).is_ok() {
        return Ok(());
    }
    let detail = format!(
        "dhcp_grace_seconds is {seconds}; allowed: a whole number from 0 to {}.",
        u32::MAX
    );
    Err(invalid_attribute_error("dhcp_grace_seconds", detail))
}

/// Finds the first object in `value` that sets none of its attributes, and returns the names of those attributes for an
/// error message.
fn keys_hint_for_empty_object(kind: &AttributeType, value: &Value) -> Option<String> {
    match kind {
        AttributeType::List(item) => {
            list_items(value).find_map(|one| keys_hint_for_empty_object(item, one))
        }
        AttributeType::Map(item) => {
            map_entries(value).find_map(|(_, one)| keys_hint_for_empty_object(item, one))
        }
        AttributeType::Object(attributes)
            if value.is_object() && map_entries(value).all(|(_, one)| one.is_null()) =>
        {
            let keys: Vec<&str> = attributes.iter().map(|one| one.name.as_str()).collect();
            Some(keys.join(", "))
        }
        _ => None,
    }
}

/// Plans the create or change of a resource. `refreshed` is the private data from the refresh of `prior`.
pub(crate) async fn plan_resource(
    session: &ProviderSession,
    kind: ResourceKind,
    prior: &Value,
    config: &Value,
    refreshed: &ResourcePrivateState,
    other_changes: &OtherResourceChanges,
    warnings: &mut Vec<Diagnostic>,
) -> Result<ResourcePlan, ProviderError> {
    if session.workspace.is_null() {
        let detail = "Set workspace in the provider block to a name that no other Terraform state uses, such as \
                      \"network-${terraform.workspace}\". The provider needs it to tell this state's objects from those of others.";
        return Err(Diagnostic::new("The provider has no workspace", detail).into());
    }
    let mut state = with_unconfigured_values(kind, prior, config);
    if kind != ResourceKind::Tenant {
        state["tenant"] = planned_tenant(session, prior, config)?;
    }
    crate::vlan::parse_attribute(&state)?;
    if prior.is_null() {
        return Ok(ResourcePlan {
            state,
            replace: Vec::new(),
        });
    }
    let is_outdated = state["name"] != prior["name"]
        && refreshed.former_names.contains(&state["name"])
        && state["tenant"] == prior["tenant"];
    if is_outdated && config["previous_name"] != prior["name"] {
        let name = &prior["name"];
        let detail = format!(
            "The claim {} keeps its block, under another name. Update this resource to match:\n  name = {name}\n\nTo undo the \
             rename instead, set previous_name = {name}.",
            state["name"]
        );
        warnings.push(
            Diagnostic::new("The claim was renamed outside Terraform", detail).at_attribute("name"),
        );
        state["name"] = name.clone();
    }
    let changed = differing_attributes(kind, prior, &state);
    for Attribute { name, .. } in kind.attributes() {
        // Keep the state's spelling of each value whose meaning is unchanged. Terraform's protocol allows that, but not
        // turning null into a value or back.
        if !changed.iter().any(|one| one.name == *name)
            && !prior[name].is_null()
            && !state[name].is_null()
        {
            state[name] = prior[name].clone();
        }
    }
    let mut change = InPlaceChange {
        remote: RemoteObject::from_attributes(session, kind, prior)?,
        replace: attributes_forcing_replace(&changed, prior, &state),
        prior,
        config,
        refreshed,
        other_changes,
        warnings,
        state,
        is_undecided: false,
    };
    change.plan().await?;
    let InPlaceChange {
        state,
        replace,
        is_undecided,
        ..
    } = change;
    let was_undecided = PlanToApplyNote::Undecided.take(kind, prior);
    if let (Some(name), true) = (replace.first(), was_undecided) {
        let detail = format!(
            "The plan showed an update, because it did not know {name} yet. Its value needs another {}, so this one was not \
             changed. Plan again to review the replacement.",
            kind.noun()
        );
        return Err(Diagnostic::new("The change needs a replacement", detail)
            .at_attribute(name)
            .into());
    }
    if (is_undecided || !is_fully_known(&session.tenant)) && replace.is_empty() && state != *prior {
        PlanToApplyNote::Undecided.write(kind, prior);
    }
    Ok(ResourcePlan { state, replace })
}

/// The configuration, with a value for each attribute that it omits.
fn with_unconfigured_values(kind: ResourceKind, prior: &Value, config: &Value) -> Value {
    let mut state = config.clone();
    for attribute in kind.attributes() {
        let name = &attribute.name;
        if attribute.role != AttributeRole::Output && !config[name].is_null() {
            continue;
        }
        state[name] = match attribute.role {
            AttributeRole::Output | AttributeRole::Resolved | AttributeRole::KeptSetting
                if prior.is_null() =>
            {
                unknown_value()
            }
            AttributeRole::Output | AttributeRole::Resolved | AttributeRole::KeptSetting => {
                prior[name].clone()
            }
            _ => attribute.default.clone(),
        };
    }
    // A claim cannot have both `router` and `in_dhcp_range`, so setting one clears the other.
    for (set, other) in [("router", "in_dhcp_range"), ("in_dhcp_range", "router")] {
        if config[other].is_null() && prior[other] == true && !config[set].is_null() {
            state[other] = config[set]
                .as_bool()
                .map_or_else(unknown_value, |is_set| json!(!is_set));
        }
    }
    state
}

/// Returns the tenant to plan for a resource. An existing resource changes its tenant only if the configuration names
/// another tenant. If only `IPAMCTL_TENANT` does, the plan fails.
fn planned_tenant(
    session: &ProviderSession,
    prior: &Value,
    config: &Value,
) -> Result<Value, Diagnostic> {
    let (held, default) = (&prior["tenant"], &session.tenant);
    if prior.is_null()
        || !config["tenant"].is_null()
        || (default.is_string() && !session.is_tenant_implicit)
    {
        return session.tenant_of(config);
    }
    if default.is_string() && default != held {
        let detail = format!(
            "IPAMCTL_TENANT is {default}, but this resource is in the tenant {held}. Correct the variable. To give up the \
             addresses and use the other tenant, set tenant in the configuration."
        );
        return Err(Diagnostic::new(
            "The environment names another tenant",
            detail,
        ));
    }
    Ok(held.clone())
}

/// The changed attributes that an edit cannot change.
fn attributes_forcing_replace(
    changed: &[&'static Attribute],
    prior: &Value,
    planned: &Value,
) -> Vec<&'static str> {
    let replaces = |attribute: &&&Attribute| {
        let value = &planned[&attribute.name];
        match attribute.role {
            AttributeRole::Resolved | AttributeRole::Placement => true,
            AttributeRole::AllocationHint => !value.is_null(),
            AttributeRole::ProviderOnly if attribute.name == "name_prefix" => {
                let name = prior["name"].as_str().unwrap_or_default();
                !value.is_null()
                    && !value
                        .as_str()
                        .is_some_and(|prefix| name.starts_with(prefix))
            }
            AttributeRole::Setting
            | AttributeRole::KeptSetting
            | AttributeRole::ProviderOnly
            | AttributeRole::Output => false,
        }
    };
    changed
        .iter()
        .filter(replaces)
        .map(|attribute| attribute.name.as_str())
        .collect()
}
