//! Server-side apply: tracks which manager has set which field, so that an apply removes the fields that it no longer states and
//! conflicts with other managers' changes.
//!
//! Tracking begins with an object's first apply, so other objects take no memory for it. Fields that were set before have no
//! manager, unless kubectl's client-side apply has recorded them. Lists are atomic, except `ownerReferences`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::kind::Kind;
use super::patch::merge;
use super::status::{Status, Subject};

/// Maximum depth of a tracked field.
const FIELD_DEPTH_MAX: usize = 6;
const OWNER_REFERENCES_KEY: &str = "ownerReferences";
/// The annotation in which `kubectl apply` records its manifest.
pub const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// A field's path in the `FieldsV1` format: `f:spec`, `f:poolRef`, `f:name`.
type ManagedFieldPath = Vec<String>;

/// The paths of the fields that each field manager has set, keyed by the manager's name and its operation (`Apply` or
/// `Update`).
#[derive(Debug, Default)]
struct FieldsByManager(BTreeMap<(String, &'static str), BTreeSet<ManagedFieldPath>>);

/// Applies `configuration` to the object `current` by server-side apply, and returns the new object. `current` is
/// `null` if the object does not exist.
///
/// # Errors
/// 409 if the configuration changes another manager's field, unless `force` is set.
pub fn apply(
    subject: Subject<'_>,
    current: &Value,
    configuration: &Value,
    manager: &str,
    force: bool,
) -> Result<Value, Status> {
    let mut managers = FieldsByManager::from_entries(&current["metadata"]["managedFields"]);
    let own = (manager.to_owned(), "Apply");
    let mut previous = managers.0.remove(&own).unwrap_or_default();
    let (before, stated) = (settable_fields(current), settable_fields(configuration));
    // As in Kubernetes, the manager `kubectl` takes over the fields that a client-side apply has set, and keeps the
    // last-applied annotation up to date.
    let last_applied = current["metadata"]["annotations"][LAST_APPLIED_ANNOTATION].as_str();
    let last_applied = last_applied
        .filter(|_| manager == "kubectl")
        .and_then(|text| serde_json::from_str::<Value>(text).ok());
    if let Some(last_applied) = &last_applied {
        managers
            .0
            .remove(&("kubectl-client-side-apply".to_owned(), "Update"));
        previous.extend(settable_fields(last_applied).into_keys());
    }
    let is_changed = |path: &ManagedFieldPath| {
        stated
            .get(path)
            .is_some_and(|value| before.get(path).is_some_and(|old| old != value))
    };

    let mut conflicts = Vec::new();
    for ((other, _), fields) in &mut managers.0 {
        let lost = fields.extract_if(.., |path| is_changed(path));
        conflicts.extend(
            lost.map(|path| (format!("conflict with {other:?}"), format_field_path(&path))),
        );
    }
    if !force && !conflicts.is_empty() {
        let listed: Vec<String> = conflicts
            .iter()
            .map(|(message, field)| format!("{message}: {field}"))
            .collect();
        let status = subject.status(409, format!("Apply failed with {}", listed.join(", ")));
        let causes = conflicts.iter();
        return Err(causes.fold(status, |status, (message, field)| {
            status.with_cause("FieldManagerConflict", message, Some(field))
        }));
    }

    let mut object = current.clone();
    let is_kept = |path: &ManagedFieldPath| {
        stated.contains_key(path) || managers.0.values().any(|fields| fields.contains(path))
    };
    for path in previous.iter().filter(|path| !is_kept(path)) {
        remove_field(&mut object, path);
    }
    let is_stated = |owner: &Value| stated.contains_key(&owner_reference_path(owner));
    let mut owners: Vec<Value> = owner_references_of(&object)
        .filter(|owner| !is_stated(owner))
        .cloned()
        .collect();
    owners.extend(owner_references_of(configuration).cloned());
    // Sort the owner references into their current order, so that applying the same owners does not change the list.
    owners.sort_by_key(|owner| {
        owner_references_of(current)
            .position(|old| old["uid"] == owner["uid"])
            .unwrap_or(usize::MAX)
    });
    merge(&mut object, configuration);
    if last_applied.is_some() {
        let mut recorded = Value::Null;
        merge(&mut recorded, configuration);
        merge(
            &mut recorded,
            &json!({ "metadata": { "annotations": { LAST_APPLIED_ANNOTATION: null } } }),
        );
        object["metadata"]["annotations"][LAST_APPLIED_ANNOTATION] = format!("{recorded}\n").into();
    }
    managers.0.insert(own, stated.into_keys().collect());
    object["metadata"][OWNER_REFERENCES_KEY] = owners.into();
    object["metadata"]["managedFields"] = managers.to_entries(subject.kind).into();
    Ok(object)
}

/// Makes `manager` the only manager of the fields that an update changes, if the object's fields are tracked.
pub fn record_update(kind: &Kind, current: &Value, updated: &mut Value, manager: &str) {
    // As in Kubernetes, an update without `managedFields` keeps the current entries, and `[{}]` clears them.
    let stated = Some(&updated["metadata"]["managedFields"]).filter(|list| list.get(0).is_some());
    let mut managers =
        FieldsByManager::from_entries(stated.unwrap_or(&current["metadata"]["managedFields"]));
    if !managers.0.is_empty() {
        let (before, after) = (settable_fields(current), settable_fields(updated));
        for fields in managers.0.values_mut() {
            fields.retain(|path| before.get(path) == after.get(path));
        }
        let changed = after
            .iter()
            .filter(|(path, value)| before.get(*path) != Some(*value));
        let own = managers
            .0
            .entry((manager.to_owned(), "Update"))
            .or_default();
        own.extend(changed.map(|(path, _)| path.clone()));
    }
    updated["metadata"]["managedFields"] = managers.to_entries(kind).into();
}

/// Returns the well-formed entries of a stored `managedFields` list, or `None` if it has no such entry.
pub(super) fn normalize_managed_fields(kind: &Kind, entries: &Value) -> Option<Value> {
    let entries = FieldsByManager::from_entries(entries).to_entries(kind);
    (!entries.is_empty()).then(|| entries.into())
}

impl FieldsByManager {
    fn from_entries(entries: &Value) -> Self {
        let mut managers = Self::default();
        for entry in entries.as_array().into_iter().flatten() {
            let operation = ["Apply", "Update"]
                .into_iter()
                .find(|operation| entry["operation"] == *operation);
            if let (Some(manager), Some(operation)) = (entry["manager"].as_str(), operation) {
                let fields = managers
                    .0
                    .entry((manager.to_owned(), operation))
                    .or_default();
                collect_leaf_paths(&entry["fieldsV1"], &mut ManagedFieldPath::new(), fields);
            }
        }
        managers
    }

    fn to_entries(&self, kind: &Kind) -> Vec<Value> {
        let entry = |((manager, operation), fields): (
            &(String, &str),
            &BTreeSet<ManagedFieldPath>,
        )| {
            let mut tree = json!({});
            for path in fields {
                *path.iter().fold(&mut tree, |node, part| &mut node[part]) = json!({});
            }
            json!({ "manager": manager, "operation": operation, "apiVersion": kind.api_version(), "fieldsType": "FieldsV1", "fieldsV1": tree })
        };
        self.0
            .iter()
            .filter(|(_, fields)| !fields.is_empty())
            .map(entry)
            .collect()
    }
}

/// Collects the paths to the leaves of a `FieldsV1` tree.
fn collect_leaf_paths(
    tree: &Value,
    path: &mut ManagedFieldPath,
    found: &mut BTreeSet<ManagedFieldPath>,
) {
    for (part, below) in tree.as_object().into_iter().flatten() {
        if !part.starts_with("f:") && !part.starts_with("k:") {
            continue;
        }
        path.push(part.clone());
        if part.starts_with("k:")
            || path.len() == FIELD_DEPTH_MAX
            || below.as_object().is_none_or(serde_json::Map::is_empty)
        {
            found.insert(path.clone());
        } else {
            collect_leaf_paths(below, path, found);
        }
        path.pop();
    }
}

/// The fields of an object that a client can set.
fn settable_fields(object: &Value) -> BTreeMap<ManagedFieldPath, &Value> {
    let mut found = BTreeMap::new();
    let mut open = vec![(vec!["f:spec".to_owned()], &object["spec"])];
    for field in ["labels", "annotations"] {
        open.push((
            vec!["f:metadata".to_owned(), format!("f:{field}")],
            &object["metadata"][field],
        ));
    }
    while let Some((path, value)) = open.pop() {
        match value {
            Value::Null => {}
            Value::Object(fields) => {
                open.extend(
                    fields
                        .iter()
                        .map(|(key, below)| ([&path[..], &[format!("f:{key}")]].concat(), below)),
                );
            }
            leaf => drop(found.insert(path, leaf)),
        }
    }
    found.extend(owner_references_of(object).map(|owner| (owner_reference_path(owner), owner)));
    found
}

fn owner_references_of(object: &Value) -> impl Iterator<Item = &Value> {
    object["metadata"][OWNER_REFERENCES_KEY]
        .as_array()
        .into_iter()
        .flatten()
}

fn owner_reference_path(owner: &Value) -> ManagedFieldPath {
    vec![
        "f:metadata".to_owned(),
        format!("f:{OWNER_REFERENCES_KEY}"),
        format!("k:{}", json!({ "uid": owner["uid"] })),
    ]
}

/// Removes the field at `path`, and any enclosing objects that become empty.
fn remove_field(value: &mut Value, path: &[String]) {
    match (value, path) {
        (Value::Array(owners), [part]) => {
            owners.retain(|owner| owner_reference_path(owner).last() != Some(part));
        }
        (Value::Object(fields), [part, rest @ ..]) => {
            let key = part.strip_prefix("f:").unwrap_or(part);
            let Some(below) = fields.get_mut(key) else {
                return;
            };
            remove_field(below, rest);
            if rest.is_empty() || below.as_object().is_some_and(serde_json::Map::is_empty) {
                fields.remove(key);
            }
        }
        _ => {}
    }
}

/// A path as kubectl shows it: `.spec.poolRef.name`.
fn format_field_path(path: &[String]) -> String {
    path.iter()
        .flat_map(|part| [".", part.get(2..).unwrap_or_default()])
        .collect()
}
