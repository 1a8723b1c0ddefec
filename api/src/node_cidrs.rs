//! The claims and pools of the pod CIDRs that `ipam-kube node-cidrs` gives to Kubernetes Nodes.

use ipam_types::command::Manager;
use ipam_types::name::Owner;

/// The Kubernetes cluster of a claim or pool with this manager and owner, if it is for the pod CIDRs of Nodes.
pub fn node_cidr_cluster(manager: Option<Manager>, owner: Option<&Owner>) -> Option<&str> {
    Manager::controller(manager.filter(|it| *it == Manager::NodeCidrs), owner)
}
