//! Milo's `IPPool`: a pool.

use ipam_types::command::{PoolSource, PoolSpec, Sharing};
use ipam_types::name::Name;
use ipam_types::view::{PoolPhase, PoolView};
use serde_json::{Value, json};

use super::class_fields::{RESERVATIONS_SHAPE, SCOPE_SHAPE, format_go_duration, set_spec_scope};
use super::kind::{
    AGE_COLUMN, ALL_VERBS, CONDITIONS_FIELD, CellFormat, FieldShape, Kind, MILO, NAME_REF_SHAPE,
    POOL_REF_SHAPE, SchemaField, TableColumn,
};
use super::metadata::{self, BLOCK_ANNOTATION, KubeMetadataFields};
use crate::fields::Reservations;
use crate::vlan::VlanRequest;

/// The annotation of an `IPPool` that is an alias (a pool's former name). It lists the pools that have the alias's
/// addresses.
pub const ALIAS_ANNOTATION: &str = "ipamd/alias-of";

/// The names, verbs, fields and columns of the kind `IPPool`.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPPool",
    plural: "ippools",
    is_namespaced: false,
    verbs: ALL_VERBS,
    short_names: &["ippool"],
    description: "IPPool is an address range from which claims and child pools get their blocks.",
    spec: &[
        SchemaField(
            "cidr",
            FieldShape::Text,
            "The range of a root pool. It must not overlap another root pool of the project. Immutable.",
        ),
        SchemaField("ipFamily", FieldShape::Text, "IPv4 or IPv6. Immutable."),
        SchemaField(
            "parentPoolRef",
            POOL_REF_SHAPE,
            "The pool from which a child pool is carved. Immutable.",
        ),
        SchemaField(
            "prefixLength",
            FieldShape::Integer,
            "The prefix length of a child pool. Immutable.",
        ),
        SchemaField(
            "allocation",
            FieldShape::Object(&[
                SchemaField(
                    "minPrefixLength",
                    FieldShape::Integer,
                    "The smallest prefix length (the largest block) that may be requested.",
                ),
                SchemaField(
                    "maxPrefixLength",
                    FieldShape::Integer,
                    "The largest prefix length (the smallest block) that may be requested.",
                ),
                SchemaField(
                    "strategy",
                    FieldShape::Text,
                    "FirstFit (the default), BestFit, LeastUtilized or NextFit.",
                ),
            ]),
            "Which blocks the pool allocates.",
        ),
        SchemaField(
            "visibility",
            FieldShape::Text,
            "With shared, all other projects may allocate from the pool. With platform or consumer, none may.",
        ),
        SchemaField(
            "classNames",
            FieldShape::List(&FieldShape::Text),
            "The IPClasses that it offers.",
        ),
        SchemaField(
            "scope",
            SCOPE_SHAPE,
            "An object for each role. It serves only claims of a class whose scope has all of them.",
        ),
        SchemaField(
            "classRef",
            NAME_REF_SHAPE,
            "The IPClass for which it was carved. Immutable.",
        ),
        SchemaField(
            "reservations",
            RESERVATIONS_SHAPE,
            "Blocks at its ends that are never allocated.",
        ),
        SchemaField(
            "maxRetentionLease",
            FieldShape::Text,
            "The longest time for which a retained block is kept, such as 24h.",
        ),
        SchemaField(
            "vlan",
            FieldShape::IntegerOrText,
            "The pool's VLAN: an ID from 1 to 4094, next or same-as:POOL. The label vlan follows this field.",
        ),
        SchemaField(
            "vlanDomain",
            FieldShape::Text,
            "The layer 2 domain in which VLAN IDs are unique. Child pools inherit it.",
        ),
        SchemaField(
            "vlanRanges",
            FieldShape::List(&FieldShape::Text),
            "The ranges from which next chooses, such as 100-199. Child pools inherit them.",
        ),
    ],
    status: &[
        SchemaField("phase", FieldShape::Text, "Ready, Exhausted or Draining."),
        SchemaField(
            "allocatedCIDR",
            FieldShape::Text,
            "The pool's range; the first range if the pool has several.",
        ),
        SchemaField("ipFamily", FieldShape::Text, "The pool's address family."),
        SchemaField(
            "capacity",
            FieldShape::Object(&[
                SchemaField("total", FieldShape::Text, "All addresses."),
                SchemaField(
                    "allocated",
                    FieldShape::Text,
                    "Addresses that are allocated, retained or reserved.",
                ),
                SchemaField("available", FieldShape::Text, "Free addresses."),
            ]),
            "Exact numbers of addresses, in decimal digits.",
        ),
        SchemaField(
            "utilizationPercent",
            FieldShape::Number,
            "The part of its unreserved addresses that is allocated or retained.",
        ),
        SchemaField(
            "largestFreePrefix",
            FieldShape::Integer,
            "The prefix length of the largest free block. Absent if nothing is free.",
        ),
        SchemaField(
            "vlan",
            FieldShape::Integer,
            "The pool's own VLAN ID. An inherited ID is not shown.",
        ),
        CONDITIONS_FIELD,
    ],
    columns: &[
        TableColumn::new("CIDR", "/status/allocatedCIDR"),
        TableColumn::new("Family", "/status/ipFamily"),
        TableColumn::new("Class", "/spec/classRef/name"),
        TableColumn {
            cell: CellFormat::Percent,
            ..TableColumn::new("Utilization", "/status/utilizationPercent")
        },
        AGE_COLUMN,
        TableColumn::wide("Parent", "/spec/parentPoolRef/name"),
        TableColumn::wide("Scope", "/spec/scope"),
        TableColumn::wide("Phase", "/status/phase"),
        TableColumn::wide("Offers", "/spec/classNames"),
        TableColumn::wide("VLAN", "/status/vlan"),
    ],
    selectable: &[
        "spec.classRef.name",
        "spec.ipFamily",
        "spec.parentPoolRef.name",
        "status.phase",
    ],
};

