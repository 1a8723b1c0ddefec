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
use std::fmt;
use std::sync::Weak;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use raft_store::DigestAnswer;
use tokio::time::{Instant, sleep, timeout};

use super::Inner;
use super::divergence::Verified;
use crate::peers::Target;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{Reply, Request};

/// Interval of the checks.
const CHECK_EVERY: Duration = Duration::from_mins(1);
/// How soon a node that has just started looks whether it has come far enough for the first one, and a damaged one whether
/// it leads.
const LOOK_AGAIN: Duration = Duration::from_millis(200);
/// How long the others may take to come to the same entry.
const ANSWER_MAX: Duration = Duration::from_secs(2);
/// Timeout for a leader with a damaged state to transfer leadership.
const HAND_OVER_MAX: Duration = Duration::from_secs(10);
/// The peer protocol version that asks for digests.
const ASKED_SINCE: u16 = 2;

/// The result of the checks of this node's state.
#[derive(Debug, Default)]
pub(super) struct StateCheck {
    is_damaged: AtomicBool,
    damage: Mutex<Option<Damage>>,
    pub(super) verified: Verified,
}

/// Why the state cannot be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Damage {
    /// A record is not what was written.
    Records,
    /// Most voters have another state after the same entry.
    Differs {
        /// The entry.
        index: u64,
        /// This node's digest.
        ours: u128,
        /// The majority's digest.
        theirs: u128,
    },
    /// The state is sound, but the leader lacks entries that it contains (`divergence.rs`).
    Diverged {
        /// The leader.
        leader: u64,
        /// The last entry applied here.
        index: u64,
    },
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Records => f.write_str("a record in memory is corrupt"),
            Self::Differs {
                index,
                ours,
                theirs,
            } => write!(
                f,
                "after entry {index} its digest is {ours:032x}, and most members have {theirs:032x}"
            ),
            Self::Diverged { leader, index } => write!(
                f,
                "has committed entries that the leader, node {leader}, lacks (up to entry {index})"
            ),
        }
    }
}

impl StateCheck {
    /// The state cannot be trusted. Cheap, since every request asks.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Ordering::Acquire)
    }

    /// The leader that lacks entries of this node, and the last entry applied here.
    pub(super) fn diverged(&self) -> Option<(u64, u64)> {
        match self.damage()? {
            Damage::Diverged { leader, index } => Some((leader, index)),
            Damage::Records | Damage::Differs { .. } => None,
        }
    }

    /// Why.
    fn damage(&self) -> Option<Damage> {
        *self.damage.lock()
    }

    fn set(&self, damage: Option<Damage>) {
        *self.damage.lock() = damage;
        self.is_damaged.store(damage.is_some(), Ordering::Release);
        metrics::gauge!("ipam_state_damaged").set(if damage.is_some() { 1.0 } else { 0.0 });
    }
}

/// What the digests of the voters say of this node's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// All who answered have the same, or this node is with the majority.
    Sound,
    /// A majority has this one.
    Differs(u128),
    /// Some differ, and no majority agrees.
    Undecided,
}

/// Judges this node's digest. `digests` are those of the voters that are known, its own among them if it is one.
fn judge(ours: u128, digests: &[u128], voters: usize) -> Verdict {
    let mut counts: BTreeMap<u128, usize> = BTreeMap::new();
    for digest in digests {
        *counts.entry(*digest).or_default() += 1;
    }
    let agreed = counts.iter().find(|(_, count)| **count * 2 > voters);
    match agreed {
        Some((digest, _)) if *digest != ours => Verdict::Differs(*digest),
        Some(_) => Verdict::Sound,
        None if digests.iter().all(|digest| *digest == ours) => Verdict::Sound,
        None => Verdict::Undecided,
    }
}

/// Checks until the replica is gone: for the first time as soon as this node has caught up.
pub(super) async fn run(replica: Weak<Inner>) {
    let mut pause = LOOK_AGAIN;
    loop {
        sleep(pause).await;
        let Some(inner) = replica.upgrade() else {
            return;
        };
        let checked = !inner.check.is_damaged() && inner.has_caught_up();
        if checked {
            inner.state_check().await;
        }
        if inner.check.is_damaged() {
            inner.lead_no_more().await;
        }
        pause = if checked && !inner.check.is_damaged() {
            CHECK_EVERY
        } else {
            LOOK_AGAIN
        };
    }
}

impl Inner {
    fn has_caught_up(&self) -> bool {
        self.freshness.age(&self.applied).is_some()
    }

    /// Checks the records, then compares digests with the other voters.
    pub(super) async fn state_check(&self) {
        let control = self.store.lock().as_ref().map(|hold| hold.control.clone());
        let Some(control) = control else { return };
        let damage = if control.records_are_sound().await {
            self.difference().await
        } else {
            Some(Damage::Records)
        };
        if self.check.diverged().is_some() {
            return;
        }
        if damage.is_some() {
            self.check.set(damage);
            tracing::error!(
                reason = self.damage(),
                "this node has stopped serving requests"
            );
        } else {
            self.check.set(None);
        }
    }

    /// Stops serving, because the leader lacks entries that were applied here.
    pub(super) fn mark_diverged(&self, leader: u64, index: u64) {
        let is_new = self.check.diverged().is_none();
        self.check.set(Some(Damage::Diverged { leader, index }));
        if is_new {
            tracing::error!(
                reason = self.damage(),
                "this node has stopped serving requests"
            );
        }
    }

