//! The claims and pools of the pod CIDRs that `ipam-kube node-cidrs` gives to Kubernetes Nodes.

use ipam_types::command::Manager;
use ipam_types::name::Owner;

/// Returns the name of the Kubernetes cluster whose Nodes' pod CIDRs a claim or pool holds, given its manager and
/// owner. Returns `None` if the manager is not `NodeCidrs`.
pub fn node_cidr_cluster(manager: Option<Manager>, owner: Option<&Owner>) -> Option<&str> {
    Manager::controller(manager.filter(|it| *it == Manager::NodeCidrs), owner)
}
