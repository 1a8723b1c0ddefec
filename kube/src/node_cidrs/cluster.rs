//! The names and owners of a Kubernetes cluster's claims.

use anyhow::{Context, Result};
use api::fields::PoolRef;
use api::requests::ClaimCreate;
use api::views::Pool;
use ipam_types::command::Manager;
use ipam_types::name::{NAME_BYTES_MAX, Name, Owner};
use ipam_types::prefix::Family;
use kube::ResourceExt;
use sha2::{Digest, Sha256};

use crate::kubernetes::KubernetesClient;

/// The first group of a UUID.
const CLUSTER_ID_DIGITS: usize = 8;

/// This Kubernetes cluster.
#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) name: Name,
    /// It is part of each owner, so ipamd never returns this cluster the claim of another one that has the same name.
    pub(super) id: String,
}

impl Cluster {
    /// Kubernetes has no cluster ID. The UID of the namespace `kube-system` commonly stands for one.
    pub(super) async fn identify(kubernetes: &KubernetesClient, name: &Name) -> Result<Self> {
        let uid = kubernetes.get_namespace("kube-system").await?.uid();
        let uid = uid.context("the namespace kube-system has no UID")?;
        Ok(Self {
            name: name.clone(),
            id: uid.chars().take(CLUSTER_ID_DIGITS).collect(),
        })
    }

    /// `CLUSTER.NODE.ipv4`. If that is too long, it ends with a hash instead.
    pub(super) fn claim_name(&self, node: &str, family: Family) -> String {
        let suffix = match family {
            Family::IPv4 => "ipv4",
            Family::IPv6 => "ipv6",
        };
        let mut name = format!("{}.{node}.{suffix}", self.name);
        if name.len() > NAME_BYTES_MAX {
            let digest = Sha256::digest(&name).into_iter().take(8);
            let hash = format!(
                ".{:016x}",
                digest.fold(0, |sum, byte| sum << 8 | u64::from(byte))
            );
            name.truncate(NAME_BYTES_MAX - hash.len());
            name.push_str(&hash);
        }
        name
    }

    /// The request for a Node's block from a pool. Its owner is `CLUSTER/NODE/ID`.
    pub(super) fn claim_request(&self, node: &str, pool: &Pool) -> ClaimCreate {
        ClaimCreate {
            name: Some(self.claim_name(node, pool.status.family)),
            pool: Some(PoolRef::from(pool.name.as_str())),
            owner: Some(format!("{}/{node}/{}", self.name, self.id)),
            manager: Some(Manager::NodeCidrs.as_str().to_owned()),
            ..ClaimCreate::default()
        }
    }

    /// The Node of this cluster that an owner stands for.
    pub(super) fn node_of<'a>(&self, owner: Option<&'a Owner>) -> Option<&'a str> {
        match owner?.as_str().split('/').collect::<Vec<_>>()[..] {
            [name, node, id] if name == self.name.as_str() && id == self.id => Some(node),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn east() -> Cluster {
        Cluster {
            name: Name::new("east").unwrap(),
            id: "0123abcd".to_owned(),
        }
    }

    #[test]
    fn longest_node_names_get_valid_and_distinct_claim_names() {
        assert_eq!(east().claim_name("a.b", Family::IPv6), "east.a.b.ipv6");
        let mut names = BTreeSet::new();
        for length in 240..=252 {
            for (last, family) in [
                ("a", Family::IPv4),
                ("a", Family::IPv6),
                ("b", Family::IPv4),
            ] {
                let name = east().claim_name(&("n".repeat(length) + last), family);
                assert!(names.insert(Name::new(&name).unwrap()), "{name}");
            }
        }
    }

    #[test]
    fn owner_of_another_cluster_with_the_same_name_is_no_node() {
        for (owner, node) in [
            ("east/n/0123abcd", Some("n")),
            ("east/n/ffffffff", None),
            ("west/n/0123abcd", None),
            ("east/n", None),
        ] {
            assert_eq!(east().node_of(Some(&Owner::new(owner).unwrap())), node);
        }
    }
}
