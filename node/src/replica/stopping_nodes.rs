//! The state of the shutdown lock: which nodes hold it, and why this node waits for it.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::peers::wire::NodeStatusReport;

/// Maximum number of log entries by which a node may lag and still count as caught up.
pub(super) const CAUGHT_UP_LAG_ENTRIES_MAX: u64 = 1_024;
/// How long to wait for a stopped node to come back.
const RESTART_TIMEOUT: Duration = Duration::from_mins(1);
/// How long after a node got permission to stop its reports are not taken as a sign of its restart. Such a report may
/// have been sent before the stop.
const POST_GRANT_STALE_REPORT_WINDOW: Duration = Duration::from_secs(1);

/// The nodes that got permission to stop, and why this node is still waiting.
#[derive(Debug, Default)]
pub(super) struct ShutdownLock {
    pub(super) stopping_nodes: Mutex<BTreeMap<u64, Instant>>,
    wait_reason: Mutex<Option<String>>,
}

impl ShutdownLock {
    /// Handles a node's status report. If the node had stopped, the report shows that it has restarted, and it gives up
    /// the shutdown lock once it has caught up.
    pub(super) fn record_report(&self, node: u64, report: NodeStatusReport) {
        let mut away = self.stopping_nodes.lock();
        let is_back = away
            .get(&node)
            .is_some_and(|since| since.elapsed() > POST_GRANT_STALE_REPORT_WINDOW);
        if is_back && report.last_log_index <= report.applied_index + CAUGHT_UP_LAG_ENTRIES_MAX {
            away.remove(&node);
        }
    }

    /// Why this node is delaying its shutdown.
    pub(super) fn wait_reason(&self) -> Option<String> {
        self.wait_reason.lock().clone()
    }

    /// Records why this node waits, and logs it once.
    pub(super) fn set_wait_reason(&self, reason: String) {
        let mut waits_for = self.wait_reason.lock();
        if waits_for.as_ref() != Some(&reason) {
            tracing::info!(%reason, "waiting before this node stops");
            *waits_for = Some(reason);
        }
    }

    pub(super) fn grant(&self, node: u64) {
        self.stopping_nodes.lock().insert(node, Instant::now());
    }

    pub(super) fn was_recently_allowed_to_stop(&self, node: u64) -> bool {
        let away = self.stopping_nodes.lock();
        away.get(&node)
            .is_some_and(|since| since.elapsed() < RESTART_TIMEOUT)
    }
}
