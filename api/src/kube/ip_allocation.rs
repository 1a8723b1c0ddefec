//! Milo's `IPAllocation`: the block of a claim. It outlives the claim if it is retained, or in a grace period.

use allocator::view::{ClaimView, Phase};
use serde_json::{Value, json};

use super::class_fields::{SCOPE, show_class};
use super::kind::{AGE, CONDITIONS, Column, Field, Kind, MILO, NAMED, POOL_REF, Shape};
use super::metadata::{self, ClaimIdentity, Source, timestamp};

/// The kind.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPAllocation",
    plural: "ipallocations",
    is_namespaced: true,
    verbs: &["delete", "deletecollection", "get", "list", "watch"],
    short_names: &["ipalloc"],
    description: "IPAllocation is the block of an IPClaim. It can be deleted only if it has outlived its claim.",
    spec: &[
        Field("ipFamily", Shape::Text, "IPv4 or IPv6."),
        Field("poolRef", POOL_REF, "The pool that the block is from."),
        Field("className", Shape::Text, "The IPClass of its claim."),
        Field("scope", SCOPE, "The scope of its claim."),
        Field("purpose", Shape::Text, "Claim or Reservation."),
        Field(
            "claimRef",
            NAMED,
            "Its IPClaim. Absent once that is deleted.",
        ),
        Field(
            "reclaimPolicy",
            Shape::Text,
            "The reclaim policy that the claim or its class set.",
        ),
    ],
    status: &[
        Field("phase", Shape::Text, "Always Ready."),
        Field("allocatedCIDR", Shape::Text, "The block."),
        Field("retainedAt", Shape::Text, "When its claim was deleted."),
        Field("retainedFor", Shape::Text, "The name of that IPClaim."),
        Field(
            "expiresAt",
            Shape::Text,
            "When a retained block becomes free. Absent if it stays until it is deleted.",
        ),
        CONDITIONS,
    ],
    columns: &[
        Column::new("Allocated", "/status/allocatedCIDR"),
        Column::new("Pool", "/spec/poolRef/name"),
        Column::new("Class", "/spec/className"),
        Column::new("Purpose", "/spec/purpose"),
        Column::new("Phase", "/status/phase"),
        Column::new("Expires", "/status/expiresAt"),
        AGE,
        Column::wide("Claim", "/spec/claimRef/name"),
        Column::wide("Retained-For", "/status/retainedFor"),
        Column::wide("Reclaim", "/spec/reclaimPolicy"),
        Column::wide("Scope", "/spec/scope"),
    ],
    selectable: &[
        "spec.className",
        "spec.ipFamily",
        "spec.poolRef.name",
        "spec.claimRef.name",
    ],
};

/// The name of a claim's allocation, as Milo derives it.
pub fn name(namespace: &str, claim: &str) -> String {
    format!(
        "alloc-{:016x}",
        metadata::hash(&format!("{namespace}/{claim}")) >> 64
    )
}

/// The allocation of a claim, which may be released, as an `IPAllocation`. It has the claim's labels.
pub fn object(view: &ClaimView) -> Value {
    let claim = ClaimIdentity::of(&view.spec);
    let tenant = view.spec.tenant.as_str();
    let mut spec = json!({
        "ipFamily": view.block.family(),
        "poolRef": metadata::pool_ref(tenant, view.pool_tenant.as_str(), view.pool.as_str()),
        "purpose": if view.spec.reservation { "Reservation" } else { "Claim" },
    });
    show_class(&mut spec, &view.spec);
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
        "conditions": metadata::allocated(&message, view.allocated_at_ms),
    });
    for (field, at_ms) in [
        ("retainedAt", view.released_at_ms),
        ("expiresAt", view.reclaim_at_ms),
    ] {
        if let Some(at_ms) = at_ms {
            status[field] = timestamp(at_ms).into();
        }
    }
    if view.phase == Phase::Released {
        status["retainedFor"] = claim.name.into();
    }
    let name = name(claim.namespace, claim.name);
    let source = Source {
        namespace: Some(claim.namespace),
        name: &name,
        tenant,
        incarnation: view.generation,
        revision: view.revision,
        created_at_ms: view.allocated_at_ms,
    };
    metadata::object(&KIND, source, &view.spec.labels, spec, status)
}
