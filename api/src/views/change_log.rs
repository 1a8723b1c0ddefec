//! Response types for the change log of one claim or pool.

use ipam_types::history::{self, ChangeView};
use ipam_types::name::Name;
use ipam_types::view::{EventKind, Succession};
use ipam_types::watch::{WatchedKind, WatchedObject};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::change::non_empty_string;
use super::claim::ClaimCreate;
use super::{Claim, Pool};
use crate::diff::Document;
use crate::pool::PoolCreate;
use crate::scalar::{Cidr, Time};

/// One change of a claim or pool, with the values before and after it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectChange {
    /// The revision of the change.
    pub revision: u64,
    /// When the change happened.
    pub at: Time,
    /// The type of the change. A claim or pool can be `created`, `edited`, `renamed` or `moved`. A claim can also be
    /// `confirmed`, `grown`, `handedOver`, `released`, `expired`, `returned` or `reclaimed`. A pool can also be
    /// `resized`, `split`, `merged` or `deleted`. Later versions may add values.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the claim or pool.
    #[schema(value_type = String)]
    pub name: Name,
    /// The claim's block. Absent in the change of a pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cidr: Option<Cidr>,
    /// The generation of the claim's allocation. Absent in the change of a pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// Who requested the change, such as `token:ci`. Absent if a timer caused the change, or if access control was
    /// disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// The network address that the request came from. Present only if the change has no `actor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The fields that changed. A creation lists the first values, and a release or deletion the last ones.
    pub fields: Vec<FieldChange>,
    /// Whether `fields` is incomplete, because the change is from before state version 6, which first recorded the
    /// values.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub values_unknown: bool,
}

/// The change of one field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FieldChange {
    /// The name of the field that changed, such as `description` or `labels`.
    pub field: String,
    /// The key within `field` whose value changed, such as a label's key. Absent if the field changed as a whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The value before the change. Absent if the field or key was not set.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub before: Value,
    /// The value after the change. Absent if the field or key is no longer set.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub after: Value,
}

/// The fields of a claim that no edit changes, and that are therefore known from before state version 6.
const CLAIM_IDENTITY_FIELDS: [&str; 3] = ["name", "cidr", "owner"];

impl From<&history::ObjectChange> for ObjectChange {
    fn from(view: &history::ObjectChange) -> Self {
        let change = &view.change;
        let claim = change
            .claim
            .as_ref()
            .filter(|_| change.kind.concerns() == Some(WatchedKind::Claim));
        let declared = claim.map_or(PoolCreate::FIELDS, |_| ClaimCreate::FIELDS);
        let (before, after) = (logged_fields(&view.before), logged_fields(&view.after));
        let differences = declared.differences(&before, &after).into_iter();
        let known = differences
            .filter(|it| !view.values_unknown || CLAIM_IDENTITY_FIELDS.contains(&it.field));
        let name = claim.map(|(name, _)| name).or(change.name.as_ref());
        Self {
            revision: change.id.revision,
            at: Time(change.at_ms),
            kind: change_type(change).to_owned(),
            name: name.expect("the event is of a claim or pool").clone(),
            cidr: claim.map(|(_, block)| Cidr(*block)),
            generation: claim.and(change.generation),
            actor: non_empty_string(&change.by.actor),
            source: non_empty_string(&change.by.source).filter(|_| change.by.actor.is_empty()),
            fields: known
                .map(|it| FieldChange {
                    field: it.field.to_owned(),
                    key: it.key.map(str::to_owned),
                    before: it.from.clone(),
                    after: it.to.clone(),
                })
                .collect(),
            values_unknown: view.values_unknown,
        }
    }
}

/// Returns the change log's `type` for an event, such as `created`. [`ObjectChange::kind`] lists the values.
pub(super) fn change_type(change: &ChangeView) -> &'static str {
    match (change.part_of, change.kind) {
        (Some(Succession::Growth), _) => "grown",
        (Some(Succession::Handover), _) => "handedOver",
        (Some(Succession::Rename), _) | (_, EventKind::PoolRenamed) => "renamed",
        (Some(Succession::Move), _) | (_, EventKind::PoolMoved) => "moved",
        (_, EventKind::Allocated | EventKind::PoolCreated) => "created",
        (_, EventKind::Confirmed) => "confirmed",
        (_, EventKind::Released) => "released",
        (_, EventKind::Expired) => "expired",
        (_, EventKind::Returned) => "returned",
        (_, EventKind::Reclaimed) => "reclaimed",
        (_, EventKind::PoolResized) => "resized",
        (_, EventKind::PoolSplit) => "split",
        (_, EventKind::PoolMerged) => "merged",
        (_, EventKind::PoolDeleted) => "deleted",
        _ => "edited",
    }
}

/// Returns the fields of a claim or pool that the change log compares. They have the allocated block instead of the
/// requested prefix length.
fn logged_fields(object: &WatchedObject) -> Document {
    let mut fields = match object {
        WatchedObject::Claim(view) => {
            let claim = Claim::from(&**view);
            json!(Claim {
                cidr: Some(Cidr(view.block)),
                pool: Some(claim.status.pool.clone()),
                prefix_length: None,
                ..claim
            })
        }
        WatchedObject::Pool(view) => {
            let pool = Pool::from(&**view);
            let only = view.cidrs.first().filter(|_| pool.cidrs.is_empty());
            json!(Pool {
                cidr: only.map(|it| Cidr(it.cidr)),
                space: Some(view.space.clone()),
                prefix_length: None,
                ..pool
            })
        }
        WatchedObject::Tenant(_) | WatchedObject::Class(_) | WatchedObject::Gone => Value::Null,
    };
    for field in ["manager", "aliases", "takenFrom"] {
        fields[field] = fields["status"][field].take();
    }
    serde_json::from_value(fields).expect("it is an object")
}
