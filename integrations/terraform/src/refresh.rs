//! Reads an object into the state, for a refresh or an import.

use api::diff::is_automatic_exclusion;
use ipam_types::manager_keys::{TAKEN_FROM_ANNOTATION, TERRAFORM_MARKER_ANNOTATION};
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert::{differing_attributes, items_mut, tenant_qualified_name};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::marker::{self, ObjectOwnership};
use crate::private::ResourcePrivateState;
use crate::recovery::{find_unless_deleted, may_be_older_than_state, unrecovered_error};
use crate::remote::RemoteObject;
use crate::reshape::POOL_PLACEMENT_ATTRIBUTES;
use crate::schema::AttributeRole;
use crate::session::ProviderSession;
use crate::value::list_items;

/// Refreshes a resource. Returns its new state, which is null if the object is gone, and the private data that its plan
/// needs.
pub(crate) async fn refresh_state(
    session: &ProviderSession,
    kind: ResourceKind,
    state: &Value,
    warnings: &mut Vec<Diagnostic>,
) -> Result<(Value, ResourcePrivateState), ProviderError> {
    let mut remote = RemoteObject::from_attributes(session, kind, state)?;
    let mut private = ResourcePrivateState::default();
    let Some((object, relation)) = find_unless_deleted(&mut remote, state).await? else {
        return Ok((Value::Null, private));
    };
    if relation != ObjectOwnership::Own {
        if may_be_older_than_state(&remote, state, &object).await? {
            let finding = "is not the one in the state";
            return Err(unrecovered_error(kind, state, finding));
        }
        private.lost = Some(lost_ownership_error(kind, state, &object, relation));
        return Ok((state.clone(), private));
    }
    let mut current = remote.to_attributes(&without_automatic_changes(remote.kind, &object, state));
    crate::host::move_labels_to_attributes(&mut current, state);
    crate::vlan::keep_fulfilled_request(&mut current, state);
    warnings.extend(unconfigured_lease_warning(&object));
    let changed = differing_attributes(kind, state, &current);
    for attribute in kind.attributes() {
        let name = &attribute.name;
        let is_changed = changed.iter().any(|one| one.name == *name);
        // Fill in a computed attribute that is null in the state, as in a state that an earlier version of the provider
        // wrote.
        let is_new = state[name].is_null() && attribute.is_computed();
        if matches!(
            attribute.role,
            AttributeRole::AllocationHint | AttributeRole::ProviderOnly
        ) || !(is_changed || is_new)
        {
            current[name] = state[name].clone();
        } else if kind == ResourceKind::Pool
            && (name == "exclude" || POOL_PLACEMENT_ATTRIBUTES.contains(&name.as_str()))
        {
            private.before = state.clone();
        }
    }
    // If the configuration names the claim's pool, keep that name in the state, and put the actual pool into the
    // private data. Otherwise an unchanged configuration would seem to ask for another pool.
    let names_pool = ["pool_selector", "node_block", "class"]
        .iter()
        .all(|name| state[*name].is_null())
        && object["class"].is_null();
    if names_pool && state["pool"].is_string() && current["pool"] != state["pool"] {
        private.pool = std::mem::replace(&mut current["pool"], state["pool"].clone());
    }
    if current != *state && may_be_older_than_state(&remote, state, &object).await? {
        // Fail only if a configurable attribute differs. Output attributes also differ without a restore, as a claim's
        // do after a change of its pool.
        let mut changed = differing_attributes(kind, state, &current).into_iter();
        if let Some(input) = changed.find(|one| one.role != AttributeRole::Output) {
            let finding = format!("differs from the state in {}", input.name);
            return Err(unrecovered_error(kind, state, &finding));
        }
        let mut kept = state.clone();
        if kind == ResourceKind::Pool {
            // Take the pool's current marker and creation time, because the recovery may have created the pool again.
            for name in ["marker", "created_at"] {
                kept[name] = current[name].take();
            }
        }
        return Ok((kept, private));
    }
    Ok((current, private))
}

/// The error for a resource whose name leads to an object that is not its own.
fn lost_ownership_error(
    kind: ResourceKind,
    state: &Value,
    object: &Value,
    relation: ObjectOwnership,
) -> Diagnostic {
    let (noun, id) = (kind.noun(), state["id"].as_str().unwrap_or_default());
    let successors = match &object["status"]["aliasOf"] {
        Value::Null if object["name"] != state["name"] => json!([object["name"]]),
        pools => pools.clone(),
    };
    if kind == ResourceKind::Pool && !successors.is_null() {
        let detail = format!(
            "The addresses of the pool {id} are now in {successors}, and its claims have kept their blocks. Remove this resource from \
             the configuration, which deletes nothing. Import the pools that you want to manage, and refer each claim to the pool \
             that has its block, or to the former name {}.",
            state["name"]
        );
        return Diagnostic::new("The pool was split or merged outside Terraform", detail)
            .at_attribute("name");
    }
    let cause = match relation {
        ObjectOwnership::TakenOver => "was taken over by another resource of this workspace, perhaps in an interrupted replacement".to_owned(),
        _ if object["owner"].is_string() && object["owner"] != state["owner"] => format!("now belongs to the owner {}", object["owner"]),
        _ if object["name"] != state["name"] => format!("may have been renamed to {}", object["name"]),
        _ => "was created again, or changed, by another client".to_owned(),
    };
    let tenant = state["tenant"].as_str();
    let current_id = tenant.and_then(|tenant| tenant_qualified_name(tenant, &object["name"]));
    let detail = format!(
        "The {noun} {id} {cause}. If it is no longer yours, remove this resource from the configuration, which deletes nothing. \
         Otherwise import it again:\n  tofu state rm ADDRESS\n  tofu import ADDRESS {}",
        current_id.as_deref().unwrap_or(id)
    );
    Diagnostic::new(
        format!("The {noun} no longer belongs to this resource"),
        detail,
    )
    .at_attribute("name")
}

