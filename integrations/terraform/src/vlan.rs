//! A pool's VLAN: `vlan` has the request as it was configured, and `vlan_id` the resulting ID.
//!
//! 1. The state keeps a request such as `next` while the pool has the ID that it got. Otherwise `vlan` shows the pool's field.
//! 2. ipamd copies the field to a label. The state shows that label only if it is configured.
//! 3. A change of the label changes the VLAN only if `vlan` is not configured.

use api::vlan::{KEY, VlanRequest, id_in_text};
use serde_json::{Value, json};

use crate::diagnostic::Diagnostic;
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::session::invalid_attribute_error;
use crate::value::{JsonObject, is_unknown, unknown_value};

/// The map attributes in which the key `vlan` can give a pool its VLAN ID, in order of precedence.
const MAP_ATTRIBUTES: [&str; 2] = ["parameters", "labels"];

pub(crate) fn request_attribute() -> Attribute {
    Attribute::new(
        "vlan",
        AttributeType::String,
        AttributeRole::KeptSetting,
        "The pool's VLAN: an ID from 1 to 4094, `next` or `same-as:POOL`. An empty string removes it.",
    )
}

pub(crate) fn id_attribute(status_schema: &str) -> Attribute {
    Attribute {
        name: "vlan_id".to_owned(),
        ..Attribute::of_field(status_schema, "vlan", AttributeRole::Output)
    }
}

/// Refuses an invalid `vlan`, and a label or parameter that may contradict it.
pub(crate) fn validate(config: &Value) -> Result<(), Diagnostic> {
    let Some(request) = parse_attribute(config)? else {
        return Ok(());
    };
    for name in MAP_ATTRIBUTES {
        if let Some(text) = config[name][KEY].as_str()
            && fixed_id(&request).is_none_or(|id| id_in_text(text) != Some(id))
        {
            return Err(invalid_attribute_error(
                "vlan",
                format!("vlan is \"{request}\", but {name}.vlan is {text:?}. Remove one of them."),
            ));
        }
    }
    Ok(())
}

/// The request in a resource's `vlan`, if it has a valid one.
pub(crate) fn requested(resource: &Value) -> Option<VlanRequest> {
    parse_attribute(resource).ok()?
}

/// Converts the VLAN fields of a request to the API's form: drops an empty `vlan` or `vlanDomain`, and parses `vlan`.
pub(crate) fn convert_request(request: &mut JsonObject, resource: &Value) {
    request.retain(|field, value| !matches!(&**field, "vlan" | "vlanDomain") || value != "");
    request.extend(requested(resource).map(|vlan| ("vlan".to_owned(), json!(vlan))));
}

/// Keeps the state's `vlan` request, such as `next`, in a refreshed pool that still has the same VLAN ID (invariant 1).
pub(crate) fn keep_fulfilled_request(current: &mut Value, state: &Value) {
    if requested(state).is_some()
        && current["vlan"].is_string()
        && current["vlan_id"] == state["vlan_id"]
    {
        current["vlan"] = state["vlan"].clone();
    }
}

/// Removes the label that ipamd has copied from a pool's `vlan` field, unless the state has that label (invariant 2).
pub(crate) fn hide_copied_label(pool: &mut Value, state: &Value) {
    if pool["vlan"].is_number()
        && state["labels"][KEY].is_null()
        && let Some(labels) = pool["labels"].as_object_mut()
    {
        labels.remove(KEY);
    }
}

