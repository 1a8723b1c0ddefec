//! The response type for an audit log entry: a change and the actor who made it.

use ipam_types::history::ChangeView;
use ipam_types::name::Name;
use ipam_types::view::{Asker, EventKind};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{HoldingChange, WatchType};
use crate::scalar::{Cidr, Time};

/// An audit log entry: a change, and who requested it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// The revision of the change.
    pub revision: u64,
    /// When the change happened.
    pub at: Time,
    /// The type of the change, such as `allocated` or `poolCreated`.
    #[serde(rename = "type")]
    pub kind: WatchType,
    /// Who requested the change, such as `token:ci`. Absent if a timer caused the change, as at the end of a claim's
    /// lease, or if access control was disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
    /// The network address that the request came from. Absent if none was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The tenant that the change concerns. Absent in the change of a token or binding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The pool that the change concerns. Absent if it concerns no pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub pool: Option<Name>,
    /// The name of the claim that the change concerns. Absent if it concerns no claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// The block of the claim that the change concerns. Absent if it concerns no claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cidr: Option<Cidr>,
    /// The generation of the claim's allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// The name of the token, binding or class that the change concerns. Absent for other changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub name: Option<Name>,
    /// The larger change of a claim that this entry belongs to, if any. For example, a rename or move consists of a
    /// release and an allocation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<HoldingChange>,
}

/// Returns the text as a `String`, or `None` if it is empty.
pub(crate) fn non_empty_string(text: &str) -> Option<String> {
    Some(text.to_owned()).filter(|text| !text.is_empty())
}

/// The actor of a change, if one is known.
pub(crate) fn actor_name(asker: Option<&Asker>) -> Option<String> {
    asker.and_then(|asker| non_empty_string(&asker.actor))
}

impl From<&ChangeView> for Change {
    fn from(view: &ChangeView) -> Self {
        let is_not_of_pool = matches!(
            view.kind,
            EventKind::TokenCreated
                | EventKind::TokenRevoked
                | EventKind::BindingCreated
                | EventKind::BindingDeleted
                | EventKind::ClassCreated
                | EventKind::ClassChanged
                | EventKind::ClassDeleted
        );
        Self {
            revision: view.id.revision,
            at: Time(view.at_ms),
            kind: WatchType::from(view.kind),
            actor: non_empty_string(&view.by.actor),
            source: non_empty_string(&view.by.source),
            tenant: view.tenant.clone(),
            pool: view.name.clone().filter(|_| !is_not_of_pool),
            claim: view.claim.as_ref().map(|(name, _)| name.clone()),
            cidr: view.claim.as_ref().map(|(_, block)| Cidr(*block)),
            generation: view.generation,
            part_of: view.part_of.map(Into::into),
            name: view.name.clone().filter(|_| is_not_of_pool),
        }
    }
}
