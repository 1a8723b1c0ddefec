//! The private data of a resource, which Terraform passes from its refresh to its plan, and from there to its apply.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::diagnostic::Diagnostic;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ResourcePrivateState {
    /// From a refresh: why the object no longer belongs to the resource. The refresh itself does not fail, because it also runs
    /// for resources that were removed from the configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lost: Option<Diagnostic>,
    /// From a refresh: the former state of a pool whose blocks, place, name, exclusions or DHCP ranges were changed outside Terraform.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) before: Value,
    /// From a refresh: the pool that has a claim's block, if the state names another.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) pool: Value,
    /// The names that a claim had before it was renamed outside Terraform, and that its configuration may still have. Unlike the
    /// other fields, every call passes this on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) former_names: Vec<Value>,
    /// From a plan: the ID that was noted as kept, which a second plan for a replacement withdraws.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) kept_id: Option<String>,
    /// From a plan: another resource keeps the object that has the name of this create.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_name_kept: bool,
    /// From a plan: identifies the resource. Terraform plans a replacement twice, and passes this from the first to the second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ticket: Option<String>,
    /// From a plan: the create may take over the object that has this state.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) replaces: Value,
    /// From the plan of a pool's create: its settings for a destroy. Terraform also passes them to the destroy of a replacement.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub(crate) successor: Value,
}

impl ResourcePrivateState {
    /// Data from another version of the provider is ignored.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        serde_json::from_slice(bytes).unwrap_or_default()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("the fields are JSON")
    }
}
