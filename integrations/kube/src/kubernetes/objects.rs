//! The parts of Nodes and Pods that this binary keeps in memory. The whole objects of a large cluster would not fit.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::IpAddr;

use ipam_types::prefix::Prefix;
use k8s_openapi::api::core::v1 as core;
use kube::{Resource, ResourceExt};
use serde::de::DeserializeOwned;

use super::labels::NodeLabels;

/// Maximum number of objects in one page of a list. It limits memory use, because a page is decoded as a whole.
pub(super) const LIST_PAGE_SIZE: u32 = 100;

/// The annotations in which Multus reports a Pod's addresses: the current name, and the name in its older releases.
const NETWORK_STATUS_ANNOTATIONS: [&str; 2] = [
    "k8s.v1.cni.cncf.io/network-status",
    "k8s.v1.cni.cncf.io/networks-status",
];

/// A compact copy of a Kubernetes object, with only the fields that `ipam-kube` uses.
pub(crate) trait Summary: Clone + PartialEq + Send + Sync + 'static {
    type Object: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send;
    /// The field selector that limits lists and watches to the relevant objects. Empty to select all.
    const FIELD_SELECTOR: &str;

    fn of(object: Self::Object) -> Self;

    /// Returns the key that identifies the object among the objects of its kind, such as a Node's name.
    fn key(&self) -> &str;
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) labels: NodeLabels,
    pub(crate) internal_addresses: Vec<IpAddr>,
    pub(crate) is_ready: bool,
    pub(crate) boot_id: String,
    pub(crate) pod_cidrs: Vec<Prefix>,
    /// The Node's `resourceVersion` while it waits for pod CIDRs. `None` if the Node has CIDRs or is being deleted: the
    /// version is then not kept, because it changes with every heartbeat.
    pub(crate) version_without_cidrs: Option<String>,
}

/// The summary of a Pod that has not ended. Pods that have ended are left out, because their status still shows their
/// last address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pod {
    namespace: String,
    name: String,
    uid: String,
    node: String,
    /// The Pod's IP addresses. Empty if the Pod uses the host network.
    addresses: Vec<IpAddr>,
}

/// An address that a pod has on the pod network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PodAddress {
    pub(crate) address: IpAddr,
    pub(crate) namespace: String,
    pub(crate) pod: String,
    pub(crate) uid: String,
    pub(crate) node: String,
}

/// The addresses and locations of all Pods that have not ended, as the API server shows them.
#[derive(Debug, Default)]
pub(crate) struct PodSightings {
    /// The Pods' addresses on any network, including the secondary networks that Multus reports.
    pub(crate) addresses: BTreeSet<IpAddr>,
    /// The Node name, namespace and name of each Pod that has a Pod IP.
    pub(crate) running: BTreeSet<[String; 3]>,
}

impl Summary for Node {
    type Object = core::Node;
    const FIELD_SELECTOR: &str = "";

    fn of(node: core::Node) -> Self {
        let (metadata, status) = (node.metadata, node.status.unwrap_or_default());
        let addresses = status.addresses.iter().flatten();
        let internal = addresses.filter(|one| one.type_ == "InternalIP");
        let mut conditions = status.conditions.iter().flatten();
        let cidrs = node
            .spec
            .and_then(|spec| spec.pod_cidrs)
            .unwrap_or_default();
        let is_waiting = cidrs.is_empty() && metadata.deletion_timestamp.is_none();
        Self {
            name: metadata.name.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            labels: metadata.labels.into_iter().flatten().collect(),
            internal_addresses: internal.flat_map(|one| one.address.parse()).collect(),
            is_ready: conditions.any(|one| one.type_ == "Ready" && one.status == "True"),
            boot_id: status.node_info.unwrap_or_default().boot_id,
            pod_cidrs: cidrs.iter().filter_map(|text| parse_cidr(text)).collect(),
            version_without_cidrs: metadata.resource_version.filter(|_| is_waiting),
        }
    }

    fn key(&self) -> &str {
        &self.name
    }
}

impl Summary for Pod {
    type Object = core::Pod;
    const FIELD_SELECTOR: &str = "status.phase!=Succeeded,status.phase!=Failed";

    fn of(pod: core::Pod) -> Self {
        let mut addresses = pod_ips(&pod);
        let (metadata, spec) = (pod.metadata, pod.spec.unwrap_or_default());
        if spec.host_network == Some(true) {
            addresses.clear();
        }
        Self {
            namespace: metadata.namespace.unwrap_or_default(),
            name: metadata.name.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            node: spec.node_name.unwrap_or_default(),
            addresses,
        }
    }

