//! Carries the *marks* of a saved pool or claim into the request that creates the object again. A mark is a fact that a
//! request sets and the status shows, such as `manager` or `formerAddresses`.
//!
//! Before state version 6, a cluster has no fields for marks. It derives them from the reasons of exclusions and from
//! annotations, which a saved object also has.

use std::sync::OnceLock;

use api::diff::{Document, range_of_entry};
use api::fields::PoolRef;
use api::problem::Code;
use api::requests::ClaimCreate;
use client::Client;
use ipam_types::command::{FormerUse, Manager};
use ipam_types::manager_keys;
use ipam_types::name::Name;
use serde_json::{Value, json};

use crate::output;

/// The marks that an edit can change. A request has each as a top-level field, and a response shows it in `status`.
pub const EDITABLE_MARKS: [&str; 3] = ["manager", "formerAddresses", "takenFrom"];

/// Caches whether the cluster accepts request fields for marks, such as `manager` (state version 6 or later). The first
/// request that depends on the answer probes the cluster.
#[derive(Debug, Default)]
pub struct MarkSupport(OnceLock<bool>);

impl MarkSupport {
    /// Whether the cluster is known to accept the fields for marks, so that `fit_request` would change nothing.
    pub fn is_confirmed(&self) -> bool {
        self.0.get() == Some(&true)
    }

    /// Adapts a request to a cluster before state version 6, by removing the marks that the cluster derives from
    /// reasons and annotations, and those of an exported claim. The other marks stay, so that the cluster refuses the
    /// request instead of losing them silently.
    pub async fn fit_request(
        &self,
        client: &Client,
        tenant: &Name,
        request: &mut Document,
    ) -> Result<(), client::Error> {
        let mut optional = exported_claim_marks(request);
        optional.extend(
            EDITABLE_MARKS
                .into_iter()
                .filter(|mark| has_legacy_form(request, mark)),
        );
        if !optional.is_empty() && !self.probe(client, tenant).await? {
            request.retain(|field, _| !optional.contains(&field.as_str()));
        }
        Ok(())
    }

    async fn probe(&self, client: &Client, tenant: &Name) -> Result<bool, client::Error> {
        if let Some(known) = self.0.get() {
            return Ok(*known);
        }
        let probe = ClaimCreate {
            name: Some("probe".to_owned()),
            pool: Some(PoolRef {
                tenant: None,
                name: "no-such-pool".to_owned(),
            }),
            manager: Some(Manager::Terraform.as_str().to_owned()),
            ..ClaimCreate::default()
        };
        let is_older = match client.with_dry_run().claim_create(tenant, &probe).await {
            Ok(_) => false,
            Err(client::Error::Refused(problem)) => {
                problem.known_code() == Some(Code::VersionRefused)
                    || problem.fields().iter().any(|it| it.field == "manager")
            }
            Err(error) => return Err(error),
        };
        if is_older {
            output::note(
                "this cluster is older than state version 6: it reads marks from reasons and annotations, and records no exported selector",
            );
        }
        Ok(*self.0.get_or_init(|| !is_older))
    }
}

/// The fields of a claim's request that are valid only together with `exported`.
pub fn exported_claim_marks(request: &Document) -> Vec<&'static str> {
    let selector = request.contains_key("pool").then_some("poolSelector");
    let marks = ["moved", "takenIn"].into_iter().chain(selector);
    marks.filter(|mark| request.contains_key(*mark)).collect()
}

/// Returns the [`EDITABLE_MARKS`] in a saved object's `status`, except those that the document's `fields` already
/// state.
pub fn from_status(fields: &Document, status: &Value) -> Document {
    let unstated = EDITABLE_MARKS
        .into_iter()
        .filter(|mark| !fields.contains_key(*mark));
    let mut marks: Document = unstated
        .filter_map(|mark| Some((mark.to_owned(), status.get(mark)?.clone())))
        .collect();
    // Drop each former address whose exclusion the user has removed from the file. Former DHCP ranges need no
    // exclusion.
    if let Some(Value::Array(former)) = marks.get_mut("formerAddresses") {
        let excluded: Vec<_> = list_items(fields, "exclude").map(range_of_entry).collect();
        former.retain(|one| is_dhcp_range(one) || excluded.contains(&range_of_entry(one)));
    }
    marks
}

/// Derives the marks of a pool that was saved before state version 6 from its text: `formerAddresses` from the reasons
/// of its exclusions, and `takenFrom` from an annotation.
pub fn from_legacy_text(fields: &Document) -> Document {
    let former = list_items(fields, "exclude").filter_map(|one| {
        let was = manager_keys::former_use_of_reason(one["reason"].as_str()?)?;
        let range = range_of_entry(one).filter(|it| it.first == it.last)?;
        Some(json!({ "addresses": range.first, "was": was.as_str() }))
    });
    let source = fields
        .get("annotations")
        .and_then(|all| Name::new(all[manager_keys::TAKEN_FROM_ANNOTATION].as_str()?).ok());
    let marks: [(&str, Vec<Value>); 2] = [
        ("formerAddresses", former.collect()),
        (
            "takenFrom",
            source.iter().map(|name| name.as_str().into()).collect(),
        ),
    ];
    marks
        .into_iter()
        .filter(|(mark, items)| !items.is_empty() && !fields.contains_key(*mark))
        .map(|(mark, items)| (mark.to_owned(), items.into()))
        .collect()
}

/// Whether the request has the field `mark`, and also the label, annotation or exclusion from which a cluster before
/// state version 6 derives that mark.
fn has_legacy_form(request: &Document, mark: &str) -> bool {
    let Some(value) = request.get(mark) else {
        return false;
    };
    let has = |field: &str, key: &str| request.get(field).is_some_and(|all| all.get(key).is_some());
    let (has_label, has_annotation) = (
        |key: &str| has("labels", key),
        |key: &str| has("annotations", key),
    );
    let declared = match mark {
        "takenFrom" => return has_annotation(manager_keys::TAKEN_FROM_ANNOTATION),
        "formerAddresses" => {
            return list_items(request, mark).all(|one| {
                !is_dhcp_range(one)
                    && list_items(request, "exclude")
                        .any(|it| range_of_entry(it) == range_of_entry(one))
            });
        }
        _ if request.contains_key("cidrs") || request.contains_key("parent") => {
            manager_keys::POOL_KEYS.declared_manager(has_label, has_annotation)
        }
        _ => {
            let name = request
                .get("name")
                .and_then(Value::as_str)
                .unwrap_or_default();
            manager_keys::declared_claim_manager(name, has_label, has_annotation)
        }
    };
    declared.is_some_and(|it| value == it.as_str())
}

fn is_dhcp_range(former: &Value) -> bool {
    former["was"] == FormerUse::DhcpRange.as_str()
}

fn list_items<'a>(fields: &'a Document, field: &str) -> impl Iterator<Item = &'a Value> {
    fields
        .get(field)
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
}
