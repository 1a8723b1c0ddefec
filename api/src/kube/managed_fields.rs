//! Server-side apply: tracks which manager has set which field, so that an apply removes the fields that it no longer states and
//! conflicts with other managers' changes.
//!
//! Tracking begins with an object's first apply, so other objects take no memory for it. Fields that were set before have no
//! manager. Lists are atomic, except `ownerReferences`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::kind::Kind;
use super::patch::merge;
use super::status::{Status, Subject};

/// Maximum depth of a tracked field.
const DEPTH_MAX: usize = 6;
const OWNERS: &str = "ownerReferences";

/// A field's path in the `FieldsV1` format: `f:spec`, `f:poolRef`, `f:name`.
type Path = Vec<String>;

/// The fields of each manager, by its name and operation.
#[derive(Debug, Default)]
struct Managers(BTreeMap<(String, &'static str), BTreeSet<Path>>);

/// The result of applying a configuration to an object, which is `null` if it does not exist.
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
    let mut managers = Managers::of(&current["metadata"]["managedFields"]);
    let own = (manager.to_owned(), "Apply");
    let previous = managers.0.remove(&own).unwrap_or_default();
    let (before, stated) = (leaves(current), leaves(configuration));
    let is_changed = |path: &Path| {
        stated
            .get(path)
            .is_some_and(|value| before.get(path).is_some_and(|old| old != value))
    };

    let mut conflicts = Vec::new();
    for ((other, _), fields) in &mut managers.0 {
        let lost = fields.extract_if(.., |path| is_changed(path));
        conflicts.extend(lost.map(|path| (format!("conflict with {other:?}"), shown(&path))));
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
    let is_kept = |path: &Path| {
        stated.contains_key(path) || managers.0.values().any(|fields| fields.contains(path))
    };
    for path in previous.iter().filter(|path| !is_kept(path)) {
        remove(&mut object, path);
    }
    let is_stated = |owner: &Value| stated.contains_key(&owner_path(owner));
    let mut owners: Vec<Value> = owners_of(&object)
        .filter(|owner| !is_stated(owner))
        .cloned()
        .collect();
    owners.extend(owners_of(configuration).cloned());
    // An unchanged list keeps its order.
    owners.sort_by_key(|owner| {
        owners_of(current)
            .position(|old| old["uid"] == owner["uid"])
            .unwrap_or(usize::MAX)
    });
    merge(&mut object, configuration);
    managers.0.insert(own, stated.into_keys().collect());
    object["metadata"][OWNERS] = owners.into();
    object["metadata"]["managedFields"] = managers.entries(subject.kind).into();
    Ok(object)
}

/// Makes `manager` the only manager of the fields that an update changes, if the object's fields are tracked.
pub fn record_update(kind: &Kind, current: &Value, updated: &mut Value, manager: &str) {
    // As in Kubernetes, a client that omits the list keeps it, and `[{}]` clears it.
    let stated = Some(&updated["metadata"]["managedFields"]).filter(|list| list.get(0).is_some());
    let mut managers = Managers::of(stated.unwrap_or(&current["metadata"]["managedFields"]));
    if !managers.0.is_empty() {
        let (before, after) = (leaves(current), leaves(updated));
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
    updated["metadata"]["managedFields"] = managers.entries(kind).into();
}

/// The well-formed entries of a stored list; `None` if there is none.
pub(super) fn normalized(kind: &Kind, entries: &Value) -> Option<Value> {
    let entries = Managers::of(entries).entries(kind);
    (!entries.is_empty()).then(|| entries.into())
}

impl Managers {
    fn of(entries: &Value) -> Self {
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
                paths(&entry["fieldsV1"], &mut Path::new(), fields);
            }
        }
        managers
    }

    fn entries(&self, kind: &Kind) -> Vec<Value> {
        let entry = |((manager, operation), fields): (&(String, &str), &BTreeSet<Path>)| {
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
fn paths(tree: &Value, path: &mut Path, found: &mut BTreeSet<Path>) {
    for (part, below) in tree.as_object().into_iter().flatten() {
        if !part.starts_with("f:") && !part.starts_with("k:") {
            continue;
        }
        path.push(part.clone());
        if part.starts_with("k:")
            || path.len() == DEPTH_MAX
            || below.as_object().is_none_or(serde_json::Map::is_empty)
        {
            found.insert(path.clone());
        } else {
            paths(below, path, found);
        }
        path.pop();
    }
}

/// The fields of an object that a client can set.
fn leaves(object: &Value) -> BTreeMap<Path, &Value> {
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
    found.extend(owners_of(object).map(|owner| (owner_path(owner), owner)));
    found
}

fn owners_of(object: &Value) -> impl Iterator<Item = &Value> {
    object["metadata"][OWNERS].as_array().into_iter().flatten()
}

fn owner_path(owner: &Value) -> Path {
    vec![
        "f:metadata".to_owned(),
        format!("f:{OWNERS}"),
        format!("k:{}", json!({ "uid": owner["uid"] })),
    ]
}

/// Removes a field, and the objects around it that become empty.
fn remove(value: &mut Value, path: &[String]) {
    match (value, path) {
        (Value::Array(owners), [part]) => {
            owners.retain(|owner| owner_path(owner).last() != Some(part));
        }
        (Value::Object(fields), [part, rest @ ..]) => {
            let key = part.strip_prefix("f:").unwrap_or(part);
            let Some(below) = fields.get_mut(key) else {
                return;
            };
            remove(below, rest);
            if rest.is_empty() || below.as_object().is_some_and(serde_json::Map::is_empty) {
                fields.remove(key);
            }
        }
        _ => {}
    }
}

/// A path as kubectl shows it: `.spec.poolRef.name`.
fn shown(path: &[String]) -> String {
    path.iter()
        .flat_map(|part| [".", part.get(2..).unwrap_or_default()])
        .collect()
}
