//! Membership changes on the leader: adds, promotes and removes members, one change at a time.
//!
//! Invariants:
//! 1. Changes are serialized. A change of voters that an earlier leader left unfinished is completed before another begins.
//! 2. A member is a node id together with a data directory. A new directory under the same id is a different member: the old one is
//!    removed first, so that its replication progress never counts for the new one.
//! 3. A dry run makes all the checks of a real change but changes nothing, not even to complete an unfinished change.
//! 4. A voter is added or removed, and a leader being removed transfers leadership, only if a majority of the resulting voters
//!    responds, including any new voter.
//! 5. "Already done" and "no such member" are reported only for a committed membership, by a leader that a quorum has just
//!    confirmed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raft_store::codec::MembershipRecord;
use raft_store::types::Member;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout_at};

use crate::consensus::{Consensus, Members, MembershipChangeError, ReadIndexError};
use crate::peers::wire::{MemberChange, MemberMode, MemberReply};
use crate::peers::{
    DialError, LocalIdentity, NOT_PEER_PORT, PeerLinkRegistry, is_http_port, probe_member,
    probe_node_identity,
};

/// Maximum number of log entries that a learner may lack when it is promoted to voter.
const PROMOTE_LAG_MAX: u64 = 256;
/// The delay before retrying a membership change that is blocked, or before checking a learner's progress again.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The timeout for completing a change of voters that an earlier leader left unfinished.
const FINISH_JOINT_CONSENSUS_TIMEOUT: Duration = Duration::from_secs(5);

/// A lock that serializes membership changes and leadership transfers.
#[derive(Debug, Default)]
pub(crate) struct MembershipLock(Mutex<()>);

/// Proof that the caller holds the `MembershipLock`. Dropping the guard releases the lock.
#[derive(Debug)]
pub(crate) struct MembershipLockGuard<'a> {
    _held: MutexGuard<'a, ()>,
}

impl MembershipLock {
    /// Waits for the lock, without a timeout. The caller must add one.
    pub(crate) async fn acquire(&self) -> MembershipLockGuard<'_> {
        MembershipLockGuard {
            _held: self.0.lock().await,
        }
    }
}

/// The dependencies of membership changes.
#[derive(Debug, Clone)]
pub(crate) struct MembershipChanger {
    /// This node's ID.
    pub(crate) node_id: u64,
    /// This node's Raft instance.
    pub(crate) consensus: Consensus,
    /// The links to the other nodes.
    pub(crate) peers: Arc<PeerLinkRegistry>,
    /// The lock that serializes membership changes.
    pub(crate) changes: Arc<MembershipLock>,
}

/// The action for a change that passed all checks.
#[derive(Debug)]
enum MembershipAction {
    /// The change is already in effect.
    Nothing,
    /// A learner joins.
    LearnerAdd(u64, Member),
    /// A learner becomes a voter.
    VoterAdd(u64),
    /// A learner leaves.
    LearnerRemove(u64),
    /// A voter leaves.
    VoterRemove(u64),
}

/// Makes a membership change, or a dry run of it. Replies `NotLeader` unless this node is the leader.
pub(crate) async fn change_membership_on_leader(
    parts: MembershipChanger,
    _guard: &MembershipLockGuard<'_>,
    change: MemberChange,
    mode: MemberMode,
    deadline: Instant,
) -> MemberReply {
    loop {
        if !parts.consensus.status().leadership.is_me {
            return MemberReply::NotLeader;
        }
        let attempt = timeout_at(deadline, parts.try_change_once(&change, mode, deadline)).await;
        let late = match mode {
            MemberMode::Make => MemberReply::OutcomeUnknown,
            MemberMode::DryRun => MemberReply::InProgress,
        };
        match attempt.unwrap_or(late) {
            MemberReply::InProgress if Instant::now() + RETRY_DELAY < deadline => {
                sleep(RETRY_DELAY).await;
            }
            reply => return reply,
        }
    }
}

