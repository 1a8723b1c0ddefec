//! Computes this node's liveness, readiness and warnings, and its view of the cluster's status.

use std::time::Duration;

use allocator::rules;

use super::freshness::READY_STALENESS_MAX;
use super::{ClusterStatus, Health, MemberRole, MemberStatus, ReplicaInner};
use crate::clock::duration_to_ms;
use crate::formation::FormationState;
use crate::peers::DialError;
use crate::peers::handshake::{MAJORITY_DATA_LOST_HINT, Refusal};

impl ReplicaInner {
    pub(super) fn status(&self) -> ClusterStatus {
        let status = self.consensus.status();
        let me = self.local.node_id();
        let last_log_index = status.last_log_index.unwrap_or(0);
        let members = status.members.all.iter().map(|(id, member)| {
            let report = self.reports.latest_from(*id);
            let acknowledged = status.matched.get(id).copied().flatten();
            let (matched_index, last_contact_ms) = if *id == me {
                (Some(last_log_index), Some(0))
            } else {
                let reported = report.map(|(report, _)| report.last_log_index);
                let heard = report.map(|(_, at)| at).max(self.peers.last_contact(*id));
                (
                    acknowledged.or(reported),
                    heard.map(|at| duration_to_ms(at.elapsed())),
                )
            };
            MemberStatus {
                id: *id,
                role: if status.members.is_voter(*id) {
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
                    self.peers.peer_node_info(*id).map(|info| info.state_known)
                },
                version: self.member_binary_version(*id),
                connection_error: self.connection_error(*id),
            }
        });
        ClusterStatus {
            cluster_id: self.local.cluster_id(),
            node_id: me,
            instance: self.local.instance_id(),
            leader: status.leadership.leader,
            term: status.leadership.term,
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
        let status = self.consensus.status();
        if let Some(reason) = &status.leadership.stopped
            && !self.stop.is_cancelled()
        {
            health.not_live.push(format!("Raft has stopped: {reason}"));
        }
        if self.resign_requested.is_cancelled() {
            health.not_ready.push("this node is stopping".to_owned());
        }
        health.not_ready.extend(self.state_damage_message());
        if let Some(hold) = &*self.store.lock() {
            // Report disk problems only as warnings. Disks of equal size fill up together, so if that made nodes
            // unready, no node would get traffic although all can still serve.
            health.warnings.extend(hold.control.warnings());
        }
        health.warnings.extend(self.state_time_warning());
        health.warnings.extend(self.memory_warnings());
        if let Some(reason) = self.shutdown_lock.wait_reason() {
            let warning = format!("this node is waiting for its turn to shut down: {reason}");
            health.warnings.push(warning);
        }
        if let FormationState::Waiting(reason) = &*self.formation_state.borrow() {
            health.not_ready.push(reason.clone());
            return health;
        }
        let me = self.local.node_id();
        let as_member = status.members.all.get(&me);
        if as_member.is_none_or(|member| member.instance != self.local.instance_id()) {
            health
                .not_ready
                .push(format!("node {me} is not a member of the cluster"));
        }
        let confirmed = self.freshness.staleness_bound(&self.applied);
        if confirmed.is_none_or(|age| age > READY_STALENESS_MAX) {
            let age = confirmed.unwrap_or_else(|| self.started.elapsed());
            let leader = status.leadership.leader.filter(|leader| *leader != me);
            health.not_ready.push(stale_state_message(leader, age));
            if self.has_majority_lost_data() {
                health.not_ready.push(MAJORITY_DATA_LOST_HINT.to_owned());
            }
            for id in status.members.all.keys() {
                if let Some(refusal) = self.connection_error(*id) {
                    health
                        .not_ready
                        .push(format!("no connection to node {id}: {refusal}"));
                }
            }
        }
        health
    }

    /// The version of a member's binary, while that member is connected.
    fn member_binary_version(&self, id: u64) -> Option<String> {
        if id == self.local.node_id() {
            return Some(self.local.version_and_address().version);
        }
        self.peers.peer_node_info(id)?;
        Some(self.local.member_version_and_address(id)?.version)
    }

    /// Why there is no connection to a reachable member, with advice for the operator. `None` if the member is
    /// connected or not reachable at all.
    fn connection_error(&self, id: u64) -> Option<String> {
        let error = self.peers.refusal_reason(id)?;
        Some(
            if has_lost_its_data(&error) && self.has_majority_lost_data() {
                // Leave out the usual advice to run `cluster replace`, because that needs a leader, and the majority
                // has lost its data.
                format!(
                    "node {id} has a different data directory from the one registered for that member"
                )
            } else {
                error.to_string()
            },
        )
    }

    /// Whether so many voters run with another data directory that the rest are no quorum.
    fn has_majority_lost_data(&self) -> bool {
        let status = self.consensus.status();
        let mut voters = status.members.voter_ids();
        let count = voters.len();
        voters.retain(|id| {
            !self
                .peers
                .refusal_reason(*id)
                .as_ref()
                .is_some_and(has_lost_its_data)
        });
        voters.len() < count && !status.members.is_quorum(&voters)
    }
}

fn has_lost_its_data(error: &DialError) -> bool {
    matches!(error, DialError::Refused(Refusal::OtherInstance { .. }))
}

fn stale_state_message(leader: Option<u64>, age: Duration) -> String {
    let seconds = age.as_secs_f64();
    match leader {
        Some(leader) => format!(
            "this node is behind or has no leader: node {leader} has not confirmed its state for {seconds:.1} s"
        ),
        None => format!("no leader with a quorum for {seconds:.1} s"),
    }
}
