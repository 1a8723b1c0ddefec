//! Keeps the [legacy keys](ipam_types::manager_keys) that an edit drops without naming them.
//!
//! An edit is sent as the difference between the current and the updated object. If a client replaces the object and
//! omits such a key, that would look like an explicit removal.

use ipam_types::manager_keys::{CLAIM_KEYS, POOL_KEYS};
use serde_json::Value;

use crate::kube::resource::KubeObjectRecord;

/// Copies the legacy labels and annotations that `updated` lacks from `current`, unless `patch` names them. Returns a
/// warning for each copied key.
pub(super) fn keep_legacy_keys(
    record: &KubeObjectRecord,
    current: &Value,
    updated: &mut Value,
    patch: Option<&Value>,
) -> Vec<String> {
    let keys = match record {
        KubeObjectRecord::Pool(_) => POOL_KEYS,
        KubeObjectRecord::Claim(_) => CLAIM_KEYS,
        KubeObjectRecord::Class(_)
        | KubeObjectRecord::Allocation(_)
        | KubeObjectRecord::Slice(..)
        | KubeObjectRecord::SliceConfig(..)
        | KubeObjectRecord::Worker(_) => return Vec::new(),
    };
    let labels = keys.labels.iter().map(|(key, _)| ("labels", *key));
    let annotations = keys.annotations.iter().map(|(key, _)| *key);
    let mut warnings = Vec::new();
    for (field, key) in labels.chain(annotations.map(|key| ("annotations", key))) {
        let pointer = format!("/metadata/{field}/{}", key.replace('/', "~1"));
        if let Some(value) = current["metadata"][field].get(key)
            && updated["metadata"][field][key].is_null()
            && !patch.is_some_and(|patch| changes_pointer(patch, &pointer))
        {
            updated["metadata"][field][key] = value.clone();
            warnings.push(format!(
                "metadata.{field} keeps {key}; only a patch that names this key removes it"
            ));
        }
    }
    warnings
}

/// Whether a JSON patch or a merge patch changes the very member at this JSON pointer.
pub(super) fn changes_pointer(patch: &Value, pointer: &str) -> bool {
    let Some(operations) = patch.as_array() else {
        return patch.pointer(pointer).is_some();
    };
    operations.iter().any(|one| {
        (one["op"] != "test" && one["path"] == pointer)
            || (one["op"] == "move" && one["from"] == pointer)
    })
}
