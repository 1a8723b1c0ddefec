//! Network faults: routes the traffic between nodes through a proxy that delays, stalls or closes connections.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use rand::RngExt;

use super::injection::Injection;
use super::kinds::FaultKind;
use super::testbed::Effect;
use crate::real::firewall;
use crate::real::proxy::{self, LinkConditions};

/// Routes all peer traffic through the proxy for a while.
pub(super) async fn inject_network_fault(fault: &mut Injection<'_>) -> Result<Effect> {
    let (ids, table) = (fault.cluster.ids(), fault.firewall_table());
    let (conditions, nodes, how) = random_link_fault(fault).await?;
    // Let connections open before stalling them.
    let at_first = LinkConditions {
        stalled: BTreeSet::new(),
        ..conditions.clone()
    };
    fault.proxy.set_link_conditions(at_first);
    for id in &ids {
        let ports: Vec<(u64, u16)> = fault
            .nodes_other_than(*id)
            .into_iter()
            .map(|peer| (peer, proxy::proxy_port(peer)))
            .collect();
        firewall::redirect_peer_traffic(*id, &table, &ports)?;
    }
    fault.record_start(&nodes, &how);
    if fault.kind == FaultKind::StalledNetwork {
        fault.sleep_random_ms(1_000..1_500).await;
        fault.proxy.set_link_conditions(conditions);
        fault.hold(1_000..3_500).await;
        fault.proxy.set_link_conditions(LinkConditions::default());
        fault.sleep_random_ms(300..500).await;
    } else {
        fault.hold(3_000..6_000).await;
    }
    for id in &ids {
        firewall::remove_firewall_table(*id, &table)?;
    }
    Ok(fault.proxy.clear_faults().into())
}

async fn random_link_fault(
    fault: &mut Injection<'_>,
) -> Result<(LinkConditions, Vec<u64>, String)> {
    let all = fault.cluster.ids();
    Ok(match fault.kind {
        FaultKind::SlowNetwork => {
            let least = fault.random.random_range(1..20);
            let most = fault.random.random_range(least..=50);
            let conditions = LinkConditions {
                delay: (Duration::from_millis(least), Duration::from_millis(most)),
                ..LinkConditions::default()
            };
            (conditions, all, format!("by {least} to {most} ms"))
        }
        FaultKind::StalledNetwork => {
            let node = fault.random_node_leader_biased().await?;
            let others = fault.nodes_other_than(node);
            let (stalled, how) = match fault.random.random_range(0..3) {
                0 => (
                    others.iter().map(|other| (node, *other)).collect(),
                    "to all others",
                ),
                1 => (
                    others.iter().map(|other| (*other, node)).collect(),
                    "from all others",
                ),
                _ => (BTreeSet::from([(node, others[0])]), "to one other"),
            };
            let conditions = LinkConditions {
                stalled,
                ..LinkConditions::default()
            };
            (conditions, vec![node], how.to_owned())
        }
        _ => {
            let conditions = LinkConditions {
                lifetime: Some((Duration::from_millis(20), Duration::from_millis(800))),
                ..LinkConditions::default()
            };
            (conditions, all, String::new())
        }
    })
}
