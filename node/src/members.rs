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

use crate::consensus::{ChangeError, Consensus, Members, ReadIndexError};
use crate::peers::wire::{MemberChange, MemberMode, MemberReply};
use crate::peers::{Directory, Local, probe, probe_member};

/// A learner that lacks no more entries than this can become a voter.
const PROMOTE_LAG_MAX: u64 = 256;
/// Pause before a change is tried again that another one stood in the way of.
const AGAIN_AFTER: Duration = Duration::from_millis(50);
/// How long finishing a half-done change may take.
const FINISH_MAX: Duration = Duration::from_secs(5);

/// A lock that serializes membership changes and leadership transfers.
#[derive(Debug, Default)]
pub(crate) struct MemberChanges(Mutex<()>);

/// The guard of that lock.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    _held: MutexGuard<'a, ()>,
}

impl MemberChanges {
    /// Waits for its turn; the caller bounds the time.
    pub(crate) async fn turn(&self) -> Turn<'_> {
        Turn {
            _held: self.0.lock().await,
        }
    }
}

/// What changes work with.
#[derive(Debug, Clone)]
pub(crate) struct MemberParts {
    /// This node.
    pub(crate) node_id: u64,
    /// The log.
    pub(crate) consensus: Consensus,
    /// The way to the others.
    pub(crate) peers: Arc<Directory>,
    /// Makes changes wait for each other.
    pub(crate) changes: Arc<MemberChanges>,
}

/// The action for a change that passed all checks.
#[derive(Debug)]
enum Step {
    /// Nothing: it is so already.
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

/// Makes a change, or a dry run of it, if this node is the leader.
pub(crate) async fn change_here(
    parts: MemberParts,
    _turn: &Turn<'_>,
    change: MemberChange,
    mode: MemberMode,
    deadline: Instant,
) -> MemberReply {
    loop {
        if !parts.consensus.standing().leadership.is_me {
            return MemberReply::NotLeader;
        }
        let attempt = timeout_at(deadline, parts.attempt(&change, mode, deadline)).await;
        let late = match mode {
            MemberMode::Make => MemberReply::OutcomeUnknown,
            MemberMode::DryRun => MemberReply::InProgress,
        };
        match attempt.unwrap_or(late) {
            MemberReply::InProgress if Instant::now() + AGAIN_AFTER < deadline => {
                sleep(AGAIN_AFTER).await;
            }
            reply => return reply,
        }
    }
}

/// Finishes a change of the voters that an earlier leader began, if this node leads now.
pub(crate) async fn finish_half_done(parts: MemberParts) {
    let standing = parts.consensus.standing();
    if !standing.leadership.is_me || standing.members.voters.len() < 2 {
        return;
    }
    let Ok(_turn) = parts.changes.0.try_lock() else {
        return;
    };
    let until = Instant::now() + FINISH_MAX;
    match timeout_at(until, parts.finish(&standing.members)).await {
        Ok(Ok(())) => tracing::info!("completed a pending change of voters"),
        Ok(Err(error)) => tracing::debug!(%error, "a change of voters is still pending"),
        Err(_) => tracing::debug!("a change of voters is still pending"),
    }
}

impl MemberParts {
    async fn finish(&self, members: &Members) -> Result<(), ChangeError> {
        match members.voters.last() {
            Some(voters) if members.voters.len() > 1 => {
                self.consensus.change_finish(voters.clone()).await
            }
            _ => Ok(()),
        }
    }

