//! Compares the pod CIDRs of the Nodes with their claims. It does no I/O.
//!
//! 1. A claim is in use if its Node has that CIDR. A `deletionTimestamp` changes nothing: the pods still run.
//! 2. A Node without CIDRs keeps its claims, because an earlier patch may yet succeed.
//! 3. No Node gets a block that overlaps another Node's CIDR, even if ipamd does not hold that CIDR.

use std::collections::BTreeMap;

use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::{Family, Prefix};

use crate::kubernetes::Node;

/// The claims of this cluster, by Node and family.
pub(super) type Claims = BTreeMap<(String, Family), NodeClaim>;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeClaim {
    pub(super) node: String,
    pub(super) name: Name,
    pub(super) generation: u64,
    pub(super) block: Prefix,
    /// Whether the claim comes from a backup and lies in a closed pool. Any recovery claim for the block would replace
    /// it, until the controller confirms it.
    pub(super) is_unconfirmed: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Comparison<'a> {
    pub(super) nodes: &'a BTreeMap<String, Node>,
    pub(super) claims: &'a Claims,
}

/// The claims that no Node uses.
#[derive(Debug, Default)]
pub(super) struct UnusedClaims {
    /// The claims whose Node is deleted, and would get its block again if it returned.
    pub(super) of_deleted_nodes: Vec<NodeClaim>,
    /// The claims whose Node has other CIDRs, or must not get the claim's block.
    pub(super) superseded: Vec<NodeClaim>,
}

impl<'a> Comparison<'a> {
    pub(super) fn claim(self, node: &str, family: Family) -> Option<&'a NodeClaim> {
        self.claims.get(&(node.to_owned(), family))
    }

    /// All pod CIDRs, each with its Node.
    pub(super) fn pod_cidrs(self) -> impl Iterator<Item = (&'a str, Prefix)> {
        let of_node = |node: &'a Node| node.pod_cidrs.iter().map(|it| (node.name.as_str(), *it));
        self.nodes.values().flat_map(of_node)
    }

    /// Returns the pod CIDRs, each with its Node's name, that have no claim or only an unconfirmed claim from a backup.
    pub(super) fn unrecorded(self) -> impl Iterator<Item = (&'a str, Prefix)> {
        self.pod_cidrs().filter(move |(node, cidr)| {
            let claim = self.claim_holding(node, *cidr);
            claim.is_none_or(|claim| claim.is_unconfirmed)
        })
    }

    /// The pod CIDRs that ipamd does not hold for their Nodes, and might therefore allocate.
    pub(super) fn unheld(self) -> Vec<Prefix> {
        let cidrs = self.pod_cidrs();
        let unheld = cidrs.filter(|(node, cidr)| self.claim_holding(node, *cidr).is_none());
        unheld.map(|(_, cidr)| cidr).collect()
    }

    /// Returns the claims that no Node uses. `may_assign` says whether a Node without CIDRs may get a block, as far as
    /// the pools, their labels and the Service CIDRs are concerned.
    pub(super) fn unused(self, may_assign: impl Fn(&Node, Prefix) -> bool) -> UnusedClaims {
        let (mut unused, unheld) = (UnusedClaims::default(), self.unheld());
        for claim in self.claims.values() {
            let is_taken = || unheld.iter().any(|cidr| cidr.overlaps(claim.block));
            let is_superseded = match self.nodes.get(&claim.node) {
                None if !is_taken() => {
                    unused.of_deleted_nodes.push(claim.clone());
                    continue;
                }
                None => true,
                Some(node) if node.pod_cidrs.is_empty() => {
                    is_taken() || !may_assign(node, claim.block)
                }
                Some(node) => !node
                    .pod_cidrs
                    .iter()
                    .any(|cidr| claim.block.contains(*cidr)),
            };
            unused
                .superseded
                .extend(is_superseded.then(|| claim.clone()));
        }
        unused
    }

    /// Returns the name of a Node other than `node` whose pod CIDR or claim overlaps `block`, if there is such a Node.
    pub(super) fn other_user(self, node: &str, block: Prefix) -> Option<&'a str> {
        let claimed = self.claims.values().map(|it| (it.node.as_str(), it.block));
        let mut used = self.pod_cidrs().chain(claimed);
        let other = used.find(|(other, cidr)| cidr.overlaps(block) && *other != node);
        other.map(|(other, _)| other)
    }

    /// Returns the Node's claim if it contains `cidr`. The two need not be equal, because an operator may have grown
    /// the claim.
    fn claim_holding(self, node: &str, cidr: Prefix) -> Option<&'a NodeClaim> {
        let claim = self.claim(node, cidr.family());
        claim.filter(|claim| claim.block.contains(cidr))
    }
}

