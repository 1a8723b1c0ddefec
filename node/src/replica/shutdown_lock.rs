//! A cluster-wide shutdown lock: the leader lets only one node stop at a time, to preserve the quorum.
//!
//! Rolling updates, drained hosts and `systemctl restart` on all hosts stop nodes without checking the others. So a node that gets
//! a shutdown signal asks the leader first, and keeps serving until it may stop.
//!
//! Invariants:
//! 1. The next node may stop once the previous one is back and has caught up, or after a minute.
//! 2. Without the stopping node, a majority of the voters is reachable and has caught up.
//! 3. No node waits longer than its configured limit, and a node that cannot affect the quorum does not wait.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::ReplicaInner;
use super::stopping_nodes::CAUGHT_UP_LAG_ENTRIES_MAX;
use crate::consensus::RaftStatus;
use crate::consensus::route::LeaderRoute;
use crate::formation::FormationState;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{Reply, Request};
use crate::peers::{PeerTarget, probe_member};

/// The pause before a stopping node asks the leader for the shutdown lock again.
const SHUTDOWN_LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// How long the leader may take to answer.
const SHUTDOWN_LOCK_REPLY_TIMEOUT: Duration = Duration::from_millis(500);
/// A node that has not reported for this long counts as down.
const NODE_DOWN_TIMEOUT: Duration = Duration::from_secs(3);

/// The leader's view of a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum VoterHealth {
    /// The voter is up and has caught up.
    Healthy,
    /// The voter is down or lagging.
    Unhealthy,
    /// The voter got permission to stop, and is not back yet.
    Stopped,
}

/// Why a node must wait before stopping, if it must. `others` are the other voters.
fn shutdown_wait_reason(others: &BTreeMap<u64, VoterHealth>) -> Option<String> {
    let majority = others.len().div_ceil(2) + 1;
    if others.len() < majority {
        // With one or two voters, any stop loses the quorum, so waiting does not help.
        return None;
    }
    let those = |wanted: VoterHealth| -> Vec<String> {
        let found = others.iter().filter(|(_, seen)| **seen == wanted);
        found.map(|(id, _)| id.to_string()).collect()
    };
    let away = those(VoterHealth::Stopped);
    if let Some(first) = away.first() {
        return Some(format!("node {first} has stopped and is not back yet"));
    }
    let unwell = those(VoterHealth::Unhealthy);
    (others.len() - unwell.len() < majority).then(|| {
        format!(
            "node {} does not answer or has not caught up, and without this one there would be no quorum",
            unwell.join(", ")
        )
    })
}

impl ReplicaInner {
    /// Waits, for at most `longest`, until this node may stop, and then announces the stop to the other members.
    pub(super) async fn await_shutdown_lock(&self, longest: Duration) {
        let until = Instant::now() + longest;
        while let Some(reason) = self.request_shutdown_lock().await {
            if Instant::now() >= until {
                tracing::warn!(%reason, "stopping anyway: --stop-wait-ms has elapsed");
                break;
            }
            self.shutdown_lock.set_wait_reason(reason);
            if self.was_removed().await {
                tracing::info!("this node was removed from the cluster, so it need not wait");
                return;
            }
            sleep(SHUTDOWN_LOCK_RETRY_INTERVAL).await;
        }
        self.announce_shutdown().await;
    }

    /// Asks the leader for permission to stop. Returns why this node has to wait, or `None` if it may stop now.
    async fn request_shutdown_lock(&self) -> Option<String> {
        let me = self.local.node_id();
        let status = self.consensus.status();
        let is_outside = matches!(&*self.formation_state.borrow(), FormationState::Waiting(_))
            || !status.members.is_voter(me)
            || status.members.voter_ids().len() < 3;
        if is_outside || !self.health().is_live() || self.check.divergence().is_some() {
            return None;
        }
        match self.router.route() {
            LeaderRoute::Local(_) => self.handle_shutdown_lock_request(me),
            LeaderRoute::NoLeader => Some("there is no leader to ask".to_owned()),
            LeaderRoute::Peer(leader, link) => {
                match link
                    .call(
                        &Request::MayLeave,
                        Instant::now() + SHUTDOWN_LOCK_REPLY_TIMEOUT,
                    )
                    .await
                {
                    Ok(Reply::MayLeave { wait_for }) => wait_for,
                    Ok(_) | Err(_) => Some(format!("the leader, node {leader}, does not answer")),
                }
            }
        }
    }

