//! Decides when the addresses of a deleted Kubernetes node are released, and which. It does no I/O.
//!
//! 1. A Node must be absent for the whole grace period. A restart or a failed read starts the period again.
//! 2. The revision at the start of the period is a fence. A host with a newer claim is alive, and loses nothing.
//! 3. Only claims that carry the CNI plugin's labels are released.
//! 4. At most [`NODE_RELEASES_PER_ROUND_MAX`] nodes are released in a round.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Result, ensure};
use api::views::Claim;
use tokio::time::Instant;

const NODE_RELEASES_PER_ROUND_MAX: usize = 3;

/// Tracks the deleted Nodes whose addresses are not released yet, because their grace period is still running.
#[derive(Debug)]
pub(crate) struct DeletedNodes {
    grace: Duration,
    absences: BTreeMap<String, NodeAbsence>,
}

/// The time and ipamd's revision at which a Node was first seen to be missing.
#[derive(Debug, Clone, Copy)]
struct NodeAbsence {
    missing_since: Instant,
    revision: u64,
}

impl DeletedNodes {
    pub(crate) fn new(grace: Duration) -> Self {
        let absences = BTreeMap::new();
        Self { grace, absences }
    }

    /// Returns the known Nodes that are not present, and ends the grace period of all others.
    pub(crate) fn track_missing(
        &mut self,
        known: &BTreeSet<String>,
        present: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>> {
        ensure!(!present.is_empty(), "the Kubernetes API lists no Node");
        let missing = known - present;
        self.absences.retain(|node, _| missing.contains(node));
        Ok(missing)
    }

    /// Starts the grace period of a missing Node. Returns false, and changes nothing, if the period has already
    /// started.
    pub(crate) fn start_grace_period(
        &mut self,
        node: &str,
        missing_since: Instant,
        revision: u64,
    ) -> bool {
        let is_new = !self.absences.contains_key(node);
        if is_new {
            let absence = NodeAbsence {
                missing_since,
                revision,
            };
            self.absences.insert(node.to_owned(), absence);
        }
        is_new
    }

    pub(crate) fn restart_grace_periods(&mut self) {
        self.absences.clear();
    }

    /// Removes and returns the Nodes whose addresses are due for release in this round. Each comes with its fence:
    /// ipamd's revision at the start of its grace period.
    pub(crate) fn take_due(&mut self, now: Instant) -> Vec<(String, u64)> {
        let grace = self.grace;
        self.absences
            .extract_if(.., |_, absence| now - absence.missing_since >= grace)
            .take(NODE_RELEASES_PER_ROUND_MAX)
            .map(|(node, absence)| (node, absence.revision))
            .collect()
    }
}

/// Selects the claims to release for a deleted Node: those that the CNI plugin made on the host, or that were imported
/// for it. Returns `None` if any of them is newer than the revision `fence`, which shows that the host is alive.
pub(crate) fn claims_to_release(
    node: &str,
    fence: u64,
    mut claims: Vec<Claim>,
) -> Option<Vec<Claim>> {
    claims.retain(|claim| {
        let labels = &claim.labels.0;
        let owner = claim.owner.as_ref().map(ToString::to_string);
        let first_segment = owner.as_deref().and_then(|owner| owner.split('/').next());
        let host = labels.get("node").map(String::as_str).or(first_segment);
        host == Some(node) && labels.contains_key("container") && labels.contains_key("interface")
    });
    let is_alive = claims.iter().any(|claim| claim.status.revision > fence);
    (!is_alive).then_some(claims)
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Map, Value, json};

    use super::*;

    const GRACE_SECONDS: u64 = 600;

    /// Runs the controller's rounds on a clock of its own. The revision equals the time.
    struct ControllerSimulation {
        start: Instant,
        known_nodes: BTreeSet<String>,
        deleted: DeletedNodes,
    }

    impl ControllerSimulation {
        fn with_known_nodes(nodes: &str) -> Self {
            Self {
                start: Instant::now(),
                known_nodes: node_name_set(nodes),
                deleted: DeletedNodes::new(Duration::from_secs(GRACE_SECONDS)),
            }
        }

        /// Returns the Nodes that are due, as `NAME@FENCE`.
        fn run_round(&mut self, second: u64, present: &str) -> Vec<String> {
            let now = self.start + Duration::from_secs(second);
            for node in self
                .deleted
                .track_missing(&self.known_nodes, &node_name_set(present))
                .unwrap()
            {
                self.deleted.start_grace_period(&node, now, second);
            }
            let due = self.deleted.take_due(now).into_iter();
            due.map(|(node, fence)| format!("{node}@{fence}")).collect()
        }
    }

