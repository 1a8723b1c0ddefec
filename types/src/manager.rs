//! The programs that can manage a claim or a pool.

use serde::{Deserialize, Serialize};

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
}

impl Manager {
    /// All of them.
    pub const ALL: [Self; 4] = [
        Self::Cni,
        Self::Kubernetes,
        Self::Terraform,
        Self::NodeCidrs,
    ];

    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cni => "CNI",
            Self::Kubernetes => "Kubernetes",
            Self::Terraform => "Terraform",
            Self::NodeCidrs => "NodeCIDRs",
        }
    }
}
