//! Computes this node's liveness, readiness and warnings, and its view of the cluster's status.

use std::time::Duration;

use allocator::rules;

use super::maintenance::INTRODUCED_SINCE;
use super::{ClusterStatus, Health, Inner, MemberRole, MemberStatus};
use crate::formation::Situation;
use crate::peers::DialError;
use crate::peers::handshake::{MAJORITY_LOST, Refusal};

/// A node is ready while what it has applied was confirmed by a leader within this time: then there
/// is a leader with a quorum, and this node keeps up with it.
pub(super) const UNCONFIRMED_MAX: Duration = Duration::from_secs(3);

impl Inner {
    pub(super) fn status(&self) -> ClusterStatus {
        let standing = self.consensus.standing();
        let me = self.local.node_id();
        let last_log_index = standing.last_log_index().unwrap_or(0);
        let members = standing.members.all.iter().map(|(id, member)| {
            let report = self.reports.of(*id);
            let acknowledged = standing.matched.get(id).copied().flatten();
            let (matched_index, last_contact_ms) = if *id == me {
                (Some(last_log_index), Some(0))
            } else {
                let reported = report.map(|(report, _)| report.last_log_index);
                let heard = report.map(|(_, at)| at).max(self.peers.heard(*id));
                (
                    acknowledged.or(reported),
                    heard.map(|at| millis(at.elapsed())),
                )
            };
            MemberStatus {
                id: *id,
                role: if standing.members.is_voter(*id) {
                    MemberRole::Voter
                } else {
                    MemberRole::Learner
                },
                peer_address: member.peer_address.clone(),
                http_url: member.http_url.clone(),
                instance: member.instance,
                matched_index,
                last_contact_ms,
                knows_version: if *id == me {
                    Some(rules::NEWEST)
                } else {
                    self.peers.card(*id).map(|card| card.state_known)
                },
                version: self.version_of(*id),
                connection_error: self.connection_error(*id),
            }
        });
        ClusterStatus {
            cluster_id: self.local.cluster(),
            node_id: me,
            instance: self.local.instance(),
            leader: standing.leadership.leader,
            term: standing.leadership.term,
            last_log_index,
            applied_index: self.applied.at().index.unwrap_or(0),
            members: members.collect(),
        }
    }

    pub(super) fn health(&self) -> Health {
        let mut health = Health::default();
        if let Some(failure) = &*self.failure.borrow() {
            health.not_live.push(failure.to_string());
        }
        if let Some(reason) = &*self.crashed.borrow() {
            health.not_live.push(reason.clone());
        }
        let standing = self.consensus.standing();
        if let Some(reason) = &standing.leadership.stopped
            && !self.stop.is_cancelled()
        {
            health.not_live.push(format!("Raft has stopped: {reason}"));
        }
        if self.leaving.is_cancelled() {
            health.not_ready.push("this node is stopping".to_owned());
        }
        health.not_ready.extend(self.damage());
        if let Some(hold) = &*self.store.lock() {
            // Equal disks fill up together. If that made nodes unready, none would get traffic although all can still serve.
            health.warnings.extend(hold.control.warnings());
        }
        health.warnings.extend(self.time_warning());
        health.warnings.extend(self.memory_warnings());
        if let Some(reason) = self.leaves.waits_for() {
            let warning = format!("this node is waiting for its turn to shut down: {reason}");
            health.warnings.push(warning);
        }
        if let Situation::Waiting(reason) = &*self.situation.borrow() {
            health.not_ready.push(reason.clone());
            return health;
        }
        let me = self.local.node_id();
        let as_member = standing.members.all.get(&me);
        if as_member.is_none_or(|member| member.instance != self.local.instance()) {
            health
                .not_ready
                .push(format!("node {me} is not a member of the cluster"));
        }
        let confirmed = self.freshness.age(&self.applied);
        if confirmed.is_none_or(|age| age > UNCONFIRMED_MAX) {
            let age = confirmed.unwrap_or_else(|| self.started.elapsed());
            let leader = standing.leadership.leader.filter(|leader| *leader != me);
            health.not_ready.push(unconfirmed(leader, age));
            if self.is_majority_lost() {
                health.not_ready.push(MAJORITY_LOST.to_owned());
            }
            for id in standing.members.all.keys() {
                if let Some(refusal) = self.connection_error(*id) {
                    health
                        .not_ready
                        .push(format!("no connection to node {id}: {refusal}"));
                }
            }
        }
        health
    }

    /// The version of a member's binary.
    fn version_of(&self, id: u64) -> Option<String> {
        if id == self.local.node_id() {
            return Some(self.local.introduction().version);
        }
        let card = self.peers.card(id)?;
        if card.protocol_max >= INTRODUCED_SINCE {
            return Some(self.local.introduction_of(id)?.version);
        }
        // These releases do not report their version, but each knows another state version.
        match card.state_known {
            1 => Some("0.1.0".to_owned()),
            3 => Some("0.2.0".to_owned()),
            _ => None,
        }
    }

    /// Why there is no connection to a member that is reachable, and what to do.
    fn connection_error(&self, id: u64) -> Option<String> {
        let error = self.peers.refused(id)?;
        Some(if has_lost_its_data(&error) && self.is_majority_lost() {
            // The usual advice, `cluster replace`, needs a leader.
            format!(
                "node {id} has a different data directory from the one registered for that member"
            )
        } else {
            error.to_string()
        })
    }

    /// Whether so many voters run with another data directory that the rest are no quorum.
    fn is_majority_lost(&self) -> bool {
        let standing = self.consensus.standing();
        let mut voters = standing.members.voter_ids();
        let count = voters.len();
        voters.retain(|id| {
            !self
                .peers
                .refused(*id)
                .as_ref()
                .is_some_and(has_lost_its_data)
        });
        voters.len() < count && !standing.members.is_quorum(&voters)
    }
}

fn has_lost_its_data(error: &DialError) -> bool {
    matches!(error, DialError::Refused(Refusal::OtherInstance { .. }))
}

fn unconfirmed(leader: Option<u64>, age: Duration) -> String {
    let seconds = age.as_secs_f64();
    match leader {
        Some(leader) => format!(
            "this node is behind or has no leader: node {leader} has not confirmed its state for {seconds:.1} s"
        ),
        None => format!("no leader with a quorum for {seconds:.1} s"),
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
