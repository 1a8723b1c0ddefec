//! Updates the gauges for this node's Raft status. A gauge that no longer applies is NaN: a former leader knows nothing of the
//! followers, and without a majority there is no clock offset.

use std::collections::BTreeSet;

use super::freshness::READY_STALENESS_MAX;
use crate::consensus::RaftStatus;

/// Sets the Raft gauges, and remembers which peers have gauges, so that it can reset those of former peers.
#[derive(Debug, Default)]
pub(super) struct RaftGauges {
    peers: BTreeSet<u64>,
}

impl RaftGauges {
    /// Sets all Raft gauges. `skew_seconds` is how far this node's wall clock is ahead of the majority's, and
    /// `silent` has the members that do not answer this node.
    pub(super) fn set(
        &mut self,
        status: &RaftStatus,
        applied_index: u64,
        skew_seconds: Option<f64>,
        silent: &BTreeSet<u64>,
    ) {
        let last = status.last_log_index.unwrap_or(0);
        metrics::gauge!("ipam_raft_term").set(to_gauge_value(status.leadership.term));
        // Count this node as leader only if a quorum has confirmed it recently, because openraft keeps a node as leader
        // after it has lost its followers.
        let leads = status.leads_quorum(READY_STALENESS_MAX);
        metrics::gauge!("ipam_raft_is_leader").set(if leads { 1.0 } else { 0.0 });
        metrics::gauge!("ipam_build_info", "version" => env!("CARGO_PKG_VERSION")).set(1.0);
        metrics::gauge!("ipam_raft_last_log_index").set(to_gauge_value(last));
        metrics::gauge!("ipam_raft_applied_index").set(to_gauge_value(applied_index));
        metrics::gauge!("ipam_raft_clock_apart_seconds").set(skew_seconds.unwrap_or(f64::NAN));
        for (id, matched) in &status.matched {
            let lag = last.saturating_sub(matched.unwrap_or(0));
            // A leader without a quorum may itself be cut off, so it must not report the healthy members as unreachable.
            let unreachable = leads.then(|| f64::from(silent.contains(id)));
            set_peer_gauges(*id, to_gauge_value(lag), unreachable.unwrap_or(f64::NAN));
        }
        let peers: BTreeSet<u64> = status.matched.keys().copied().collect();
        for gone in self.peers.difference(&peers) {
            set_peer_gauges(*gone, f64::NAN, f64::NAN);
        }
        self.peers = peers;
    }
}

fn set_peer_gauges(peer: u64, lag: f64, unreachable: f64) {
    metrics::gauge!("ipam_raft_peer_lag", "peer" => peer.to_string()).set(lag);
    metrics::gauge!("ipam_raft_peer_unreachable", "peer" => peer.to_string()).set(unreachable);
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a metric; such numbers stay below 2^52"
)]
fn to_gauge_value(value: u64) -> f64 {
    value as f64
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn former_leader_and_node_without_quorum_report_unknown_gauges() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let shown = recorder.handle();
        let mut gauges = RaftGauges::default();
        let leads = RaftStatus {
            matched: BTreeMap::from([(2, Some(0)), (3, None)]),
            ..RaftStatus::default()
        };
        let without_3 = RaftStatus {
            matched: BTreeMap::from([(2, Some(0))]),
            ..RaftStatus::default()
        };
        // The node's status, the clock skew, and the expected lines.
        let cases = [
            (
                &leads,
                Some(0.5),
                ["peer=\"2\"} 0", "peer=\"3\"} 0", "apart_seconds 0.5"],
            ),
            (
                &without_3,
                Some(0.5),
                ["peer=\"2\"} 0", "peer=\"3\"} NaN", "apart_seconds 0.5"],
            ),
            (
                &RaftStatus::default(),
                None,
                ["peer=\"2\"} NaN", "peer=\"3\"} NaN", "apart_seconds NaN"],
            ),
            (
                &leads,
                Some(0.0),
                ["peer=\"2\"} 0", "peer=\"3\"} 0", "apart_seconds 0"],
            ),
        ];
        metrics::with_local_recorder(&recorder, || {
            for (status, skew_seconds, expected) in cases {
                gauges.set(status, 0, skew_seconds, &BTreeSet::new());
                let text = shown.render();
                for line in expected {
                    assert!(
                        text.lines().any(|shown| shown.ends_with(line)),
                        "{line} is missing in\n{text}"
                    );
                }
            }
        });
    }
}
