//! Tracks which tenants and tokens are sending requests, on this node and on the others. The HTTP server uses this for fair
//! sharing.
//!
//! One tenant's flood may hit all nodes while another tenant uses only one. So once a second, nodes report to each
//! other whether none, one or several are active.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use twox_hash::XxHash64;

/// How long a tenant or token counts as active after its last request.
const REQUESTER_ACTIVE_WINDOW: Duration = Duration::from_secs(1);
/// How long another node's report stays valid.
const ACTIVITY_REPORT_TTL: Duration = Duration::from_secs(3);

/// The activity value that means that no tenant or token is active.
pub(super) const NO_REQUESTER_ACTIVE: u64 = 0;
/// The activity value that means that more than one tenant or token is active.
const SEVERAL_REQUESTERS_ACTIVE: u64 = 1;

/// Identifies a tenant or a token by a hash of its name, which is the same on every node. The hash is never
/// `NO_REQUESTER_ACTIVE` or `SEVERAL_REQUESTERS_ACTIVE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Requester(u64);

impl Requester {
    pub(crate) fn of(name: impl Hash) -> Self {
        let mut hasher = XxHash64::default();
        name.hash(&mut hasher);
        Self(hasher.finish().max(SEVERAL_REQUESTERS_ACTIVE + 1))
    }
}

/// The active tenants and tokens on all nodes.
#[derive(Debug, Default)]
pub(crate) struct ClusterRequesterActivity {
    pub(crate) tenants: ActiveRequesters,
    pub(crate) tokens: ActiveRequesters,
}

/// The active tenants, or the active tokens.
#[derive(Debug, Default)]
pub(crate) struct ActiveRequesters {
    local: Mutex<LocalRequesterActivity>,
    reports: Mutex<BTreeMap<u64, (u64, Instant)>>,
    on_other_nodes: AtomicU64,
}

#[derive(Debug, Default)]
struct LocalRequesterActivity {
    last_request: Option<(Requester, Instant)>,
    /// The time of the latest request from a requester other than the requester in `last_request`.
    other_requester_at: Option<Instant>,
}

impl ActiveRequesters {
    /// Records a local request.
    pub(crate) fn record_request(&self, requester: Requester, now: Instant) {
        let mut here = self.local.lock();
        if let Some((before, at)) = here.last_request.replace((requester, now))
            && before != requester
        {
            here.other_requester_at = Some(at);
        }
    }

    /// Whether no other requester is active on any node.
    pub(crate) fn is_only_active_requester(&self, requester: Requester, now: Instant) -> bool {
        let all = [
            self.local_activity(now),
            self.on_other_nodes.load(Ordering::Relaxed),
        ];
        all.iter()
            .all(|who| [NO_REQUESTER_ACTIVE, requester.0].contains(who))
    }

    /// Which requesters are active on this node: `NO_REQUESTER_ACTIVE`, `SEVERAL_REQUESTERS_ACTIVE`, or the hash of the
    /// only active requester.
    pub(super) fn local_activity(&self, now: Instant) -> u64 {
        let here = self.local.lock();
        let is_recent = |at: Instant| now - at <= REQUESTER_ACTIVE_WINDOW;
        match here.last_request {
            _ if here.other_requester_at.is_some_and(is_recent) => SEVERAL_REQUESTERS_ACTIVE,
            Some((requester, at)) if is_recent(at) => requester.0,
            _ => NO_REQUESTER_ACTIVE,
        }
    }

    /// Records which requesters are active on another node. `who` is that node's `local_activity`.
    pub(super) fn record_peer_activity(&self, node: u64, who: u64) {
        self.reports.lock().insert(node, (who, Instant::now()));
        self.merge_peer_reports();
    }

    /// Combines the other nodes' recent reports.
    pub(super) fn merge_peer_reports(&self) {
        let mut reports = self.reports.lock();
        reports.retain(|_, (who, at)| {
            *who != NO_REQUESTER_ACTIVE && at.elapsed() < ACTIVITY_REPORT_TTL
        });
        let all = reports.values().map(|(who, _)| *who);
        let together = all.reduce(|one, other| {
            if one == other {
                one
            } else {
                SEVERAL_REQUESTERS_ACTIVE
            }
        });
        self.on_other_nodes
            .store(together.unwrap_or(NO_REQUESTER_ACTIVE), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn request_and_is_only_active(activity: &ActiveRequesters, name: &str) -> bool {
        activity.record_request(Requester::of(name), Instant::now());
        activity.is_only_active_requester(Requester::of(name), Instant::now())
    }

    #[tokio::test(start_paused = true)]
    async fn tenant_is_alone_only_if_no_other_is_active_on_any_node() {
        let (one, other) = (ActiveRequesters::default(), ActiveRequesters::default());
        let report = |from: &ActiveRequesters, to: &ActiveRequesters| {
            to.record_peer_activity(7, from.local_activity(Instant::now()));
        };
        report(&one, &other);
        assert!(
            request_and_is_only_active(&one, "loud") && request_and_is_only_active(&other, "loud")
        );
        report(&other, &one);
        assert!(request_and_is_only_active(&one, "loud"), "it asks both");
        assert!(!request_and_is_only_active(&one, "quiet"));
        report(&one, &other);
        assert!(
            !request_and_is_only_active(&other, "loud"),
            "another one asks there"
        );
        advance(Duration::from_secs(4)).await;
        for activity in [&one, &other] {
            activity.merge_peer_reports();
            assert!(
                request_and_is_only_active(activity, "loud"),
                "the other one has gone"
            );
        }
    }
}
