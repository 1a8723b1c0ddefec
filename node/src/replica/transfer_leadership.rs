//! Transfers Raft leadership to a chosen voter at an operator's request.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use super::{Inner, MemberError};
use crate::consensus::route::Route;
use crate::peers::wire::{Reply, Request};

/// Peer protocol version that can ask for it.
const ASKED_SINCE: u16 = 2;
/// Pause between two looks at who leads.
const LOOK_AGAIN: Duration = Duration::from_millis(5);

impl Inner {
    /// Transfers leadership to a voter. Returns once this node follows it.
    pub(super) async fn lead(
        &self,
        node: u64,
        dry_run: bool,
        deadline: Instant,
    ) -> Result<(), MemberError> {
        let standing = self.consensus.standing();
        if !standing.members.all.contains_key(&node) {
            return Err(MemberError::Unknown { id: node });
        }
        let refused = |reason: &str| MemberError::CannotLead {
            id: node,
            reason: reason.to_owned(),
        };
        if !standing.members.is_voter(node) {
            return Err(refused("it is a learner"));
        }
        if dry_run || standing.leadership.leader == Some(node) {
            return Ok(());
        }
        let reply = match self.router.route() {
            Route::Nobody => return Err(MemberError::NoLeader),
            Route::Me(_) => self.answer_lead(node).await,
            Route::Peer(leader, link) => {
                let card = self.peers.card(leader);
                if card.is_some_and(|card| card.protocol_max < ASKED_SINCE) {
                    return Err(refused(
                        "the leader runs an older version that cannot transfer leadership; stop it, and another node is elected",
                    ));
                }
                let asked = link.call(&Request::Lead { node }, deadline).await;
                asked.map_err(|_| MemberError::OutcomeUnknown)?
            }
        };
        if let Reply::Unable { reason } = reply {
            return Err(refused(&reason));
        }
        while self.consensus.standing().leadership.leader != Some(node) {
            if Instant::now() >= deadline {
                return Err(MemberError::OutcomeUnknown);
            }
            sleep(LOOK_AGAIN).await;
        }
        Ok(())
    }

    /// Hands the leadership over to that voter and to no other.
    pub(super) async fn answer_lead(&self, node: u64) -> Reply {
        let unable = |reason: &str| Reply::Unable {
            reason: reason.to_owned(),
        };
        let Ok(turn) =
            timeout_at(Instant::now() + Duration::from_secs(1), self.members.turn()).await
        else {
            return unable("a membership change is in progress");
        };
        let mut others: BTreeSet<u64> = self.consensus.standing().members.voter_ids();
        if !others.remove(&node) {
            return unable("it is not a voter");
        }
        if self.hand_over_but(others, Some(&turn)).await {
            Reply::TakingOver
        } else {
            unable("it did not take over; check that it is reachable and has caught up")
        }
    }
}