/// A pool as an `IPPool`.
pub fn object(view: &PoolView) -> Value {
    let source = pool_metadata_fields(view);
    let cidr = view.cidrs.first().map(|first| first.cidr);
    let text = cidr.map_or_default(|cidr| cidr.to_string());
    let mut spec = json!({ "allocation": { "strategy": view.spec.strategy } });
    let message = match &view.spec.source {
        PoolSource::Root { .. } => {
            spec["cidr"] = text.as_str().into();
            spec["ipFamily"] = json!(view.family);
            "IPPool is ready for allocation".to_owned()
        }
        PoolSource::Child { parent, .. } => {
            let tenant = parent.tenant.as_ref().unwrap_or(&view.spec.tenant);
            spec["parentPoolRef"] =
                metadata::pool_ref_json(source.tenant, tenant.as_str(), parent.name.as_str());
            spec["prefixLength"] = cidr.map(ipam_types::prefix::Prefix::length).into();
            if let Some(family) = view.spec.family {
                spec["ipFamily"] = json!(family);
            }
            format!("CIDR {text} allocated from {}", parent.name)
        }
    };
    for (field, length) in [
        ("minPrefixLength", view.spec.min_prefix_length),
        ("maxPrefixLength", view.spec.max_prefix_length),
    ] {
        if let Some(length) = length {
            spec["allocation"][field] = length.into();
        }
    }
    set_spec_class_fields(&mut spec, &view.spec);
    let echoed = metadata::stored_spec_fields(&KIND, &view.spec.annotations);
    if view.spec.shared_with != Sharing::Private {
        spec["visibility"] = "shared".into();
    } else if let Some(word @ ("platform" | "consumer")) = echoed["visibility"].as_str() {
        spec["visibility"] = word.into();
    }

    let capacity = &view.capacity;
    let taken = capacity
        .total
        .checked_sub(capacity.available)
        .unwrap_or(capacity.total);
    let mut status = json!({
        "phase": PoolPhase::of(view.draining_since_ms, view.exhausted_since_ms),
        "allocatedCIDR": text,
        "ipFamily": view.family,
        "capacity": {
            "total": capacity.total.to_string(),
            "allocated": taken.to_string(),
            "available": capacity.available.to_string(),
        },
        "utilizationPercent": ratio_to_percent(view.utilization_e4),
        "conditions": metadata::allocated_conditions(&message, view.created_at_ms),
    });
    if let Some(length) = view.largest_free_prefix_length {
        status["largestFreePrefix"] = length.into();
    }
    set_vlan_fields(&mut spec, &mut status, view, &echoed["vlan"]);
    let mut object = metadata::build_kube_object(&KIND, source, &view.spec.labels, spec, status);
    metadata::add_stored_annotations(&KIND, &mut object, &view.spec.annotations);
    if matches!(view.spec.source, PoolSource::Child { .. }) {
        object["metadata"]["annotations"][BLOCK_ANNOTATION] = text.into();
    }
    if !view.alias_of.is_empty() {
        // An alias shows the settings of the first pool that has its addresses. Remove that pool's `ownerReferences`,
        // because the garbage collector cannot delete an alias.
        object["metadata"]
            .as_object_mut()
            .and_then(|metadata| metadata.remove("ownerReferences"));
        let pools: Vec<&str> = view.alias_of.iter().map(Name::as_str).collect();
        object["metadata"]["annotations"][ALIAS_ANNOTATION] = pools.join(",").into();
    }
    object
}

