//! Chooses a Node's pools by the labels that `--node-labels` lists, such as its rack. It does no I/O.
//!
//! 1. A pool fits a Node if both have the same value for each listed label. Without the flag, every pool fits every
//!    Node.
//! 2. There is no fallback pool. A Node's CIDRs cannot change, so a Node that is labeled late would keep a wrong CIDR.
//! 3. A Node needs a fitting pool of every address family in `--pools`.

use anyhow::{Result, ensure};
use api::views::Pool;
use ipam_types::name::{LABEL_KEY_BYTES_MAX, Name};
use ipam_types::prefix::{Family, Prefix};

use crate::kubernetes::Node;

/// The pools of `--pools` in their order, with their values for the labels of `--node-labels`.
#[derive(Debug)]
pub(super) struct PoolChoice<'a> {
    pub(super) label_keys: &'a [String],
    pub(super) pools: Vec<LabeledPool>,
}

/// The fields of a pool that decide which Nodes it serves.
#[derive(Debug)]
pub(super) struct LabeledPool {
    pub(super) name: Name,
    pub(super) family: Family,
    pub(super) cidrs: Vec<Prefix>,
    /// The pool's value for each of [`PoolChoice::label_keys`]. `None` if it lacks one of these labels, and so fits no Node.
    pub(super) values: Option<Vec<String>>,
}

/// An address family, and the positions in `--pools` of that family's pools that fit a Node, in the order in which they
/// are tried.
pub(super) type FittingPools = (Family, Vec<usize>);

impl<'a> PoolChoice<'a> {
    pub(super) fn new(label_keys: &'a [String], pools: &[Pool]) -> Self {
        let pools = pools.iter().map(|pool| {
            let values = label_keys.iter().map(|key| pool.labels.0.get(key).cloned());
            LabeledPool {
                name: pool.name.clone(),
                family: pool.status.family,
                cidrs: pool.allocated_cidrs().collect(),
                values: values.collect(),
            }
        });
        Self {
            label_keys,
            pools: pools.collect(),
        }
    }

    /// The address families, in the order of their first pools. A Node's CIDRs have this order.
    pub(super) fn families(&self) -> Vec<Family> {
        let mut families = Vec::new();
        for pool in &self.pools {
            if !families.contains(&pool.family) {
                families.push(pool.family);
            }
        }
        families
    }

    /// Returns the pools whose labels match the Node's, for each address family. The error says why the Node must wait.
    pub(super) fn fitting_pools(&self, node: &Node) -> Result<Vec<FittingPools>, String> {
        let values = self.values_of(node).map_err(|key| {
            let name = &node.name;
            format!(
                "the Node has no label {key}, by which its pool is chosen: run `kubectl label node {name} {key}=VALUE`"
            )
        })?;
        let of_family = |family: Family| {
            let pools = self.pools.iter().enumerate();
            let fitting = pools.filter(|(_, pool)| pool.family == family && pool.has(&values));
            let positions: Vec<usize> = fitting.map(|(position, _)| position).collect();
            if positions.is_empty() {
                return Err(format!(
                    "no {family} pool of the cluster has the Node's {}: label a pool, and list it in nodeCidrs.pools (--pools)",
                    self.describe(&values)
                ));
            }
            Ok((family, positions))
        };
        self.families().into_iter().map(of_family).collect()
    }

    /// Whether a Node without CIDRs may keep its claim of this block. A Node that lacks a label keeps a claim in any of the
    /// pools, because the label may turn out to fit.
    pub(super) fn may_keep(&self, node: &Node, block: Prefix) -> bool {
        self.pool_containing(block).is_some_and(|pool| {
            let values = self.values_of(node).ok();
            values.is_none_or(|values| pool.has(&values))
        })
    }

    /// Describes each CIDR of the Node whose pool is labeled for other Nodes, as after a change of the Node's label.
    pub(super) fn mismatches(&self, node: &Node) -> Vec<String> {
        let mismatch = |cidr: &Prefix| {
            let pool = self.pool_containing(*cidr)?;
            let of_pool = pool.values.as_ref()?;
            let of_node = match self.values_of(node) {
                Ok(values) if pool.has(&values) => return None,
                Ok(values) => self.describe(&values),
                Err(key) => format!("no label {key}"),
            };
            Some(format!(
                "{cidr} is from pool {} with {}, but the Node has {of_node}. It keeps the CIDR; correct the label, or replace the Node",
                pool.name,
                self.describe(of_pool)
            ))
        };
        node.pod_cidrs.iter().filter_map(mismatch).collect()
    }

    /// Describes each pool that lacks a listed label. Such a pool still holds the CIDRs that Nodes already have.
    pub(super) fn unlabeled_pool_warnings(&self) -> impl Iterator<Item = String> {
        let unlabeled = self.pools.iter().filter(|pool| pool.values.is_none());
        unlabeled.map(|LabeledPool { name, .. }| {
            let flags = self.label_keys.iter().map(|key| format!("--label {key}=VALUE"));
            format!(
                "pool {name} lacks a label of --node-labels, so no new Node gets a CIDR from it: run `ipamctl pool edit {name} {}`",
                flags.collect::<Vec<_>>().join(" ")
            )
        })
    }

    fn pool_containing(&self, block: Prefix) -> Option<&LabeledPool> {
        let contains = |pool: &&LabeledPool| pool.cidrs.iter().any(|cidr| cidr.contains(block));
        self.pools.iter().find(contains)
    }