    /// Why this node's state is not served, if it is not, and the remedy.
    pub(super) fn damage(&self) -> Option<String> {
        let damage = self.check.damage()?;
        let node = self.local.node_id();
        if matches!(damage, Damage::Diverged { .. }) {
            return Some(format!(
                "node {node} {damage}. The cluster has lost acknowledged writes, probably because a member's disk was rolled \
                 back, and this node may have the only copy. Keep its data directory, and follow \"A disk was rolled back\" in \
                 docs/operations.md"
            ));
        }
        let way_out = if self.consensus.standing().members.all.len() > 1 {
            format!("run `ipamctl cluster rebuild {node}`")
        } else {
            "restart this node, which reads its state from the disk".to_owned()
        };
        Some(format!(
            "the state of node {node} is damaged, and it serves no requests: {damage}; {way_out}"
        ))
    }

    /// How the state differs from that of most voters, seen twice.
    async fn difference(&self) -> Option<Damage> {
        self.difference_now().await?;
        self.difference_now().await
    }

    async fn difference_now(&self) -> Option<Damage> {
        let DigestAnswer::At(mark) = self.applied.digest_at(None) else {
            return None;
        };
        let me = self.local.node_id();
        let members = std::sync::Arc::clone(&self.consensus.standing().members);
        let voters = members.voter_ids();
        let others = voters.iter().filter(|id| **id != me);
        let asked = others.filter_map(|id| Some((*id, members.all.get(id)?)));
        let answers = join_all(asked.map(|(id, member)| {
            let target = Target {
                node: id,
                instance: Some(member.instance),
                address: member.peer_address.clone(),
            };
            self.digest_of(target, mark.index)
        }));
        let mut digests: Vec<u128> = answers.await.into_iter().flatten().collect();
        if voters.contains(&me) {
            digests.push(mark.digest);
        }
        match judge(mark.digest, &digests, voters.len()) {
            Verdict::Sound => None,
            Verdict::Differs(theirs) => Some(Damage::Differs {
                index: mark.index,
                ours: mark.digest,
                theirs,
            }),
            Verdict::Undecided => {
                tracing::error!(
                    index = mark.index,
                    "the members have different states, and no majority agrees on one; `ipamctl cluster digest` shows them"
                );
                None
            }
        }
    }

    /// A member's digest after an entry, if it speaks of digests and has come so far.
    async fn digest_of(&self, target: Target, index: u64) -> Option<u128> {
        let card = self.peers.card(target.node)?;
        if card.protocol_max < ASKED_SINCE {
            return None;
        }
        let link = self.peers.link(&target, LinkKind::Calls);
        let request = Request::DigestAfter { index };
        match link.call(&request, Instant::now() + ANSWER_MAX).await {
            Ok(Reply::DigestAfter(digest)) => digest,
            Ok(_) | Err(_) => None,
        }
    }

    /// The digest after an entry, for a peer; it is waited for a little less long than the peer does.
    pub(super) async fn answer_digest_after(&self, index: u64) -> Option<u128> {
        if self.check.is_damaged() {
            return None;
        }
        let deadline = Instant::now() + ANSWER_MAX / 2;
        if !self.applied_here(index, deadline).await {
            return None;
        }
        self.applied.digest_after_entry(index)
    }

    /// Transfers leadership if this node has it. Until then, nothing is proposed.
    async fn lead_no_more(&self) {
        self.batcher.hold(true);
        if !self.consensus.leadership().borrow().is_me {
            self.consensus.stand_no_more();
            return;
        }
        let handing_over = async {
            let turn = self.members.turn().await;
            self.hand_over(Some(&turn)).await
        };
        if timeout(HAND_OVER_MAX, handing_over).await.is_err() {
            tracing::warn!(
                "this node's state is damaged, but leadership could not be transferred to another node"
            );
        }
        // The transfer unpauses the batcher.
        self.batcher.hold(true);
        self.consensus.stand_no_more();
    }

    /// The state was rebuilt: this node serves again and may become leader.
    pub(super) fn state_is_sound(&self) {
        self.check.set(None);
        if !self.leaving.is_cancelled() {
            self.consensus.unretire();
            self.batcher.hold(false);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_majority_tells_a_node_that_it_is_wrong() {
        let cases: [(&str, &[u128], usize, Verdict); 9] = [
            ("alone", &[7], 1, Verdict::Sound),
            ("all alike", &[7, 7, 7], 3, Verdict::Sound),
            ("two others agree", &[7, 8, 8], 3, Verdict::Differs(8)),
            ("one other is wrong", &[7, 7, 8], 3, Verdict::Sound),
            (
                "one is away, the other differs",
                &[7, 8],
                3,
                Verdict::Undecided,
            ),
            ("nobody answers", &[7], 3, Verdict::Sound),
            ("a learner and two voters", &[8, 8], 3, Verdict::Differs(8)),
            (
                "a learner and voters at odds",
                &[8, 9],
                3,
                Verdict::Undecided,
            ),
            ("two of five agree", &[7, 8, 8], 5, Verdict::Undecided),
        ];
        for (name, digests, voters, expected) in cases {
            assert_eq!(judge(7, digests, voters), expected, "{name}");
        }
    }
}
