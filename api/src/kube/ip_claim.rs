//! Milo's `IPClaim`: a claim.

use ipam_types::command::ClaimFrom;
use ipam_types::view::ClaimView;
use serde_json::{Value, json};

use super::class_fields::{SCOPE_SHAPE, set_spec_class_and_scope};
use super::ip_allocation;
use super::kind::{
    AGE_COLUMN, ALL_VERBS, CONDITIONS_FIELD, FieldShape, Kind, MILO, NAME_REF_SHAPE,
    POOL_REF_SHAPE, PROJECT_REF_FIELD, SchemaField, TableColumn,
};
use super::metadata::{self, BLOCK_ANNOTATION, ClaimIdentity, KubeMetadataFields};
use crate::pool_selector::PoolSelector;

/// The names, verbs, fields and columns of the kind `IPClaim`.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPClaim",
    plural: "ipclaims",
    is_namespaced: true,
    verbs: ALL_VERBS,
    short_names: &["ipclaim"],
    description: "IPClaim is a request for a block of addresses. The response to its creation contains the block.",
    spec: &[
        SchemaField(
            "className",
            FieldShape::Text,
            "The IPClass that chooses the pool. A claim with only ipFamily gets the default class of that family. Immutable.",
        ),
        SchemaField(
            "scope",
            SCOPE_SHAPE,
            "For a claim of a class: an object for each role, such as network. The objects are only compared. Immutable.",
        ),
        SchemaField(
            "target",
            FieldShape::Text,
            "Block (the default), or ScopeRange to hold the class's whole pool for the scope. Immutable.",
        ),
        SchemaField(
            "ipFamily",
            FieldShape::Text,
            "IPv4 or IPv6. It must be the pool's family. Immutable.",
        ),
        SchemaField(
            "prefixLength",
            FieldShape::Integer,
            "The prefix length of the block. Defaults to the default length of the class or the pool. Immutable.",
        ),
        SchemaField(
            "poolRef",
            POOL_REF_SHAPE,
            "The pool to allocate from. Set one of this, poolSelector and className. Immutable.",
        ),
        SchemaField(
            "poolSelector",
            FieldShape::Object(&[
                SchemaField(
                    "matchLabels",
                    FieldShape::Map(&FieldShape::Text),
                    "Labels that the pool must have.",
                ),
                SchemaField(
                    "matchExpressions",
                    FieldShape::List(&FieldShape::Object(&[
                        SchemaField("key", FieldShape::Text, "The label."),
                        SchemaField(
                            "operator",
                            FieldShape::Text,
                            "In, NotIn, Exists or DoesNotExist.",
                        ),
                        SchemaField(
                            "values",
                            FieldShape::List(&FieldShape::Text),
                            "The values, for In and NotIn.",
                        ),
                    ])),
                    "Further requirements, all of which must hold.",
                ),
                PROJECT_REF_FIELD,
            ]),
            "Selects the first pool with these labels that has a free block. Immutable.",
        ),
        SchemaField(
            "address",
            FieldShape::Text,
            "The first address of the block, to request a particular one. Immutable.",
        ),
        SchemaField(
            "reclaimPolicy",
            FieldShape::Text,
            "Delete or Retain. With Retain, the IPAllocation outlives the claim, until it is deleted too.",
        ),
        SchemaField(
            "ownerRef",
            FieldShape::Object(&[
                SchemaField(
                    "apiGroup",
                    FieldShape::Text,
                    "The API group of the referenced object.",
                ),
                SchemaField(
                    "kind",
                    FieldShape::Text,
                    "The kind of the referenced object.",
                ),
                SchemaField(
                    "namespace",
                    FieldShape::Text,
                    "The namespace of the referenced object.",
                ),
                SchemaField(
                    "name",
                    FieldShape::Text,
                    "The name of the referenced object.",
                ),
            ]),
            "The object that uses the block, for information. For garbage collection, set metadata.ownerReferences.",
        ),
    ],
    status: &[
        SchemaField(
            "phase",
            FieldShape::Text,
            "Always Bound: a claim that gets no block is not created.",
        ),
        SchemaField("allocatedCIDR", FieldShape::Text, "The block."),
        SchemaField(
            "address",
            FieldShape::Text,
            "The address, if the block is a single one.",
        ),
        SchemaField(
            "poolRef",
            POOL_REF_SHAPE,
            "The pool that the block is from.",
        ),
        SchemaField(
            "boundAllocationRef",
            NAME_REF_SHAPE,
            "The claim's IPAllocation. A ScopeRange claim has none.",
        ),
        CONDITIONS_FIELD,
    ],
    columns: &[
        TableColumn::new("Class", "/spec/className"),
        TableColumn::new("Family", "/spec/ipFamily"),
        TableColumn::new("Allocated", "/status/allocatedCIDR"),
        TableColumn::new("Pool", "/status/poolRef/name"),
        TableColumn::new("Phase", "/status/phase"),
        AGE_COLUMN,
        TableColumn::wide("Scope", "/spec/scope"),
        TableColumn::wide("Allocation", "/status/boundAllocationRef/name"),
    ],
    selectable: &[
        "spec.className",
        "spec.ipFamily",
        "spec.poolRef.name",
        "status.phase",
        "status.poolRef.name",
    ],
};

