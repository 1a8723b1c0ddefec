//! A cluster-wide shutdown lock: the leader lets only one node stop at a time, to preserve the quorum.
//!
//! Rolling updates, drained hosts and `systemctl restart` on all hosts stop nodes without checking the others. So a node that gets
//! a shutdown signal asks the leader first, and keeps serving until it may stop.
//!
//! Invariants:
//! 1. The next node may stop once the previous one is back and has caught up, or after [`AWAY_MAX`].
//! 2. Without the stopping node, a majority of the voters is reachable and has caught up.
//! 3. No node waits longer than its configured limit, and a node that cannot affect the quorum does not wait.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::Inner;
use crate::consensus::RaftStatus;
use crate::consensus::route::Route;
use crate::formation::Situation;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{Reply, Report, Request};
use crate::peers::{Target, probe_member};

/// Peer protocol version that has these questions.
pub(super) const ASKED_SINCE: u16 = 2;
/// How long to wait for a stopped node to come back.
const AWAY_MAX: Duration = Duration::from_mins(1);
/// A report within this time after a node got permission to stop may predate the stop.
const LAST_REPORTS: Duration = Duration::from_secs(1);
/// Pause between two questions.
const ASK_EVERY: Duration = Duration::from_millis(250);
/// How long the leader may take to answer.
const ANSWER_MAX: Duration = Duration::from_millis(500);
/// A node that has not reported for this long is not there.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// Who lacks more entries has not caught up.
const LAG_MAX: u64 = 1_024;

/// The nodes that got permission to stop, and why this node is still waiting.
#[derive(Debug, Default)]
pub(super) struct ShutdownLock {
    away: Mutex<BTreeMap<u64, Instant>>,
    waits_for: Mutex<Option<String>>,
}

impl ShutdownLock {
    /// Records a node's report. If it had stopped, it has restarted, and counts again once it has caught up.
    pub(super) fn reported(&self, node: u64, report: Report) {
        let mut away = self.away.lock();
        let is_back = away
            .get(&node)
            .is_some_and(|since| since.elapsed() > LAST_REPORTS);
        if is_back && report.last_log_index <= report.applied_index + LAG_MAX {
            away.remove(&node);
        }
    }

    /// Why this node has not stopped yet, though it was told to.
    pub(super) fn waits_for(&self) -> Option<String> {
        self.waits_for.lock().clone()
    }

    /// Says once why this node waits.
    fn wait_for(&self, reason: String) {
        let mut waits_for = self.waits_for.lock();
        if waits_for.as_ref() != Some(&reason) {
            tracing::info!(%reason, "waiting before this node stops");
            *waits_for = Some(reason);
        }
    }

    fn let_go(&self, node: u64) {
        self.away.lock().insert(node, Instant::now());
    }

    fn is_away(&self, node: u64) -> bool {
        let away = self.away.lock();
        away.get(&node)
            .is_some_and(|since| since.elapsed() < AWAY_MAX)
    }
}

/// What the leader sees of a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Seen {
    /// It is there and has caught up.
    Well,
    /// It is not, or has not.
    Unwell,
    /// It was let go, and is not back.
    Away,
}

/// Why a node must wait before stopping, if it must. `others` are the other voters.
fn must_wait(others: &BTreeMap<u64, Seen>) -> Option<String> {
    let majority = others.len().div_ceil(2) + 1;
    if others.len() < majority {
        // With one or two voters, any stop loses the quorum, so waiting does not help.
        return None;
    }
    let those = |wanted: Seen| -> Vec<String> {
        let found = others.iter().filter(|(_, seen)| **seen == wanted);
        found.map(|(id, _)| id.to_string()).collect()
    };
    let away = those(Seen::Away);
    if let Some(first) = away.first() {
        return Some(format!("node {first} has stopped and is not back yet"));
    }
    let unwell = those(Seen::Unwell);
    (others.len() - unwell.len() < majority).then(|| {
        format!(
            "node {} does not answer or has not caught up, and without this one there would be no quorum",
            unwell.join(", ")
        )
    })
}

impl Inner {
    /// Waits, for at most that long, until this node may stop, and announces the stop to the others.
    pub(super) async fn leave_in_turn(&self, longest: Duration) {
        let until = Instant::now() + longest;
        while let Some(reason) = self.ask_to_leave().await {
            if Instant::now() >= until {
                tracing::warn!(%reason, "stopping anyway: --stop-wait-ms has elapsed");
                break;
            }
            self.leaves.wait_for(reason);
            if self.was_removed().await {
                tracing::info!("this node was removed from the cluster, so it need not wait");
                return;
            }
            sleep(ASK_EVERY).await;
        }
        self.tell_of_leave().await;
    }

