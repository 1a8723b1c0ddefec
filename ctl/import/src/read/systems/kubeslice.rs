//! Imports `KubeSlice`'s subnets (`kubectl get sliceipams -A -o json`). Each cluster's subnet becomes a claim
//! `NAMESPACE.SLICE.CLUSTER`.
//!
//! Slices in two namespaces may have the same name and subnets. If there is a routing domain with the name of the namespace, its
//! pools are used.

use ipam_types::name::Name;
use serde_json::Value;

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
        // A released subnet has no holder.
        if string_at_path(subnet, &["status"]) == "Released" {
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
        if !namespace.is_empty() {
            record.former_name = short;
            record.space = Name::new(namespace)
                .map(SpaceHint::IfPresent)
                .unwrap_or_default();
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