/// Adds a pool's class-related fields to `spec`: `classNames`, `scope`, `classRef`, `reservations` and
/// `maxRetentionLease`.
fn set_spec_class_fields(spec: &mut Value, pool: &PoolSpec) {
    if !pool.classes.is_empty() {
        spec["classNames"] = json!(pool.classes);
    }
    set_spec_scope(spec, &pool.scope);
    if let Some(class) = &pool.carved_for {
        spec["classRef"]["name"] = class.as_str().into();
    }
    if let Some(ends) = pool.reservations {
        spec["reservations"] = json!(Reservations::from(ends));
    }
    if let Some(seconds) = pool.max_retention_seconds {
        spec["maxRetentionLease"] = format_go_duration(seconds).into();
    }
}

/// Adds a pool's VLAN fields to `spec` and `status`. `spec.vlan` shows a request such as `next` as the client wrote it,
/// so that the object equals its manifest.
fn set_vlan_fields(spec: &mut Value, status: &mut Value, view: &PoolView, written: &Value) {
    let own = &view.spec.vlan;
    if let Some(id) = own.number() {
        spec["vlan"] = match written.as_str().and_then(|text| text.parse().ok()) {
            Some(VlanRequest::Id(other) | VlanRequest::Shared(other)) if other != id => id.into(),
            Some(_) => written.clone(),
            None => id.into(),
        };
    }
    if let Some(domain) = &own.domain {
        spec["vlanDomain"] = domain.as_str().into();
    }
    if !own.ranges.is_empty() {
        spec["vlanRanges"] = own.ranges.iter().map(ToString::to_string).collect();
    }
    // Show only the pool's own VLAN ID, because a watch would get no event when an inherited ID changes.
    if let Some(id) = view.spec.own_vlan() {
        status["vlan"] = id.into();
    }
}

pub(super) fn pool_metadata_fields(view: &PoolView) -> KubeMetadataFields<'_> {
    let origin = view.origin.as_ref();
    let created_at_ms = origin.map_or(view.created_at_ms, |it| it.created_at_ms);
    KubeMetadataFields {
        namespace: None,
        name: view.spec.name.as_str(),
        tenant: view.spec.tenant.as_str(),
        first_name: origin.map_or(&view.spec.name, |it| &it.name).as_str(),
        incarnation: created_at_ms,
        revision: view.revision.max(view.content_revision),
        created_at_ms,
    }
}

/// Converts a ratio in ten-thousandths to a percentage. A whole percentage is written without a fraction, as in Go's
/// JSON.
fn ratio_to_percent(ratio_e4: u32) -> Value {
    if ratio_e4.is_multiple_of(100) {
        (ratio_e4 / 100).into()
    } else {
        (f64::from(ratio_e4) / 100.0).into()
    }
}