/// Reads the object with the ID `NAME` or `TENANT/NAME`.
pub(crate) async fn import_resource(
    session: &ProviderSession,
    kind: ResourceKind,
    id: &str,
    warnings: &mut Vec<Diagnostic>,
) -> Result<Value, ProviderError> {
    let names = match (kind, id.split_once('/')) {
        (ResourceKind::Tenant, _) => json!({ "name": id }),
        (_, Some((tenant, name))) => json!({ "tenant": tenant, "name": name }),
        (_, None) => json!({ "tenant": session.tenant_of(&Value::Null)?, "name": id }),
    };
    let remote = RemoteObject::from_attributes(session, kind, &names)?;
    let object = remote.fetch().await?;
    remote.refuse_former_pool_name(&object)?;
    let mut state = remote.to_attributes(&without_automatic_changes(
        remote.kind,
        &object,
        &Value::Null,
    ));
    if let Some(workspace) =
        marker::creator_workspace(&state).filter(|other| session.workspace != *other)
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
        marker::creator_workspace(&state).map(|workspace| marker::generated_owner(workspace, name));
    if kind == ResourceKind::Claim && generated_owner.is_some_and(|owner| state["owner"] == owner) {
        state["name_prefix"] = name
            .get(..name.len().saturating_sub(marker::RANDOM_SUFFIX_DIGITS))
            .into();
    }
    Ok(state)
}

/// A warning if the pool has given a claim a lease that its configuration does not mention.
pub(crate) fn unconfigured_lease_warning(claim: &Value) -> Option<Diagnostic> {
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

/// Returns the object without the labels, annotations and exclusions that ipamd or the object's manager has added,
/// unless the state lists them. An apply therefore leaves those additions alone.
pub(crate) fn without_automatic_changes(
    kind: ResourceKind,
    object: &Value,
    state: &Value,
) -> Value {
    let mut object = without_gateway_pinning(object, state);
    crate::vlan::hide_copied_label(&mut object, state);
    let Some(keys) = kind.legacy_keys() else {
        return object;
    };
    let labels = keys.labels.iter().map(|(key, _)| ("labels", *key));
    let annotations = keys
        .annotations
        .iter()
        .map(|(key, _)| *key)
        .filter(|key| *key != TERRAFORM_MARKER_ANNOTATION)
        // ipamd itself writes this annotation on an inserted pool, so no configuration has it.
        .chain((kind == ResourceKind::Pool).then_some(TAKEN_FROM_ANNOTATION));
    for (field, key) in labels.chain(annotations.map(|key| ("annotations", key))) {
        if let Some(all) = object.get_mut(field).and_then(Value::as_object_mut)
            && state[field][key].is_null()
        {
            all.remove(key);
        }
    }
    object
}

/// Returns the pool without the changes that ipamd makes to keep gateways in place when the pool grows. Terraform must
/// not report those changes as drift.
fn without_gateway_pinning(pool: &Value, state: &Value) -> Value {
    let mut object = pool.clone();
    if let Some(exclude) = object.get_mut("exclude").and_then(Value::as_array_mut) {
        exclude.retain(|one| {
            !is_automatic_exclusion(pool, one)
                || list_items(&state["exclude"])
                    .any(|listed| listed == one.get("addresses").unwrap_or(one))
        });
    }
    // Fill in `cidrs` if the state has it, because ipamd lists the CIDRs of a child pool only if there are several.
    if !state["cidrs"].is_null() && object["cidrs"].is_null() {
        object["cidrs"] = object["status"]["allocatedCIDRs"].clone();
    }
    // When a pool grows, ipamd replaces the gateway rule `first` or `last` with the address at which the gateway has
    // stayed. Put the configured rule back.
    let restore_rule = |network: &mut Value, configured: &Value| {
        let gateway = &network["gateway"];
        let is_unchanged = gateway.is_string()
            && list_items(&state["networks"]).any(|one| one["gateway"] == *gateway);
        if is_unchanged && (configured.is_null() || configured == "first" || configured == "last") {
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
