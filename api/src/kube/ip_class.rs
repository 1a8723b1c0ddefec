//! Milo's `IPClass`: a class.

use ipam_types::class::ClassView;
use serde_json::{Value, json};

use super::class_fields::{DEFAULT_CLASS_ANNOTATION, RESERVATIONS_SHAPE, format_go_duration};
use super::kind::{
    AGE_COLUMN, ALL_VERBS, CONDITIONS_FIELD, CellFormat, FieldShape, Kind, MILO, SchemaField,
    TableColumn,
};
use super::metadata::{self, KubeMetadataFields};
use crate::fields::Reservations;

const SCOPE_ROLES_SHAPE: FieldShape = FieldShape::List(&FieldShape::Text);

/// The names, verbs, fields and columns of the kind `IPClass`.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPClass",
    plural: "ipclasses",
    is_namespaced: false,
    verbs: ALL_VERBS,
    short_names: &["ipclass"],
    description: "IPClass is a kind of address, which a claim requests instead of naming a pool. The annotation ipam.miloapis.com/is-default-class: \"true\" makes it the default of its family.",
    spec: &[
        SchemaField(
            "ipFamily",
            FieldShape::Text,
            "IPv4 or IPv6. Required. Immutable.",
        ),
        SchemaField(
            "parentClassName",
            FieldShape::Text,
            "The class from whose pools it allocates, which must exist and have poolPer. Without it, the class allocates from the pools that list it in classNames. Immutable.",
        ),
        SchemaField(
            "poolPer",
            SCOPE_ROLES_SHAPE,
            "Roles of a scope. The class has one pool for each combination of their values, carved on first use. Immutable.",
        ),
        SchemaField(
            "uniqueWithin",
            SCOPE_ROLES_SHAPE,
            "Roles that a claim must state. Each must be in poolPer of this class or a class above it. Immutable.",
        ),
        SchemaField(
            "allowedPrefixLengths",
            FieldShape::Object(&[
                SchemaField(
                    "min",
                    FieldShape::Integer,
                    "The smallest prefix length (the largest block).",
                ),
                SchemaField(
                    "max",
                    FieldShape::Integer,
                    "The largest prefix length (the smallest block).",
                ),
            ]),
            "The prefix lengths that a claim may request.",
        ),
        SchemaField(
            "defaultPrefixLength",
            FieldShape::Integer,
            "The prefix length of its pools, and of a claim that specifies none.",
        ),
        SchemaField(
            "reservations",
            RESERVATIONS_SHAPE,
            "Blocks at the ends of each new pool of the class that are never allocated. Needs poolPer.",
        ),
        SchemaField(
            "strategy",
            FieldShape::Text,
            "Only FirstFit: pools are tried in order.",
        ),
        SchemaField(
            "reclaimPolicy",
            FieldShape::Text,
            "Delete or Retain, for new claims that set none.",
        ),
        SchemaField(
            "retentionLease",
            FieldShape::Text,
            "How long a retained block is kept, such as 24h. Without it, until its IPAllocation is deleted.",
        ),
        SchemaField(
            "routing",
            FieldShape::Object(&[
                SchemaField(
                    "internal",
                    FieldShape::Text,
                    "How its blocks are routed within the platform.",
                ),
                SchemaField(
                    "external",
                    FieldShape::Text,
                    "How its blocks are routed outside it.",
                ),
            ]),
            "Stored for other controllers. It has no effect in ipamd.",
        ),
        SchemaField(
            "addressScope",
            FieldShape::Text,
            "Stored for other controllers. It has no effect in ipamd.",
        ),
        SchemaField(
            "source",
            FieldShape::Opaque,
            "Not supported: a class cannot refer to another project's.",
        ),
        SchemaField("provisioner", FieldShape::Text, "Not supported."),
        SchemaField("parameters", FieldShape::Opaque, "Not supported."),
    ],
    status: &[
        SchemaField("phase", FieldShape::Text, "Always Ready."),
        SchemaField(
            "offeringPools",
            FieldShape::Integer,
            "The number of pools that offer the class, or the top class of its chain.",
        ),
        SchemaField(
            "provisionedPools",
            FieldShape::Integer,
            "The number of pools that were carved for it.",
        ),
        SchemaField(
            "requiredScopeRoles",
            SCOPE_ROLES_SHAPE,
            "The roles that a claim for a block must state.",
        ),
        CONDITIONS_FIELD,
    ],
    columns: &[
        TableColumn::new("Family", "/spec/ipFamily"),
        TableColumn::new("Parent", "/spec/parentClassName"),
        TableColumn {
            cell: CellFormat::PrefixLengths,
            ..TableColumn::new("Prefix", "/spec")
        },
        TableColumn::new("Pool Per", "/spec/poolPer"),
        TableColumn::new("Phase", "/status/phase"),
        AGE_COLUMN,
        TableColumn::wide("Source", "/spec/source"),
        TableColumn::wide("Strategy", "/spec/strategy"),
        TableColumn::wide("Unique Within", "/spec/uniqueWithin"),
        TableColumn::wide(
            "Default",
            "/metadata/annotations/ipam.miloapis.com~1is-default-class",
        ),
    ],
    selectable: &["spec.ipFamily", "spec.parentClassName", "status.phase"],
};

/// A class as an `IPClass`.
pub fn object(view: &ClassView) -> Value {
    let class = &view.spec;
    let mut spec = metadata::stored_spec_fields(&KIND, &class.annotations);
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
            json!(class.retention_seconds.map(format_go_duration)),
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
        "conditions": metadata::conditions_with_ready("Accepted", "ClassAccepted", "IPClass is available to claims", view.created_at_ms),
    });
    let source = KubeMetadataFields {
        namespace: None,
        name: class.name.as_str(),
        first_name: class.name.as_str(),
        tenant: class.tenant.as_str(),
        incarnation: view.created_revision,
        revision: view.revision,
        created_at_ms: view.created_at_ms,
    };
    let mut object = metadata::build_kube_object(&KIND, source, &class.labels, spec, status);
    metadata::add_stored_annotations(&KIND, &mut object, &class.annotations);
    if class.is_default {
        object["metadata"]["annotations"][DEFAULT_CLASS_ANNOTATION] = "true".into();
    }
    object
}
