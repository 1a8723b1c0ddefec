//! The identity of a Kubernetes cluster in the names and owners of its claims.

use anyhow::{Context, Result};
use ipam_types::name::{NAME_BYTES_MAX, Name};
use ipam_types::prefix::Family;
use kube::ResourceExt;
use sha2::{Digest, Sha256};

use crate::kubernetes::KubernetesClient;

/// The first group of a UUID.
const CLUSTER_ID_DIGITS: usize = 8;

/// This Kubernetes cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) name: Name,
    /// It is part of each owner, so ipamd never returns this cluster the claim of another one that has the same name.
    pub(crate) id: String,
}

impl Cluster {
    /// Kubernetes has no cluster ID. The UID of the namespace `kube-system` commonly stands for one.
    pub(crate) async fn identify(kubernetes: &KubernetesClient, name: &Name) -> Result<Self> {
        let uid = kubernetes.get_namespace("kube-system").await?.uid();
        let uid = uid.context("the namespace kube-system has no UID")?;
        Ok(Self {
            name: name.clone(),
            id: uid.chars().take(CLUSTER_ID_DIGITS).collect(),
        })
    }

    /// `CLUSTER.OBJECT.ipv4`.
    pub(crate) fn claim_name(&self, object: &str, family: Family) -> String {
        let suffix = match family {
            Family::IPv4 => "ipv4",
            Family::IPv6 => "ipv6",
        };
        fit_name(format!("{}.{object}.{suffix}", self.name))
    }

    /// `CLUSTER/OBJECT/ID`.
    pub(crate) fn owner(&self, object: &str) -> String {
        format!("{}/{object}/{}", self.name, self.id)
    }
}

/// The words with which a conflict begins if it is about another cluster of this name. That cluster looks for them in the report.
pub(crate) fn name_other_cluster(id: &str) -> String {
    format!("another cluster with the ID {id}")
}

/// A name that is too long ends with a hash instead.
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