    async fn attempt(
        &self,
        change: &MemberChange,
        mode: MemberMode,
        deadline: Instant,
    ) -> MemberReply {
        let members = Arc::clone(&self.consensus.standing().members);
        match mode {
            MemberMode::Make => {
                if let Err(error) = self.finish(&members).await {
                    return reply_to(error);
                }
            }
            MemberMode::DryRun if members.voters.len() > 1 => return MemberReply::InProgress,
            MemberMode::DryRun => {}
        }
        let serial = self.consensus.standing().members.serial;
        let planned = self.plan(change, deadline).await;
        let rests_on_members = matches!(
            &planned,
            Ok(Step::Nothing)
                | Err(MemberReply::Unknown { .. } | MemberReply::AlreadyMember { .. })
        );
        if rests_on_members && let Err(reply) = self.settled(serial).await {
            return reply;
        }
        match (planned, mode) {
            (Err(reply), _) => reply,
            (Ok(step), MemberMode::Make) => self.make(step).await,
            (Ok(step), MemberMode::DryRun) => {
                let members = Arc::clone(&self.consensus.standing().members);
                MemberReply::Would(after(&members, step))
            }
        }
    }

    /// Whether this node is the leader, and the membership with that serial is the newest and committed. An uncommitted one may be
    /// rolled back, so no result may rely on it.
    async fn settled(&self, serial: u64) -> Result<(), MemberReply> {
        let read = self.consensus.read_index().await;
        let members = Arc::clone(&self.consensus.standing().members);
        match read {
            Ok(index) if members.serial == serial && members.version() <= index + 1 => Ok(()),
            Ok(_) => Err(MemberReply::InProgress),
            Err(ReadIndexError::NotLeader) => Err(MemberReply::NotLeader),
            Err(ReadIndexError::Stopped(_)) => Err(MemberReply::OutcomeUnknown),
        }
    }

    async fn make(&self, step: Step) -> MemberReply {
        let made = match step {
            Step::Nothing => return MemberReply::Done,
            Step::LearnerAdd(id, member) => self.consensus.learner_add(id, member).await,
            Step::VoterAdd(id) => self.consensus.voter_add(id).await,
            Step::LearnerRemove(id) => self.consensus.learner_remove(id).await,
            Step::VoterRemove(id) => self.consensus.voter_remove(id).await,
        };
        match made {
            Ok(()) => MemberReply::Done,
            Err(error) => reply_to(error),
        }
    }

    /// The action for a change, or the reason to refuse it.
    async fn plan(&self, change: &MemberChange, deadline: Instant) -> Result<Step, MemberReply> {
        match change {
            MemberChange::Add {
                id,
                peer_address,
                http_url,
            } => self.add(*id, peer_address, http_url.as_deref()).await,
            MemberChange::Promote { id } => self.promote(*id, deadline).await,
            MemberChange::Remove { id, instance } => self.remove(*id, *instance).await,
        }
    }

    async fn add(
        &self,
        id: u64,
        address: &str,
        http_url: Option<&str>,
    ) -> Result<Step, MemberReply> {
        let not_reachable = |reason: String| MemberReply::NotReachable {
            address: address.to_owned(),
            reason,
        };
        let local: &dyn Local = self.peers.local().as_ref();
        let card = match probe(self.peers.net().as_ref(), local, id, address).await {
            Ok(welcome) => welcome.card,
            Err(error) => return Err(not_reachable(error.to_string())),
        };
        let ours = local.card().cluster;
        if card.cluster.is_some() && card.cluster != ours {
            let reason = "its data directory belongs to another cluster".to_owned();
            return Err(not_reachable(reason));
        }
        let member = Member {
            instance: card.instance,
            peer_address: address.to_owned(),
            http_url: http_url.map_or(card.http_url, str::to_owned),
        };
        match self.consensus.standing().members.all.get(&id) {
            Some(known) if *known == member => Ok(Step::Nothing),
            Some(known) => Err(MemberReply::AlreadyMember {
                id,
                member: known.clone().into(),
            }),
            None => Ok(Step::LearnerAdd(id, member)),
        }
    }

