//! Records the result of each document in `ipamctl apply` and `ipamctl plan`.
//!
//! A plan also tracks the objects that it would have created or edited, which the node does not know about. When the
//! node refuses a later document, the plan ignores the refusal only if one of these objects explains it.

use std::collections::{BTreeMap, BTreeSet};

use api::Problem;
use api::problem::Code;
use ctl_core::manifest::{Key, Kind, ManifestDocument};
use ctl_core::output::{Column, Row, columns};
use serde::Serialize;
use serde_json::{Map, Value};

/// What `apply` did with an object, or what `plan` would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum ApplyAction {
    /// The object was created.
    Create,
    /// The object was edited.
    Change,
    /// The object already matched its document.
    Unchanged,
    /// The object was deleted by `--prune`.
    Delete,
    /// The request for the object failed.
    Failed,
}

impl ApplyAction {
    fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Change => "change",
            Self::Unchanged => "unchanged",
            Self::Delete => "delete",
            Self::Failed => "failed",
        }
    }
}

/// The outcome for one object: a row in the output of `apply` or `plan`.
#[derive(Debug, Serialize)]
pub(super) struct ApplyStep {
    pub(super) action: ApplyAction,
    pub(super) kind: Kind,
    pub(super) tenant: String,
    pub(super) name: String,
    /// The blocks of the pool or claim, if they are known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) blocks: Vec<String>,
    /// The fields that the step changes, with their old and new values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) changes: Vec<FieldChange>,
    /// The API's problem code, if the request was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) code: Option<String>,
}

/// A changed field of an object, with its old and new value.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct FieldChange {
    pub(super) field: String,
    pub(super) from: Value,
    pub(super) to: Value,
}

