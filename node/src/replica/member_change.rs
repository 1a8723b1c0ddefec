//! Routes a membership change to the leader and runs it there.
//!
//! The change runs in a background task, so it continues until it completes or times out even if its caller is cancelled.

use std::sync::Arc;
use std::time::Duration;

use raft_store::codec::{MemberRecord, MembershipRecord};
use tokio::time::{Instant, timeout_at};

use super::{ClusterStatus, MemberError, MemberRole, MemberStatus, ReplicaInner};
use crate::batcher::{REPLY_GRACE_PER_HOP, remaining_ms};
use crate::consensus::route::LeaderRoute;
use crate::members::{MembershipChanger, MembershipLockGuard, change_membership_on_leader};
use crate::peers::wire::{MemberChange, MemberMode, MemberReply, Reply, Request};

/// The pause before a membership change is sent again, unless the leader changes sooner.
const RETRY_DELAY: Duration = Duration::from_millis(20);

impl ReplicaInner {
    /// The dependencies of a membership change.
    pub(super) fn membership_changer(&self) -> MembershipChanger {
        MembershipChanger {
            node_id: self.local.node_id(),
            consensus: self.consensus.clone(),
            peers: Arc::clone(&self.peers),
            changes: Arc::clone(&self.members),
        }
    }

    pub(super) async fn change_membership(
        self: &Arc<Self>,
        change: MemberChange,
        deadline: Instant,
    ) -> Result<(), MemberError> {
        let asked = self.send_member_change(change, MemberMode::Make, deadline);
        asked.await.map(|_| ())
    }

    pub(super) async fn dry_run_member_change(
        self: &Arc<Self>,
        change: MemberChange,
        deadline: Instant,
    ) -> Result<ClusterStatus, MemberError> {
        let asked = self.send_member_change(change, MemberMode::DryRun, deadline);
        Ok(match asked.await? {
            Some(members) => self.status_with_members(members),
            None => self.status(),
        })
    }

    /// This node's view of the cluster, with a different membership.
    fn status_with_members(&self, members: MembershipRecord) -> ClusterStatus {
        let status = self.status();
        let MembershipRecord { voters, members } = members;
        let shown = |(id, member): (u64, MemberRecord)| {
            let known = status.members.iter().find(|known| known.id == id);
            let known = known.filter(|known| known.instance == member.instance);
            MemberStatus {
                id,
                role: if voters.iter().any(|set| set.contains(&id)) {
                    MemberRole::Voter
                } else {
                    MemberRole::Learner
                },
                peer_address: member.peer_address,
                version: known.and_then(|known| known.version.clone()),
                connection_error: known.and_then(|known| known.connection_error.clone()),
                http_url: member.http_url,
                instance: member.instance,
                matched_index: known.and_then(|known| known.matched_index),
                last_contact_ms: known.and_then(|known| known.last_contact_ms),
                knows_version: known.and_then(|known| known.knows_version),
            }
        };
        let members = members.into_iter().map(shown).collect();
        ClusterStatus { members, ..status }
    }

    /// Sends the change to the leader, retrying until there is a result. A dry run returns the resulting members.
    async fn send_member_change(
        self: &Arc<Self>,
        mut change: MemberChange,
        mode: MemberMode,
        deadline: Instant,
    ) -> Result<Option<MembershipRecord>, MemberError> {
        let again = self.pin_removal_to_instance(&change);
        // Remember whether any attempt had an unknown outcome. A refusal of a later attempt then does not prove that
        // the change was not made.
        let mut in_doubt = false;
        loop {
            let answer = if self.stop.is_cancelled() {
                Err(MemberError::Stopping)
            } else {
                member_reply_to_result(self.send_member_change_once(&change, mode, deadline).await)
            };
            let unknown = answer == Err(MemberError::OutcomeUnknown);
            if unknown && mode == MemberMode::Make {
                in_doubt = true;
                change = again.clone().ok_or(MemberError::OutcomeUnknown)?;
            }
            if (unknown || answer == Err(MemberError::NoLeader)) && Instant::now() < deadline {
                self.router
                    .wait_for_leader_change(RETRY_DELAY, deadline)
                    .await;
                continue;
            }
            return match answer {
                Err(MemberError::Unknown { .. })
                    if in_doubt && matches!(change, MemberChange::Remove { .. }) =>
                {
                    Ok(None)
                }
                Err(_) if in_doubt => Err(MemberError::OutcomeUnknown),
                // Only a dry run gets here. It changes nothing, so report a missing leader instead of an unknown
                // outcome.
                Err(MemberError::OutcomeUnknown) => Err(MemberError::NoLeader),
                answer => answer,
            };
        }
    }

