//! The registry of links to all peers. Each link is created on first use.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connection::{DialError, LocalIdentity, PeerTarget};
use super::handshake::{LinkKind, NodeInfo};
use super::link::PeerLink;
use super::net::Net;

/// The links to all peers. Each link is for one instance ID at one address, so a member that comes back with another
/// data directory gets new links.
pub(crate) struct PeerLinkRegistry {
    net: Arc<dyn Net>,
    local: Arc<dyn LocalIdentity>,
    runtime: Handle,
    tasks: TaskTracker,
    stop: CancellationToken,
    links: Mutex<BTreeMap<(u64, LinkKind), RegisteredLink>>,
}

struct RegisteredLink {
    target: PeerTarget,
    link: PeerLink,
    stop: CancellationToken,
    /// When `get_or_create_link` last returned this link.
    requested_at: Instant,
}

/// How long a link to a non-member stays open after it was last requested. This node's view of the membership may still
/// lack the newest member, and replication requests its link only once.
const NON_MEMBER_LINK_TTL: Duration = Duration::from_secs(5);

impl fmt::Debug for PeerLinkRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerLinkRegistry")
            .field("links", &self.links.lock().len())
            .finish_non_exhaustive()
    }
}

impl PeerLinkRegistry {
    /// Creates a registry whose links run on `runtime` until `stop` is cancelled.
    pub(crate) fn new(
        net: Arc<dyn Net>,
        local: Arc<dyn LocalIdentity>,
        runtime: Handle,
        tasks: TaskTracker,
        stop: CancellationToken,
    ) -> PeerLinkRegistry {
        PeerLinkRegistry {
            net,
            local,
            runtime,
            tasks,
            stop,
            links: Mutex::default(),
        }
    }

    /// The network that the links use.
    pub(crate) fn net(&self) -> &Arc<dyn Net> {
        &self.net
    }

    /// This node's identity.
    pub(crate) fn local(&self) -> &Arc<dyn LocalIdentity> {
        &self.local
    }

    /// Returns the link of this kind to a peer, and creates it if needed. An existing link to the same node id is
    /// closed and replaced if its instance ID or address differs.
    pub(crate) fn get_or_create_link(&self, target: &PeerTarget, kind: LinkKind) -> PeerLink {
        let mut links = self.links.lock();
        if let Some(entry) = links.get_mut(&(target.node, kind)) {
            if entry.target == *target {
                entry.requested_at = Instant::now();
                return entry.link.clone();
            }
            entry.stop.cancel();
        }
        let stop = self.stop.child_token();
        let (link, task) = PeerLink::new(
            Arc::clone(&self.net),
            Arc::clone(&self.local),
            target.clone(),
            kind,
            stop.clone(),
        );
        self.tasks.spawn_on(task, &self.runtime);
        let entry = RegisteredLink {
            target: target.clone(),
            link: link.clone(),
            stop,
            requested_at: Instant::now(),
        };
        links.insert((target.node, kind), entry);
        link
    }

    /// When a peer was last heard on any link.
    pub(crate) fn last_contact(&self, node: u64) -> Option<Instant> {
        let links = self.links.lock();
        let of_node = links.range((node, LinkKind::Probe)..=(node, LinkKind::Snapshot));
        of_node
            .filter_map(|(_, entry)| entry.link.last_contact())
            .max()
    }

    /// When a peer was last heard on the link that carries appends.
    pub(crate) fn last_raft_contact(&self, node: u64) -> Option<Instant> {
        self.links
            .lock()
            .get(&(node, LinkKind::Raft))?
            .link
            .last_contact()
    }

    /// The details from a peer's last handshake.
    pub(crate) fn peer_node_info(&self, node: u64) -> Option<NodeInfo> {
        let links = self.links.lock();
        let of_node = links.range((node, LinkKind::Probe)..=(node, LinkKind::Snapshot));
        let last = of_node.max_by_key(|(_, entry)| entry.link.last_contact());
        last.and_then(|(_, entry)| entry.link.peer_node_info())
    }

    /// Why the handshake with a peer fails, whichever side refuses; `None` if it does not fail.
    pub(crate) fn refusal_reason(&self, node: u64) -> Option<DialError> {
        let links = self.links.lock();
        // Prefer the `Calls` link, which reports use every second. The state of the other links may be outdated.
        let mut of_node = links.range((node, LinkKind::Probe)..=(node, LinkKind::Snapshot));
        let current = links.get(&(node, LinkKind::Calls));
        current
            .or_else(|| Some(of_node.next()?.1))?
            .link
            .refusal_reason()
    }

    /// Closes the links to former members, unless they were requested recently.
    pub(crate) fn close_links_to_non_members(&self, is_member: impl Fn(u64) -> bool) {
        self.links.lock().retain(|(node, _), entry| {
            let keep = is_member(*node) || entry.requested_at.elapsed() < NON_MEMBER_LINK_TTL;
            if !keep {
                entry.stop.cancel();
            }
            keep
        });
    }
}