    fn key(&self) -> &str {
        &self.uid
    }
}

impl Node {
    pub(crate) fn is_waiting_for_cidrs(&self) -> bool {
        self.version_without_cidrs.is_some()
    }
}

impl Pod {
    pub(crate) fn addresses(&self) -> impl Iterator<Item = PodAddress> {
        self.addresses.iter().map(|&address| PodAddress {
            address,
            namespace: self.namespace.clone(),
            pod: self.name.clone(),
            uid: self.uid.clone(),
            node: self.node.clone(),
        })
    }
}

impl PodSightings {
    pub(super) fn add(&mut self, pod: core::Pod) {
        // Take every address that appears anywhere in the annotation's text, without parsing it as JSON. An unknown
        // format then cannot cause an address in use to be released.
        for key in NETWORK_STATUS_ANNOTATIONS {
            let text = pod.annotations().get(key).map_or("", String::as_str);
            let words = text.split(|it: char| !it.is_ascii_hexdigit() && it != '.' && it != ':');
            self.addresses.extend(words.flat_map(str::parse::<IpAddr>));
        }
        let addresses = pod_ips(&pod);
        if !addresses.is_empty() {
            let pod = Pod::of(pod);
            self.running.insert([pod.node, pod.namespace, pod.name]);
        }
        self.addresses.extend(addresses);
    }
}

/// Reads a CIDR as Kubernetes does: it may have host bits.
pub(crate) fn parse_cidr(text: &str) -> Option<Prefix> {
    let (address, length) = text.split_once('/')?;
    Prefix::around(parse_address(address)?, length.parse().ok()?)
}

/// Reads an address as Kubernetes does: IPv4 octets may have leading zeros, and are still decimal.
pub(crate) fn parse_address(text: &str) -> Option<IpAddr> {
    text.parse().ok().or_else(|| {
        let octets: Option<Vec<u8>> = text.split('.').map(|it| it.parse().ok()).collect();
        Some(IpAddr::from(<[u8; 4]>::try_from(octets?).ok()?))
    })
}

fn pod_ips(pod: &core::Pod) -> Vec<IpAddr> {
    let listed = pod.status.iter().flat_map(|it| it.pod_ips.iter().flatten());
    listed.flat_map(|one| one.ip.parse()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn node_keeps_only_its_internal_addresses() {
        let node = json!({"metadata": {"name": "n", "uid": "u"}, "status": {
            "addresses": [
                {"type": "ExternalIP", "address": "198.51.100.1"},
                {"type": "InternalIP", "address": "2001:db8::1"},
                {"type": "Hostname", "address": "n"},
            ],
            "conditions": [{"type": "DiskPressure", "status": "True"}, {"type": "Ready", "status": "Unknown"}],
            "nodeInfo": {"bootID": "b"},
        }});
        let node = Node::of(from_value(node).unwrap());
        assert_eq!(format!("{:?}", node.internal_addresses), "[2001:db8::1]");
        assert_eq!((node.is_ready, node.boot_id.as_str()), (false, "b"));
    }

    #[test]
    fn cidr_may_have_host_bits_and_leading_zeros() {
        for (text, expected) in [
            ("10.0.1.1/24", "10.0.1.0/24"),
            ("010.000.010.0/24", "10.0.10.0/24"),
            ("FD00:0:0:1::1/64", "fd00:0:0:1::/64"),
        ] {
            assert_eq!(parse_cidr(text), expected.parse().ok(), "{text}");
        }
    }

    #[test]
    fn pod_on_the_host_network_is_seen_but_has_no_pod_address() {
        let pod: core::Pod = from_value(json!({
            "metadata": {"name": "p", "namespace": "ns", "annotations": {
                NETWORK_STATUS_ANNOTATIONS[0]: r#"[{"name": "net", "ips": ["fd00::7"]}]"#,
            }},
            "spec": {"nodeName": "n", "hostNetwork": true},
            "status": {"podIPs": [{"ip": "192.0.2.1"}]},
        }))
        .unwrap();
        assert_eq!(Pod::of(pod.clone()).addresses().count(), 0);
        let mut seen = PodSightings::default();
        seen.add(pod);
        assert_eq!(format!("{:?}", seen.addresses), "{192.0.2.1, fd00::7}");
        assert_eq!(seen.running, [["n", "ns", "p"].map(str::to_owned)].into());
    }
}
