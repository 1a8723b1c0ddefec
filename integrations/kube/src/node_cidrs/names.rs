//! The names and owners of the claims for Nodes.

use api::fields::PoolRef;
use api::requests::ClaimCreate;
use api::views::Pool;
use ipam_types::command::Manager;
use ipam_types::name::Owner;

use crate::reconcile::cluster::Cluster;

/// The request for a Node's block from a pool.
pub(super) fn claim_request(cluster: &Cluster, node: &str, pool: &Pool) -> ClaimCreate {
    ClaimCreate {
        name: Some(cluster.claim_name(node, pool.status.family)),
        pool: Some(PoolRef::from(pool.name.as_str())),
        owner: Some(cluster.owner(node)),
        manager: Some(Manager::NodeCidrs.as_str().to_owned()),
        ..ClaimCreate::default()
    }
}

/// Returns the Node's name from a claim's owner, `CLUSTER/NODE/ID`. Returns `None` if the owner is not a Node of this
/// cluster.
pub(super) fn node_of<'a>(cluster: &Cluster, owner: Option<&'a Owner>) -> Option<&'a str> {
    match owner?.as_str().split('/').collect::<Vec<_>>()[..] {
        [name, node, id] if name == cluster.name.as_str() && id == cluster.id => Some(node),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ipam_types::name::Name;
    use ipam_types::prefix::Family;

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
            assert_eq!(node_of(&east(), Some(&Owner::new(owner).unwrap())), node);
        }
    }
}