    /// Returns the change to send again after an unknown outcome. A removal also gets the member's instance ID, so that
    /// the retry cannot remove a new member with the same id. Returns `None` if this node does not know the member to
    /// be removed.
    pub(super) fn pin_removal_to_instance(&self, change: &MemberChange) -> Option<MemberChange> {
        let MemberChange::Remove { id, instance: None } = *change else {
            return Some(change.clone());
        };
        let status = self.consensus.status();
        let instance = Some(status.members.all.get(&id)?.instance);
        Some(MemberChange::Remove { id, instance })
    }

    async fn send_member_change_once(
        self: &Arc<Self>,
        change: &MemberChange,
        mode: MemberMode,
        deadline: Instant,
    ) -> MemberReply {
        let link = match self.router.route() {
            LeaderRoute::Local(_) => {
                return self
                    .member_change_as_leader(change.clone(), mode, deadline)
                    .await;
            }
            LeaderRoute::Peer(_, link) => link,
            LeaderRoute::NoLeader => return MemberReply::NotLeader,
        };
        let request = Request::Member {
            change: change.clone(),
            mode,
            remaining_ms: remaining_ms(deadline, Instant::now()),
        };
        match link.call(&request, deadline + REPLY_GRACE_PER_HOP).await {
            Ok(Reply::Member(reply)) => reply,
            Ok(_) => MemberReply::OutcomeUnknown,
            Err(error) if error.was_sent() => MemberReply::OutcomeUnknown,
            Err(_) => MemberReply::NotLeader,
        }
    }

    /// Makes a membership change, or a dry run of it, if this node is the leader. Dropping the future does not stop the
    /// change.
    pub(super) async fn member_change_as_leader(
        self: &Arc<Self>,
        change: MemberChange,
        mode: MemberMode,
        deadline: Instant,
    ) -> MemberReply {
        if self.resign_requested.is_cancelled() {
            return MemberReply::NotLeader;
        }
        let inner = Arc::clone(self);
        let change = async move { inner.member_change_under_lock(change, mode, deadline).await };
        // Cancel the change if this node begins to stop, so that it can transfer leadership at once. The next leader
        // completes the change.
        let task = self
            .resign_requested
            .clone()
            .run_until_cancelled_owned(change);
        match self.tasks.spawn_on(task, &self.runtime).await {
            Ok(Some(reply)) => reply,
            Ok(None) => MemberReply::OutcomeUnknown,
            Err(error) => {
                tracing::error!(%error, "a membership change panicked");
                MemberReply::OutcomeUnknown
            }
        }
    }

    async fn member_change_under_lock(
        &self,
        change: MemberChange,
        mode: MemberMode,
        deadline: Instant,
    ) -> MemberReply {
        let Ok(turn) = timeout_at(deadline, self.members.acquire()).await else {
            return MemberReply::InProgress;
        };
        let status = self.consensus.status();
        let me = self.local.node_id();
        let shutdown_lock = mode == MemberMode::Make
            && matches!(change, MemberChange::Remove { id, instance }
                if id == me && instance.is_none_or(|instance| instance == self.local.instance_id()));
        if shutdown_lock && status.leadership.is_me && status.members.voter_ids().len() > 1 {
            return self.step_down_for_removal(&turn).await;
        }
        change_membership_on_leader(self.membership_changer(), &turn, change, mode, deadline).await
    }

    /// Transfers leadership away from this node, which is being removed, if the other voters have a quorum without it.
    /// Replies `NotLeader` on success, so that the removal is retried on the next leader.
    async fn step_down_for_removal(&self, turn: &MembershipLockGuard<'_>) -> MemberReply {
        if let Err(reason) = self
            .membership_changer()
            .require_quorum_without_self()
            .await
        {
            return MemberReply::WouldLoseQuorum { reason };
        }
        if self.transfer_leadership(Some(turn)).await {
            return MemberReply::NotLeader;
        }
        MemberReply::WouldLoseQuorum {
            reason: "this node is the leader, and leadership could not be transferred to another voter; try again"
                .to_owned(),
        }
    }
}

fn member_reply_to_result(reply: MemberReply) -> Result<Option<MembershipRecord>, MemberError> {
    Err(match reply {
        MemberReply::Done => return Ok(None),
        MemberReply::Would(members) => return Ok(Some(members)),
        MemberReply::NotLeader => MemberError::NoLeader,
        MemberReply::OutcomeUnknown => MemberError::OutcomeUnknown,
        MemberReply::Unknown { id } => MemberError::Unknown { id },
        MemberReply::AlreadyMember { id, .. } => MemberError::AlreadyMember { id },
        MemberReply::NotReachable { address, reason } => {
            MemberError::NotReachable { address, reason }
        }
        MemberReply::NotCaughtUp { id, lag } => MemberError::NotCaughtUp { id, lag },
        MemberReply::WouldLoseQuorum { reason } => MemberError::WouldLoseQuorum { reason },
        MemberReply::InProgress => MemberError::InProgress,
    })
}