    /// Why this node has to wait, if it does.
    async fn ask_to_leave(&self) -> Option<String> {
        let me = self.local.node_id();
        let standing = self.consensus.standing();
        let is_outside = matches!(&*self.situation.borrow(), Situation::Waiting(_))
            || !standing.members.is_voter(me)
            || standing.members.voter_ids().len() < 3;
        if is_outside || !self.health().is_live() || self.check.diverged().is_some() {
            return None;
        }
        match self.router.route() {
            Route::Me(_) => self.answer_leave(me),
            Route::Nobody => Some("there is no leader to ask".to_owned()),
            Route::Peer(leader, link) => {
                let card = self.peers.card(leader);
                if card.is_some_and(|card| card.protocol_max < ASKED_SINCE) {
                    return None;
                }
                match link
                    .call(&Request::MayLeave, Instant::now() + ANSWER_MAX)
                    .await
                {
                    Ok(Reply::MayLeave { wait_for }) => wait_for,
                    Ok(_) | Err(_) => Some(format!("the leader, node {leader}, does not answer")),
                }
            }
        }
    }

    /// Whether a peer has a newer membership without this node. The leader does not send that one to the node it removes.
    async fn was_removed(&self) -> bool {
        let standing = self.consensus.standing();
        let (net, local) = (self.peers.net().as_ref(), self.local.as_ref());
        let others = standing.members.all.iter();
        let others = others.filter(|(id, _)| **id != local.node_id());
        let answers = join_all(others.map(|(id, member)| probe_member(net, local, *id, member)));
        answers.await.into_iter().flatten().any(|welcome| {
            welcome.card.membership > standing.members.version()
                && welcome.knows_you_as != Some(local.instance())
        })
    }

    /// Permits a node to stop, or says why it must wait.
    pub(super) fn answer_leave(&self, node: u64) -> Option<String> {
        let standing = self.consensus.standing();
        if !standing.leadership.is_me {
            return Some("the leader has changed".to_owned());
        }
        let mut voters = standing.members.voter_ids();
        if !voters.remove(&node) {
            return None;
        }
        let seen = voters.iter().map(|id| (*id, self.seen(*id, &standing)));
        let reason = must_wait(&seen.collect());
        if reason.is_none() {
            self.leaves.let_go(node);
        }
        reason
    }

    fn seen(&self, node: u64, standing: &RaftStatus) -> Seen {
        if self.leaves.is_away(node) {
            return Seen::Away;
        }
        if node == self.local.node_id() {
            return Seen::Well;
        }
        let reported = self.reports.of(node);
        let is_there = reported.is_some_and(|(report, at)| {
            at.elapsed() < SILENCE_MAX && report.last_log_index <= report.applied_index + LAG_MAX
        });
        let matched = standing.matched.get(&node).copied().flatten();
        let last = standing.last_log_index().unwrap_or(0);
        if is_there && matched.unwrap_or(0) + LAG_MAX >= last {
            Seen::Well
        } else {
            Seen::Unwell
        }
    }

    /// Another node has been let go.
    pub(super) fn note_leave(&self, node: u64) {
        self.leaves.let_go(node);
    }

    /// Announces the stop, so that the next leader knows of it too.
    async fn tell_of_leave(&self) {
        let standing = self.consensus.standing();
        let me = self.local.node_id();
        let others = standing.members.all.iter().filter(|(id, _)| **id != me);
        let told = others.filter_map(|(id, member)| {
            let card = self.peers.card(*id)?;
            let target = Target {
                node: *id,
                instance: Some(member.instance),
                address: member.peer_address.clone(),
            };
            let link = self.peers.link(&target, LinkKind::Calls);
            (card.protocol_max >= ASKED_SINCE).then_some(async move {
                // A node that misses this notices the stop a moment later.
                drop(
                    link.call(&Request::ShutdownLock, Instant::now() + ANSWER_MAX)
                        .await,
                );
            })
        });
        join_all(told).await;
    }
}

#[cfg(test)]
mod tests {
    use super::Seen::{Away, Unwell, Well};
    use super::{Seen, must_wait};

    #[test]
    fn a_node_may_go_while_a_majority_of_the_others_is_well_and_nobody_else_is_away() {
        let cases: &[(&[Seen], bool)] = &[
            (&[], true),
            (&[Well], true),
            (&[Unwell], true),
            (&[Well, Well], true),
            (&[Well, Unwell], false),
            (&[Well, Away], false),
            (&[Well, Well, Well], true),
            (&[Well, Well, Unwell], false),
            (&[Well, Well, Well, Unwell], true),
            (&[Well, Well, Unwell, Unwell], false),
            (&[Well, Well, Well, Away], false),
        ];
        for (others, may_go) in cases {
            let others = (2..).zip(others.iter().copied()).collect();
            let reason = must_wait(&others);
            assert_eq!(reason.is_none(), *may_go, "{others:?}: {reason:?}");
        }
    }
}