/// The parts of a pool that lie outside the `avoided` blocks; `None` if that is the whole pool.
pub(super) fn assignable_ranges(pool: &[Prefix], avoided: &[Prefix]) -> Option<Vec<Range>> {
    let is_in_pool = |block: &Prefix| pool.iter().any(|cidr| cidr.overlaps(*block));
    let parts = |cidr: &Prefix| Range::from(*cidr).without(avoided.iter().map(|it| (*it).into()));
    let has_holes = avoided.iter().any(is_in_pool);
    has_holes.then(|| pool.iter().flat_map(parts).collect())
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::node_cidrs::pool_choice::{LabeledPool, PoolChoice};

    const NODE_NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

    fn node(name: &str, cidrs: &[Prefix]) -> (String, Node) {
        let node = Node {
            name: name.to_owned(),
            pod_cidrs: cidrs.to_vec(),
            ..Node::default()
        };
        (name.to_owned(), node)
    }

    fn claim(node: &str, block: Prefix) -> ((String, Family), NodeClaim) {
        let claim = NodeClaim {
            node: node.to_owned(),
            name: Name::new(node).unwrap(),
            generation: 1,
            block,
            is_unconfirmed: false,
        };
        ((node.to_owned(), block.family()), claim)
    }

    /// A /23, /24 or /25 of 10.0.0.0/21.
    fn random_block(random: &mut StdRng) -> Prefix {
        let address = [10, 0, random.random_range(0..8), random.random()];
        Prefix::around(address.into(), random.random_range(23..=25)).unwrap()
    }

    #[test]
    fn claim_is_unused_only_if_its_node_is_gone_or_cannot_have_it() {
        let block = |text: &str| text.parse::<Prefix>().unwrap();
        let nodes = BTreeMap::from([
            node("using", &[block("10.0.1.0/24")]),
            node("grown", &[block("10.0.2.0/24")]),
            node("waiting", &[]),
            node("outside", &[]),
            node("overtaken", &[]),
            node("changed", &[block("10.0.6.0/23")]),
        ]);
        let claims = BTreeMap::from([
            claim("using", block("10.0.1.0/24")),
            claim("using", block("fd00::/64")),
            claim("grown", block("10.0.2.0/23")),
            claim("waiting", block("10.0.4.0/24")),
            claim("outside", block("10.9.0.0/24")),
            claim("changed", block("10.0.5.0/24")),
            claim("overtaken", block("10.0.6.0/24")),
            claim("replaced", block("10.0.7.0/24")),
            claim("deleted", block("10.0.8.0/24")),
        ]);
        let (nodes, claims) = (&nodes, &claims);
        let unused = Comparison { nodes, claims }.unused(|_, it| block("10.0.0.0/16").contains(it));
        let names =
            |claims: Vec<NodeClaim>| claims.into_iter().map(|it| it.node).collect::<Vec<_>>();
        assert_eq!(names(unused.of_deleted_nodes), ["deleted"]);
        assert_eq!(
            names(unused.superseded),
            ["changed", "outside", "overtaken", "replaced", "using"]
        );
    }

    /// The Nodes have any CIDRs and racks, and ipamd any claims, as after a restore or under a second allocator.
    #[test]
    fn no_claim_in_use_is_released_and_no_pod_cidr_is_assignable() {
        let pool = ["10.0.0.0/21".parse().unwrap()];
        let rack_cidr = |rack: &str| -> Prefix {
            let cidr = if rack == "0" {
                "10.0.0.0/22"
            } else {
                "10.0.4.0/22"
            };
            cidr.parse().unwrap()
        };
        let rack_pools = ["0", "1"].map(|rack| LabeledPool {
            name: Name::new(rack).unwrap(),
            family: Family::IPv4,
            cidrs: vec![rack_cidr(rack)],
            values: Some(vec![rack.to_owned()]),
        });
        let choice = PoolChoice {
            label_keys: &["rack".to_owned()],
            pools: rack_pools.into(),
        };
        for seed in 0..2_000 {
            let mut random = StdRng::seed_from_u64(seed);
            let (mut nodes, mut claims) = (BTreeMap::new(), Claims::new());
            for name in NODE_NAMES {
                let (cidr, other) = (random_block(&mut random), random_block(&mut random));
                nodes.extend(
                    [None, Some(node(name, &[])), Some(node(name, &[cidr]))]
                        [random.random_range(0..3)]
                    .clone(),
                );
                let block = [None, Some(cidr), Some(other)][random.random_range(0..3)];
                let is_free = |block: &Prefix| !claims.values().any(|it| it.block.overlaps(*block));
                claims.extend(block.filter(is_free).map(|block| claim(name, block)));
            }
            for node in nodes.values_mut() {
                let rack = [None, Some("0"), Some("1")][random.random_range(0..3)];
                node.labels = rack.map(|rack| ("rack", rack)).into_iter().collect();
            }
            let comparison = |claims| Comparison {
                nodes: &nodes,
                claims,
            };
            let is_pod_cidr = |range: Range| {
                let mut cidrs = nodes.values().flat_map(|node| &node.pod_cidrs);
                cidrs.any(|cidr| range.overlaps((*cidr).into()))
            };
            let unused = comparison(&claims).unused(|node, block| choice.may_keep(node, block));
            for claim in unused.superseded.iter().chain(&unused.of_deleted_nodes) {
                let mut own = nodes
                    .get(&claim.node)
                    .into_iter()
                    .flat_map(|it| &it.pod_cidrs);
                assert!(!own.any(|cidr| claim.block.contains(*cidr)), "seed {seed}");
            }

            let mut kept = claims.clone();
            kept.retain(|_, claim| !unused.superseded.contains(claim));
            for claim in kept.values() {
                let may_be_assigned = nodes
                    .get(&claim.node)
                    .is_none_or(|it| it.pod_cidrs.is_empty());
                assert!(
                    !(may_be_assigned && is_pod_cidr(claim.block.into())),
                    "seed {seed}"
                );
            }
            for node in nodes.values().filter(|it| it.pod_cidrs.is_empty()) {
                let claim = comparison(&kept).claim(&node.name, Family::IPv4);
                if let Some((claim, rack)) = claim.zip(node.labels.get("rack")) {
                    assert!(rack_cidr(rack).contains(claim.block), "seed {seed}");
                }
            }
            let ranges = assignable_ranges(&pool, &comparison(&kept).unheld());
            for range in ranges.unwrap_or(vec![pool[0].into()]) {
                let free = range.without(kept.values().map(|it| it.block.into()));
                assert!(!free.into_iter().any(is_pod_cidr), "seed {seed}");
            }
        }
    }
}
