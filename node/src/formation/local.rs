//! The identity that this node presents to its peers, and the id of its cluster, which it learns once and stores.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use raft_store::backup::PendingRestore;
use raft_store::{AppliedState, Directory};
use tokio::sync::watch;

use crate::consensus::{Members, RaftStatus};
use crate::peers::LocalIdentity;
use crate::peers::handshake::{NodeInfo, PROTOCOL_VERSION_RANGE};
use crate::peers::wire::NodeVersionAndAddress;

/// This node's identity, as peer connections need it.
pub(crate) struct LocalNode {
    node_id: u64,
    instance: u128,
    http_url: String,
    /// Whether the data directory held a restored backup when the node started.
    holds_restore: bool,
    /// The configured initial members and their addresses.
    initial_members: BTreeMap<u64, String>,
    introductions: Mutex<BTreeMap<u64, NodeVersionAndAddress>>,
    directory: Arc<Directory>,
    cluster: watch::Sender<Option<u128>>,
    applied: Arc<AppliedState>,
    status: OnceLock<watch::Receiver<Arc<RaftStatus>>>,
}

impl LocalNode {
    /// Creates this node's identity before Raft has started.
    pub(crate) fn new(
        directory: Arc<Directory>,
        http_url: String,
        initial_members: BTreeMap<u64, String>,
        applied: Arc<AppliedState>,
        restore: Option<&PendingRestore>,
    ) -> LocalNode {
        let identity = directory.get();
        LocalNode {
            node_id: identity.node,
            instance: identity.instance,
            http_url,
            holds_restore: restore.is_some(),
            initial_members,
            introductions: Mutex::default(),
            cluster: watch::Sender::new(identity.cluster),
            directory,
            applied,
            status: OnceLock::new(),
        }
    }

    /// Gives this identity access to Raft's status. Called once, after Raft has started.
    pub(crate) fn attach_raft_status(&self, status: watch::Receiver<Arc<RaftStatus>>) {
        assert!(self.status.set(status).is_ok(), "Raft starts once");
    }

    /// This node's id.
    pub(crate) fn node_id(&self) -> u64 {
        self.node_id
    }

    /// The instance ID of this node's data directory.
    pub(crate) fn instance_id(&self) -> u128 {
        self.instance
    }

    /// The URL at which clients reach this node.
    pub(crate) fn http_url(&self) -> &str {
        &self.http_url
    }

    /// The ID of this node's cluster; `None` until the node has formed or joined a cluster.
    pub(crate) fn cluster_id(&self) -> Option<u128> {
        *self.cluster.borrow()
    }

    /// A receiver with which to wait until this node knows its cluster's ID.
    pub(crate) fn cluster_id_watch(&self) -> watch::Receiver<Option<u128>> {
        self.cluster.subscribe()
    }

    /// Returns the id under which this node may form a cluster: the id that it generated earlier, or else the random
    /// `drawn`. The id is on disk when this returns. Returns `None` if the node has joined a cluster.
    pub(crate) fn generate_cluster_id(&self, drawn: u128) -> io::Result<Option<u128>> {
        let own = self
            .directory
            .generate_cluster_id(drawn)
            .map_err(io::Error::other)?;
        self.cluster.send_if_modified(|known| {
            let news = own.is_some() && *known != own;
            if news {
                *known = own;
            }
            news
        });
        Ok(own)
    }

    /// Whether this node has formed its cluster itself, and without a restored state.
    pub(crate) fn has_formed_empty_cluster(&self) -> bool {
        self.directory.get().is_generated
            && !self.holds_restore
            && self.applied.read(|state| state.restores().is_empty())
    }

    /// Marks the data directory so that only binaries that support the active state version open it.
    pub(crate) fn persist_state_version(&self) {
        let noted = self.directory.record_version(self.applied.version());
        if let Err(error) = noted {
            tracing::warn!(%error, "cannot record the active state version in the data directory");
        }
    }

    /// This node's version and address.
    pub(crate) fn version_and_address(&self) -> NodeVersionAndAddress {
        NodeVersionAndAddress {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            address: self.initial_members.get(&self.node_id).cloned(),
        }
    }

    /// Records a member's version and address.
    pub(crate) fn record_version_and_address(
        &self,
        node: u64,
        introduction: NodeVersionAndAddress,
    ) {
        let members = self.members();
        let mut introductions = self.introductions.lock();
        introductions.insert(node, introduction);
        introductions.retain(|id, _| members.all.contains_key(id));
    }

    /// A member's last reported version and address.
    pub(crate) fn member_version_and_address(&self, node: u64) -> Option<NodeVersionAndAddress> {
        self.introductions.lock().get(&node).cloned()
    }

    fn members(&self) -> Arc<Members> {
        self.status
            .get()
            .map_or_else(Arc::default, |status| Arc::clone(&status.borrow().members))
    }
}

impl LocalIdentity for LocalNode {
    fn node_info(&self) -> NodeInfo {
        NodeInfo {
            protocol_min: PROTOCOL_VERSION_RANGE.0,
            protocol_max: PROTOCOL_VERSION_RANGE.1,
            state_active: self.applied.version(),
            state_known: allocator::rules::NEWEST,
            cluster: self.cluster_id(),
            node: self.node_id,
            instance: self.instance,
            membership: self.members().membership_version(),
            http_url: self.http_url.clone(),
            named: self.initial_members.keys().copied().collect(),
        }
    }

    fn instance_id_of_member(&self, node: u64) -> Option<u128> {
        self.members().all.get(&node).map(|member| member.instance)
    }

    fn trusted_node_addresses(&self, node: u64) -> Vec<String> {
        let members = self.members();
        let stored = members.all.get(&node).map(|member| &member.peer_address);
        let addresses = stored.into_iter().chain(self.initial_members.get(&node));
        let mut addresses: Vec<String> = addresses.cloned().collect();
        addresses.dedup();
        addresses
    }

    fn known_node_addresses(&self, node: u64) -> Vec<String> {
        let mut addresses = self.trusted_node_addresses(node);
        let reported = self
            .member_version_and_address(node)
            .and_then(|peer| peer.address);
        addresses.extend(reported.filter(|reported| !addresses.contains(reported)));
        addresses
    }

    fn membership_version(&self) -> u64 {
        self.members().serial
    }

    fn adopt_cluster_id(&self, cluster: u128) -> io::Result<()> {
        let before = self.cluster_id();
        if self.holds_restore && before.is_none() {
            return Err(io::Error::other(
                "this node holds a restore, which joining a cluster would discard",
            ));
        }
        self.directory
            .set_cluster(cluster)
            .map_err(io::Error::other)?;
        if before == Some(cluster) {
            return Ok(());
        }
        tracing::info!(cluster = %format_args!("{cluster:032x}"), node = self.node_id, "the data directory has joined a cluster");
        self.cluster.send_replace(Some(cluster));
        Ok(())
    }
}
