//! Handles the VLAN in a pool's manifest. The server keeps the field `vlan`, the label `vlan` and the parameter `vlan`
//! equal, so a patch must change them together.

use std::collections::BTreeMap;

use api::diff::Document;
use api::vlan::KEY;
use serde_json::{Value, json};

use crate::vlans::{MIRROR_FIELDS, keep_vlan_label, restate_vlan_keys};

/// Corrects the VLAN in `patch`, which changes the pool `shown` to the manifest's `stated` fields, so that applying the
/// manifest a second time changes nothing.
pub(super) fn correct_patch(patch: &mut Document, stated: &Document, shown: &Value) {
    let (request, status) = (stated.get(KEY), &shown["status"]);
    if shown[KEY].is_number() && stated.get("labels").is_some_and(Value::is_null) {
        keep_vlan_label(patch);
    }
    let Some(request) = request else { return };
    let has_own = status[KEY].is_number() && status["vlanInherited"] != true;
    if (has_own && request == "next") || request.get("shared") == Some(&shown[KEY]) {
        patch.remove(KEY);
    }
    let changes_key = |field: &&str| patch.get(*field).is_some_and(|it| it.get(KEY).is_some());
    let removes = request.is_null() && (has_own || status["invalidVlan"].is_string());
    if removes || patch.contains_key(KEY) || MIRROR_FIELDS.iter().any(changes_key) {
        patch.insert(KEY.to_owned(), request.clone());
        restate_vlan_keys(patch, stated);
    }
}

/// Marks the VLAN ID as shared in saved pools that have the same ID in the same VLAN domain, so that the pools created
/// from these documents may share the ID too.
pub(super) fn mark_shared_ids<'a>(documents: impl Iterator<Item = &'a mut Value>) {
    let mut groups = BTreeMap::<_, Vec<&mut Value>>::new();
    for saved in documents {
        let status = &saved["status"];
        let id = saved[KEY].as_u64().filter(|_| saved[KEY] == status[KEY]);
        if let Some(key) = id.zip(status["vlanDomain"].as_str().map(str::to_owned)) {
            groups.entry(key).or_default().push(saved);
        }
    }
    for saved in groups.into_values().filter(|it| it.len() > 1).flatten() {
        saved[KEY] = json!({ "shared": saved[KEY] });
    }
}
