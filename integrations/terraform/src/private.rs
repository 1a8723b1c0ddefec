//! The private data of a resource, which Terraform passes from its refresh to its plan, and from there to its apply.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::diagnostic::Diagnostic;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ResourcePrivateState {
    /// Set by a refresh: the error that says why the object no longer belongs to the resource. The plan reports this
    /// error. The refresh itself does not fail, because it also runs for resources that were removed from the
    /// configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lost: Option<Diagnostic>,
    /// Set by a refresh: the former state of a pool whose blocks, parent, space, name, exclusions or DHCP ranges were
    /// changed outside Terraform. Otherwise null.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) before: Value,
    /// Set by a refresh: the pool that has the claim's block, if the state names another pool. Otherwise null.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) pool: Value,
    /// The names that a claim had before it was renamed outside Terraform, and that its configuration may still have.
    /// Unlike the other fields, this list is passed on by every refresh, plan and apply.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_names: Vec<Value>,
    /// Set by a plan: the ID for which the plan wrote a `PlanToApplyNote::Kept`. If Terraform plans the resource again
    /// as a replacement, that second plan removes the note.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kept_id: Option<String>,
    /// Set by a plan: whether another resource keeps the object whose name this create asks for.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_name_kept: bool,
    /// Set by a plan: a random ID of the resource. Terraform plans a replacement twice, and passes the ticket from the
    /// first plan to the second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ticket: Option<String>,
    /// Set by a plan: the identity attributes of the existing object that this create may take over. Otherwise null.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) replaces: Value,
    /// Set by the plan of a pool's create: the new pool's settings that affect a destroy. In a replacement, Terraform
    /// also passes them to the destroy of the old pool.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) successor: Value,
}

impl ResourcePrivateState {
    /// Decodes the private data. Data that does not parse, as from another version of the provider, yields the
    /// defaults.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        serde_json::from_slice(bytes).unwrap_or_default()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("the fields are JSON")
    }
}
