//! The identity of a Kubernetes cluster in the names and owners of its claims.

use anyhow::{Context, Result};
use ipam_types::name::{NAME_BYTES_MAX, Name};
use ipam_types::prefix::Family;
use kube::ResourceExt;
use sha2::{Digest, Sha256};

use crate::kubernetes::KubernetesClient;

/// The length of a Kubernetes cluster's ID, which is the first group of hex digits of a UUID.
const CLUSTER_ID_DIGITS: usize = 8;

/// The identity of this Kubernetes cluster in ipamd: its configured name and its ID.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) name: Name,
    /// The start of the UID of the namespace `kube-system`. The ID is part of each claim's owner, so ipamd never gives
    /// this cluster the claim of another cluster with the same name.
    pub(crate) id: String,
}

impl Cluster {
    /// Derives the cluster's ID from the UID of the namespace `kube-system`. Kubernetes has no cluster ID, and that UID
    /// is the usual substitute.
    pub(crate) async fn identify(kubernetes: &KubernetesClient, name: &Name) -> Result<Self> {
        let uid = kubernetes.get_namespace("kube-system").await?.uid();
        let uid = uid.context("the namespace kube-system has no UID")?;
        Ok(Self {
            name: name.clone(),
            id: uid.chars().take(CLUSTER_ID_DIGITS).collect(),
        })
    }

    /// Returns the name of the claim for a Node or Service: `CLUSTER.OBJECT.ipv4` or `CLUSTER.OBJECT.ipv6`.
    pub(crate) fn claim_name(&self, object: &str, family: Family) -> String {
        let suffix = match family {
            Family::IPv4 => "ipv4",
            Family::IPv6 => "ipv6",
        };
        fit_name(format!("{}.{object}.{suffix}", self.name))
    }

    /// Returns the owner of the claims for a Node or Service: `CLUSTER/OBJECT/ID`.
    pub(crate) fn owner(&self, object: &str) -> String {
        format!("{}/{object}/{}", self.name, self.id)
    }
}

/// Returns the opening words of a conflict about another Kubernetes cluster that has the same name and this `id`. That
/// cluster's controller looks for these words in the stored report.
pub(crate) fn name_other_cluster(id: &str) -> String {
    format!("another cluster with the ID {id}")
}

/// Shortens a claim name that exceeds ipamd's limit, by replacing its end with a hash of the whole name.
pub(crate) fn fit_name(mut name: String) -> String {
    if name.len() > NAME_BYTES_MAX {
        let hash = format!(".{}", short_hash(&name));
        name.truncate(NAME_BYTES_MAX - hash.len());
        name.push_str(&hash);
    }
    name
}

pub(crate) fn short_hash(text: &str) -> String {
    let digest = Sha256::digest(text).into_iter().take(8);
    format!(
        "{:016x}",
        digest.fold(0, |sum, byte| sum << 8 | u64::from(byte))
    )
}