impl ApplyStep {
    pub(super) fn new(action: ApplyAction, key: &Key) -> Self {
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

    /// Merges `later`, a second step for the same object, into this step.
    pub(super) fn merge(&mut self, later: Self) {
        if self.action != ApplyAction::Create {
            self.changes.extend(later.changes);
        }
        if self.action == ApplyAction::Unchanged {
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

impl Row for ApplyStep {
    const COLUMNS: &'static [Column] =
        columns!("ACTION" "KIND" "TENANT" "NAME" "BLOCK" "FIELDS"; wide "FROM" "TO");

    fn name(&self) -> String {
        format!("{}/{}", self.kind.word(), self.name)
    }

    fn cells(&self, _: u64) -> Vec<String> {
        let each = |part: fn(&FieldChange) -> String| {
            let parts: Vec<String> = self.changes.iter().map(part).collect();
            parts.join(",")
        };
        vec![
            self.action.as_str().to_owned(),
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
    /// The plan edits the object. The set has the top-level fields that change.
    Edited(BTreeSet<String>),
}

/// The objects that a plan creates or edits.
#[derive(Debug, Default)]
pub(super) struct PlannedObjects(BTreeMap<Key, PlannedChange>);

/// Pool fields that determine its capacity.
const POOL_CAPACITY_FIELDS: &[&str] = &[
    "cidrs",
    "exclude",
    "usableOnly",
    "gateway",
    "subnet",
    "reservations",
    "routes",
    "dhcpRanges",
];
/// Pool fields that determine which blocks it allocates.
const POOL_PREFIX_LENGTH_FIELDS: &[&str] = &[
    "cidrs",
    "minPrefixLength",
    "maxPrefixLength",
    "defaultPrefixLength",
];

impl PlannedObjects {
    /// Records that the plan creates or edits the object `key`, as `step` says.
    pub(super) fn record_step(&mut self, key: Key, step: &ApplyStep) {
        let done = match step.action {
            ApplyAction::Create => PlannedChange::Created,
            ApplyAction::Change => {
                // Treat a change of `cidr` or `prefixLength`, which is how the resize of a child pool appears, as a
                // change of `cidrs`.
                let fields = step.changed_fields().map(|field| {
                    if ["cidr", "prefixLength"].contains(&field) {
                        "cidrs"
                    } else {
                        field
                    }
                });
                PlannedChange::Edited(fields.map(str::to_owned).collect())
            }
            ApplyAction::Unchanged | ApplyAction::Delete | ApplyAction::Failed => return,
        };
        self.0.insert(key, done);
    }

    /// Whether an earlier planned step explains why the node refuses to create the document's object.
    pub(super) fn explains_refusal(&self, document: &ManifestDocument, problem: &Problem) -> bool {
        let Some(code) = problem.known_code() else {
            return false;
        };
        let tenant = Key {
            kind: Kind::Tenant,
            tenant: document.key.tenant.clone(),
            name: document.key.tenant.clone(),
        };
        match code {
            _ if self.explains_vlan_refusal(document, problem) => true,
            Code::TenantNotFound => self.creates(&tenant),
            Code::QuotaExceeded => self.edits(&tenant, &["quota"]),
            Code::CidrOverlap => {
                let other = problem.facts.get("pool").and_then(Value::as_str);
                let other = other.and_then(|pool| Key::pool(document.key.tenant.as_str(), pool));
                other.is_some_and(|other| self.edits(&other, &["cidrs"]))
            }
            Code::ClassNotFound => {
                class_in_refusal(document, problem).is_some_and(|class| self.creates(&class))
            }
            Code::NoDefaultClass => self.0.keys().any(|key| {
                (key.kind, &key.tenant) == (Kind::Class, &tenant.tenant)
                    && self.creates_or_edits(key, &["default"])
            }),
            Code::PrefixLengthOutOfBounds if problem.facts.contains_key("class") => {
                class_in_refusal(document, problem)
                    .is_some_and(|class| self.edits(&class, POOL_PREFIX_LENGTH_FIELDS))
            }
            _ => match document.source() {
                Some(source) => self.explains_pool_refusal(&source, code, problem),
                None => self.0.keys().any(|key| {
                    claim_searches_tenant_of(document, key)
                        && self.explains_pool_refusal(key, code, problem)
                }),
            },
        }
    }

    /// Whether an earlier planned step explains why the node refuses to edit the document's object.
    pub(super) fn explains_refused_edit(
        &self,
        document: &ManifestDocument,
        problem: &Problem,
    ) -> bool {
        let fields = problem.fields();
        let is_placement = fields
            .iter()
            .any(|it| ["router", "inDhcpRange"].contains(&it.field.as_str()));
        (is_placement && self.explains_refusal(document, problem))
            || self.explains_vlan_refusal(document, problem)
    }

    fn explains_vlan_refusal(&self, document: &ManifestDocument, problem: &Problem) -> bool {
        let tenant = &document.key.tenant;
        // A planned edit of any pool of the tenant can explain the refusal: VLAN domains and ranges are inherited, and
        // the documents need not show from which pool.
        let edits_any = |fields: &[&str]| {
            self.0
                .keys()
                .any(|it| it.tenant == *tenant && self.edits(it, fields))
        };
        let named = problem
            .facts
            .get("pool")
            .and_then(|it| Key::pool(tenant.as_str(), it.as_str()?));
        let source = document.vlan_source();
        match problem.known_code() {
            Some(Code::VlanTaken) => {
                named.is_some_and(|it| self.edits(&it, &["vlan", "vlanDomain"]))
            }
            Some(Code::VlansExhausted) => edits_any(&["vlan", "vlanDomain", "vlanRanges"]),
            Some(Code::PoolNotFound) => {
                named == source && source.is_some_and(|it| self.creates(&it))
            }
            Some(Code::InvalidField) if matches!(&problem.fields()[..], [it] if it.field == "vlan") => {
                edits_any(&["vlanDomain"])
                    || source.is_some_and(|it| self.creates_or_edits(&it, &["vlan"]))
            }
            _ => false,
        }
    }

    /// Whether a planned change of `pool` explains why an allocation was refused. `pool` is the pool that the request
    /// names, or a candidate for its selector or class.
    fn explains_pool_refusal(&self, pool: &Key, code: Code, problem: &Problem) -> bool {
        match code {
            Code::PoolNotFound => self.creates(pool) || self.edits(pool, &["sharedWith"]),
            Code::NoPoolMatches => {
                self.creates(pool) || self.edits(pool, &["labels", "sharedWith"])
            }
            Code::PoolExhausted | Code::AddressTaken => {
                self.creates_or_edits(pool, POOL_CAPACITY_FIELDS)
            }
            Code::PlanBlocked => {
                let has_holders = problem
                    .facts
                    .get("holders")
                    .is_some_and(|all| all.get(0).is_some());
                !has_holders && self.edits(pool, &["cidrs"])
            }
            Code::NoOfferingPool => self.creates_or_edits(pool, &["classes", "scope"]),
            Code::PoolDraining => self.creates_or_edits(pool, &["drain"]),
            Code::PrefixLengthOutOfBounds => self.creates_or_edits(pool, POOL_PREFIX_LENGTH_FIELDS),
            Code::InvalidField => {
                let fields = problem.fields();
                let explained = |field: &str| match field.split('[').next().unwrap_or_default() {
                    "cidr" | "within" => self.creates_or_edits(pool, &["cidrs"]),
                    "prefixLength" => self.creates_or_edits(pool, POOL_PREFIX_LENGTH_FIELDS),
                    "router" => self.creates_or_edits(pool, &["cidrs", "gateway", "routes"]),
                    "inDhcpRange" => self.creates_or_edits(pool, &["dhcpRanges"]),
                    "ttlSeconds" => self.creates_or_edits(pool, &["maxTtlSeconds"]),
                    "graceSeconds" => {
                        self.creates_or_edits(pool, &["graceSeconds", "maxGraceSeconds"])
                    }
                    "reclaimPolicy" => self.creates_or_edits(pool, &["allowRetain"]),
                    _ => false,
                };
                !fields.is_empty() && fields.iter().all(|one| explained(&one.field))
            }
            _ => false,
        }
    }

    /// Whether the plan creates `pool`, so that a selector may match it, or edits one of its `fields`.
    fn creates_or_edits(&self, pool: &Key, fields: &[&str]) -> bool {
        self.creates(pool) || self.edits(pool, fields)
    }

    /// Whether the plan creates the object `key`.
    pub(super) fn creates(&self, key: &Key) -> bool {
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
fn class_in_refusal(document: &ManifestDocument, problem: &Problem) -> Option<Key> {
    let class = problem.facts.get("class")?.as_str()?;
    Some(Key {
        kind: Kind::Class,
        ..Key::pool(document.key.tenant.as_str(), class)?
    })
}

/// Whether the document is a claim whose selector or class searches the pools of the tenant that owns `pool`.
fn claim_searches_tenant_of(document: &ManifestDocument, pool: &Key) -> bool {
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
pub(super) fn blocks_in_response(shown: &Value) -> Vec<String> {
    let status = &shown["status"];
    let of_pool = status["allocatedCIDRs"].as_array().into_iter().flatten();
    of_pool
        .chain(std::iter::once(&status["allocatedCIDR"]))
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}

/// Returns the differences between two versions of an object. A map that patches merge, such as `labels`, is compared
/// key by key.
pub(super) fn diff_objects(kind: Kind, before: &Value, after: &Value) -> Vec<FieldChange> {
    let none = Map::new();
    let [before, after] = [before, after].map(|shown| shown.as_object().unwrap_or(&none));
    let differences = kind.fields().differences(before, after).into_iter();
    differences
        .map(|one| FieldChange {
            field: match one.key {
                Some(key) => format!("{}.{key}", one.field),
                None => one.field.to_owned(),
            },
            from: one.from.clone(),
            to: one.to.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn differences_are_listed_per_field_and_label() {
        let before = json!({
            "name": "p", "strategy": "FirstFit", "labels": { "a": "1", "b": "2" }, "drain": true,
            "scope": { "site": "a" }, "status": { "revision": 7 }, "parameters": { "vlan": "7" },
            "routes": [{ "dst": "10.0.0.0/8" }],
        });
        let after = json!({
            "name": "p", "strategy": "NextFit", "labels": { "a": "1", "b": "3", "c": "4" },
            "status": { "revision": 8 }, "parameters": { "vlan": "8" }, "routes": [], "dns": {},
        });
        let told: Vec<String> = diff_objects(Kind::Pool, &before, &after)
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
                "routes [{\"dst\":\"10.0.0.0/8\"}] []",
                "scope.site \"a\" null",
                "strategy \"FirstFit\" \"NextFit\"",
            ]
        );
        assert_eq!(diff_objects(Kind::Pool, &before, &before), []);
    }
}
