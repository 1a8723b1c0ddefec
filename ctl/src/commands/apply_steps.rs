//! Records the result of each document in `ipamctl apply` and `ipamctl plan`.
//!
//! A plan also tracks the objects that it would have created or edited, which the node does not know about. Only refusals that
//! those objects explain are ignored for later documents.

use std::collections::{BTreeMap, BTreeSet};

use api::Problem;
use api::problem::Code;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::manifest::{Document, Key, Kind};
use crate::output::{Column, Row, columns};

/// The result for a document or a pruned object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Action {
    /// It was created.
    Create,
    /// It was edited.
    Change,
    /// It already matched.
    Unchanged,
    /// It was pruned.
    Delete,
    /// It was refused.
    Failed,
}

impl Action {
    fn word(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Change => "change",
            Self::Unchanged => "unchanged",
            Self::Delete => "delete",
            Self::Failed => "failed",
        }
    }
}

/// One row of the result.
#[derive(Debug, Serialize)]
pub(super) struct Step {
    pub(super) action: Action,
    pub(super) kind: Kind,
    pub(super) tenant: String,
    pub(super) name: String,
    /// Its blocks, if they are known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) blocks: Vec<String>,
    /// The fields that differ.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) changes: Vec<Change>,
    /// The problem code, if it was refused with one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) code: Option<String>,
}

/// A field that differs.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct Change {
    pub(super) field: String,
    pub(super) from: Value,
    pub(super) to: Value,
}

impl Step {
    pub(super) fn new(action: Action, key: &Key) -> Self {
        Self {
            action,
            kind: key.kind,
            tenant: key.tenant.to_string(),
            name: key.name.to_string(),
            blocks: Vec::new(),
            changes: Vec::new(),
            code: None,
        }
    }

    /// Merges a second change to the same object.
    pub(super) fn is_also(&mut self, later: Self) {
        if self.action != Action::Create {
            self.changes.extend(later.changes);
        }
        if self.action == Action::Unchanged {
            self.action = later.action;
        }
    }

    /// The top-level fields that differ; a changed label counts as `labels`.
    pub(super) fn changed_fields(&self) -> impl Iterator<Item = &str> {
        self.changes
            .iter()
            .filter_map(|change| change.field.split('.').next())
    }
}

impl Row for Step {
    const COLUMNS: &'static [Column] =
        columns!("ACTION" "KIND" "TENANT" "NAME" "BLOCK" "FIELDS"; wide "FROM" "TO");

    fn name(&self) -> String {
        format!("{}/{}", self.kind.word(), self.name)
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let each = |part: fn(&Change) -> String| {
            let parts: Vec<String> = self.changes.iter().map(part).collect();
            parts.join(",")
        };
        vec![
            self.action.word().to_owned(),
            self.kind.word().to_owned(),
            self.tenant.clone(),
            self.name.clone(),
            self.blocks.join(","),
            match &self.code {
                Some(code) => code.clone(),
                None => each(|change| change.field.clone()),
            },
            each(|change| change.from.to_string()),
            each(|change| change.to.to_string()),
        ]
    }
}

/// What a plan does to an object.
#[derive(Debug)]
enum PlannedChange {
    Created,
    /// With the top-level fields that differ.
    Edited(BTreeSet<String>),
}

/// The objects that a plan creates or edits.
#[derive(Debug, Default)]
pub(super) struct Planned(BTreeMap<Key, PlannedChange>);

/// Pool fields that determine its capacity.
const SPACE: &[&str] = &[
    "cidrs",
    "exclude",
    "usableOnly",
    "gateway",
    "subnet",
    "reservations",
];
/// Pool fields that determine which blocks it allocates.
const LENGTHS: &[&str] = &[
    "cidrs",
    "minPrefixLength",
    "maxPrefixLength",
    "defaultPrefixLength",
];

impl Planned {
    /// Notes what a step does to an object.
    pub(super) fn note(&mut self, key: Key, step: &Step) {
        let done = match step.action {
            Action::Create => PlannedChange::Created,
            Action::Change => {
                PlannedChange::Edited(step.changed_fields().map(str::to_owned).collect())
            }
            Action::Unchanged | Action::Delete | Action::Failed => return,
        };
        self.0.insert(key, done);
    }

