//! Keeps an edit of an `IPPool` from removing its VLAN by accident.
//!
//! A replacement may come from a manifest or a client that lacks the VLAN fields. Also, a manifest that moves the VLAN
//! ID from the label `vlan` to `spec.vlan`, or back, removes either the label or the field.

use api::kube::managed_fields::LAST_APPLIED_ANNOTATION;
use api::kube::{Status, Subject};
use api::vlan::{KEY, id_in_text};
use serde_json::Value;

use super::legacy_keys::changes_pointer;

/// Copies the VLAN fields that `updated` lacks from `current`, unless `patch` names them. Returns a warning for each
/// copied field.
pub(super) fn keep_vlan_fields(
    current: &Value,
    updated: &mut Value,
    patch: Option<&Value>,
) -> Vec<String> {
    let mut warnings = Vec::new();
    for field in ["vlan", "vlanDomain", "vlanRanges"] {
        if let Some(value) = current["spec"].get(field)
            && updated["spec"][field].is_null()
            && !patch.is_some_and(|patch| changes_pointer(patch, &format!("/spec/{field}")))
        {
            updated["spec"][field] = value.clone();
            warnings.push(format!(
                "spec keeps {field}; only a patch that names this field removes it"
            ));
        }
    }
    warnings
}

/// The manifest of the `kubectl apply` that makes this edit, or null.
pub(super) fn applied_manifest(current: &Value, updated: &Value) -> Value {
    let [before, after] = [current, updated]
        .map(|object| object["metadata"]["annotations"][LAST_APPLIED_ANNOTATION].as_str());
    let text = after.filter(|_| before != after);
    text.and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

/// Keeps the label `vlan` as long as `spec.vlan` stays, and keeps `spec.vlan` as long as the manifest has the label.
/// Returns a warning if the user may have meant to remove the VLAN.
pub(super) fn reconcile_vlan_label(
    subject: Subject<'_>,
    current: &Value,
    updated: &mut Value,
    manifest: &Value,
) -> Result<Option<String>, Status> {
    let stated = &manifest["spec"]["vlan"];
    if let Some(label) = vlan_label(manifest) {
        // Refuse a manifest whose label and `spec.vlan` differ. Each apply would send only the value that differs from
        // the stored ID, and so alternate between the two IDs.
        let id = stated.as_u64().or_else(|| stated.as_str()?.parse().ok());
        if id.is_some() && id != id_in_text(label).map(u64::from) {
            let problem = "contradicts the label vlan";
            return Err(subject.invalid_field("spec.vlan", problem, "the same ID, or no label"));
        }
        if let Some(held) = current["spec"].get("vlan")
            && updated["spec"]["vlan"].is_null()
        {
            updated["spec"]["vlan"] = held.clone();
        }
    }
    let has_field = updated["spec"].get("vlan").is_some_and(|vlan| vlan != "");
    let Some(label) = vlan_label(current).filter(|_| has_field && vlan_label(updated).is_none())
    else {
        return Ok(None);
    };
    updated["metadata"]["labels"][KEY] = label.into();
    let warning = "metadata.labels keeps vlan, which follows spec.vlan";
    Ok(stated.is_null().then(|| warning.to_owned()))
}

fn vlan_label(object: &Value) -> Option<&str> {
    object["metadata"]["labels"][KEY].as_str()
}
