//! Decides which Nodes the roll call waits for. In the roll call after an installation, pools stay closed until the
//! hosts have reported their pods' addresses. This module does no I/O.
//!
//! 1. The roll call waits for every Node, however long that takes: nothing else knows the addresses of a secondary
//!    network.
//! 2. A first installation does not wait for a Node that is down. An installation counts as the first if every host
//!    that has answered says so.

use std::collections::{BTreeMap, BTreeSet};

use api::views::TenantRecovery;
use ipam_types::name::Name;

use crate::kubernetes::Node;

/// Returns the names of the Nodes that have yet to answer the roll call. The set is empty if no roll call is running.
pub(crate) fn awaited_nodes(
    reports: &TenantRecovery,
    nodes: &BTreeMap<String, Node>,
) -> BTreeSet<String> {
    let report = |node: &Node| reports.report_of(&node.name);
    let mut answers = nodes.values().filter_map(report).peekable();
    let is_first = answers.peek().is_some() && answers.all(|one| one.details.first_install);
    nodes
        .values()
        .filter(|node| reports.has_roll_call() && report(node).is_none())
        .filter(|node| !is_first || node.is_ready)
        .map(|node| node.name.clone())
        .filter(|name| Name::new(name).is_ok())
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_first_installation_leaves_out_a_node_that_is_down() {
        let nodes = BTreeMap::from(["a", "b", "down"].map(|name| {
            let node = Node {
                name: name.to_owned(),
                is_ready: name != "down",
                ..Node::default()
            };
            (name.to_owned(), node)
        }));
        for (answers, expected) in [
            (&[][..], "a b down"),
            (&[("a", true)], "b"),
            (&[("a", true), ("b", true)], ""),
            (&[("a", true), ("b", false)], "down"),
            (&[("stranger", true)], "a b down"),
        ] {
            let hosts = answers.iter().map(|(node, is_first)| {
                json!({"node": node, "reportedAt": "2026-01-01T00:00:00.000Z", "recovered": 0, "conflictCount": 0,
                    "conflicts": [], "details": {"firstInstall": is_first}})
            });
            let reports =
                json!({"active": false, "rollCall": true, "hosts": hosts.collect::<Vec<_>>()});
            let reports = serde_json::from_str(&reports.to_string()).unwrap();
            let awaited = Vec::from_iter(awaited_nodes(&reports, &nodes));
            assert_eq!(awaited.join(" "), expected, "{answers:?}");
        }
    }
}
