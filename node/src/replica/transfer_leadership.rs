//! Transfers Raft leadership to a chosen voter at an operator's request.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::{MemberError, ReplicaInner};
use crate::consensus::route::LeaderRoute;
use crate::peers::wire::{Reply, Request};

/// How often to check whether the chosen voter has become leader.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl ReplicaInner {
    /// Transfers leadership to the voter `node`. Returns once this node sees that voter as the leader.
    pub(super) async fn transfer_leadership_to(
        &self,
        node: u64,
        dry_run: bool,
        deadline: Instant,
    ) -> Result<(), MemberError> {
        let status = self.consensus.status();
        if !status.members.all.contains_key(&node) {
            return Err(MemberError::Unknown { id: node });
        }
        let refused = |reason: &str| MemberError::CannotLead {
            id: node,
            reason: reason.to_owned(),
        };
        if !status.members.is_voter(node) {
            return Err(refused("it is a learner"));
        }
        if dry_run || status.leadership.leader == Some(node) {
            return Ok(());
        }
        let reply = match self.router.route() {
            LeaderRoute::NoLeader => return Err(MemberError::NoLeader),
            LeaderRoute::Local(_) => self.handle_leadership_transfer(node).await,
            LeaderRoute::Peer(_, link) => {
                let asked = link.call(&Request::Lead { node }, deadline).await;
                asked.map_err(|_| MemberError::OutcomeUnknown)?
            }
        };
        if let Reply::Unable { reason } = reply {
            return Err(refused(&reason));
        }
        while self.consensus.status().leadership.leader != Some(node) {
            if Instant::now() >= deadline {
                return Err(MemberError::OutcomeUnknown);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// On the leader: transfers leadership to the voter `node`, and asks no other voter if that fails.
    pub(super) async fn handle_leadership_transfer(&self, node: u64) -> Reply {
        let unable = |reason: &str| Reply::Unable {
            reason: reason.to_owned(),
        };
        let Ok(turn) = timeout_at(
            Instant::now() + Duration::from_secs(1),
            self.members.acquire(),
        )
        .await
        else {
            return unable("a membership change is in progress");
        };
        let mut others: BTreeSet<u64> = self.consensus.status().members.voter_ids();
        if !others.remove(&node) {
            return unable("it is not a voter");
        }
        if self
            .transfer_leadership_excluding(others, Some(&turn))
            .await
        {
            Reply::TakingOver
        } else {
            unable("it did not take over; check that it is reachable and has caught up")
        }
    }
}