    fn node_name_set(text: &str) -> BTreeSet<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    /// `labels` are `KEY=VALUE`, separated by spaces.
    pub(crate) fn sample_claim(owner: &str, labels: &str, revision: u64) -> Claim {
        let pairs = labels.split(' ').filter_map(|pair| pair.split_once('='));
        let labels: Map<String, Value> = pairs
            .map(|(key, value)| (key.into(), value.into()))
            .collect();
        let time = "2026-01-01T00:00:00.000Z";
        let claim = json!({"name": "claim", "owner": owner, "labels": labels, "status": {
            "phase": "Allocated", "allocatedCIDR": "10.0.0.2/32", "subnet": "10.0.0.0/24", "pool": "pods",
            "generation": 1, "returned": false, "allocatedAt": time, "firstAllocatedAt": time,
            "revision": revision, "conditions": [],
        }});
        serde_json::from_str(&claim.to_string()).unwrap()
    }

    #[test]
    fn deleted_node_is_released_after_grace_period_fenced_by_first_revision() {
        let mut rounds = ControllerSimulation::with_known_nodes("a b");
        assert!(rounds.run_round(10, "a").is_empty());
        assert!(rounds.run_round(609, "a").is_empty());
        assert_eq!(rounds.run_round(610, "a"), ["b@10"]);
    }

    #[test]
    fn returning_node_restarts_its_grace_period() {
        let mut rounds = ControllerSimulation::with_known_nodes("a b c");
        rounds.run_round(0, "a");
        rounds.run_round(300, "a b");
        assert_eq!(rounds.run_round(600, "a"), ["c@0"]);
        assert!(rounds.run_round(1199, "a c").is_empty());
        assert_eq!(rounds.run_round(1200, "a c"), ["b@600"]);
    }

    #[test]
    fn failed_round_restarts_grace_periods_of_missing_nodes() {
        let mut rounds = ControllerSimulation::with_known_nodes("a b");
        rounds.run_round(0, "a");
        rounds.deleted.restart_grace_periods();
        assert!(rounds.run_round(600, "a").is_empty());
        assert_eq!(rounds.run_round(1200, "a"), ["b@600"]);
    }

    #[test]
    fn node_that_kept_its_claims_gets_new_grace_period_and_fence() {
        let mut rounds = ControllerSimulation::with_known_nodes("a b");
        rounds.run_round(0, "a");
        assert_eq!(rounds.run_round(600, "a"), ["b@0"]);
        assert!(rounds.run_round(610, "a").is_empty());
        assert_eq!(rounds.run_round(1210, "a"), ["b@610"]);
    }

    #[test]
    fn at_most_three_deleted_nodes_are_released_per_round() {
        let mut rounds = ControllerSimulation::with_known_nodes("a b c d e f");
        rounds.run_round(0, "a");
        assert_eq!(rounds.run_round(600, "a"), ["b@0", "c@0", "d@0"]);
        assert_eq!(rounds.run_round(610, "a"), ["e@0", "f@0"]);
    }

    #[test]
    fn empty_node_list_is_an_error() {
        let mut deleted = DeletedNodes::new(Duration::ZERO);
        assert!(
            deleted
                .track_missing(&node_name_set("a b"), &node_name_set(""))
                .is_err()
        );
    }

    #[test]
    fn only_cni_claims_of_the_deleted_node_are_released() {
        for (owner, labels, is_released) in [
            (
                "gone/net/c/eth0",
                "node=gone container=c interface=eth0",
                true,
            ),
            // Imported, and sticky.
            ("gone/net/c/eth0", "container=c interface=eth0", true),
            (
                "pod/default/web",
                "node=gone container=c interface=eth0",
                true,
            ),
            // On other hosts.
            (
                "pod/default/web",
                "node=other container=c interface=eth0",
                false,
            ),
            ("pod/default/web", "container=c interface=eth0", false),
            (
                "gone/net/c/eth0",
                "node=other container=c interface=eth0",
                false,
            ),
            ("gone-2/net/c/eth0", "container=c interface=eth0", false),
            // Not made by the plugin.
            ("gone/manual", "", false),
            ("gone/manual", "node=gone container=c", false),
            ("gone/manual", "node=gone interface=eth0", false),
        ] {
            let released =
                claims_to_release("gone", 1, vec![sample_claim(owner, labels, 1)]).unwrap();
            assert_eq!(!released.is_empty(), is_released, "{owner} with {labels}");
        }
    }

    #[test]
    fn host_with_claim_newer_than_fence_keeps_all_claims() {
        let on = |node: &str, revision| {
            let labels = format!("node={node} container=c interface=eth0");
            sample_claim("pod/default/web", &labels, revision)
        };
        let released = |newest| claims_to_release("gone", 7, vec![on("gone", 1), newest]);
        assert_eq!(released(on("gone", 8)), None);
        assert_eq!(released(on("gone", 7)).unwrap().len(), 2);
        assert_eq!(released(on("other", 8)).unwrap(), [on("gone", 1)]);
    }
}