    /// The Node's value for each listed label, or the first key that it lacks.
    fn values_of<'n>(&self, node: &'n Node) -> Result<Vec<&'n str>, &'a String> {
        let keys = self.label_keys.iter();
        keys.map(|key| node.labels.get(key).ok_or(key)).collect()
    }

    /// The listed labels with these values, such as `zone=1,rack=a`.
    fn describe(&self, values: &[impl AsRef<str>]) -> String {
        let pairs = self.label_keys.iter().zip(values);
        let pairs = pairs.map(|(key, value)| format!("{key}={}", value.as_ref()));
        pairs.collect::<Vec<_>>().join(",")
    }
}

impl LabeledPool {
    fn has(&self, values: &[&str]) -> bool {
        self.values.as_ref().is_some_and(|own| own == values)
    }
}

/// Parses an entry of `--node-labels`. The key must be valid both for a Node and for a pool.
pub(super) fn parse_label_key(key: &str) -> Result<String> {
    let is_key_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"._/-".contains(&byte);
    ensure!(
        (1..=LABEL_KEY_BYTES_MAX).contains(&key.len()) && key.bytes().all(is_key_byte),
        "expected a label key of at most {LABEL_KEY_BYTES_MAX} characters, such as rack"
    );
    Ok(key.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pools, each with its CIDR and its zone and rack.
    const POOLS: [(&str, &str, Option<[&str; 2]>); 6] = [
        ("a-6", "fd00:1::/56", Some(["1", "a"])),
        ("a", "10.1.0.0/16", Some(["1", "a"])),
        ("b", "10.2.0.0/16", Some(["1", "b"])),
        ("a-spare", "10.3.0.0/16", Some(["1", "a"])),
        ("other-zone", "10.4.0.0/16", Some(["2", "a"])),
        ("unlabeled", "10.9.0.0/16", None),
    ];

    fn with_choice(check: impl Fn(&PoolChoice<'_>)) {
        let pools = POOLS.map(|(name, cidr, values)| LabeledPool {
            name: Name::new(name).unwrap(),
            family: block(cidr).family(),
            cidrs: vec![block(cidr)],
            values: values.map(|values| values.map(str::to_owned).into()),
        });
        check(&PoolChoice {
            label_keys: &["zone", "rack"].map(str::to_owned),
            pools: pools.into(),
        });
    }

    fn block(text: &str) -> Prefix {
        text.parse().unwrap()
    }

    fn node(labels: &str, cidr: Option<&str>) -> Node {
        let labels = labels.split(',').filter_map(|it| it.split_once('='));
        Node {
            name: "n".to_owned(),
            labels: labels.collect(),
            pod_cidrs: cidr.map(block).into_iter().collect(),
            ..Node::default()
        }
    }

    #[test]
    fn node_needs_every_label_and_a_fitting_pool_of_every_family() {
        with_choice(|choice| {
            let fitting = choice.fitting_pools(&node("os=linux,rack=a,zone=1", None));
            let expected = [(Family::IPv6, vec![0]), (Family::IPv4, vec![1, 3])];
            assert_eq!(fitting.unwrap(), expected);
            for (labels, expected) in [
                ("zone=1", "the Node has no label rack"),
                (
                    "zone=1,rack=b",
                    "no IPv6 pool of the cluster has the Node's zone=1,rack=b",
                ),
                (
                    "zone=1,rack=",
                    "no IPv6 pool of the cluster has the Node's zone=1,rack=:",
                ),
            ] {
                let reason = choice.fitting_pools(&node(labels, None)).unwrap_err();
                assert!(reason.starts_with(expected), "{reason}");
            }
        });
    }

    #[test]
    fn waiting_node_loses_a_claim_only_if_its_labels_are_known_to_differ() {
        with_choice(|choice| {
            for (labels, claimed, may_keep) in [
                ("zone=1,rack=a", "10.3.0.0/24", true),
                ("zone=1,rack=b", "10.3.0.0/24", false),
                ("zone=1,rack=a", "10.9.0.0/24", false),
                ("zone=1", "10.3.0.0/24", true),
                ("zone=1", "10.200.0.0/24", false),
            ] {
                let result = choice.may_keep(&node(labels, None), block(claimed));
                assert_eq!(result, may_keep, "{labels} {claimed}");
            }
        });
    }

    #[test]
    fn cidr_is_a_mismatch_only_in_a_pool_for_other_nodes() {
        with_choice(|choice| {
            for (labels, cidr, expected) in [
                ("zone=1,rack=a", "10.1.0.0/24", None),
                ("zone=1,rack=a", "10.9.0.0/24", None),
                ("zone=1,rack=b", "10.1.0.0/24", Some("zone=1,rack=b")),
                ("zone=1", "10.1.0.0/24", Some("no label rack")),
            ] {
                let expected = expected.map(|it| {
                    format!("{cidr} is from pool a with zone=1,rack=a, but the Node has {it}")
                });
                let found = choice.mismatches(&node(labels, Some(cidr)));
                let sentence = found.first().and_then(|it| it.split(". ").next());
                assert_eq!(sentence, expected.as_deref());
            }
            assert_eq!(choice.unlabeled_pool_warnings().count(), 1);
        });
    }
}
