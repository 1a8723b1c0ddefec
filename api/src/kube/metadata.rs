//! The `metadata` of a Kubernetes object: its namespace, name and UID, and the reserved annotations, which store the
//! parts of an object for which ipamd has no field.

use ipam_types::command::ClaimSpec;
use ipam_types::name::{LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX, Labels, NAME_BYTES_MAX};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::kind::{FieldShape, Kind};
use super::managed_fields;
use super::schema::{OWNER_REFERENCES_SHAPE, conform_to_shape};
use crate::fields::{METADATA_ANNOTATION, SPEC_ANNOTATION};
use crate::scalar::Time;

pub use ipam_types::manager_keys::NAMESPACE_ANNOTATION;

/// The annotation that shows the block of a claim or child pool. ipamd does not store the annotation. An object that is
/// created with the annotation gets that block, so that a backup tool that drops `status` still restores the same
/// block.
pub const BLOCK_ANNOTATION: &str = "ipamd/allocated-cidr";
/// The namespace in which a claim appears if it has no valid namespace annotation. Kubernetes never deletes this
/// namespace.
pub const DEFAULT_NAMESPACE: &str = "default";
/// The annotations that Kubernetes clients neither see nor set.
pub(super) const RESERVED_ANNOTATIONS: [&str; 3] =
    [NAMESPACE_ANNOTATION, SPEC_ANNOTATION, METADATA_ANNOTATION];

/// The namespace and name under which a claim appears in the Kubernetes API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClaimIdentity<'a> {
    /// The claim's Kubernetes namespace.
    pub namespace: &'a str,
    /// The claim's name within its Kubernetes namespace.
    pub name: &'a str,
    /// Whether the claim was created from a Kubernetes object. Any other claim is read-only in the Kubernetes API.
    pub is_managed: bool,
}

/// The values from which the `metadata` of a Kubernetes object is built.
#[derive(Debug, Clone, Copy)]
pub(super) struct KubeMetadataFields<'a> {
    pub(super) namespace: Option<&'a str>,
    pub(super) name: &'a str,
    pub(super) tenant: &'a str,
    /// The name with which the object was created, from which its UID is derived. It differs from `name` for a renamed
    /// pool.
    pub(super) first_name: &'a str,
    /// A number that distinguishes the object from earlier objects of the same name, so that it gets another UID.
    pub(super) incarnation: u64,
    pub(super) revision: u64,
    pub(super) created_at_ms: u64,
}

impl<'a> ClaimIdentity<'a> {
    /// Returns the namespace and name of a claim. The namespace comes from the claim's annotation: a name that merely
    /// looks like `NAMESPACE.NAME` does not put a claim into that namespace.
    pub fn of(spec: &'a ClaimSpec) -> Self {
        let whole = spec.name.as_str();
        let stored = spec
            .annotations
            .get(NAMESPACE_ANNOTATION)
            .filter(|stored| is_namespace(stored));
        let managed = stored.and_then(|namespace| {
            Some(Self {
                namespace,
                name: name_in(namespace, whole)?,
                is_managed: true,
            })
        });
        managed.unwrap_or(Self {
            namespace: DEFAULT_NAMESPACE,
            name: whole,
            is_managed: false,
        })
    }
}

/// Returns the name that an `IPClaim` has in ipamd: `NAMESPACE.NAME`, so that it is unique in the tenant, or just
/// `NAME` in the default namespace.
pub fn claim_name(namespace: &str, name: &str) -> String {
    match namespace {
        DEFAULT_NAMESPACE => name.to_owned(),
        namespace => format!("{namespace}.{name}"),
    }
}

/// Returns the Kubernetes name that the ipamd claim `claim` would have in `namespace`, or `None` if the claim's name
/// does not fit that namespace.
pub fn name_in<'a>(namespace: &str, claim: &'a str) -> Option<&'a str> {
    match namespace {
        DEFAULT_NAMESPACE => Some(claim),
        namespace => claim
            .strip_prefix(namespace)?
            .strip_prefix('.')
            .filter(|name| !name.is_empty()),
    }
}

/// Whether a text is a valid namespace: a DNS label (RFC 1123).
pub fn is_namespace(text: &str) -> bool {
    text.len() <= 63 && is_dns_label(text)
}

/// Whether a text is a valid name of a new object: a DNS subdomain (RFC 1123).
pub fn is_object_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX && text.split('.').all(is_dns_label)
}