    /// Whether an earlier planned step explains why the node refuses to create this.
    pub(super) fn explains(&self, document: &Document, problem: &Problem) -> bool {
        let Some(code) = problem.known_code() else {
            return false;
        };
        let tenant = Key {
            kind: Kind::Tenant,
            tenant: document.key.tenant.clone(),
            name: document.key.tenant.clone(),
        };
        match code {
            Code::TenantNotFound => self.makes(&tenant),
            Code::QuotaExceeded => self.edits(&tenant, &["quota"]),
            Code::CidrOverlap => {
                let other = problem.facts.get("pool").and_then(Value::as_str);
                let other = other.and_then(|pool| Key::pool(document.key.tenant.as_str(), pool));
                other.is_some_and(|other| self.edits(&other, &["cidrs"]))
            }
            Code::ClassNotFound => {
                class_of(document, problem).is_some_and(|class| self.makes(&class))
            }
            Code::NoDefaultClass => self.0.keys().any(|key| {
                (key.kind, &key.tenant) == (Kind::Class, &tenant.tenant)
                    && self.gives(key, &["default"])
            }),
            Code::PrefixLengthOutOfBounds if problem.facts.contains_key("class") => {
                class_of(document, problem).is_some_and(|class| self.edits(&class, LENGTHS))
            }
            _ => match document.source() {
                Some(source) => self.pool_explains(&source, code, problem),
                None => self.0.keys().any(|key| {
                    selects_among(document, key) && self.pool_explains(key, code, problem)
                }),
            },
        }
    }

    /// Whether a planned change explains why that pool, or every pool that a selector matches, cannot allocate.
    fn pool_explains(&self, pool: &Key, code: Code, problem: &Problem) -> bool {
        match code {
            Code::PoolNotFound => self.makes(pool) || self.edits(pool, &["sharedWith"]),
            Code::NoPoolMatches => self.makes(pool) || self.edits(pool, &["labels", "sharedWith"]),
            Code::PoolExhausted | Code::AddressTaken => self.gives(pool, SPACE),
            Code::NoOfferingPool => self.gives(pool, &["classes", "scope"]),
            Code::PoolDraining => self.gives(pool, &["drain"]),
            Code::PrefixLengthOutOfBounds => self.gives(pool, LENGTHS),
            Code::InvalidField => {
                let fields = problem.fields();
                let explained = |field: &str| match field.split('[').next().unwrap_or_default() {
                    "cidr" | "within" => self.gives(pool, &["cidrs"]),
                    "prefixLength" => self.gives(pool, LENGTHS),
                    "ttlSeconds" => self.gives(pool, &["maxTtlSeconds"]),
                    "graceSeconds" => self.gives(pool, &["graceSeconds", "maxGraceSeconds"]),
                    "reclaimPolicy" => self.gives(pool, &["allowRetain"]),
                    _ => false,
                };
                !fields.is_empty() && fields.iter().all(|one| explained(&one.field))
            }
            _ => false,
        }
    }

    /// Whether the plan creates it, so that a selector may match it, or edits one of these fields.
    fn gives(&self, pool: &Key, fields: &[&str]) -> bool {
        self.makes(pool) || self.edits(pool, fields)
    }

    /// Whether the plan creates it.
    pub(super) fn makes(&self, key: &Key) -> bool {
        matches!(self.0.get(key), Some(PlannedChange::Created))
    }

    fn edits(&self, key: &Key, fields: &[&str]) -> bool {
        match self.0.get(key) {
            Some(PlannedChange::Edited(changed)) => {
                fields.iter().any(|field| changed.contains(*field))
            }
            Some(PlannedChange::Created) | None => false,
        }
    }
}

/// The class that a refusal names.
fn class_of(document: &Document, problem: &Problem) -> Option<Key> {
    let class = problem.facts.get("class")?.as_str()?;
    Some(Key {
        kind: Kind::Class,
        ..Key::pool(document.key.tenant.as_str(), class)?
    })
}

