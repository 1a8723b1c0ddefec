//! This node's Raft status, such as leader, term and membership, published on a watch channel whenever openraft reports a change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::alias::{SerdeInstantOf, WatchReceiverOf};
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, RaftMetrics, ServerState};
use raft_store::types::{LogId, Member, StoredMembership, TypeConfig};
use tokio::sync::watch;
use tokio::time::Instant;

/// The current term and leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LeadershipStatus {
    /// The current term.
    pub(crate) term: u64,
    /// The leader, if one is known.
    pub(crate) leader: Option<u64>,
    /// Whether this node is the leader.
    pub(crate) is_me: bool,
    /// Why Raft on this node has stopped, if it has.
    pub(crate) stopped: Option<String>,
}

/// This node's Raft status.
#[derive(Debug, Clone, Default)]
pub(crate) struct RaftStatus {
    /// The current term and leader.
    pub(crate) leadership: LeadershipStatus,
    /// This node's Raft vote: the term, and the id of the node for which it voted.
    pub(crate) vote: (u64, u64),
    /// On a leader: when a quorum, itself included, was last known to follow it.
    pub(crate) quorum_contact_at: Option<Instant>,
    /// On a follower: when it last heard from its leader.
    pub(crate) leader_contact_at: Option<Instant>,
    /// Index of the last entry of the log.
    pub(crate) last_log_index: Option<u64>,
    /// The newest membership in the log, committed or not.
    pub(crate) members: Arc<Members>,
    /// On a leader: for each other member's id, the highest index up to which that member's log is known to match the
    /// leader's log.
    pub(crate) matched: BTreeMap<u64, Option<u64>>,
}

impl RaftStatus {
    /// Whether this node leads and a quorum has confirmed it within the lease.
    pub(crate) fn leads_quorum(&self, lease: Duration) -> bool {
        self.leadership.is_me
            && self
                .quorum_contact_at
                .is_some_and(|heard| heard.elapsed() < lease)
    }
}

/// A Raft membership: the cluster's voters and learners.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Members {
    /// The log entry that set this membership; `None` before the first membership.
    pub(crate) id: Option<LogId>,
    /// Counts the changes of membership that this node has seen. It also increases when the node reverts to an older
    /// membership.
    pub(crate) serial: u64,
    /// The sets of voters. A quorum needs a majority of each set, and there is more than one set only while the voters
    /// change.
    pub(crate) voters: Vec<BTreeSet<u64>>,
    /// All members, learners included.
    pub(crate) all: BTreeMap<u64, Member>,
}

impl Members {
    fn new(stored: &StoredMembership, serial: u64) -> Members {
        let membership = stored.membership();
        Members {
            id: *stored.log_id(),
            serial,
            voters: membership.get_joint_config().clone(),
            all: membership
                .nodes()
                .map(|(id, member)| (*id, member.clone()))
                .collect(),
        }
    }

    /// The version of this membership: its entry's log index plus 1, or 0 before the first membership.
    pub(crate) fn membership_version(&self) -> u64 {
        self.id.map_or(0, |id| id.index + 1)
    }

    /// Whether a member votes.
    pub(crate) fn is_voter(&self, id: u64) -> bool {
        self.voters.iter().any(|set| set.contains(&id))
    }

    /// Whether these nodes are a quorum.
    pub(crate) fn is_quorum(&self, ids: &BTreeSet<u64>) -> bool {
        is_quorum(&self.voters, ids)
    }

    /// The ids of the voters in all voter sets.
    pub(crate) fn voter_ids(&self) -> BTreeSet<u64> {
        self.voters.iter().flatten().copied().collect()
    }
}

/// Whether these nodes are a quorum: more than half of each voter set.
pub(super) fn is_quorum(voters: &[BTreeSet<u64>], ids: &BTreeSet<u64>) -> bool {
    !voters.is_empty()
        && voters
            .iter()
            .all(|set| set.intersection(ids).count() > set.len() / 2)
}

/// Returns the task that publishes this node's Raft status, a receiver for the leadership, and a receiver for the whole
/// status.
pub(super) fn status_publisher(
    mut metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
) -> (
    impl Future<Output = ()> + Send + 'static,
    watch::Receiver<LeadershipStatus>,
    watch::Receiver<Arc<RaftStatus>>,
) {
    let first = Arc::new(status_from_metrics(
        &metrics.borrow_and_update(),
        &RaftStatus::default(),
    ));
    let (leaderships, leadership) = watch::channel(first.leadership.clone());
    let (statuses, status_watch) = watch::channel(first);
    let task = async move {
        loop {
            let ended = metrics.changed().await.is_err();
            let before = Arc::clone(&statuses.borrow());
            let mut now = status_from_metrics(&metrics.borrow_and_update(), &before);
            if ended && now.leadership.stopped.is_none() {
                now.leadership.stopped = Some("its task has ended".to_owned());
            }
            leaderships.send_if_modified(|last| {
                let changed = *last != now.leadership;
                if changed {
                    last.clone_from(&now.leadership);
                }
                changed
            });
            let stopped = now.leadership.stopped.is_some();
            statuses.send_replace(Arc::new(now));
            if stopped {
                return;
            }
        }
    };
    (task, leadership, status_watch)
}

fn status_from_metrics(metrics: &RaftMetrics<TypeConfig>, before: &RaftStatus) -> RaftStatus {
    let is_me = metrics.state == ServerState::Leader && metrics.current_leader == Some(metrics.id);
    if metrics.state == ServerState::Candidate && metrics.current_term > before.leadership.term {
        tracing::info!(
            node = metrics.id,
            term = metrics.current_term,
            "starting an election"
        );
    }
    let members = if before.members.id == *metrics.membership_config.log_id() {
        Arc::clone(&before.members)
    } else {
        Arc::new(Members::new(
            &metrics.membership_config,
            before.members.serial + 1,
        ))
    };
    let now = Instant::now();
    let to_instant = |at: SerdeInstantOf<TypeConfig>| now.checked_sub(at.elapsed());
    let is_sole_voter = || members.voters.iter().flatten().all(|id| *id == metrics.id);
    let quorum_contact_at = if is_me && is_sole_voter() {
        Some(now)
    } else {
        metrics.last_quorum_acked.and_then(to_instant)
    };
    RaftStatus {
        leadership: LeadershipStatus {
            term: metrics.current_term,
            // Report no leader in term 0. That term is only used to form or restore a cluster, and no node leads in it.
            leader: metrics.current_leader.filter(|_| metrics.current_term > 0),
            is_me,
            stopped: metrics
                .running_state
                .as_ref()
                .err()
                .map(ToString::to_string),
        },
        vote: (metrics.vote.leader_id.term, metrics.vote.leader_id.node_id),
        quorum_contact_at,
        leader_contact_at: metrics.last_leader_contact.and_then(to_instant),
        last_log_index: metrics.last_log_index,
        members,
        matched: metrics
            .replication
            .iter()
            .flatten()
            .map(|(id, matched)| (*id, matched.map(|id| id.index)))
            .collect(),
    }
}
