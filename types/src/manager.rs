//! The programs that can manage a claim or a pool.

use serde::{Deserialize, Serialize};

use crate::name::Owner;

/// A program that finds its claims and pools by name, so that others must not rename or move them behind its back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Manager {
    /// The CNI plugin.
    Cni,
    /// The Kubernetes API, or `ipam-kube controller`.
    Kubernetes,
    /// The Terraform provider.
    Terraform,
    /// `ipam-kube node-cidrs`. The first segment of the owner is the name of its Kubernetes cluster.
    NodeCidrs,
    /// `ipam-kube load-balancers`. The first segment of the owner is the name of its controller. Added in version 7.
    LoadBalancers,
}

impl Manager {
    /// All of them.
    pub const ALL: [Self; 5] = [
        Self::Cni,
        Self::Kubernetes,
        Self::Terraform,
        Self::NodeCidrs,
        Self::LoadBalancers,
    ];

    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cni => "CNI",
            Self::Kubernetes => "Kubernetes",
            Self::Terraform => "Terraform",
            Self::NodeCidrs => "NodeCIDRs",
            Self::LoadBalancers => "LoadBalancers",
        }
    }

    /// The name under which the controller of a claim or pool reports, if it is for Nodes' CIDRs or for load balancers.
    pub fn controller(manager: Option<Self>, owner: Option<&Owner>) -> Option<&str> {
        let has_controller = matches!(manager, Some(Self::NodeCidrs | Self::LoadBalancers));
        owner.filter(|_| has_controller)?.as_str().split('/').next()
    }
}