/// A claim as an `IPClaim`.
pub fn object(view: &ClaimView) -> Value {
    let identity = ClaimIdentity::of(&view.spec);
    let tenant = view.spec.tenant.as_str();
    let pool = metadata::pool_ref_json(tenant, view.pool_tenant.as_str(), view.pool.as_str());
    let mut spec = metadata::stored_spec_fields(&KIND, &view.spec.annotations);
    spec["ipFamily"] = json!(view.block.family());
    set_spec_class_and_scope(&mut spec, &view.spec);
    if !view.spec.is_range() {
        spec["prefixLength"] = view.block.length().into();
    }
    match &view.spec.from {
        ClaimFrom::Selector(selector) if spec.get("poolSelector").is_none() => {
            let PoolSelector {
                match_labels,
                match_expressions,
                tenant,
                ..
            } = PoolSelector::from(&**selector);
            spec["poolSelector"] = json!(PoolSelector {
                match_labels,
                match_expressions,
                ..PoolSelector::default()
            });
            if let Some(project) = tenant {
                spec["poolSelector"]["projectRef"] = json!({ "name": project });
            }
        }
        ClaimFrom::Pool(_) if spec.get("poolRef").is_none() => spec["poolRef"] = pool.clone(),
        ClaimFrom::Class(class) => {
            spec["target"] = if class.range { "ScopeRange" } else { "Block" }.into();
        }
        ClaimFrom::Selector(_) | ClaimFrom::Pool(_) => {}
    }
    if let Some(policy) = view.spec.lifecycle.reclaim_policy {
        spec["reclaimPolicy"] = json!(policy);
    }

    let block = view.block.to_string();
    let message = format!("CIDR {block} allocated from {}", view.pool);
    let mut status = json!({ "phase": "Bound" });
    status["allocatedCIDR"] = block.into();
    status["poolRef"] = pool;
    if !view.spec.is_range() {
        status["boundAllocationRef"]["name"] =
            ip_allocation::name(identity.namespace, identity.name).into();
    }
    status["conditions"] = metadata::allocated_conditions(&message, view.allocated_at_ms);
    if view.block.is_single() {
        status["address"] = view.block.first().to_string().into();
    }
    let source = KubeMetadataFields {
        namespace: Some(identity.namespace),
        name: identity.name,
        tenant,
        first_name: identity.name,
        incarnation: view.origin.map_or(view.generation, |it| it.generation),
        revision: view.revision,
        created_at_ms: view
            .origin
            .map_or(view.allocated_at_ms, |it| it.allocated_at_ms),
    };
    let mut object = metadata::build_kube_object(&KIND, source, &view.spec.labels, spec, status);
    metadata::add_stored_annotations(&KIND, &mut object, &view.spec.annotations);
    object["metadata"]["annotations"][BLOCK_ANNOTATION] = object["status"]["allocatedCIDR"].clone();
    object
}