/// Finishes a change of the voters that an earlier leader began, if this node leads now.
pub(crate) async fn finish_pending_voter_change(parts: MembershipChanger) {
    let status = parts.consensus.status();
    if !status.leadership.is_me || status.members.voters.len() < 2 {
        return;
    }
    let Ok(_guard) = parts.changes.0.try_lock() else {
        return;
    };
    let until = Instant::now() + FINISH_JOINT_CONSENSUS_TIMEOUT;
    match timeout_at(until, parts.finish_joint_consensus(&status.members)).await {
        Ok(Ok(())) => tracing::info!("completed a pending change of voters"),
        Ok(Err(error)) => tracing::debug!(%error, "a change of voters is still pending"),
        Err(_) => tracing::debug!("a change of voters is still pending"),
    }
}

impl MembershipChanger {
    async fn finish_joint_consensus(&self, members: &Members) -> Result<(), MembershipChangeError> {
        match members.voters.last() {
            Some(voters) if members.voters.len() > 1 => {
                self.consensus.finish_joint_consensus(voters.clone()).await
            }
            _ => Ok(()),
        }
    }

    async fn try_change_once(
        &self,
        change: &MemberChange,
        mode: MemberMode,
        deadline: Instant,
    ) -> MemberReply {
        let members = Arc::clone(&self.consensus.status().members);
        match mode {
            MemberMode::Make => {
                if let Err(error) = self.finish_joint_consensus(&members).await {
                    return membership_error_reply(error);
                }
            }
            MemberMode::DryRun if members.voters.len() > 1 => return MemberReply::InProgress,
            MemberMode::DryRun => {}
        }
        let serial = self.consensus.status().members.serial;
        let planned = self.plan_action(change, deadline).await;
        let rests_on_members = matches!(
            &planned,
            Ok(MembershipAction::Nothing)
                | Err(MemberReply::Unknown { .. } | MemberReply::AlreadyMember { .. })
        );
        if rests_on_members && let Err(reply) = self.require_committed_membership(serial).await {
            return reply;
        }
        match (planned, mode) {
            (Err(reply), _) => reply,
            (Ok(step), MemberMode::Make) => self.execute_action(step).await,
            (Ok(step), MemberMode::DryRun) => {
                let members = Arc::clone(&self.consensus.status().members);
                MemberReply::Would(membership_after_action(&members, step))
            }
        }
    }

    /// Fails unless this node is the leader, and the membership numbered `serial` is still the newest and is committed.
    /// An uncommitted membership may be rolled back, so no reply may rely on it.
    async fn require_committed_membership(&self, serial: u64) -> Result<(), MemberReply> {
        let read = self.consensus.read_index().await;
        let members = Arc::clone(&self.consensus.status().members);
        match read {
            Ok(index) if members.serial == serial && members.membership_version() <= index + 1 => {
                Ok(())
            }
            Ok(_) => Err(MemberReply::InProgress),
            Err(ReadIndexError::NotLeader) => Err(MemberReply::NotLeader),
            Err(ReadIndexError::Stopped(_)) => Err(MemberReply::OutcomeUnknown),
        }
    }

    async fn execute_action(&self, step: MembershipAction) -> MemberReply {
        let made = match step {
            MembershipAction::Nothing => return MemberReply::Done,
            MembershipAction::LearnerAdd(id, member) => {
                self.consensus.add_learner(id, member).await
            }
            MembershipAction::VoterAdd(id) => self.consensus.promote_to_voter(id).await,
            MembershipAction::LearnerRemove(id) => self.consensus.remove_learner(id).await,
            MembershipAction::VoterRemove(id) => self.consensus.remove_voter(id).await,
        };
        match made {
            Ok(()) => MemberReply::Done,
            Err(error) => membership_error_reply(error),
        }
    }

