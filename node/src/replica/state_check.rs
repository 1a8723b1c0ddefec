//! Checks once a minute that this node's state is not corrupt and matches the other members'.
//!
//! Two faults are detected: a corrupt record in memory, and a digest that differs from the majority's after the same entry. In
//! either case the node stops serving requests and gives up leadership until its state is rebuilt (`rebuild.rs`).
//!
//! Invariants:
//! 1. A node judges only itself: it asks the others for their digests, and never marks them as damaged.
//! 2. It counts as diverged only if a majority agrees on another digest, twice in a row. Without such a majority the correct state
//!    is unknown, so all nodes keep serving and report a warning.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use futures::future::join_all;
use raft_store::DigestAnswer;
use tokio::time::{Instant, sleep, timeout};

use super::ReplicaInner;
use super::damage::StateDamage;
use crate::peers::PeerTarget;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{Reply, Request};

/// The default interval between checks of this node's state.
const STATE_CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// The polling interval of the state check while a starting node catches up, and while this node's state is damaged.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout for a peer to apply a given log entry and reply with its digest after that entry.
const DIGEST_REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for a leader with a damaged state to transfer leadership.
const LEADERSHIP_TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of comparing this node's digest with the voters'.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DigestComparison {
    /// All responding voters agree, or this node is with the majority.
    Consistent,
    /// A majority of the voters has a different digest from this node. The field is the majority's digest.
    Mismatch(u128),
    /// Some voters' digests differ from this node's, and no majority agrees on one digest.
    Undecided,
}

/// Compares this node's digest `ours` with the responding voters' `digests`, which include `ours` if this node votes.
/// `voters` is the number of all voters.
fn compare_digests(ours: u128, digests: &[u128], voters: usize) -> DigestComparison {
    let mut counts: BTreeMap<u128, usize> = BTreeMap::new();
    for digest in digests {
        *counts.entry(*digest).or_default() += 1;
    }
    let agreed = counts.iter().find(|(_, count)| **count * 2 > voters);
    match agreed {
        Some((digest, _)) if *digest != ours => DigestComparison::Mismatch(*digest),
        Some(_) => DigestComparison::Consistent,
        None if digests.iter().all(|digest| *digest == ours) => DigestComparison::Consistent,
        None => DigestComparison::Undecided,
    }
}

/// Checks this node's state periodically until the replica is dropped. The first check runs as soon as this node has
/// caught up.
pub(super) async fn run_state_checks(replica: Weak<ReplicaInner>, interval: Option<Duration>) {
    let mut pause = POLL_INTERVAL;
    loop {
        sleep(pause).await;
        let Some(inner) = replica.upgrade() else {
            return;
        };
        let checked = !inner.check.is_damaged() && inner.has_caught_up();
        if checked {
            inner.check_state_integrity().await;
        }
        if inner.check.is_damaged() {
            inner.step_down_for_damage().await;
        }
        pause = if checked && !inner.check.is_damaged() {
            interval.unwrap_or(STATE_CHECK_INTERVAL)
        } else {
            POLL_INTERVAL
        };
    }
}

impl ReplicaInner {
    fn has_caught_up(&self) -> bool {
        self.freshness.staleness_bound(&self.applied).is_some()
    }

    /// Checks the records, then compares digests with the other voters.
    pub(super) async fn check_state_integrity(&self) {
        let control = self.store.lock().as_ref().map(|hold| hold.control.clone());
        let Some(control) = control else { return };
        let damage = if control.verify_records().await {
            self.confirmed_digest_mismatch().await
        } else {
            Some(StateDamage::CorruptRecord)
        };
        if self.check.divergence().is_some() {
            return;
        }
        if damage.is_some() {
            self.check.set_damage(damage);
            tracing::error!(
                reason = self.state_damage_message(),
                "this node has stopped serving requests"
            );
        } else {
            self.check.set_damage(None);
        }
    }

    /// Stops serving, because the leader lacks entries that were applied here.
    pub(super) fn mark_diverged(&self, leader: u64, index: u64) {
        let is_new = self.check.divergence().is_none();
        self.check
            .set_damage(Some(StateDamage::Diverged { leader, index }));
        if is_new {
            tracing::error!(
                reason = self.state_damage_message(),
                "this node has stopped serving requests"
            );
        }
    }

    /// A message that says why this node's state is not served, and what to do. `None` if the state is not damaged.
    pub(super) fn state_damage_message(&self) -> Option<String> {
        let damage = self.check.damage()?;
        let node = self.local.node_id();
        let rolled_back = "Keep its data directory, and follow \"A disk was rolled back\" in docs/guides/operations.md";
        let remedy = match damage {
            StateDamage::SecondCluster => {
                return Some(format!(
                    "node {node} {damage}. It serves no requests, because both clusters would allocate the same addresses. \
                     Stop it, move its data directory aside, start it with all members in --cluster, and run `ipamctl cluster \
                     replace {node}`; see \"A node formed a second cluster\" in docs/guides/operations.md"
                ));
            }
            StateDamage::Diverged { .. } => {
                return Some(format!(
                    "node {node} {damage}. The cluster has lost acknowledged writes, probably because a member's disk was \
                     rolled back, and this node may have the only copy. {rolled_back}"
                ));
            }
            _ if self.consensus.status().members.all.len() <= 1 => {
                "restart this node, which reads its state from the disk".to_owned()
            }
            StateDamage::CorruptRecord => format!("run `ipamctl cluster rebuild {node}`"),
            StateDamage::DigestMismatch { .. } => format!(
                "its records are intact, so if a member's disk was rolled back, it may have the only copy of acknowledged \
                 writes. {rolled_back}. If no disk was rolled back, run `ipamctl cluster rebuild {node}`, which refuses to \
                 discard claims that the leader lacks"
            ),
        };
        Some(format!(
            "the state of node {node} is damaged, and it serves no requests: {damage}; {remedy}"
        ))
    }

