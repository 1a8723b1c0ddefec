//! Milo's `IPAllocation`: the block of a claim. It outlives the claim if it is retained, or in a grace period.

use ipam_types::view::{ClaimBlock, Phase};
use serde_json::{Value, json};

use super::class_fields::{SCOPE_SHAPE, set_spec_class_and_scope};
use super::kind::{
    AGE_COLUMN, CONDITIONS_FIELD, FieldShape, Kind, MILO, NAME_REF_SHAPE, POOL_REF_SHAPE,
    SchemaField, TableColumn,
};
use super::metadata::{self, ClaimIdentity, KubeMetadataFields, format_kube_timestamp};

/// The names, verbs, fields and columns of the kind `IPAllocation`.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPAllocation",
    plural: "ipallocations",
    is_namespaced: true,
    verbs: &["delete", "deletecollection", "get", "list", "watch"],
    short_names: &["ipalloc"],
    description: "IPAllocation is the block of an IPClaim. It can be deleted only if it has outlived its claim.",
    spec: &[
        SchemaField("ipFamily", FieldShape::Text, "IPv4 or IPv6."),
        SchemaField(
            "poolRef",
            POOL_REF_SHAPE,
            "The pool that the block is from.",
        ),
        SchemaField("className", FieldShape::Text, "The IPClass of its claim."),
        SchemaField("scope", SCOPE_SHAPE, "The scope of its claim."),
        SchemaField("purpose", FieldShape::Text, "Claim or Reservation."),
        SchemaField(
            "claimRef",
            NAME_REF_SHAPE,
            "The IPClaim that holds the block. Absent once the claim is deleted.",
        ),
        SchemaField(
            "reclaimPolicy",
            FieldShape::Text,
            "The reclaim policy that the claim or its class set.",
        ),
    ],
    status: &[
        SchemaField("phase", FieldShape::Text, "Always Ready."),
        SchemaField("allocatedCIDR", FieldShape::Text, "The block."),
        SchemaField(
            "retainedAt",
            FieldShape::Text,
            "When its claim was deleted.",
        ),
        SchemaField("retainedFor", FieldShape::Text, "The name of that IPClaim."),
        SchemaField(
            "expiresAt",
            FieldShape::Text,
            "When a retained block becomes free. Absent if it stays until it is deleted.",
        ),
        CONDITIONS_FIELD,
    ],
    columns: &[
        TableColumn::new("Allocated", "/status/allocatedCIDR"),
        TableColumn::new("Pool", "/spec/poolRef/name"),
        TableColumn::new("Class", "/spec/className"),
        TableColumn::new("Purpose", "/spec/purpose"),
        TableColumn::new("Phase", "/status/phase"),
        TableColumn::new("Expires", "/status/expiresAt"),
        AGE_COLUMN,
        TableColumn::wide("Claim", "/spec/claimRef/name"),
        TableColumn::wide("Retained-For", "/status/retainedFor"),
        TableColumn::wide("Reclaim", "/spec/reclaimPolicy"),
        TableColumn::wide("Scope", "/spec/scope"),
    ],
    selectable: &[
        "spec.className",
        "spec.ipFamily",
        "spec.poolRef.name",
        "spec.claimRef.name",
        "status.phase",
    ],
};

/// The name of a claim's allocation, as Milo derives it.
pub fn name(namespace: &str, claim: &str) -> String {
    format!(
        "alloc-{:016x}",
        metadata::truncated_sha256(&format!("{namespace}/{claim}")) >> 64
    )
}

/// Returns the name of a block's `IPAllocation`. If the claim's name stands for a later block, that block has the plain
/// [`name`], so the superseded block gets its generation as a suffix.
pub fn block_name(block: &ClaimBlock) -> String {
    let claim = ClaimIdentity::of(&block.view.spec);
    let name = name(claim.namespace, claim.name);
    if block.is_superseded {
        format!("{name}-{}", block.view.generation)
    } else {
        name
    }
}

/// Renders a claim's block, which may be released, as an `IPAllocation` with the claim's labels.
pub fn object(block: &ClaimBlock) -> Value {
    let view = &block.view;
    let claim = ClaimIdentity::of(&view.spec);
    let tenant = view.spec.tenant.as_str();
    let mut spec = json!({
        "ipFamily": view.block.family(),
        "poolRef": metadata::pool_ref_json(tenant, view.pool_tenant.as_str(), view.pool.as_str()),
        "purpose": if view.spec.reservation { "Reservation" } else { "Claim" },
    });
    set_spec_class_and_scope(&mut spec, &view.spec);
    if view.phase != Phase::Released {
        spec["claimRef"]["name"] = claim.name.into();
    }
    if let Some(policy) = view.spec.lifecycle.reclaim_policy {
        spec["reclaimPolicy"] = json!(policy);
    }
    let message = format!("CIDR {} allocated from {}", view.block, view.pool);
    let mut status = json!({
        "phase": "Ready",
        "allocatedCIDR": view.block.to_string(),
        "conditions": metadata::allocated_conditions(&message, view.allocated_at_ms),
    });
    for (field, at_ms) in [
        ("retainedAt", view.released_at_ms),
        ("expiresAt", view.reclaim_at_ms),
    ] {
        if let Some(at_ms) = at_ms {
            status[field] = format_kube_timestamp(at_ms).into();
        }
    }
    if view.phase == Phase::Released {
        status["retainedFor"] = claim.name.into();
    }
    let name = block_name(block);
    let source = KubeMetadataFields {
        namespace: Some(claim.namespace),
        name: &name,
        tenant,
        first_name: &name,
        incarnation: view.origin.map_or(view.generation, |it| it.generation),
        revision: view.revision,
        created_at_ms: view
            .origin
            .map_or(view.allocated_at_ms, |it| it.allocated_at_ms),
    };
    metadata::build_kube_object(&KIND, source, &view.spec.labels, spec, status)
}