/// Plans `vlan` and `vlan_id` of an existing pool. The ID stays known if possible, because other resources depend on it.
pub(crate) fn plan_update(prior: &Value, config: &Value, planned: &mut Value) {
    let (held, wanted) = (requested(prior), requested(planned));
    let is_label_changed = MAP_ATTRIBUTES
        .into_iter()
        .any(|name| is_unknown(&planned[name]) || planned[name][KEY] != prior[name][KEY]);
    if config["vlan"].is_null() && is_label_changed {
        let mut stated = MAP_ATTRIBUTES.into_iter();
        let is_same_id = stated.all(|name| {
            let text = &planned[name][KEY];
            let id = text.as_str().and_then(id_in_text);
            !is_unknown(&planned[name])
                && (*text == prior[name][KEY] || id.is_some_and(|id| prior["vlan_id"] == id))
        });
        if !is_same_id {
            planned["vlan_id"] = unknown_value();
            if held.is_some() {
                planned["vlan"] = unknown_value();
            }
        }
        return;
    }
    let is_id_kept = match &wanted {
        Some(VlanRequest::Id(id) | VlanRequest::Shared(id)) => {
            planned["vlan_id"] = (*id).into();
            true
        }
        Some(VlanRequest::Next) if held.is_some() => {
            planned["vlan"] = prior["vlan"].clone();
            true
        }
        Some(VlanRequest::Next) => has_own_id(prior) && prior["vlan_id"].is_number(),
        Some(VlanRequest::SameAs(_)) => wanted == held,
        None => held.is_none() && !is_label_changed && !is_unknown(&planned["vlan"]),
    };
    if !is_id_kept {
        planned["vlan_id"] = unknown_value();
    }
}

/// Whether a pool sets its own VLAN ID, in `vlan`, a label or a parameter, instead of inheriting its parent's.
pub(crate) fn has_own_id(resource: &Value) -> bool {
    let mut texts = MAP_ATTRIBUTES
        .into_iter()
        .filter_map(|name| resource[name][KEY].as_str());
    requested(resource).is_some() || texts.any(|text| id_in_text(text).is_some())
}

/// Keeps a patch from removing the `vlan` field together with the label `vlan`, or the reverse, if `after` still has
/// the other one (invariant 3).
pub(crate) fn separate_field_and_label(patch: &mut JsonObject, after: &Value) {
    if patch.get("vlan").is_some_and(Value::is_null) {
        for name in MAP_ATTRIBUTES {
            if let Some(text) = after[name][KEY].as_str() {
                patch.entry(name).or_insert(Value::Null)[KEY] = text.into();
            }
        }
    } else if requested(after).is_some()
        && let Some(Value::Object(labels)) = patch.get_mut("labels")
    {
        labels.retain(|key, value| key != KEY || !value.is_null());
    }
}

/// Replaces `vlan: next` in a patch with the VLAN ID that the pool already has, unless that ID is inherited. An ID that
/// is only in a label or parameter thereby moves to the `vlan` field.
pub(crate) fn resolve_next(patch: &mut JsonObject, pool: &Value) {
    let status = &pool["status"];
    if let Some(vlan) = patch.get_mut("vlan").filter(|vlan| *vlan == "next")
        && status["vlan"].is_number()
        && status["vlanInherited"] != true
    {
        vlan.clone_from(&status["vlan"]);
    }
}

/// Parses a resource's `vlan`. `same-as:` accepts a pool's name or its `id`, `TENANT/NAME`. That tenant must be the
/// resource's, which is checked once the resource's tenant is known.
pub(crate) fn parse_attribute(resource: &Value) -> Result<Option<VlanRequest>, Diagnostic> {
    let Some(text) = resource["vlan"].as_str().filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let id = text.strip_prefix("same-as:");
    let request = match id.and_then(|id| id.split_once('/')) {
        Some((tenant, _)) if resource["tenant"].as_str().is_some_and(|own| own != tenant) => None,
        Some((_, name)) => format!("same-as:{name}").parse().ok(),
        None => text.parse().ok(),
    };
    let allowed = "an ID from 1 to 4094, next, or same-as:POOL with a pool of the same tenant";
    request.map(Some).ok_or_else(|| {
        invalid_attribute_error("vlan", format!("vlan is {text:?}; allowed: {allowed}."))
    })
}

fn fixed_id(request: &VlanRequest) -> Option<u16> {
    match request {
        VlanRequest::Id(id) | VlanRequest::Shared(id) => Some(*id),
        VlanRequest::Next | VlanRequest::SameAs(_) => None,
    }
}
