//! Submits Raft membership changes to openraft, one log entry at a time.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use raft_store::types::Member;
use thiserror::Error;

use super::{Consensus, RaftStopped};

/// Why the membership was not changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum MembershipChangeError {
    /// An earlier membership change, or this leader's first log entry, is not committed yet.
    #[error("an earlier change is in progress")]
    InProgress,
    /// openraft refused the change, because it is not valid for the current membership.
    #[error("{0}")]
    Refused(String),
    /// The membership change may have been proposed, and its result is unknown.
    #[error("the outcome is unknown")]
    OutcomeUnknown,
    /// Raft has stopped.
    #[error(transparent)]
    Stopped(#[from] RaftStopped),
}

impl Consensus {
    /// Adds a learner, without waiting for its log to catch up.
    pub(crate) async fn add_learner(
        &self,
        id: u64,
        member: Member,
    ) -> Result<(), MembershipChangeError> {
        self.change_membership(
            ChangeMembers::AddNodes(BTreeMap::from([(id, member)])),
            true,
        )
        .await
    }

    /// Removes a learner.
    pub(crate) async fn remove_learner(&self, id: u64) -> Result<(), MembershipChangeError> {
        self.change_membership(ChangeMembers::RemoveNodes(BTreeSet::from([id])), true)
            .await
    }

    /// Makes a learner a voter.
    pub(crate) async fn promote_to_voter(&self, id: u64) -> Result<(), MembershipChangeError> {
        self.change_membership(ChangeMembers::AddVoterIds(BTreeSet::from([id])), true)
            .await
    }

    /// Removes a voter from the cluster, without keeping it as a learner.
    pub(crate) async fn remove_voter(&self, id: u64) -> Result<(), MembershipChangeError> {
        self.change_membership(ChangeMembers::RemoveVoters(BTreeSet::from([id])), false)
            .await
    }

    /// Replaces the addresses of members. Each member's instance ID must stay the same.
    pub(crate) async fn update_member_addresses(
        &self,
        members: BTreeMap<u64, Member>,
    ) -> Result<(), MembershipChangeError> {
        self.change_membership(ChangeMembers::SetNodes(members), true)
            .await
    }

    /// Completes a change of voters that an earlier leader left in joint consensus. `voters` becomes the only voter
    /// set, and all other voters leave the cluster.
    pub(crate) async fn finish_joint_consensus(
        &self,
        voters: BTreeSet<u64>,
    ) -> Result<(), MembershipChangeError> {
        self.change_membership(ChangeMembers::ReplaceAllVoters(voters), false)
            .await
    }

    async fn change_membership(
        &self,
        change: ChangeMembers<u64, Member>,
        retain: bool,
    ) -> Result<(), MembershipChangeError> {
        let Err(error) = self.raft.change_membership(change, retain).await else {
            return Ok(());
        };
        Err(match error {
            RaftError::Fatal(fatal) => RaftStopped::new(&fatal).into(),
            RaftError::APIError(
                ClientWriteError::ForwardToLeader(_)
                | ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::PreconditionFailed(_),
            ) => MembershipChangeError::OutcomeUnknown,
            RaftError::APIError(ClientWriteError::ChangeMembershipError(error)) => match error {
                ChangeMembershipError::InProgress(_)
                | ChangeMembershipError::UncommittedLeaderLog(_) => {
                    MembershipChangeError::InProgress
                }
                other => MembershipChangeError::Refused(other.to_string()),
            },
        })
    }
}