    async fn promote(&self, id: u64, deadline: Instant) -> Result<Step, MemberReply> {
        let mut lag;
        loop {
            let standing = self.consensus.standing();
            if !standing.leadership.is_me {
                return Err(MemberReply::NotLeader);
            }
            if !standing.members.all.contains_key(&id) {
                return Err(MemberReply::Unknown { id });
            }
            if standing.members.is_voter(id) {
                return Ok(Step::Nothing);
            }
            let last = standing.last_log_index().unwrap_or(0);
            let matched = standing.matched.get(&id).copied().flatten();
            lag = matched.map_or(last + 1, |matched| last.saturating_sub(matched));
            if lag <= PROMOTE_LAG_MAX && matched.is_some() {
                break;
            }
            if Instant::now() + AGAIN_AFTER * 2 >= deadline {
                return Err(MemberReply::NotCaughtUp { id, lag });
            }
            sleep(AGAIN_AFTER).await;
        }
        // In an idle cluster, even a long-dead learner has the whole log.
        let members = Arc::clone(&self.consensus.standing().members);
        match self.quorum_with(id, &members).await {
            Ok(()) => Ok(Step::VoterAdd(id)),
            Err(reason) => Err(MemberReply::WouldLoseQuorum { reason }),
        }
    }

    async fn remove(&self, id: u64, instance: Option<u128>) -> Result<Step, MemberReply> {
        let standing = self.consensus.standing();
        let members = &standing.members;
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
            return Ok(Step::LearnerRemove(id));
        }
        match self.quorum_without(id, members).await {
            Ok(()) => Ok(Step::VoterRemove(id)),
            Err(reason) => Err(MemberReply::WouldLoseQuorum { reason }),
        }
    }

    /// Whether the others have a quorum without this node.
    pub(crate) async fn quorum_without_me(&self) -> Result<(), String> {
        let members = Arc::clone(&self.consensus.standing().members);
        self.quorum_without(self.node_id, &members).await
    }

    /// Whether the remaining voters have a quorum without `id`.
    async fn quorum_without(&self, id: u64, members: &Members) -> Result<(), String> {
        let mut stay: BTreeSet<u64> = members.voter_ids();
        stay.remove(&id);
        if stay.is_empty() {
            return Err("the last voter cannot be removed".to_owned());
        }
        let silent = self.silent(&stay, members).await;
        quorum(&format!("without node {id}"), &stay, &silent)
    }

    /// Whether `id` responds, and the voters have a quorum with it.
    async fn quorum_with(&self, id: u64, members: &Members) -> Result<(), String> {
        let mut voters = members.voter_ids();
        voters.insert(id);
        let silent = self.silent(&voters, members).await;
        if silent.contains(&id) {
            let address = members.all.get(&id).map(|member| &member.peer_address);
            return Err(format!(
                "node {id} does not answer at {}, and as a voter it would count towards the quorum; start it, then promote it",
                address.map_or("its address", String::as_str)
            ));
        }
        quorum(&format!("with node {id}"), &voters, &silent)
    }

    /// Those that do not answer now with the directory that the membership names.
    async fn silent(&self, ids: &BTreeSet<u64>, members: &Members) -> BTreeSet<u64> {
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

/// Whether a majority of these voters answers; if not, who is missing, as a clause.
fn quorum(when: &str, voters: &BTreeSet<u64>, silent: &BTreeSet<u64>) -> Result<(), String> {
    if voters.difference(silent).count() * 2 > voters.len() {
        return Ok(());
    }
    Err(format!(
        "{when} the voters would be {voters:?}, which would have no quorum: {silent:?} do not answer"
    ))
}

/// The members that there would be after a step.
fn after(members: &Members, step: Step) -> MembershipRecord {
    let mut voters = members.voter_ids();
    let mut all: BTreeMap<u64, Member> = members.all.clone();
    match step {
        Step::Nothing => {}
        Step::LearnerAdd(id, member) => drop(all.insert(id, member)),
        Step::VoterAdd(id) => drop(voters.insert(id)),
        Step::LearnerRemove(id) | Step::VoterRemove(id) => {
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

fn reply_to(error: ChangeError) -> MemberReply {
    match error {
        ChangeError::InProgress => MemberReply::InProgress,
        ChangeError::Refused(reason) => MemberReply::WouldLoseQuorum { reason },
        ChangeError::OutcomeUnknown | ChangeError::Stopped(_) => MemberReply::OutcomeUnknown,
    }
}
