//! Imports `KubeSlice`'s subnets (`kubectl get sliceipams -A -o json`). Each cluster's subnet becomes a claim
//! `NAMESPACE.SLICE.CLUSTER`.
//!
//! Slices in two namespaces may have the same name and subnets. If there is a routing domain with the name of the namespace, its
//! pools are used.

use api::scalar::Time;
use ctl_core::clock;
use ipam_types::name::Name;
use ipam_types::slice::SLICE_GRACE_SECONDS;
use serde_json::{Value, json};

use super::{build_claim_record, skip_other_kind, string_at_path};
use crate::facts::SpaceHint;
use crate::read::parsed_row::{ParsedRow, Slice};

pub(super) fn parse_kubeslice_claims(item: &Value) -> Vec<ParsedRow> {
    if string_at_path(item, &["kind"]) != "SliceIpam" {
        return vec![skip_other_kind(item)];
    }
    let slice = match string_at_path(item, &["spec", "sliceName"]) {
        "" => string_at_path(item, &["metadata", "name"]),
        name => name,
    };
    let namespace = string_at_path(item, &["metadata", "namespace"]);
    let subnets = item["status"]["allocatedSubnets"].as_array();
    let rows = subnets.into_iter().flatten().map(|subnet| {
        let cluster = string_at_path(subnet, &["clusterName"]);
        let is_released = string_at_path(subnet, &["status"]) == "Released";
        let grace_end = grace_period_end(subnet).filter(|_| is_released);
        if is_released && grace_end.is_none() {
            return ParsedRow::Skipped(format!("cluster {cluster} has left slice {slice}"));
        }
        let short = format!("{slice}.{cluster}");
        let name = match namespace {
            "" => short.clone(),
            namespace => format!("{namespace}.{short}"),
        };
        let labels = [
            ("slice", slice),
            ("cluster", cluster),
            ("namespace", namespace),
        ];
        let mut record =
            build_claim_record(&name, string_at_path(subnet, &["subnet"]), cluster, &labels);
        let status = grace_end.map(|end| json!({ "phase": "Released", "endsAt": end }));
        record
            .fields
            .extend(status.map(|it| ("exported".to_owned(), it)));
        if !namespace.is_empty() {
            record.former_name = short;
            record.space = Name::new(namespace).map_or_default(SpaceHint::IfPresent);
        }
        ParsedRow::Claim(Box::new(record))
    });
    vec![ParsedRow::Slice(Box::new(Slice {
        namespace: namespace.to_owned(),
        name: slice.to_owned(),
        range: string_at_path(item, &["spec", "sliceSubnet"]).parse().ok(),
        subnet_size: item["spec"]["subnetSize"].as_u64(),
        rows: rows.collect(),
    }))]
}

/// Until when `KubeSlice` keeps a released subnet for its cluster; `None` if that time has passed, or is unknown.
fn grace_period_end(subnet: &Value) -> Option<Time> {
    let released: Time = string_at_path(subnet, &["releasedAt"]).parse().ok()?;
    let end_ms = released.0 + u64::from(SLICE_GRACE_SECONDS) * 1_000;
    (end_ms > clock::now_ms()).then_some(Time(end_ms))
}