/// Whether a claim's selector or class searches that tenant's pools.
fn selects_among(document: &Document, pool: &Key) -> bool {
    if document.key.kind != Kind::Claim || document.fields.contains_key("nodeBlock") {
        return false;
    }
    let selector = document.fields.get("poolSelector");
    let tenant = match selector.and_then(|selector| selector.get("tenant")?.as_str()) {
        Some(tenant) => tenant,
        None => document.key.tenant.as_str(),
    };
    pool.kind == Kind::Pool && pool.tenant.as_str() == tenant
}

/// The blocks of a pool or claim in an API response.
pub(super) fn blocks(shown: &Value) -> Vec<String> {
    let status = &shown["status"];
    let of_pool = status["allocatedCIDRs"].as_array().into_iter().flatten();
    of_pool
        .chain(std::iter::once(&status["allocatedCIDR"]))
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}

/// The differences between two versions of an object, ignoring server-assigned fields. Labels, annotations, the quota, DNS settings
/// and parameters are compared by key.
pub(super) fn differences(before: &Value, after: &Value) -> Vec<Change> {
    let (none, mut changes) = (Map::new(), Vec::new());
    let (before, after) = (
        before.as_object().unwrap_or(&none),
        after.as_object().unwrap_or(&none),
    );
    for field in both(before, after).filter(|field| *field != "status") {
        let (from, to) = (
            before.get(field).unwrap_or(&Value::Null),
            after.get(field).unwrap_or(&Value::Null),
        );
        // A pool inherits the last two from its parent if they are absent, but not if they are empty.
        let by_key = match field {
            "labels" | "annotations" | "quota" | "scope" => true,
            "dns" | "parameters" => from.is_object() && to.is_object(),
            _ => false,
        };
        if !by_key {
            changes.extend(change(field.to_owned(), from, to));
            continue;
        }
        let (from, to) = (
            from.as_object().unwrap_or(&none),
            to.as_object().unwrap_or(&none),
        );
        for key in both(from, to) {
            let (from, to) = (
                from.get(key).unwrap_or(&Value::Null),
                to.get(key).unwrap_or(&Value::Null),
            );
            changes.extend(change(format!("{field}.{key}"), from, to));
        }
    }
    changes
}

fn both<'a>(
    one: &'a Map<String, Value>,
    other: &'a Map<String, Value>,
) -> impl Iterator<Item = &'a str> {
    let keys: BTreeSet<&str> = one.keys().chain(other.keys()).map(String::as_str).collect();
    keys.into_iter()
}

fn change(field: String, from: &Value, to: &Value) -> Option<Change> {
    (from != to).then(|| Change {
        field,
        from: from.clone(),
        to: to.clone(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_differs_is_told_field_by_field_and_label_by_label() {
        let before = json!({
            "name": "p", "strategy": "FirstFit", "labels": { "a": "1", "b": "2" }, "drain": true,
            "quota": { "pools": 3 }, "status": { "revision": 7 }, "parameters": { "vlan": "7" },
            "routes": [{ "dst": "10.0.0.0/8" }],
        });
        let after = json!({
            "name": "p", "strategy": "NextFit", "labels": { "a": "1", "b": "3", "c": "4" },
            "quota": {}, "status": { "revision": 8 }, "parameters": { "vlan": "8" }, "routes": [], "dns": {},
        });
        let told: Vec<String> = differences(&before, &after)
            .iter()
            .map(|change| format!("{} {} {}", change.field, change.from, change.to))
            .collect();
        assert_eq!(
            told,
            [
                "dns null {}",
                "drain true null",
                "labels.b \"2\" \"3\"",
                "labels.c null \"4\"",
                "parameters.vlan \"7\" \"8\"",
                "quota.pools 3 null",
                "routes [{\"dst\":\"10.0.0.0/8\"}] []",
                "strategy \"FirstFit\" \"NextFit\"",
            ]
        );
        assert_eq!(differences(&before, &before), []);
    }
}
