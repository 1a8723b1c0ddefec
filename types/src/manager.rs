//! The programs that can manage a claim or a pool.

use serde::{Deserialize, Serialize};

use crate::name::Owner;

/// A program that maintains claims or pools. It finds them by name, so other clients must not rename or move them
/// without its knowledge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Manager {
    /// The CNI plugin.
    Cni,
    /// The Kubernetes API, or `ipam-kube controller`.
    Kubernetes,
    /// The Terraform provider.
    Terraform,
    /// The controller `ipam-kube node-cidrs`. In the claims and pools that it manages, the first segment of the owner
    /// is the name of its Kubernetes cluster.
    NodeCidrs,
    /// The controller `ipam-kube load-balancers`. In the claims and pools that it manages, the first segment of the
    /// owner is the controller's name. Added in version 7.
    LoadBalancers,
}

impl Manager {
    /// All managers.
    pub const ALL: [Self; 5] = [
        Self::Cni,
        Self::Kubernetes,
        Self::Terraform,
        Self::NodeCidrs,
        Self::LoadBalancers,
    ];

    /// The manager's name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cni => "CNI",
            Self::Kubernetes => "Kubernetes",
            Self::Terraform => "Terraform",
            Self::NodeCidrs => "NodeCIDRs",
            Self::LoadBalancers => "LoadBalancers",
        }
    }

    /// Returns the name under which the controller of a claim or pool sends its reports: the first segment of `owner`.
    /// `None` unless the manager is `NodeCidrs` or `LoadBalancers`.
    pub fn controller(manager: Option<Self>, owner: Option<&Owner>) -> Option<&str> {
        let has_controller = matches!(manager, Some(Self::NodeCidrs | Self::LoadBalancers));
        owner.filter(|_| has_controller)?.as_str().split('/').next()
    }
}