fn is_dns_label(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    !text.is_empty()
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// Returns the annotations to store for a Kubernetes object: the object's own annotations, and reserved annotations
/// with the `spec` fields in `echoed` and the metadata for which ipamd has no field.
pub(super) fn annotations_to_store(
    metadata: &mut Map<String, Value>,
    mut annotations: Map<String, Value>,
    echoed: Map<String, Value>,
) -> Map<String, Value> {
    let rest = take_unfitting_metadata(metadata, &mut annotations);
    for (key, content) in [(SPEC_ANNOTATION, echoed), (METADATA_ANNOTATION, rest)] {
        if !content.is_empty() {
            annotations.insert(key.to_owned(), Value::from(content).to_string().into());
        }
    }
    annotations
}

/// Removes and returns the metadata that fits no field of a record: long annotations, owner references and managed fields.
pub(super) fn take_unfitting_metadata(
    metadata: &mut Map<String, Value>,
    annotations: &mut Map<String, Value>,
) -> Map<String, Value> {
    let mut long = Map::new();
    annotations.retain(|key, value| {
        let bytes = value.as_str().map_or(0, str::len);
        let fits = key.len() <= LABEL_KEY_BYTES_MAX && bytes <= LABEL_VALUE_BYTES_MAX;
        if !fits {
            long.insert(key.clone(), value.take());
        }
        fits
    });
    let mut rest = Map::new();
    if !long.is_empty() {
        rest.insert("annotations".to_owned(), long.into());
    }
    for field in ["ownerReferences", "managedFields"] {
        let list = metadata.remove(field).filter(|list| list.get(0).is_some());
        rest.extend(list.map(|list| (field.to_owned(), list)));
    }
    rest
}

/// Returns the fields of `spec` that ipamd stored in a reserved annotation, as the client wrote them.
pub(super) fn stored_spec_fields(kind: &Kind, annotations: &Labels) -> Value {
    let spec = parse_json_annotation(annotations, SPEC_ANNOTATION);
    spec.and_then(|spec| conform_to_shape(FieldShape::Object(kind.spec), spec))
        .unwrap_or_else(|| json!({}))
}

fn parse_json_annotation(annotations: &Labels, key: &str) -> Option<Value> {
    serde_json::from_str(annotations.get(key)?)
        .ok()
        .filter(Value::is_object)
}

/// Adds the stored `annotations` of a pool, claim or class to its Kubernetes object, and restores the metadata that the
/// reserved annotation holds.
pub(super) fn add_stored_annotations(kind: &Kind, object: &mut Value, annotations: &Labels) {
    let metadata = &mut object["metadata"];
    if let Some(mut rest) = parse_json_annotation(annotations, METADATA_ANNOTATION) {
        for (field, shape) in [
            ("annotations", FieldShape::Map(&FieldShape::Text)),
            ("ownerReferences", OWNER_REFERENCES_SHAPE),
        ] {
            if let Some(value) = conform_to_shape(shape, rest[field].take()) {
                metadata[field] = value;
            }
        }
        if let Some(entries) =
            managed_fields::normalize_managed_fields(kind, &rest["managedFields"])
        {
            metadata["managedFields"] = entries;
        }
    }
    for (key, value) in annotations {
        if !RESERVED_ANNOTATIONS.contains(&&**key) && &**key != BLOCK_ANNOTATION {
            metadata["annotations"][&**key] = (**value).into();
        }
    }
}

/// Assembles a Kubernetes object from its metadata, labels, `spec` and `status`. It adds no annotations.
pub(super) fn build_kube_object(
    kind: &Kind,
    source: KubeMetadataFields<'_>,
    labels: &Labels,
    spec: Value,
    status: Value,
) -> Value {
    let KubeMetadataFields {
        name,
        first_name,
        tenant,
        incarnation,
        ..
    } = source;
    let mut object = json!({ "kind": kind.name });
    object["apiVersion"] = kind.api_version().into();
    let metadata = &mut object["metadata"];
    metadata["name"] = name.into();
    metadata["uid"] = derive_uid(&format!(
        "{}/{tenant}/{first_name}/{incarnation}",
        kind.name
    ))
    .into();
    metadata["resourceVersion"] = source.revision.to_string().into();
    metadata["creationTimestamp"] = format_kube_timestamp(source.created_at_ms).into();
    if let Some(namespace) = source.namespace {
        metadata["namespace"] = namespace.into();
    }
    for (key, value) in labels {
        metadata["labels"][&**key] = (**value).into();
    }
    object["spec"] = spec;
    object["status"] = status;
    object
}

/// Derives an object's UID from `identity`, as a UUID of version 8 (RFC 9562), so that every node computes the same
/// UID.
fn derive_uid(identity: &str) -> String {
    let hex = format!("{:032x}", truncated_sha256(identity));
    format!(
        "{}-{}-8{}-8{}-{}",
        &hex[..8],
        &hex[8..12],
        &hex[13..16],
        &hex[17..20],
        &hex[20..]
    )
}

/// The first 16 bytes of a text's SHA-256 hash.
pub(super) fn truncated_sha256(text: &str) -> u128 {
    let digest = Sha256::digest(text.as_bytes());
    digest
        .iter()
        .take(16)
        .fold(0, |number, byte| (number << 8) | u128::from(*byte))
}

/// A time in whole seconds, as Kubernetes writes it.
pub(super) fn format_kube_timestamp(ms: u64) -> String {
    format!("{}Z", &Time(ms).text().as_str()[..19])
}

/// The conditions of an object that has its block.
pub(super) fn allocated_conditions(message: &str, since_ms: u64) -> Value {
    conditions_with_ready("Allocated", "AllocationSucceeded", message, since_ms)
}

/// Returns two true conditions: one of the type `own`, and one of the type `Ready`, which generic tools wait for.
pub(super) fn conditions_with_ready(
    own: &str,
    reason: &str,
    message: &str,
    since_ms: u64,
) -> Value {
    let since = format_kube_timestamp(since_ms);
    let condition = |kind| json!({ "type": kind, "status": "True", "reason": reason, "message": message, "lastTransitionTime": since });
    json!([condition(own), condition("Ready")])
}

/// Builds a `poolRef` for a caller in the tenant `own`. It has a `projectRef` only if the pool belongs to another
/// tenant.
pub(super) fn pool_ref_json(own: &str, tenant: &str, pool: &str) -> Value {
    if own == tenant {
        json!({ "name": pool })
    } else {
        json!({ "name": pool, "projectRef": { "name": tenant } })
    }
}
