//! `KubeSlice`'s `SliceIpam`: a read-only view of a pool that is divided into subnets of one size, with its claims.

use std::ops::RangeInclusive;

use ipam_types::count::Count;
use ipam_types::name::{Name, Owner};
use ipam_types::prefix::Family;
use ipam_types::view::{AllocationView, PoolView};
use serde_json::{Value, json};

use super::ip_pool;
use super::kind::{AGE_COLUMN, FieldShape, KUBESLICE, Kind, SchemaField, TableColumn};
use super::metadata::{self, KubeMetadataFields, format_kube_timestamp};

/// Maximum number of subnets that a `SliceIpam` lists. It equals `KubeSlice`'s limit on the clusters of a slice.
pub const SUBNETS_MAX: usize = ipam_types::slice::SLICE_CLUSTERS_MAX;
/// The prefix lengths that `KubeSlice` allows for the subnet of a cluster.
pub const SUBNET_SIZES: RangeInclusive<u8> = 16..=30;
/// The prefix of the namespace of a project.
const KUBESLICE_NAMESPACE_PREFIX: &str = "kubeslice-";

/// The names, verbs, fields and columns of the kind `SliceIpam`.
pub static KIND: Kind = Kind {
    group: KUBESLICE,
    name: "SliceIpam",
    plural: "sliceipams",
    is_namespaced: true,
    verbs: &["get", "list", "watch"],
    short_names: &[],
    description: "SliceIpam shows the subnets that the clusters of a slice have. It is read-only.",
    spec: &[
        SchemaField(
            "sliceName",
            FieldShape::Text,
            "The slice, which is a pool of ipamd.",
        ),
        SchemaField("sliceSubnet", FieldShape::Text, "The range of the slice."),
        SchemaField(
            "subnetSize",
            FieldShape::Integer,
            "The prefix length of each cluster's subnet.",
        ),
    ],
    status: &[
        SchemaField(
            "allocatedSubnets",
            FieldShape::List(&FieldShape::Object(&[
                SchemaField(
                    "clusterName",
                    FieldShape::Text,
                    "The claim's owner, or else its name.",
                ),
                SchemaField("subnet", FieldShape::Text, "The cluster's subnet."),
                SchemaField("status", FieldShape::Text, "Allocated, InUse or Released."),
                SchemaField("allocatedAt", FieldShape::Text, "When it was allocated."),
                SchemaField("releasedAt", FieldShape::Text, "When it was released."),
            ])),
            "The first 4,096 subnets that are allocated or in their grace period.",
        ),
        SchemaField(
            "availableSubnets",
            FieldShape::Integer,
            "The number of free subnets.",
        ),
        SchemaField(
            "totalSubnets",
            FieldShape::Integer,
            "The number of all subnets.",
        ),
        SchemaField(
            "lastUpdated",
            FieldShape::Text,
            "When the slice or one of its subnets last changed.",
        ),
    ],
    columns: &[
        TableColumn::new("Slice", "/spec/sliceName"),
        TableColumn::new("Subnet", "/spec/sliceSubnet"),
        TableColumn::new("Size", "/spec/subnetSize"),
        TableColumn::new("Available", "/status/availableSubnets"),
        TableColumn::new("Total", "/status/totalSubnets"),
        AGE_COLUMN,
    ],
    selectable: &["spec.sliceName"],
};

/// The namespace of a tenant's slices: `kubeslice-PROJECT`.
pub fn namespace(tenant: &Name) -> String {
    let tenant = tenant.as_str();
    format!(
        "{KUBESLICE_NAMESPACE_PREFIX}{}",
        tenant
            .strip_prefix(KUBESLICE_NAMESPACE_PREFIX)
            .unwrap_or(tenant)
    )
}

/// Whether a pool is a slice: one IPv4 range, with subnets of only one size that `KubeSlice` allows.
pub fn is_slice(view: &PoolView) -> bool {
    view.family == Family::IPv4
        && view.cidrs.len() == 1
        && view.min_prefix_length == view.max_prefix_length
        && view.default_prefix_length == Some(view.max_prefix_length)
        && SUBNET_SIZES.contains(&view.max_prefix_length)
}

/// A slice with its allocations, as a `SliceIpam`.
pub fn object(view: &PoolView, allocations: &[AllocationView]) -> Value {
    let spec = json!({
        "sliceName": view.spec.name,
        "sliceSubnet": view.cidrs.first().map(|first| first.cidr.to_string()),
        "subnetSize": view.max_prefix_length,
    });
    let number = |count: Count| count.as_u128().and_then(|count| u64::try_from(count).ok());
    let status = json!({
        "allocatedSubnets": allocations.iter().map(|one| subnet_allocation_json(view, one)).collect::<Vec<Value>>(),
        "availableSubnets": view.blocks.and_then(|blocks| number(blocks.available)),
        "totalSubnets": view.blocks.and_then(|blocks| number(blocks.total)),
        "lastUpdated": format_kube_timestamp(last_change_ms(view, allocations)),
    });
    let namespace = namespace(&view.spec.tenant);
    let source = KubeMetadataFields {
        namespace: Some(&namespace),
        ..ip_pool::pool_metadata_fields(view)
    };
    metadata::build_kube_object(&KIND, source, &view.spec.labels, spec, status)
}

/// Returns when the slice or one of its subnets last changed. Before state version 6, a pool did not record when its
/// allocations changed, so the allocations' own times are the fallback.
fn last_change_ms(view: &PoolView, allocations: &[AllocationView]) -> u64 {
    let times = allocations
        .iter()
        .map(|one| one.released_at_ms.unwrap_or(one.allocated_at_ms));
    let content = view.content_changed_at_ms.or_else(|| times.max());
    view.updated_at_ms.max(content.unwrap_or(0))
}

fn subnet_allocation_json(slice: &PoolView, allocation: &AllocationView) -> Value {
    // Leave the cluster's name empty if the claim belongs to another tenant, whose names must not be shown.
    let claim = allocation
        .claim
        .as_ref()
        .filter(|(tenant, _)| *tenant == slice.spec.tenant);
    let cluster = claim.map_or("", |(_, name)| {
        allocation
            .owner
            .as_ref()
            .map_or(name.as_str(), Owner::as_str)
    });
    let mut subnet = json!({
        "clusterName": cluster,
        "subnet": allocation.cidr.to_string(),
        "status": allocation.phase,
        "allocatedAt": format_kube_timestamp(allocation.allocated_at_ms),
    });
    if let Some(at_ms) = allocation.released_at_ms {
        subnet["releasedAt"] = format_kube_timestamp(at_ms).into();
    }
    subnet
}
