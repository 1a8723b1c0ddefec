//! Milo's `IPClass`: a class.

use allocator::class::ClassView;
use serde_json::{Value, json};

use super::class_fields::{RESERVATIONS, duration};
use super::kind::{AGE, ALL_VERBS, CONDITIONS, Cell, Column, Field, Kind, MILO, Shape};
use super::metadata::{self, Source, timestamp};
use crate::fields::Reservations;

/// The annotation that marks a default class with `true`.
pub(super) const DEFAULT_ANNOTATION: &str = "ipam.miloapis.com/is-default-class";

const ROLES: Shape = Shape::List(&Shape::Text);

/// The kind.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPClass",
    plural: "ipclasses",
    is_namespaced: false,
    verbs: ALL_VERBS,
    short_names: &["ipclass"],
    description: "IPClass is a kind of address, which a claim requests instead of naming a pool. The annotation ipam.miloapis.com/is-default-class: \"true\" makes it the default of its family.",
    spec: &[
        Field(
            "ipFamily",
            Shape::Text,
            "IPv4 or IPv6. Required. Immutable.",
        ),
        Field(
            "parentClassName",
            Shape::Text,
            "The class from whose pools it allocates, which must exist and have poolPer. Without it, the class allocates from the pools that list it in classNames. Immutable.",
        ),
        Field(
            "poolPer",
            ROLES,
            "Roles of a scope. The class has one pool for each combination of their values, carved on first use. Immutable.",
        ),
        Field(
            "uniqueWithin",
            ROLES,
            "Roles that a claim must state. Each must be in poolPer of this class or a class above it. Immutable.",
        ),
        Field(
            "allowedPrefixLengths",
            Shape::Object(&[
                Field(
                    "min",
                    Shape::Integer,
                    "The smallest prefix length (the largest block).",
                ),
                Field(
                    "max",
                    Shape::Integer,
                    "The largest prefix length (the smallest block).",
                ),
            ]),
            "The prefix lengths that a claim may request.",
        ),
        Field(
            "defaultPrefixLength",
            Shape::Integer,
            "The prefix length of its pools, and of a claim that specifies none.",
        ),
        Field(
            "reservations",
            RESERVATIONS,
            "Blocks at the ends of each new pool of the class that are never allocated. Needs poolPer.",
        ),
        Field(
            "strategy",
            Shape::Text,
            "Only FirstFit: pools are tried in order.",
        ),
        Field(
            "reclaimPolicy",
            Shape::Text,
            "Delete or Retain, for new claims that set none.",
        ),
        Field(
            "retentionLease",
            Shape::Text,
            "How long a retained block is kept, such as 24h. Without it, until its IPAllocation is deleted.",
        ),
        Field(
            "routing",
            Shape::Object(&[
                Field(
                    "internal",
                    Shape::Text,
                    "How its blocks are routed within the platform.",
                ),
                Field(
                    "external",
                    Shape::Text,
                    "How its blocks are routed outside it.",
                ),
            ]),
            "Stored for other controllers. It has no effect in ipamd.",
        ),
        Field(
            "addressScope",
            Shape::Text,
            "Stored for other controllers. It has no effect in ipamd.",
        ),
        Field(
            "source",
            Shape::Opaque,
            "Not supported: a class cannot refer to another project's.",
        ),
        Field("provisioner", Shape::Text, "Not supported."),
        Field("parameters", Shape::Opaque, "Not supported."),
    ],
    status: &[
        Field("phase", Shape::Text, "Always Ready."),
        Field(
            "offeringPools",
            Shape::Integer,
            "The number of pools that offer the class, or the top class of its chain.",
        ),
        Field(
            "provisionedPools",
            Shape::Integer,
            "The number of pools that were carved for it.",
        ),
        Field(
            "requiredScopeRoles",
            ROLES,
            "The roles that a claim for a block must state.",
        ),
        CONDITIONS,
    ],
    columns: &[
        Column::new("Family", "/spec/ipFamily"),
        Column::new("Parent", "/spec/parentClassName"),
        Column {
            cell: Cell::PrefixLengths,
            ..Column::new("Prefix", "/spec")
        },
        Column::new("Pool Per", "/spec/poolPer"),
        Column::new("Phase", "/status/phase"),
        AGE,
        Column::wide("Source", "/spec/source"),
        Column::wide("Strategy", "/spec/strategy"),
        Column::wide("Unique Within", "/spec/uniqueWithin"),
        Column::wide(
            "Default",
            "/metadata/annotations/ipam.miloapis.com~1is-default-class",
        ),
    ],
    selectable: &["spec.ipFamily", "spec.parentClassName"],
};

/// A class as an `IPClass`.
pub fn object(view: &ClassView) -> Value {
    let class = &view.spec;
    let mut spec = metadata::echoed(&KIND, &class.annotations);
    for (field, value) in [
        ("ipFamily", json!(class.family)),
        ("parentClassName", json!(class.parent)),
        ("poolPer", json!(class.pool_per)),
        ("uniqueWithin", json!(class.unique_within)),
        ("defaultPrefixLength", json!(class.default_prefix_length)),
        (
            "reservations",
            json!(class.reservations.map(Reservations::from)),
        ),
        ("reclaimPolicy", json!(class.reclaim_policy)),
        (
            "retentionLease",
            json!(class.retention_seconds.map(duration)),
        ),
    ] {
        if !value.is_null() && value != json!([]) {
            spec[field] = value;
        }
    }
    for (field, length) in [
        ("min", class.min_prefix_length),
        ("max", class.max_prefix_length),
    ] {
        if let Some(length) = length {
            spec["allowedPrefixLengths"][field] = length.into();
        }
    }
    let status = json!({
        "phase": "Ready",
        "offeringPools": view.offering_pools,
        "provisionedPools": view.carved_pools,
        "requiredScopeRoles": view.required_roles,
        "conditions": [{
            "type": "Accepted", "status": "True", "reason": "ClassAccepted",
            "message": "IPClass is available to claims", "lastTransitionTime": timestamp(view.created_at_ms),
        }],
    });
    let source = Source {
        namespace: None,
        name: class.name.as_str(),
        tenant: class.tenant.as_str(),
        incarnation: view.created_revision,
        revision: view.revision,
        created_at_ms: view.created_at_ms,
    };
    let mut object = metadata::object(&KIND, source, &class.labels, spec, status);
    metadata::annotate(&KIND, &mut object, &class.annotations);
    if class.is_default {
        object["metadata"]["annotations"][DEFAULT_ANNOTATION] = "true".into();
    }
    object
}
