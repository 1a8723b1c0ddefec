//! Graceful shutdown of a replica, including the transfer of leadership.
//!
//! openraft's own transfer needs a message that released binaries do not know, so this module implements the transfer
//! itself. The leader stops proposing, waits until the entries in flight are finished and a voter has the whole log,
//! and asks that voter to start an election. In a cluster of three, the old leader's vote completes a majority at once;
//! in larger clusters the others follow when their leases expire. Commands wait meanwhile, and then go to the new
//! leader.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{ReplicaInner, StoreKeepAlive};
use crate::members::MembershipLockGuard;
use crate::peers::PeerTarget;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{Reply, Request};

/// How long commands in flight may take to complete.
const COMMAND_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the next leader may take to be elected.
const NEW_LEADER_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a voter may take to agree to start an election.
const TAKEOVER_REPLY_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a voter may have been silent before a leader that steps down stops waiting for it to take over.
const UNRESPONSIVE_VOTER_TIMEOUT: Duration = Duration::from_secs(1);
/// The polling interval for states that cannot be awaited.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The timeout for the checkpoint that the node writes when it stops.
const FINAL_CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the store and the tasks may take to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// A guard that pauses commands and leadership during a transfer, and resumes them on drop.
struct LeadershipTransferGuard<'a>(&'a ReplicaInner);

impl<'a> LeadershipTransferGuard<'a> {
    fn begin(inner: &'a ReplicaInner) -> LeadershipTransferGuard<'a> {
        inner.batcher.set_paused(true);
        LeadershipTransferGuard(inner)
    }
}

impl Drop for LeadershipTransferGuard<'_> {
    fn drop(&mut self) {
        if !self.0.resign_requested.is_cancelled() {
            self.0.consensus.cancel_step_down();
        }
        self.0.batcher.set_paused(false);
    }
}

impl ReplicaInner {
    /// Gives up leadership permanently: this node starts no more elections.
    pub(super) async fn resign_leadership(&self) {
        self.resigned
            .get_or_init(|| self.stop_elections_and_transfer())
            .await;
    }

    async fn stop_elections_and_transfer(&self) {
        // Cancelling `resign_requested` also cancels any membership change, so the membership lock becomes free soon.
        // The next leader completes an unfinished change.
        self.resign_requested.cancel();
        let turn = timeout(COMMAND_DRAIN_TIMEOUT, self.members.acquire())
            .await
            .ok();
        self.consensus.disable_elections();
        if self.consensus.status().members.voter_ids().len() > 1 {
            self.transfer_leadership(turn.as_ref()).await;
        }
    }

    /// Transfers leadership to another voter, if this node has it. Returns whether another node is now leader. Dropping the future
    /// undoes the attempt. Only a stopping node may call this without the membership lock.
    pub(super) async fn transfer_leadership(&self, turn: Option<&MembershipLockGuard<'_>>) -> bool {
        self.transfer_leadership_excluding(BTreeSet::new(), turn)
            .await
    }

    /// Like `transfer_leadership`, but skips the voters in `excluded`.
    pub(super) async fn transfer_leadership_excluding(
        &self,
        mut excluded: BTreeSet<u64>,
        turn: Option<&MembershipLockGuard<'_>>,
    ) -> bool {
        assert!(
            turn.is_some() || self.resign_requested.is_cancelled(),
            "unless the node is stopping, a leadership transfer holds the membership lock"
        );
        let before = self.consensus.leadership_watch().borrow().clone();
        if !before.is_me {
            return before.leader.is_some();
        }
        let _handing_over = LeadershipTransferGuard::begin(self);
        let until = Instant::now() + COMMAND_DRAIN_TIMEOUT;
        let mut successor = self.wait_for_caught_up_voter(&excluded, until).await;
        self.consensus.step_down();
        while let Some(target) = successor {
            if self.request_takeover(&target).await {
                break;
            }
            excluded.insert(target.node);
            successor = self.wait_for_caught_up_voter(&excluded, until).await;
        }
        self.await_other_leader(&excluded).await
    }

