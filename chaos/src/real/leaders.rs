//! Polls the nodes during a fault test to find the current Raft leader, and records leader changes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster_tests::http::Connection;
use parking_lot::{Mutex, MutexGuard};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::recorder::RunRecorder;
use super::world;
use crate::history::HistoryEvent;

/// How often each node is asked.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout of each request.
const POLL_TIMEOUT: Duration = Duration::from_millis(400);
/// How long a node's response stays valid.
const LEADER_REPORT_TTL: Duration = Duration::from_millis(600);

/// The latest response of each node. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct LeaderTracker(Arc<Mutex<BTreeMap<u64, NodeLeadershipStatus>>>);

#[derive(Debug, Clone, Copy)]
struct NodeLeadershipStatus {
    at: Instant,
    /// The term in which the node leads, if it says that it does.
    leader_term: Option<u64>,
}

impl LeaderTracker {
    /// Asks all nodes, for as long as `tasks` are there.
    pub(super) fn start_polling(
        nodes: &[u64],
        recorder: &RunRecorder,
        tasks: &mut JoinSet<()>,
    ) -> Self {
        let leaders = Self::default();
        for node in nodes {
            tasks.spawn(leaders.clone().poll_node(*node, recorder.clone()));
        }
        leaders
    }

    /// The node that recently said that it leads, or the one with the highest term if several did.
    pub(super) fn current_leader(&self) -> Option<u64> {
        let reports = self.lock();
        let fresh = reports
            .iter()
            .filter(|(_, reports)| reports.at.elapsed() < LEADER_REPORT_TTL);
        let led = fresh.filter_map(|(node, reports)| Some((reports.leader_term?, *node)));
        led.max().map(|(_, node)| node)
    }

    async fn poll_node(self, node: u64, recorder: RunRecorder) {
        let mut connection =
            Connection::new(world::node_http_address(node)).with_deadline(POLL_TIMEOUT);
        let mut ticks = interval(LEADER_POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut noted = None;
        loop {
            ticks.tick().await;
            let Ok(reply) = connection.get("/v1/cluster").await else {
                continue;
            };
            let status = reply.json();
            if reply.status != 200 {
                continue;
            }
            let leader_term = status["term"]
                .as_u64()
                .filter(|_| status["leader"].as_u64() == Some(node));
            let at = Instant::now();
            self.lock()
                .insert(node, NodeLeadershipStatus { at, leader_term });
            if let Some(term) = leader_term.filter(|_| noted != leader_term) {
                recorder.record_event(HistoryEvent::Leader { node, term });
            }
            noted = leader_term.or(noted);
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, NodeLeadershipStatus>> {
        self.0.lock()
    }
}
