//! `KubeSlice`'s `WorkerSliceConfig`: a read-only view of one cluster's subnet in a slice.
//!
//! Its name and labels follow `service/worker_slice_config_service.go` of `kubeslice-controller`.

use ipam_types::name::{Labels, Name};
use ipam_types::view::{AllocationView, PoolView};
use serde_json::{Value, json};

use super::kind::{AGE_COLUMN, FieldShape, KUBESLICE_WORKER, Kind, SchemaField, TableColumn};
use super::metadata::{self, KubeMetadataFields};
use super::{slice_config, slice_ipam};

/// The label with the kind and name of the slice. A longer value continues in the labels `KEY-1`, `KEY-2` and so on.
const OWNER_LABEL: &str = "kubeslice-controller-resource-name";
const OWNER_LABEL_BYTES_MAX: usize = 63;
/// Substrings of label keys. A slice's label whose key contains any of them is not copied to the `WorkerSliceConfig`.
const UNCOPIED_KEY_PARTS: [&str; 2] = ["kubeslice-", "kubernetes.io"];

/// The names, verbs, fields and columns of the kind `WorkerSliceConfig`.
pub static KIND: Kind = Kind {
    group: KUBESLICE_WORKER,
    name: "WorkerSliceConfig",
    plural: "workersliceconfigs",
    is_namespaced: true,
    verbs: &["get", "list", "watch"],
    short_names: &[],
    description: "WorkerSliceConfig shows the subnet of one cluster of a slice. It is read-only, and lacks the fields that KubeSlice's own worker needs.",
    spec: &[
        SchemaField("sliceName", FieldShape::Text, "The slice."),
        SchemaField("sliceSubnet", FieldShape::Text, "The range of the slice."),
        SchemaField("sliceIpamType", FieldShape::Text, "Always Dynamic."),
        SchemaField(
            "clusterSubnetCIDR",
            FieldShape::Text,
            "The cluster's subnet.",
        ),
    ],
    status: &[],
    columns: &[
        TableColumn::new("Slice", "/spec/sliceName"),
        TableColumn::new("Cluster", "/metadata/labels/worker-cluster"),
        TableColumn::new("Subnet", "/spec/clusterSubnetCIDR"),
        AGE_COLUMN,
    ],
    selectable: &["spec.sliceName"],
};

/// Returns the name of a cluster's `WorkerSliceConfig`. The name is ambiguous: the slice `a-b` with the cluster `c`
/// gives the same name as the slice `a` with the cluster `b-c`.
pub fn name(slice: &str, cluster: &str) -> String {
    format!("{slice}-{cluster}")
}

/// Returns the labels that identify a cluster's `WorkerSliceConfig`.
pub fn identifying_labels(tenant: &Name, slice: &str, cluster: &str) -> Labels {
    let fixed = [
        ("original-slice-name", slice),
        ("worker-cluster", cluster),
        ("project-namespace", &slice_ipam::namespace(tenant)),
        ("kubeslice-manager", "controller"),
        ("kubeslice-resource-owner", "kubeslice-controller"),
    ];
    let mut labels = Labels::from(fixed.map(|(key, value)| (key.into(), value.into())));
    let owner = format!("{}-{slice}", slice_config::KIND.name);
    for (index, part) in owner.as_bytes().chunks(OWNER_LABEL_BYTES_MAX).enumerate() {
        let key = match index {
            0 => OWNER_LABEL.to_owned(),
            _ => format!("{OWNER_LABEL}-{index}"),
        };
        labels.insert(key.into(), String::from_utf8_lossy(part).into());
    }
    labels
}

/// A cluster's subnet as a `WorkerSliceConfig`.
pub fn object(slice: &PoolView, cluster: &Name, subnet: &AllocationView) -> Value {
    let (tenant, slice_name) = (&slice.spec.tenant, slice.spec.name.as_str());
    let mut labels = slice.spec.labels.clone();
    labels.retain(|key, _| !UNCOPIED_KEY_PARTS.iter().any(|part| key.contains(part)));
    labels.extend(identifying_labels(tenant, slice_name, cluster.as_str()));
    let spec = json!({
        "sliceName": slice_name,
        "sliceSubnet": slice.cidrs.first().map(|first| first.cidr.to_string()),
        "sliceIpamType": slice_config::IPAM_TYPE,
        "clusterSubnetCIDR": subnet.cidr.to_string(),
    });
    let (namespace, name) = (
        slice_ipam::namespace(tenant),
        name(slice_name, cluster.as_str()),
    );
    let source = KubeMetadataFields {
        namespace: Some(&namespace),
        name: &name,
        tenant: tenant.as_str(),
        first_name: &name,
        incarnation: subnet.generation,
        revision: subnet.revision.max(slice.revision),
        created_at_ms: subnet.allocated_at_ms,
    };
    metadata::build_kube_object(&KIND, source, &labels, spec, json!({}))
}
