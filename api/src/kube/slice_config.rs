//! `KubeSlice`'s `SliceConfig`: a pool that [is a slice](super::slice_ipam::is_slice), and the clusters that have claims in it.

use ipam_types::name::{Name, Owner};
use ipam_types::slice::SliceRecord;
use ipam_types::view::PoolView;
use serde_json::{Map, Value, json};

use super::kind::{AGE_COLUMN, ALL_VERBS, FieldShape, KUBESLICE, Kind, SchemaField, TableColumn};
use super::metadata::{self, KubeMetadataFields};
use super::{ip_pool, slice_ipam};
use crate::fields::METADATA_ANNOTATION;

/// The fields of `spec` that concern addresses. ipamd stores no others.
pub const STORED_FIELDS: [&str; 4] = ["sliceIpamType", "sliceSubnet", "subnetSize", "clusters"];
/// The only `sliceIpamType` for which ipamd allocates subnets.
pub(super) const IPAM_TYPE: &str = "Dynamic";

const NOT_STORED: &str =
    "A setting of KubeSlice. ipamd accepts it with a warning, and does not store it.";

/// The names, verbs, fields and columns of the kind `SliceConfig`.
pub static KIND: Kind = Kind {
    group: KUBESLICE,
    name: "SliceConfig",
    plural: "sliceconfigs",
    is_namespaced: true,
    verbs: ALL_VERBS,
    short_names: &[],
    description: "SliceConfig gives each cluster of a slice a subnet of the slice's range.",
    spec: &[
        SchemaField("sliceIpamType", FieldShape::Text, "Must be Dynamic."),
        SchemaField(
            "sliceSubnet",
            FieldShape::Text,
            "The range of the slice: a private IPv4 CIDR from /8 to /28. Immutable.",
        ),
        SchemaField(
            "subnetSize",
            FieldShape::Integer,
            "The prefix length of each cluster's subnet: from 16 to 30, and longer than that of sliceSubnet. The default is 24. Immutable.",
        ),
        SchemaField(
            "clusters",
            FieldShape::List(&FieldShape::Text),
            "The clusters. One that is removed gets its subnet back if it returns within 24 hours.",
        ),
        SchemaField(
            "externalGatewayConfig",
            FieldShape::List(&FieldShape::Opaque),
            NOT_STORED,
        ),
        SchemaField("maxClusters", FieldShape::Integer, NOT_STORED),
        SchemaField("namespaceIsolationProfile", FieldShape::Opaque, NOT_STORED),
        SchemaField("overlayNetworkDeploymentMode", FieldShape::Text, NOT_STORED),
        SchemaField("qosProfileDetails", FieldShape::Opaque, NOT_STORED),
        SchemaField("renewBefore", FieldShape::Text, NOT_STORED),
        SchemaField("rotationInterval", FieldShape::Integer, NOT_STORED),
        SchemaField("sliceGatewayProvider", FieldShape::Opaque, NOT_STORED),
        SchemaField("sliceType", FieldShape::Text, NOT_STORED),
        SchemaField("standardQosProfileName", FieldShape::Text, NOT_STORED),
        SchemaField("topologyConfig", FieldShape::Opaque, NOT_STORED),
        SchemaField("vpnConfig", FieldShape::Opaque, NOT_STORED),
    ],
    status: &[],
    columns: &[
        TableColumn::new("Subnet", "/spec/sliceSubnet"),
        TableColumn::new("Size", "/spec/subnetSize"),
        AGE_COLUMN,
    ],
    selectable: &[],
};

/// Returns the cluster for which a claim in the pool `slice` holds a subnet. The cluster is the claim's owner, provided
/// that the claim is named `SLICE.OWNER` or `NAMESPACE.SLICE.OWNER`.
pub fn cluster_of(slice: &Name, claim: &Name, owner: Option<&Owner>) -> Option<Name> {
    let owner = owner?.as_str();
    let rest = claim.as_str().strip_suffix(owner)?.strip_suffix('.')?;
    let namespace = rest.strip_suffix(slice.as_str())?;
    Name::new(owner)
        .ok()
        .filter(|_| namespace.is_empty() || namespace.ends_with('.'))
}

/// Removes the fields of `spec` that ipamd does not store, and returns their paths.
pub fn remove_unstored_fields(spec: &mut Map<String, Value>) -> Vec<String> {
    let is_stored = |field: &str| STORED_FIELDS.contains(&field);
    let others = spec.keys().filter(|field| !is_stored(field));
    let paths = others.map(|field| format!("spec.{field}")).collect();
    spec.retain(|field, _| is_stored(field));
    paths
}

/// Renders a slice as a `SliceConfig`. `record` must list exactly the slice's current clusters.
pub fn object(view: &PoolView, record: &SliceRecord) -> Value {
    // Include `clusters` even if the list is empty, so that a JSON patch can append to it.
    let spec = json!({
        "sliceIpamType": IPAM_TYPE,
        "sliceSubnet": view.cidrs.first().map(|first| first.cidr.to_string()),
        "subnetSize": view.max_prefix_length,
        "clusters": record.order,
    });
    let namespace = slice_ipam::namespace(&view.spec.tenant);
    let source = KubeMetadataFields {
        namespace: Some(&namespace),
        ..ip_pool::pool_metadata_fields(view)
    };
    let mut object = metadata::build_kube_object(&KIND, source, &view.spec.labels, spec, json!({}));
    // Take the client's metadata from the slice's record, because the pool's own `METADATA_ANNOTATION` belongs to its
    // `IPPool`.
    let mut annotations = view.spec.annotations.clone();
    annotations.insert(METADATA_ANNOTATION.into(), record.client_metadata.clone());
    metadata::add_stored_annotations(&KIND, &mut object, &annotations);
    object
}
