//! Imports `KubeSlice`'s subnets (`kubectl get sliceipams -A -o json`). Each cluster's subnet becomes a claim
//! `NAMESPACE.SLICE.CLUSTER`.
//!
//! Slices in two namespaces may have the same name and subnets. If there is a routing domain with the name of the namespace, its
//! pools are used.

use serde_json::Value;

use super::{claim, other_kind, text};
use crate::import::parsed_row::ParsedRow;

pub(super) fn claims(item: &Value) -> Vec<ParsedRow> {
    if text(item, &["kind"]) != "SliceIpam" {
        return vec![other_kind(item)];
    }
    let slice = match text(item, &["spec", "sliceName"]) {
        "" => text(item, &["metadata", "name"]),
        name => name,
    };
    let namespace = text(item, &["metadata", "namespace"]);
    let subnets = item["status"]["allocatedSubnets"].as_array();
    subnets
        .into_iter()
        .flatten()
        .map(|subnet| {
            let cluster = text(subnet, &["clusterName"]);
            // A released subnet has no holder.
            if text(subnet, &["status"]) == "Released" {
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
            let mut fields = claim(&name, text(subnet, &["subnet"]), cluster, &labels);
            if !namespace.is_empty() {
                fields.insert("formerly".to_owned(), short.into());
                fields.insert("spaceIfThere".to_owned(), namespace.into());
            }
            ParsedRow::Claim(fields)
        })
        .collect()
}
