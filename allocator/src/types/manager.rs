//! The programs that can manage a claim or a pool.

use serde::{Deserialize, Serialize};

/// A program that finds its claims and pools by name, so that others must not rename or move them behind its back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Manager {
    /// The CNI plugin.
    Cni,
    /// The Kubernetes API, or `ipam-kube`.
    Kubernetes,
    /// The Terraform provider.
    Terraform,
}

impl Manager {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::Cni, Self::Kubernetes, Self::Terraform];

    /// Its name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Cni => "CNI",
            Self::Kubernetes => "Kubernetes",
            Self::Terraform => "Terraform",
        }
    }
}
