//! Detects that a leader is cut off from its quorum. It then sends no appends: a follower that still heard it would refuse to vote,
//! and a connected majority may need that vote.
//!
//! Such a leader also fails its requests, as does a follower that has long had no leader, so that clients try another node.
//!
//! openraft's `quorum_loss_probe_interval` silences a leader whenever its lease expires, and cancels snapshots. But a lease expires
//! on a congested link too, so a snapshot that the quorum needs would start over for ever. A late reply still counts as contact
//! here, which tells a slow quorum from a lost one.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use allocator::planted_bugs::{Bug, planted};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use super::{RaftStatus, Timers};
use crate::peers::{PING_INTERVAL, PeerLinkRegistry};

/// A voter counts as unreachable after this many ping intervals without a reply, or after the leader lease if that is
/// longer.
const SILENT_PING_INTERVALS: u32 = 3;
/// How many leader leases a follower without a leader waits before it fails requests, on top of the time that a cut-off
/// leader takes to fall silent. That is enough for two elections.
const ELECTION_LEASES: u32 = 4;
/// How many checks in a row must find this node cut off before it fails requests. A single check proves nothing,
/// because a process that was suspended has yet to read its replies.
const FAILED_CHECKS_MIN: u32 = 3;

/// Observes this node's links to the voters.
#[derive(Debug)]
pub(super) struct QuorumLossDetector {
    pub(super) node_id: u64,
    pub(super) timers: Timers,
    pub(super) peers: Arc<PeerLinkRegistry>,
    /// This node's Raft status. It is set once Raft has started.
    pub(super) status: OnceLock<watch::Receiver<Arc<RaftStatus>>>,
    /// Notified once per heartbeat interval while this node is cut off from the quorum or its leader.
    pub(super) lost: Notify,
}

impl QuorumLossDetector {
    /// Checks once per heartbeat interval whether this node is cut off from the quorum or its leader, and if so
    /// notifies `lost`. A leader that is cut off also logs a warning.
    pub(super) async fn announce_losses(&self) -> ! {
        let leaderless_max = self.silence_max() + self.timers.lease() * ELECTION_LEASES;
        let (mut failed_checks, mut led_at) = (0_u32, Instant::now());
        loop {
            led_at = self.last_led_at().map_or(led_at, |at| at.max(led_at));
            let is_cut_off = self.is_cut_off();
            failed_checks = if is_cut_off || led_at.elapsed() > leaderless_max {
                failed_checks.saturating_add(1)
            } else {
                0
            };
            if is_cut_off && failed_checks == FAILED_CHECKS_MIN {
                tracing::warn!(
                    "this leader cannot reach a quorum, and pauses its heartbeats so that the others can elect a new leader"
                );
            }
            if failed_checks >= FAILED_CHECKS_MIN {
                self.lost.notify_waiters();
            }
            sleep(self.timers.heartbeat()).await;
        }
    }

    /// Whether this node leads, and the voters that it can reach are no quorum.
    pub(super) fn is_cut_off(&self) -> bool {
        let Some(status) = self.status.get().map(|it| Arc::clone(&it.borrow())) else {
            return false;
        };
        let lease = self.timers.lease();
        if !status.leadership.is_me || status.leads_quorum(lease) || planted(Bug::CutOffLeaderSends)
        {
            return false;
        }
        let mut reachable = status.members.voter_ids();
        reachable.retain(|id| {
            let heard = self.peers.last_raft_contact(*id);
            *id == self.node_id || heard.is_some_and(|at| at.elapsed() < self.silence_max())
        });
        !status.members.is_quorum(&reachable)
    }

    /// When this node last heard from its leader. Returns the current time on a leader and on a node that is in no
    /// cluster yet, because neither waits for a leader.
    fn last_led_at(&self) -> Option<Instant> {
        let status = self.status.get()?.borrow();
        if status.leadership.is_me || status.members.all.is_empty() {
            return Some(Instant::now());
        }
        status.leader_contact_at
    }

    fn silence_max(&self) -> Duration {
        self.timers
            .lease()
            .max(PING_INTERVAL * SILENT_PING_INTERVALS)
    }
}
