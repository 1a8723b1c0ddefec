//! Milo's `IPClaim`: a claim.

use allocator::command::ClaimFrom;
use allocator::view::ClaimView;
use serde_json::{Value, json};

use super::class_fields::{SCOPE, show_class};
use super::ip_allocation;
use super::kind::{
    AGE, ALL_VERBS, CONDITIONS, Column, Field, Kind, MILO, NAMED, POOL_REF, PROJECT_REF, Shape,
};
use super::metadata::{self, ClaimIdentity, Source};
use crate::pool_selector::PoolSelector;

/// The kind.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPClaim",
    plural: "ipclaims",
    is_namespaced: true,
    verbs: ALL_VERBS,
    short_names: &["ipclaim"],
    description: "IPClaim is a request for a block of addresses. The response to its creation contains the block.",
    spec: &[
        Field(
            "className",
            Shape::Text,
            "The IPClass that chooses the pool. A claim with only ipFamily gets the default class of that family. Immutable.",
        ),
        Field(
            "scope",
            SCOPE,
            "For a claim of a class: an object for each role, such as network. The objects are only compared. Immutable.",
        ),
        Field(
            "target",
            Shape::Text,
            "Block (the default), or ScopeRange to hold the class's whole pool for the scope. Immutable.",
        ),
        Field(
            "ipFamily",
            Shape::Text,
            "IPv4 or IPv6. It must be the pool's family. Immutable.",
        ),
        Field(
            "prefixLength",
            Shape::Integer,
            "The prefix length of the block. Defaults to the default length of the class or the pool. Immutable.",
        ),
        Field(
            "poolRef",
            POOL_REF,
            "The pool to allocate from. Set one of this, poolSelector and className. Immutable.",
        ),
        Field(
            "poolSelector",
            Shape::Object(&[
                Field(
                    "matchLabels",
                    Shape::Map(&Shape::Text),
                    "Labels that the pool must have.",
                ),
                Field(
                    "matchExpressions",
                    Shape::List(&Shape::Object(&[
                        Field("key", Shape::Text, "The label."),
                        Field(
                            "operator",
                            Shape::Text,
                            "In, NotIn, Exists or DoesNotExist.",
                        ),
                        Field(
                            "values",
                            Shape::List(&Shape::Text),
                            "The values, for In and NotIn.",
                        ),
                    ])),
                    "Further requirements, all of which must hold.",
                ),
                PROJECT_REF,
            ]),
            "Selects the first pool with these labels that has a free block. Immutable.",
        ),
        Field(
            "address",
            Shape::Text,
            "The first address of the block, to request a particular one. Immutable.",
        ),
        Field(
            "reclaimPolicy",
            Shape::Text,
            "Delete or Retain. With Retain, the IPAllocation outlives the claim, until it is deleted too.",
        ),
        Field(
            "ownerRef",
            Shape::Object(&[
                Field("apiGroup", Shape::Text, "Its API group."),
                Field("kind", Shape::Text, "Its kind."),
                Field("namespace", Shape::Text, "Its namespace."),
                Field("name", Shape::Text, "Its name."),
            ]),
            "The object that uses the block, for information. For garbage collection, set metadata.ownerReferences.",
        ),
    ],
    status: &[
        Field(
            "phase",
            Shape::Text,
            "Always Bound: a claim that gets no block is not created.",
        ),
        Field("allocatedCIDR", Shape::Text, "The block."),
        Field(
            "address",
            Shape::Text,
            "The address, if the block is a single one.",
        ),
        Field("poolRef", POOL_REF, "The pool that the block is from."),
        Field(
            "boundAllocationRef",
            NAMED,
            "Its IPAllocation. A ScopeRange claim has none.",
        ),
        CONDITIONS,
    ],
    columns: &[
        Column::new("Class", "/spec/className"),
        Column::new("Family", "/spec/ipFamily"),
        Column::new("Allocated", "/status/allocatedCIDR"),
        Column::new("Pool", "/status/poolRef/name"),
        Column::new("Phase", "/status/phase"),
        AGE,
        Column::wide("Scope", "/spec/scope"),
        Column::wide("Allocation", "/status/boundAllocationRef/name"),
    ],
    selectable: &[
        "spec.className",
        "spec.ipFamily",
        "spec.poolRef.name",
        "status.poolRef.name",
    ],
};

/// A claim as an `IPClaim`.
pub fn object(view: &ClaimView) -> Value {
    let identity = ClaimIdentity::of(&view.spec);
    let tenant = view.spec.tenant.as_str();
    let pool = metadata::pool_ref(tenant, view.pool_tenant.as_str(), view.pool.as_str());
    let mut spec = metadata::echoed(&KIND, &view.spec.annotations);
    spec["ipFamily"] = json!(view.block.family());
    show_class(&mut spec, &view.spec);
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
    status["conditions"] = metadata::allocated(&message, view.allocated_at_ms);
    if view.block.is_single() {
        status["address"] = view.block.first().to_string().into();
    }
    let source = Source {
        namespace: Some(identity.namespace),
        name: identity.name,
        tenant,
        incarnation: view.generation,
        revision: view.revision,
        created_at_ms: view.allocated_at_ms,
    };
    let mut object = metadata::object(&KIND, source, &view.spec.labels, spec, status);
    metadata::annotate(&KIND, &mut object, &view.spec.annotations);
    object
}