    /// The action for a change, or the reason to refuse it.
    async fn plan_action(
        &self,
        change: &MemberChange,
        deadline: Instant,
    ) -> Result<MembershipAction, MemberReply> {
        match change {
            MemberChange::Add {
                id,
                peer_address,
                http_url,
            } => self.plan_add(*id, peer_address, http_url.as_deref()).await,
            MemberChange::Promote { id } => self.plan_promote(*id, deadline).await,
            MemberChange::Remove { id, instance } => self.plan_remove(*id, *instance).await,
        }
    }

    async fn plan_add(
        &self,
        id: u64,
        address: &str,
        http_url: Option<&str>,
    ) -> Result<MembershipAction, MemberReply> {
        let not_reachable = |reason: String| MemberReply::NotReachable {
            address: address.to_owned(),
            reason,
        };
        let local: &dyn LocalIdentity = self.peers.local().as_ref();
        let info = match probe_node_identity(self.peers.net().as_ref(), local, id, address).await {
            Ok(welcome) => welcome.info,
            Err(DialError::Unreachable(_) | DialError::Tls(_))
                if is_http_port(self.peers.net().as_ref(), address).await =>
            {
                return Err(not_reachable(NOT_PEER_PORT.to_owned()));
            }
            Err(error) => return Err(not_reachable(error.to_string())),
        };
        let ours = local.node_info().cluster;
        if info.cluster.is_some() && info.cluster != ours {
            let reason = "its data directory belongs to another cluster; start it with an empty directory, and with all members in --cluster".to_owned();
            return Err(not_reachable(reason));
        }
        let member = Member {
            instance: info.instance,
            peer_address: address.to_owned(),
            http_url: http_url.map_or(info.http_url, str::to_owned),
        };
        match self.consensus.status().members.all.get(&id) {
            Some(known) if *known == member => Ok(MembershipAction::Nothing),
            Some(known) => Err(MemberReply::AlreadyMember {
                id,
                member: known.clone().into(),
            }),
            None => Ok(MembershipAction::LearnerAdd(id, member)),
        }
    }

    async fn plan_promote(
        &self,
        id: u64,
        deadline: Instant,
    ) -> Result<MembershipAction, MemberReply> {
        let mut lag;
        loop {
            let status = self.consensus.status();
            if !status.leadership.is_me {
                return Err(MemberReply::NotLeader);
            }
            if !status.members.all.contains_key(&id) {
                return Err(MemberReply::Unknown { id });
            }
            if status.members.is_voter(id) {
                return Ok(MembershipAction::Nothing);
            }
            let last = status.last_log_index.unwrap_or(0);
            let matched = status.matched.get(&id).copied().flatten();
            lag = matched.map_or(last + 1, |matched| last.saturating_sub(matched));
            if lag <= PROMOTE_LAG_MAX && matched.is_some() {
                break;
            }
            if Instant::now() + RETRY_DELAY * 2 >= deadline {
                return Err(MemberReply::NotCaughtUp { id, lag });
            }
            sleep(RETRY_DELAY).await;
        }
        // Probe the learner even though it has caught up: in an idle cluster, even a long-dead learner has the whole
        // log.
        let members = Arc::clone(&self.consensus.status().members);
        match self.require_quorum_with(id, &members).await {
            Ok(()) => Ok(MembershipAction::VoterAdd(id)),
            Err(reason) => Err(MemberReply::WouldLoseQuorum { reason }),
        }
    }

    async fn plan_remove(
        &self,
        id: u64,
        instance: Option<u128>,
    ) -> Result<MembershipAction, MemberReply> {
        let status = self.consensus.status();
        let members = &status.members;
        let Some(member) = members.all.get(&id) else {
            return Err(MemberReply::Unknown { id });
        };
        if instance.is_some_and(|instance| instance != member.instance) {
            return Err(MemberReply::AlreadyMember {
                id,
                member: member.clone().into(),
            });
        }
        if !members.is_voter(id) {
            return Ok(MembershipAction::LearnerRemove(id));
        }
        match self.require_quorum_without(id, members).await {
            Ok(()) => Ok(MembershipAction::VoterRemove(id)),
            Err(reason) => Err(MemberReply::WouldLoseQuorum { reason }),
        }
    }

