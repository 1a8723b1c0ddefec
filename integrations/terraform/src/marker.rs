//! Decides whether an object in ipamd belongs to a resource.
//!
//! A name is not enough, because ipamd answers a repeated create with the existing object. So each create writes a new marker,
//! `WORKSPACE/RANDOM`, to an annotation and to the state.
//!
//! 1. A resource changes an object only if it has the resource's marker. Edits and deletions are fenced with `If-Revision`.
//! 2. A create takes over an existing object only as [`existing`](crate::existing) allows, and writes its own marker. The old
//!    resource's destroy then finds another marker, and leaves the block alone.
//! 3. A plan refuses two resources with one name, and a resource whose object no longer belongs to it.

use ipam_types::manager_keys::TERRAFORM_NEXT_OWNER_ANNOTATION;
use ipam_types::name::{LABEL_VALUE_BYTES_MAX, Name};
use serde_json::Value;

/// The length of the random part of a marker or a generated name.
pub(crate) const RANDOM_SUFFIX_DIGITS: usize = 16;

/// Whether the object that has a resource's name in ipamd belongs to that resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObjectOwnership {
    /// The object belongs to the resource.
    Own,
    /// Another resource of the same workspace has taken the object over.
    TakenOver,
    /// The resource's object is gone, and an unrelated object has its name, or the object was handed over to another
    /// owner.
    Foreign,
}

/// Generates a new marker, `WORKSPACE/RANDOM`, which shows that an object belongs to a resource.
pub(crate) fn generate_ownership_marker(workspace: &Name) -> String {
    format!("{workspace}/{}", random_suffix())
}

/// [`RANDOM_SUFFIX_DIGITS`] random hexadecimal digits.
pub(crate) fn random_suffix() -> String {
    format!("{:0RANDOM_SUFFIX_DIGITS$x}", rand::random::<u64>())
}

/// The workspace that created a resource's object, if any did.
pub(crate) fn creator_workspace(resource: &Value) -> Option<&str> {
    Some(resource["marker"].as_str()?.split_once('/')?.0)
}

/// The owner of a claim with a generated name. Each such claim gets a different owner, because a reconcile keeps all
/// claims of a live owner.
pub(crate) fn generated_owner(workspace: &str, name: &str) -> String {
    format!("terraform/{workspace}/{name}")
}

/// As much of an owner as fits into [`TERRAFORM_NEXT_OWNER_ANNOTATION`]. After an interrupted apply, that annotation
/// distinguishes a handover by the resource from a handover outside Terraform.
pub(crate) fn truncate_next_owner(owner: &str) -> &str {
    owner.get(..LABEL_VALUE_BYTES_MAX).unwrap_or(owner)
}

/// The attributes of a resource that [`determine_ownership`] compares.
pub(crate) fn identity_attributes(resource: &Value) -> Value {
    let names = ["marker", "generation", "created_at", "owner"].into_iter();
    names.map(|name| (name, resource[name].clone())).collect()
}

/// The marker that `ipamctl cluster recover` gives an imported object, since it cannot restore a generation or a creation time.
fn recovered_import_marker(state: &Value) -> String {
    match state["created_at"].as_str() {
        Some(time) => format!("imported-{time}"),
        None => format!("imported-{}", state["generation"]),
    }
}

/// Decides whether an object in ipamd belongs to the resource with this `state`. `current` is the object, converted to
/// attributes.
pub(crate) fn determine_ownership(
    state: &Value,
    object: &Value,
    current: &Value,
) -> ObjectOwnership {
    let same = |name: &str| state[name] == current[name];
    let is_own = match current["marker"].as_str() {
        Some(marker) if state["marker"].is_null() => marker == recovered_import_marker(state),
        Some(_) => same("marker"),
        // Without a marker, compare the generation and creation time. The object was imported, or an edit has removed
        // the annotation.
        None => same("generation") && same("created_at"),
    };
    if is_own {
        // The owner must match too, unless this resource began the handover. After a handover outside Terraform,
        // another holder uses the block.
        let owner = current["owner"].as_str().map(truncate_next_owner);
        if same("owner")
            || owner.is_some_and(|it| object["annotations"][TERRAFORM_NEXT_OWNER_ANNOTATION] == it)
        {
            ObjectOwnership::Own
        } else {
            ObjectOwnership::Foreign
        }
    } else if creator_workspace(current).is_some()
        && creator_workspace(current) == creator_workspace(state)
    {
        ObjectOwnership::TakenOver
    } else {
        ObjectOwnership::Foreign
    }
}