    /// Picks the voter outside `excluded` that has the most of the log. Waits, at most until `until`, for that voter to
    /// have the whole log and for this node to have applied it.
    async fn wait_for_caught_up_voter(
        &self,
        excluded: &BTreeSet<u64>,
        until: Instant,
    ) -> Option<PeerTarget> {
        let me = self.local.node_id();
        loop {
            let status = self.consensus.status();
            let voters = status.matched.iter().filter(|(id, _)| {
                **id != me && status.members.is_voter(**id) && !excluded.contains(id)
            });
            let (id, matched) = voters.max_by_key(|(_, matched)| **matched)?;
            let caught_up = *matched == status.last_log_index;
            let settled = self.applied.at().index == status.last_log_index;
            if (caught_up && settled) || Instant::now() >= until {
                let member = status.members.all.get(id)?;
                return Some(PeerTarget {
                    node: *id,
                    instance: Some(member.instance),
                    address: member.peer_address.clone(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks a voter to start an election, and returns whether it agreed.
    async fn request_takeover(&self, successor: &PeerTarget) -> bool {
        let link = self.peers.get_or_create_link(successor, LinkKind::Calls);
        let asked = link.call(&Request::TakeOver, Instant::now() + TAKEOVER_REPLY_TIMEOUT);
        let cause = match asked.await {
            Ok(Reply::TakingOver) => return true,
            Ok(Reply::Unable { reason }) => reason,
            Ok(_) => "unexpected reply type".to_owned(),
            Err(error) => error.to_string(),
        };
        tracing::info!(to = successor.node, reason = %cause, "the target node did not accept the leadership transfer");
        false
    }

    /// Waits until another node is leader, and returns whether one is. Gives up after `NEW_LEADER_TIMEOUT`, or as soon
    /// as no voter outside `excluded` responds.
    async fn await_other_leader(&self, excluded: &BTreeSet<u64>) -> bool {
        let me = self.local.node_id();
        let until = Instant::now() + NEW_LEADER_TIMEOUT;
        loop {
            let status = self.consensus.status();
            if status.leadership.leader.is_some_and(|id| id != me) {
                return true;
            }
            let mut others = status.members.voter_ids();
            others.remove(&me);
            let may_lead = others.difference(excluded).any(|id| {
                let heard = self.peers.last_contact(*id);
                heard.is_some_and(|heard| heard.elapsed() < UNRESPONSIVE_VOTER_TIMEOUT)
            });
            if !may_lead || Instant::now() >= until {
                tracing::warn!("leadership could not be transferred to any other node");
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) async fn stop(&self) {
        self.resign_leadership().await;
        // Cancelling `stop` also stops Raft: one of the tracked tasks shuts Raft down and waits for it.
        self.stop.cancel();
        self.tasks.close();
        if timeout(STOP_TIMEOUT, self.tasks.wait()).await.is_err() {
            tracing::warn!("Raft or a background task did not stop in time");
        }
        self.checkpoint_and_close_store().await;
        let own_runtime = self.own_runtime.lock().take();
        if let Some(own_runtime) = own_runtime {
            own_runtime.stop().await;
        }
    }

    /// Takes a checkpoint, so that the next start has little to replay, and closes the store.
    async fn checkpoint_and_close_store(&self) {
        let hold = self.store.lock().take();
        let Some(StoreKeepAlive { control, tasks }) = hold else {
            return;
        };
        if timeout(FINAL_CHECKPOINT_TIMEOUT, control.checkpoint())
            .await
            .is_err()
        {
            tracing::warn!(
                "the final checkpoint did not finish in time; the next start replays more of the log"
            );
        }
        drop(control);
        if timeout(STOP_TIMEOUT, tasks.stopped()).await.is_err() {
            tracing::warn!("the store did not close in time");
        }
    }
}
