//! Network partitions: an isolated node, a majority and a minority, one-way links, and overlapping majorities.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use anyhow::Result;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::injection::Injection;
use super::kinds::FaultKind;
use super::testbed::Effect;
use crate::real::firewall::{self, FirewallRules};
use crate::real::world;

/// Partitions the nodes as the kind specifies, then heals the partition.
pub(super) async fn inject_partition(fault: &mut Injection<'_>) -> Result<Effect> {
    let Some(shape) = random_partition(fault).await? else {
        return Ok(Effect::None);
    };
    let table = fault.firewall_table();
    for (id, rules) in &shape.rules {
        firewall::apply_firewall_rules(*id, &table, rules)?;
    }
    fault.record_start(&shape.nodes, shape.description);
    if fault.kind == FaultKind::IsolateLeader {
        fault.expect_write_if_alone().await;
    }
    fault.hold(1_500..4_000).await;
    let mut has_dropped = false;
    for id in shape.rules.keys() {
        has_dropped |= firewall::remove_firewall_table(*id, &table)?;
    }
    Ok(has_dropped.into())
}

/// Cuts the leader off from two followers. Of five nodes, it also kills one, so the majority needs the vote of the follower that
/// still hears the leader.
pub(super) async fn strand_leader(fault: &mut Injection<'_>) -> Result<Effect> {
    let Some(leader) = fault.wait_for_leader().await? else {
        return Ok(Effect::None);
    };
    let mut cut_off = fault.nodes_other_than(leader);
    let Some(killed) = fault.reserve_processes(cut_off.clone()) else {
        return Ok(Effect::None);
    };
    cut_off.retain(|id| !killed.contains(id));
    cut_off.shuffle(&mut fault.random);
    cut_off.truncate(2);
    fault.cluster.kill_nodes(&killed)?;
    let table = fault.firewall_table();
    let rules = FirewallRules::isolate_from(node_addresses(&cut_off));
    firewall::apply_firewall_rules(leader, &table, &rules)?;
    fault.record_start(
        &[leader],
        &format!("from {cut_off:?}, with {killed:?} killed"),
    );
    fault.expect_write_if_alone().await;
    fault.hold(300..1_500).await;
    let has_dropped = firewall::remove_firewall_table(leader, &table)?;
    fault.cluster.start_nodes(&killed)?;
    Ok((has_dropped || !killed.is_empty()).into())
}

/// A partition.
struct PartitionLayout {
    /// The nodes that the history names as affected.
    nodes: Vec<u64>,
    rules: BTreeMap<u64, FirewallRules>,
    description: &'static str,
}

/// Chooses the partition. Returns `None` if it needs a leader, and there is none.
async fn random_partition(fault: &mut Injection<'_>) -> Result<Option<PartitionLayout>> {
    let all = fault.cluster.ids().len();
    Ok(Some(match fault.kind {
        FaultKind::IsolateLeader => {
            let Some(leader) = fault.wait_for_leader().await? else {
                return Ok(None);
            };
            isolating_partition(fault, vec![leader])
        }
        FaultKind::Split => {
            let minority = fault.random_nodes(all / 2);
            isolating_partition(fault, minority)
        }
        FaultKind::OneWayIn | FaultKind::OneWayOut => {
            let node = fault.random_node_leader_biased().await?;
            let others = node_addresses(&fault.nodes_other_than(node));
            let rules = if fault.kind == FaultKind::OneWayIn {
                FirewallRules {
                    drop_from: others,
                    ..FirewallRules::default()
                }
            } else {
                FirewallRules {
                    drop_to: others,
                    ..FirewallRules::default()
                }
            };
            PartitionLayout {
                nodes: vec![node],
                rules: BTreeMap::from([(node, rules)]),
                description: "among its peers",
            }
        }
        FaultKind::Bridge => {
            let order = fault.random_nodes(all);
            let is_ring = fault.random.random_bool(0.5);
            overlapping_majorities(order, is_ring)
        }
        _ => {
            let nodes = fault.random_nodes(1);
            isolating_partition(fault, nodes)
        }
    }))
}

