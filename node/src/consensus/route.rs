//! Decides where to send a request for the leader: to this node, to a recently heard peer, or nowhere if no leader is known.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::Consensus;
use crate::peers::handshake::LinkKind;
use crate::peers::{PeerLink, PeerLinkRegistry, PeerTarget};

/// Where a request for the leader goes.
#[derive(Debug, Clone)]
pub(crate) enum LeaderRoute {
    /// This node is the leader. The field is its id.
    Local(u64),
    /// Another node is the leader. The fields are its id and the link for calls to it.
    Peer(u64, PeerLink),
    /// No leader is known, or it has been silent for too long.
    NoLeader,
}

/// Finds the leader.
#[derive(Debug)]
pub(crate) struct LeaderRouter {
    node_id: u64,
    consensus: Consensus,
    peers: Arc<PeerLinkRegistry>,
    contact_timeout: Duration,
}

impl LeaderRouter {
    /// A router that ignores a leader that has been silent for longer than `contact_timeout`.
    pub(crate) fn new(
        node_id: u64,
        consensus: Consensus,
        peers: Arc<PeerLinkRegistry>,
        contact_timeout: Duration,
    ) -> LeaderRouter {
        LeaderRouter {
            node_id,
            consensus,
            peers,
            contact_timeout,
        }
    }

    /// The current route to the leader. A leader that lost its quorum is still returned, since the batcher holds back
    /// its commands.
    pub(crate) fn route(&self) -> LeaderRoute {
        let status = self.consensus.status();
        let leadership = &status.leadership;
        if leadership.is_me {
            return LeaderRoute::Local(self.node_id);
        }
        let heard = status.leader_contact_at;
        if heard.is_none_or(|heard| heard.elapsed() > self.contact_timeout) {
            return LeaderRoute::NoLeader;
        }
        let leader = leadership.leader.filter(|id| *id != self.node_id);
        match leader.and_then(|id| Some((id, status.members.all.get(&id)?))) {
            None => LeaderRoute::NoLeader,
            Some((id, member)) => {
                let target = PeerTarget {
                    node: id,
                    instance: Some(member.instance),
                    address: member.peer_address.clone(),
                };
                LeaderRoute::Peer(id, self.peers.get_or_create_link(&target, LinkKind::Calls))
            }
        }
    }

    /// Waits until the leader changes, or a short time has passed.
    pub(crate) async fn wait_for_leader_change(&self, pause: Duration, deadline: Instant) {
        let mut leadership = self.consensus.leadership_watch();
        leadership.mark_unchanged();
        wait_for_change_until(&mut leadership, deadline.min(Instant::now() + pause)).await;
    }
}

/// Waits until a value changes, or until `until`. It also waits if the sender is gone, since the caller would otherwise spin.
async fn wait_for_change_until<T>(value: &mut watch::Receiver<T>, until: Instant) {
    let changed = async {
        if value.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    };
    // Ignore a timeout, because the caller checks the value again in either case.
    drop(timeout_at(until, changed).await);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waiting_for_a_leader_does_not_spin_after_raft_stops() {
        let pause = Duration::from_millis(20);
        let (leadership, mut seen) = watch::channel(0);
        let started = Instant::now();
        wait_for_change_until(&mut seen, started + pause).await;
        assert_eq!(started.elapsed(), pause, "nothing changed");
        leadership.send_replace(1);
        let started = Instant::now();
        wait_for_change_until(&mut seen, started + pause).await;
        assert_eq!(started.elapsed(), Duration::ZERO, "a change ends the wait");
        drop(leadership);
        wait_for_change_until(&mut seen, started + pause).await;
        assert_eq!(started.elapsed(), pause, "the sender was dropped");
    }
}