    /// Fails unless a majority of the other voters responds, so that they have a quorum without this node.
    pub(crate) async fn require_quorum_without_self(&self) -> Result<(), String> {
        let members = Arc::clone(&self.consensus.status().members);
        self.require_quorum_without(self.node_id, &members).await
    }

    /// Fails unless a majority of the voters other than `id` responds. The error says which voters are silent.
    async fn require_quorum_without(&self, id: u64, members: &Members) -> Result<(), String> {
        let mut stay: BTreeSet<u64> = members.voter_ids();
        stay.remove(&id);
        if stay.is_empty() {
            return Err("the last voter cannot be removed".to_owned());
        }
        let silent = self.probe_for_unreachable_nodes(&stay, members).await;
        require_reachable_quorum(&format!("without node {id}"), &stay, &silent)
    }

    /// Fails unless node `id` responds, and a majority of the voters responds when `id` is counted as a voter.
    async fn require_quorum_with(&self, id: u64, members: &Members) -> Result<(), String> {
        let mut voters = members.voter_ids();
        voters.insert(id);
        let silent = self.probe_for_unreachable_nodes(&voters, members).await;
        if silent.contains(&id) {
            let address = members.all.get(&id).map(|member| &member.peer_address);
            return Err(format!(
                "node {id} does not answer at {}, and as a voter it would count towards the quorum; start it, then promote it",
                address.map_or("its address", String::as_str)
            ));
        }
        require_reachable_quorum(&format!("with node {id}"), &voters, &silent)
    }

    /// Probes the members `ids`, and returns the ids of the members that do not respond with their registered instance
    /// id.
    async fn probe_for_unreachable_nodes(
        &self,
        ids: &BTreeSet<u64>,
        members: &Members,
    ) -> BTreeSet<u64> {
        let (net, local) = (self.peers.net().as_ref(), self.peers.local().as_ref());
        let asked = ids
            .iter()
            .filter(|id| **id != self.node_id)
            .map(|id| async {
                let answers = match members.all.get(id) {
                    Some(member) => probe_member(net, local, *id, member).await.is_ok(),
                    None => false,
                };
                (!answers).then_some(*id)
            });
        join_all(asked).await.into_iter().flatten().collect()
    }
}

/// Fails unless a majority of `voters` is not in `silent`. The error starts with `when`, such as "without node 2", and
/// names the silent voters.
fn require_reachable_quorum(
    when: &str,
    voters: &BTreeSet<u64>,
    silent: &BTreeSet<u64>,
) -> Result<(), String> {
    if voters.difference(silent).count() * 2 > voters.len() {
        return Ok(());
    }
    Err(format!(
        "{when} the voters would be {voters:?}, which would have no quorum: {silent:?} do not answer"
    ))
}

/// The membership that would result from `step`, which a dry run reports.
fn membership_after_action(members: &Members, step: MembershipAction) -> MembershipRecord {
    let mut voters = members.voter_ids();
    let mut all: BTreeMap<u64, Member> = members.all.clone();
    match step {
        MembershipAction::Nothing => {}
        MembershipAction::LearnerAdd(id, member) => drop(all.insert(id, member)),
        MembershipAction::VoterAdd(id) => drop(voters.insert(id)),
        MembershipAction::LearnerRemove(id) | MembershipAction::VoterRemove(id) => {
            voters.remove(&id);
            all.remove(&id);
        }
    }
    MembershipRecord {
        voters: vec![voters],
        members: all
            .into_iter()
            .map(|(id, member)| (id, member.into()))
            .collect(),
    }
}

fn membership_error_reply(error: MembershipChangeError) -> MemberReply {
    match error {
        MembershipChangeError::InProgress => MemberReply::InProgress,
        MembershipChangeError::Refused(reason) => MemberReply::WouldLoseQuorum { reason },
        MembershipChangeError::OutcomeUnknown | MembershipChangeError::Stopped(_) => {
            MemberReply::OutcomeUnknown
        }
    }
}
