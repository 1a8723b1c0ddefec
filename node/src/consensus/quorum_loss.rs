//! Detects that a leader is cut off from its quorum. It then sends no appends: a follower that still heard it would refuse to vote,
//! and a connected majority may need that vote.
//!
//! openraft's `quorum_loss_probe_interval` does the same whenever the lease expires, and also cancels snapshots. But a lease expires
//! on a congested link too, so a snapshot that the quorum needs would start over for ever. A late reply still counts as contact
//! here, which tells a slow quorum from a lost one.

use std::convert::Infallible;
use std::sync::{Arc, OnceLock};

use allocator::planted_bugs::{Bug, planted};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use super::{RaftStatus, Timers};
use crate::peers::{PING_INTERVAL, PeerLinkRegistry};

/// A voter counts as unreachable after this many ping intervals without a reply, unless the lease is longer.
const SILENT_PING_INTERVALS: u32 = 3;
/// Requests fail only after this many checks in a row, because a process that was suspended has yet to read its replies.
const FAILED_CHECKS_MIN: u32 = 3;

/// Observes this node's links to the voters.
#[derive(Debug)]
pub(super) struct QuorumLossDetector {
    pub(super) node_id: u64,
    pub(super) timers: Timers,
    pub(super) peers: Arc<PeerLinkRegistry>,
    /// Set once Raft has started.
    pub(super) status: OnceLock<watch::Receiver<Arc<RaftStatus>>>,
    /// Notified once per heartbeat interval while this leader is cut off.
    pub(super) lost: Notify,
}

impl QuorumLossDetector {
    /// Notifies `lost`, and logs a warning at the start of each loss.
    pub(super) async fn announce_losses(&self) -> Infallible {
        let mut failed_checks = 0_u32;
        loop {
            failed_checks = if self.is_cut_off() {
                failed_checks.saturating_add(1)
            } else {
                0
            };
            if failed_checks == FAILED_CHECKS_MIN {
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
        let silence_max = lease.max(PING_INTERVAL * SILENT_PING_INTERVALS);
        let mut reachable = status.members.voter_ids();
        reachable.retain(|id| {
            let heard = self.peers.last_raft_contact(*id);
            *id == self.node_id || heard.is_some_and(|at| at.elapsed() < silence_max)
        });
        !status.members.is_quorum(&reachable)
    }
}
