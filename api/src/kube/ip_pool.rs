//! Milo's `IPPool`: a pool.

use allocator::command::{PoolSource, PoolSpec, Sharing};
use allocator::view::{PoolPhase, PoolView};
use serde_json::{Value, json};

use super::class_fields::{RESERVATIONS, SCOPE, duration, show_scope};
use super::kind::{
    AGE, ALL_VERBS, CONDITIONS, Cell, Column, Field, Kind, MILO, NAMED, POOL_REF, Shape,
};
use super::metadata::{self, Source};
use crate::fields::Reservations;

/// The kind.
pub static KIND: Kind = Kind {
    group: MILO,
    name: "IPPool",
    plural: "ippools",
    is_namespaced: false,
    verbs: ALL_VERBS,
    short_names: &["ippool"],
    description: "IPPool is an address range from which claims and child pools get their blocks.",
    spec: &[
        Field(
            "cidr",
            Shape::Text,
            "The range of a root pool. It must not overlap another root pool of the project. Immutable.",
        ),
        Field("ipFamily", Shape::Text, "IPv4 or IPv6. Immutable."),
        Field(
            "parentPoolRef",
            POOL_REF,
            "The pool from which a child pool is carved. Immutable.",
        ),
        Field(
            "prefixLength",
            Shape::Integer,
            "The prefix length of a child pool. Immutable.",
        ),
        Field(
            "allocation",
            Shape::Object(&[
                Field(
                    "minPrefixLength",
                    Shape::Integer,
                    "The smallest prefix length (the largest block) that may be requested.",
                ),
                Field(
                    "maxPrefixLength",
                    Shape::Integer,
                    "The largest prefix length (the smallest block) that may be requested.",
                ),
                Field(
                    "strategy",
                    Shape::Text,
                    "FirstFit (the default), BestFit, LeastUtilized or NextFit.",
                ),
            ]),
            "Which blocks the pool allocates.",
        ),
        Field(
            "visibility",
            Shape::Text,
            "With shared, all other projects may allocate from the pool. With platform or consumer, none may.",
        ),
        Field(
            "classNames",
            Shape::List(&Shape::Text),
            "The IPClasses that it offers.",
        ),
        Field(
            "scope",
            SCOPE,
            "An object for each role. It serves only claims of a class whose scope has all of them.",
        ),
        Field(
            "classRef",
            NAMED,
            "The IPClass for which it was carved. Immutable.",
        ),
        Field(
            "reservations",
            RESERVATIONS,
            "Blocks at its ends that are never allocated.",
        ),
        Field(
            "maxRetentionLease",
            Shape::Text,
            "The longest time for which a retained block is kept, such as 24h.",
        ),
    ],
    status: &[
        Field("phase", Shape::Text, "Ready, Exhausted or Draining."),
        Field(
            "allocatedCIDR",
            Shape::Text,
            "Its range; the first one if it has several.",
        ),
        Field("ipFamily", Shape::Text, "Its address family."),
        Field(
            "capacity",
            Shape::Object(&[
                Field("total", Shape::Text, "All addresses."),
                Field(
                    "allocated",
                    Shape::Text,
                    "Addresses that are allocated, retained or reserved.",
                ),
                Field("available", Shape::Text, "Free addresses."),
            ]),
            "Exact numbers of addresses, in decimal digits.",
        ),
        Field(
            "utilizationPercent",
            Shape::Number,
            "The part of its unreserved addresses that is allocated or retained.",
        ),
        Field(
            "largestFreePrefix",
            Shape::Integer,
            "The prefix length of the largest free block. Absent if nothing is free.",
        ),
        CONDITIONS,
    ],
    columns: &[
        Column::new("CIDR", "/status/allocatedCIDR"),
        Column::new("Family", "/status/ipFamily"),
        Column::new("Class", "/spec/classRef/name"),
        Column {
            cell: Cell::Percent,
            ..Column::new("Utilization", "/status/utilizationPercent")
        },
        AGE,
        Column::wide("Parent", "/spec/parentPoolRef/name"),
        Column::wide("Scope", "/spec/scope"),
        Column::wide("Phase", "/status/phase"),
        Column::wide("Offers", "/spec/classNames"),
    ],
    selectable: &[
        "spec.classRef.name",
        "spec.ipFamily",
        "spec.parentPoolRef.name",
    ],
};

/// A pool as an `IPPool`.
pub fn object(view: &PoolView) -> Value {
    let source = source(view);
    let cidr = view.cidrs.first().map(|first| first.cidr);
    let text = cidr.map(|cidr| cidr.to_string()).unwrap_or_default();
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
                metadata::pool_ref(source.tenant, tenant.as_str(), parent.name.as_str());
            spec["prefixLength"] = cidr.map(allocator::prefix::Prefix::length).into();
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
    show_classes(&mut spec, &view.spec);
    let echoed = metadata::echoed(&KIND, &view.spec.annotations);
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
        "utilizationPercent": percent(view.utilization_e4),
        "conditions": metadata::allocated(&message, view.created_at_ms),
    });
    if let Some(length) = view.largest_free_prefix_length {
        status["largestFreePrefix"] = length.into();
    }
    let mut object = metadata::object(&KIND, source, &view.spec.labels, spec, status);
    metadata::annotate(&KIND, &mut object, &view.spec.annotations);
    object
}

/// Adds the fields of the class form.
fn show_classes(spec: &mut Value, pool: &PoolSpec) {
    if !pool.classes.is_empty() {
        spec["classNames"] = json!(pool.classes);
    }
    show_scope(spec, &pool.scope);
    if let Some(class) = &pool.carved_for {
        spec["classRef"]["name"] = class.as_str().into();
    }
    if let Some(ends) = pool.reservations {
        spec["reservations"] = json!(Reservations::from(ends));
    }
    if let Some(seconds) = pool.max_retention_seconds {
        spec["maxRetentionLease"] = duration(seconds).into();
    }
}

pub(super) fn source(view: &PoolView) -> Source<'_> {
    Source {
        namespace: None,
        name: view.spec.name.as_str(),
        tenant: view.spec.tenant.as_str(),
        incarnation: view.created_at_ms,
        revision: view.revision.max(view.content_revision),
        created_at_ms: view.created_at_ms,
    }
}

/// A whole percentage has no fraction, as in Go's JSON.
fn percent(ratio_e4: u32) -> Value {
    if ratio_e4.is_multiple_of(100) {
        (ratio_e4 / 100).into()
    } else {
        (f64::from(ratio_e4) / 100.0).into()
    }
}