    /// Returns how this node's digest differs from the majority's, but only if two comparisons in a row find a
    /// mismatch.
    async fn confirmed_digest_mismatch(&self) -> Option<StateDamage> {
        self.find_digest_mismatch().await?;
        self.find_digest_mismatch().await
    }

    async fn find_digest_mismatch(&self) -> Option<StateDamage> {
        let DigestAnswer::At(mark) = self.applied.digest_at(None) else {
            return None;
        };
        let me = self.local.node_id();
        let members = std::sync::Arc::clone(&self.consensus.status().members);
        let voters = members.voter_ids();
        let others = voters.iter().filter(|id| **id != me);
        let asked = others.filter_map(|id| Some((*id, members.all.get(id)?)));
        let answers = join_all(asked.map(|(id, member)| {
            let target = PeerTarget {
                node: id,
                instance: Some(member.instance),
                address: member.peer_address.clone(),
            };
            self.fetch_member_digest(target, mark.index)
        }));
        let mut digests: Vec<u128> = answers.await.into_iter().flatten().collect();
        if voters.contains(&me) {
            digests.push(mark.digest);
        }
        match compare_digests(mark.digest, &digests, voters.len()) {
            DigestComparison::Consistent => None,
            DigestComparison::Mismatch(theirs) => Some(StateDamage::DigestMismatch {
                index: mark.index,
                ours: mark.digest,
                theirs,
            }),
            DigestComparison::Undecided => {
                tracing::error!(
                    index = mark.index,
                    "the members have different states, and no majority agrees on one; `ipamctl cluster digest` shows them"
                );
                None
            }
        }
    }

    /// A member's digest after an entry, if it is connected and has applied that entry.
    async fn fetch_member_digest(&self, target: PeerTarget, index: u64) -> Option<u128> {
        self.peers.peer_node_info(target.node)?;
        let link = self.peers.get_or_create_link(&target, LinkKind::Calls);
        let request = Request::DigestAfter { index };
        match link
            .call(&request, Instant::now() + DIGEST_REPLY_TIMEOUT)
            .await
        {
            Ok(Reply::DigestAfter(digest)) => digest,
            Ok(_) | Err(_) => None,
        }
    }

    /// Answers a peer's request for the digest after the entry at `index`. Waits for that entry for half of the peer's
    /// timeout at most, so that the reply arrives in time.
    pub(super) async fn handle_digest_request(&self, index: u64) -> Option<u128> {
        if self.check.is_damaged() {
            return None;
        }
        let deadline = Instant::now() + DIGEST_REPLY_TIMEOUT / 2;
        if !self.wait_until_applied(index, deadline).await {
            return None;
        }
        self.applied.digest_after_entry(index)
    }

    /// Keeps a node with a damaged state from leading: pauses its proposals, transfers leadership if another
    /// voter can take it, and disables its elections.
    async fn step_down_for_damage(&self) {
        self.batcher.set_paused(true);
        let is_sole_voter = self.consensus.status().members.voter_ids().len() == 1;
        if is_sole_voter || !self.consensus.leadership_watch().borrow().is_me {
            self.consensus.disable_elections();
            return;
        }
        let transfer = async {
            let turn = self.members.acquire().await;
            self.transfer_leadership(Some(&turn)).await
        };
        if timeout(LEADERSHIP_TRANSFER_TIMEOUT, transfer)
            .await
            .is_err()
        {
            tracing::warn!(
                "this node's state is damaged, but leadership could not be transferred to another node"
            );
        }
        // Pause the batcher again, because the leadership transfer unpauses it when it ends.
        self.batcher.set_paused(true);
        self.consensus.disable_elections();
    }

    /// Lets this node serve requests and become leader again, after its state was rebuilt.
    pub(super) fn resume_after_rebuild(&self) {
        self.check.set_damage(None);
        if !self.resign_requested.is_cancelled() {
            self.consensus.cancel_step_down();
            self.batcher.set_paused(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_marked_damaged_only_if_a_majority_has_another_digest() {
        let cases: [(&str, &[u128], usize, DigestComparison); 9] = [
            ("alone", &[7], 1, DigestComparison::Consistent),
            ("all alike", &[7, 7, 7], 3, DigestComparison::Consistent),
            (
                "two others agree",
                &[7, 8, 8],
                3,
                DigestComparison::Mismatch(8),
            ),
            (
                "one other is wrong",
                &[7, 7, 8],
                3,
                DigestComparison::Consistent,
            ),
            (
                "one is away, the other differs",
                &[7, 8],
                3,
                DigestComparison::Undecided,
            ),
            ("nobody answers", &[7], 3, DigestComparison::Consistent),
            (
                "a learner and two voters",
                &[8, 8],
                3,
                DigestComparison::Mismatch(8),
            ),
            (
                "a learner and voters at odds",
                &[8, 9],
                3,
                DigestComparison::Undecided,
            ),
            (
                "two of five agree",
                &[7, 8, 8],
                5,
                DigestComparison::Undecided,
            ),
        ];
        for (name, digests, voters, expected) in cases {
            assert_eq!(compare_digests(7, digests, voters), expected, "{name}");
        }
    }
}