/// Isolates some nodes from the other peers, and possibly from clients too.
fn isolating_partition(fault: &mut Injection<'_>, nodes: Vec<u64>) -> PartitionLayout {
    let mut rest = fault.cluster.ids();
    rest.retain(|id| !nodes.contains(id));
    let only_peer_port = fault.random.random_bool(0.5);
    let mut apart = node_addresses(&rest);
    if !only_peer_port {
        apart.push(world::BRIDGE_ADDRESS);
    }
    let rules = FirewallRules {
        only_peer_port,
        ..FirewallRules::isolate_from(apart)
    };
    PartitionLayout {
        rules: nodes.iter().map(|id| (*id, rules.clone())).collect(),
        nodes,
        description: if only_peer_port {
            "from their peers"
        } else {
            "from their peers and from clients"
        },
    }
}

/// Majorities that overlap: of five, two pairs that have one node in common, or a ring in which each sees its neighbours;
/// of three, two that have one in common.
fn overlapping_majorities(order: Vec<u64>, is_ring: bool) -> PartitionLayout {
    let last = order.len() - 1;
    let apart = |one: usize, other: usize| {
        if is_ring && order.len() > 3 {
            let distance = one.abs_diff(other);
            distance != 1 && distance != last
        } else {
            // The one in the middle sees all.
            (one < last / 2) != (other < last / 2) && one.max(other) != last
        }
    };
    let rules_of = |index: usize| {
        let others = (0..order.len()).filter(|other| *other != index && apart(index, *other));
        let others: Vec<u64> = others.map(|other| order[other]).collect();
        FirewallRules::isolate_from(node_addresses(&others))
    };
    let rules = order.iter().enumerate();
    PartitionLayout {
        rules: rules.map(|(index, id)| (*id, rules_of(index))).collect(),
        description: if is_ring && order.len() > 3 {
            "in a ring"
        } else {
            "with the last one in the middle"
        },
        nodes: order,
    }
}

fn node_addresses(ids: &[u64]) -> Vec<Ipv4Addr> {
    ids.iter().map(|id| world::node_ip_address(*id)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The nodes that each node can reach, including itself.
    fn reachable_nodes_by_node(order: &[u64], is_ring: bool) -> Vec<BTreeSet<u64>> {
        let shape = overlapping_majorities(order.to_vec(), is_ring);
        let of = |id: &u64| {
            let rules = &shape.rules[id];
            assert_eq!(rules.drop_from, rules.drop_to);
            let apart = rules
                .drop_from
                .iter()
                .filter_map(|at| world::node_with_address(*at));
            let apart: BTreeSet<u64> = apart.collect();
            order
                .iter()
                .copied()
                .filter(|other| !apart.contains(other))
                .collect()
        };
        order.iter().map(of).collect()
    }

    #[test]
    fn bridge_partition_gives_nodes_different_majorities() {
        for (order, is_ring) in [
            (vec![3, 1, 2], false),
            (vec![3, 1, 2], true),
            (vec![4, 2, 5, 1, 3], false),
            (vec![4, 2, 5, 1, 3], true),
        ] {
            let seen = reachable_nodes_by_node(&order, is_ring);
            for (id, sees) in order.iter().zip(&seen) {
                assert!(sees.len() > order.len() / 2, "{id} of {order:?}: {sees:?}");
                assert!(sees.contains(id), "{id} of {order:?}: {sees:?}");
            }
            let different: BTreeSet<_> = seen.iter().collect();
            assert!(different.len() > 1, "{order:?}: {seen:?}");
        }
        assert!(
            reachable_nodes_by_node(&[1, 2, 3, 4, 5], true)
                .iter()
                .all(|sees| sees.len() == 3),
            "in a ring nobody sees all"
        );
    }
}
