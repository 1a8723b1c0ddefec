//! This node's Raft status, such as leader, term and membership, published on a watch channel whenever openraft reports a change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::metrics::RaftDataMetrics;
use openraft::{RaftMetrics, ServerState};
use raft_store::types::{LogId, Member, StoredMembership};
use tokio::sync::watch;
use tokio::time::Instant;

use super::last_contact::LastContact;

/// The current term and leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LeadershipStatus {
    /// The current term.
    pub(crate) term: u64,
    /// The leader, if one is known.
    pub(crate) leader: Option<u64>,
    /// Whether it is this node.
    pub(crate) is_me: bool,
    /// Why Raft on this node has stopped, if it has.
    pub(crate) stopped: Option<String>,
}

/// This node's Raft status.
#[derive(Debug, Clone, Default)]
pub(crate) struct RaftStatus {
    /// The current term and leader.
    pub(crate) leadership: LeadershipStatus,
    /// The vote that this node has given: the term, and to whom.
    pub(crate) vote: (u64, u64),
    /// On a leader: when a quorum, itself included, was last known to follow it.
    pub(crate) quorum_contact_at: Option<Instant>,
    /// Last entry of the log.
    pub(crate) last_log: Option<LogId>,
    /// The newest membership in the log, committed or not.
    pub(crate) members: Arc<Members>,
    /// On a leader: how far each other member's log agrees with this one.
    pub(crate) matched: BTreeMap<u64, Option<u64>>,
}

impl RaftStatus {
    /// Index of the last entry of the log.
    pub(crate) fn last_log_index(&self) -> Option<u64> {
        self.last_log.map(|id| id.index)
    }

    /// Whether this node leads and a quorum has confirmed it within the lease.
    pub(crate) fn leads_quorum(&self, lease: Duration) -> bool {
        self.leadership.is_me
            && self
                .quorum_contact_at
                .is_some_and(|heard| heard.elapsed() < lease)
    }
}

/// A membership.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Members {
    /// The entry that set it.
    pub(crate) id: Option<LogId>,
    /// Grows whenever another membership takes effect here, also when it is an older one again.
    pub(crate) serial: u64,
    /// Sets of voters, each of which has to agree; more than one while voters change.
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

    /// One more than the index of its entry; 0 before the first.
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

    /// Every voter once.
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

/// The task that publishes the status, and its receivers.
pub(super) fn status_publisher(
    node_id: u64,
    mut metrics: watch::Receiver<RaftMetrics<u64, Member>>,
    data: watch::Receiver<RaftDataMetrics<u64>>,
    heard: LastContact,
) -> (
    impl Future<Output = ()> + Send + 'static,
    watch::Receiver<LeadershipStatus>,
    watch::Receiver<Arc<RaftStatus>>,
) {
    let first = Arc::new(status_from_metrics(
        node_id,
        &metrics.borrow_and_update(),
        data.borrow().last_log,
        &RaftStatus::default(),
        &heard,
    ));
    let (leaderships, leadership) = watch::channel(first.leadership.clone());
    let (statuses, status_watch) = watch::channel(first);
    let task = async move {
        loop {
            let ended = metrics.changed().await.is_err();
            let before = Arc::clone(&statuses.borrow());
            let last_log = data.borrow().last_log;
            let mut now = status_from_metrics(
                node_id,
                &metrics.borrow_and_update(),
                last_log,
                &before,
                &heard,
            );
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

fn status_from_metrics(
    node_id: u64,
    metrics: &RaftMetrics<u64, Member>,
    last_log: Option<LogId>,
    before: &RaftStatus,
    heard: &LastContact,
) -> RaftStatus {
    let is_me = metrics.state == ServerState::Leader && metrics.current_leader == Some(node_id);
    let members = if before.members.id == *metrics.membership_config.log_id() {
        Arc::clone(&before.members)
    } else {
        Arc::new(Members::new(
            &metrics.membership_config,
            before.members.serial + 1,
        ))
    };
    let quorum_contact_at = is_me
        .then(|| heard.quorum_contact_time(&members.voters, node_id, Instant::now()))
        .flatten();
    RaftStatus {
        leadership: LeadershipStatus {
            term: metrics.current_term,
            leader: metrics.current_leader,
            is_me,
            stopped: metrics
                .running_state
                .as_ref()
                .err()
                .map(ToString::to_string),
        },
        vote: (metrics.vote.leader_id.term, metrics.vote.leader_id.node_id),
        quorum_contact_at,
        last_log,
        members,
        matched: metrics
            .replication
            .iter()
            .flatten()
            .map(|(id, matched)| (*id, matched.map(|id| id.index)))
            .collect(),
    }
}