    /// Whether a peer has a newer membership that lacks this node. This node has to ask its peers, because the leader
    /// does not send that membership to the node that it removes.
    async fn was_removed(&self) -> bool {
        let status = self.consensus.status();
        let (net, local) = (self.peers.net().as_ref(), self.local.as_ref());
        let others = status.members.all.iter();
        let others = others.filter(|(id, _)| **id != local.node_id());
        let answers = join_all(others.map(|(id, member)| probe_member(net, local, *id, member)));
        answers.await.into_iter().flatten().any(|welcome| {
            welcome.info.membership > status.members.membership_version()
                && welcome.knows_you_as != Some(local.instance_id())
        })
    }

    /// On the leader: permits `node` to stop and returns `None`, or returns why that node must wait.
    pub(super) fn handle_shutdown_lock_request(&self, node: u64) -> Option<String> {
        let status = self.consensus.status();
        if !status.leadership.is_me {
            return Some("the leader has changed".to_owned());
        }
        let mut voters = status.members.voter_ids();
        if !voters.remove(&node) {
            return None;
        }
        let seen = voters
            .iter()
            .map(|id| (*id, self.voter_health(*id, &status)));
        let reason = shutdown_wait_reason(&seen.collect());
        if reason.is_none() {
            self.shutdown_lock.grant(node);
        }
        reason
    }

    fn voter_health(&self, node: u64, status: &RaftStatus) -> VoterHealth {
        if self.shutdown_lock.was_recently_allowed_to_stop(node) {
            return VoterHealth::Stopped;
        }
        if node == self.local.node_id() {
            return VoterHealth::Healthy;
        }
        let reported = self.reports.latest_from(node);
        let is_there = reported.is_some_and(|(report, at)| {
            at.elapsed() < NODE_DOWN_TIMEOUT
                && report.last_log_index <= report.applied_index + CAUGHT_UP_LAG_ENTRIES_MAX
        });
        let matched = status.matched.get(&node).copied().flatten();
        let last = status.last_log_index.unwrap_or(0);
        if is_there && matched.unwrap_or(0) + CAUGHT_UP_LAG_ENTRIES_MAX >= last {
            VoterHealth::Healthy
        } else {
            VoterHealth::Unhealthy
        }
    }

    /// Records that another node got permission to stop.
    pub(super) fn record_peer_shutdown(&self, node: u64) {
        self.shutdown_lock.grant(node);
    }

    /// Tells all other members that this node is stopping, so that a future leader knows of the stop too.
    async fn announce_shutdown(&self) {
        let status = self.consensus.status();
        let me = self.local.node_id();
        let others = status.members.all.iter().filter(|(id, _)| **id != me);
        let told = others.filter_map(|(id, member)| {
            self.peers.peer_node_info(*id)?;
            let target = PeerTarget {
                node: *id,
                instance: Some(member.instance),
                address: member.peer_address.clone(),
            };
            let link = self.peers.get_or_create_link(&target, LinkKind::Calls);
            Some(async move {
                // Ignore a failure: a node that misses the announcement notices the stop a moment later.
                drop(
                    link.call(
                        &Request::ShutdownLock,
                        Instant::now() + SHUTDOWN_LOCK_REPLY_TIMEOUT,
                    )
                    .await,
                );
            })
        });
        join_all(told).await;
    }
}

#[cfg(test)]
mod tests {
    use super::VoterHealth::{Healthy, Stopped, Unhealthy};
    use super::{VoterHealth, shutdown_wait_reason};

    #[test]
    fn node_may_stop_only_if_a_quorum_remains_and_no_other_is_stopped() {
        let cases: &[(&[VoterHealth], bool)] = &[
            (&[], true),
            (&[Healthy], true),
            (&[Unhealthy], true),
            (&[Healthy, Healthy], true),
            (&[Healthy, Unhealthy], false),
            (&[Healthy, Stopped], false),
            (&[Healthy, Healthy, Healthy], true),
            (&[Healthy, Healthy, Unhealthy], false),
            (&[Healthy, Healthy, Healthy, Unhealthy], true),
            (&[Healthy, Healthy, Unhealthy, Unhealthy], false),
            (&[Healthy, Healthy, Healthy, Stopped], false),
        ];
        for (others, may_go) in cases {
            let others = (2..).zip(others.iter().copied()).collect();
            let reason = shutdown_wait_reason(&others);
            assert_eq!(reason.is_none(), *may_go, "{others:?}: {reason:?}");
        }
    }
}
