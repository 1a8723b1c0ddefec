//! Cluster bootstrap: forms a new cluster once, and lets a node with an empty data directory discover an existing one.
//!
//! Invariants:
//! 1. A cluster forms only if every initial member responds and all of them are empty. So two wiped nodes out of three never form a
//!    new cluster: the third reports the existing one.
//! 2. Only the member with the lowest id forms the cluster. It generates the cluster id, stores it before telling any peer, and
//!    reuses it after a crash. It never forms a cluster under an id that it got by joining one.
//! 3. A node never adds itself to an existing cluster. It waits until a member adds its data directory.
//! 4. A node that holds a restore joins no existing cluster, because that would discard the restore.

mod local;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raft_store::StoreControl;
use raft_store::backup::PendingRestore;
use raft_store::codec::VoteRecord;
use raft_store::env::Env;
use raft_store::format_error_chain;
use raft_store::types::Member;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::consensus::{Consensus, RaftStopped};
use crate::peers::handshake::{
    MAJORITY_DATA_LOST_HINT, NodeInfo, Refusal, Welcome, add_member_hint,
};
use crate::peers::{DialError, Net, probe_node_identity};

pub(crate) use local::LocalNode;

/// The pause between two rounds of probes.
const PROBE_ROUND_INTERVAL: Duration = Duration::from_millis(200);

/// This node's progress in forming or joining a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FormationState {
    /// This node has a Raft log, and takes part in a cluster.
    InCluster,
    /// This node is waiting to form or join a cluster. The string says why.
    Waiting(String),
}

/// The dependencies of cluster formation.
pub(crate) struct ClusterFormation {
    /// The source of randomness for the cluster id.
    pub(crate) env: Arc<dyn Env>,
    /// The network through which the other initial members are probed.
    pub(crate) net: Arc<dyn Net>,
    /// This node's identity.
    pub(crate) local: Arc<LocalNode>,
    /// This node's Raft instance.
    pub(crate) consensus: Consensus,
    /// The initial members by id, which may or may not include this node.
    pub(crate) initial_members: BTreeMap<u64, String>,
    /// The restored state with which the cluster forms; `None` if it forms with an empty state.
    pub(crate) pending_restore: Option<PendingRestore>,
    /// The store into which a restored state is installed.
    pub(crate) store: StoreControl,
    /// Publishes this node's progress in forming or joining a cluster.
    pub(crate) state: watch::Sender<FormationState>,
}

impl ClusterFormation {
    /// Runs until this node has a log. Failures are retried, since a full disk can be cleared.
    pub(crate) async fn run(self) {
        let mut cluster = self.local.cluster_id_watch();
        loop {
            let reason = match self.try_form_cluster_once().await {
                Ok(None) => break,
                Ok(Some(reason)) => reason,
                Err(error) => error.to_string(),
            };
            self.state.send_if_modified(|state| {
                let waiting = FormationState::Waiting(reason);
                let news = *state != waiting;
                if news {
                    if let FormationState::Waiting(reason) = &waiting {
                        tracing::info!(node = self.local.node_id(), %reason, "not in a cluster yet");
                    }
                    *state = waiting;
                }
                news
            });
            tokio::select! {
                biased;
                _ = cluster.changed() => {}
                () = sleep(PROBE_ROUND_INTERVAL) => {}
            }
        }
        self.state.send_replace(FormationState::InCluster);
    }

    /// Probes the other members once. Returns the reason to wait, or `None` once this node has a log.
    async fn try_form_cluster_once(&self) -> Result<Option<String>, RaftStopped> {
        if self.consensus.is_initialized().await? {
            return Ok(None);
        }
        let me = self.local.node_id();
        if !self.initial_members.contains_key(&me) {
            return Ok(Some(not_initial_member_reason(me, &self.initial_members)));
        }
        let others = self.initial_members.iter().filter(|(id, _)| **id != me);
        let answers = join_all(others.map(|(id, address)| async move {
            (
                *id,
                probe_node_identity(self.net.as_ref(), self.local.as_ref(), *id, address).await,
            )
        }))
        .await;
        match self.check_may_form_cluster(answers) {
            Err(reason) => Ok(Some(reason)),
            Ok(infos) => self.form_cluster_or_wait_reason(infos).await,
        }
    }

    /// Decides from the other initial members' replies whether this node forms the cluster. Returns their details if it
    /// does, and otherwise the reason to wait.
    fn check_may_form_cluster(
        &self,
        answers: Vec<(u64, Result<Welcome, DialError>)>,
    ) -> Result<Vec<NodeInfo>, String> {
        let me = self.local.node_id();
        let welcomes = answers
            .iter()
            .filter_map(|(_, answer)| answer.as_ref().ok());
        let empty = 1 + welcomes.filter(|peer| peer.info.cluster.is_none()).count();
        let mut infos = Vec::new();
        let mut missing = Vec::new();
        for (id, answer) in answers {
            match answer {
                Ok(Welcome { info, knows_you_as }) => {
                    if let Some(cluster) = info.cluster {
                        if self.pending_restore.is_some() {
                            return Err(restore_blocked_reason(id, cluster));
                        }
                        let was_member =
                            knows_you_as.is_some_and(|id| id != self.local.instance_id());
                        if was_member && empty * 2 >= self.initial_members.len() {
                            return Err(format!(
                                "the cluster {cluster:032x} has node {me} as a member with another data directory; {MAJORITY_DATA_LOST_HINT}"
                            ));
                        }
                        return Err(self.existing_cluster_wait_reason(cluster, knows_you_as));
                    }
                    infos.push(info);
                }
                Err(error) => missing.push(format!("node {id}: {error}")),
            }
        }
        if !missing.is_empty() {
            return Err(format!(
                "waiting for all initial members to start: {}",
                missing.join("; ")
            ));
        }
        let named: Vec<u64> = self.initial_members.keys().copied().collect();
        if let Some(info) = infos.iter().find(|info| info.named != named) {
            return Err(format!(
                "node {} is configured with the members {:?}, but this node with {named:?}; give all nodes the same list",
                info.node, info.named
            ));
        }
        match named.first() {
            Some(lowest) if *lowest != me => {
                Err(format!("waiting for node {lowest} to form the cluster"))
            }
            _ => Ok(infos),
        }
    }

    fn existing_cluster_wait_reason(&self, cluster: u128, knows_us_as: Option<u128>) -> String {
        let node = self.local.node_id();
        if knows_us_as == Some(self.local.instance_id()) {
            return format!("a member of the cluster {cluster:032x}; waiting for its leader");
        }
        let member = knows_us_as.is_some();
        Refusal::EmptyDirectory {
            cluster,
            node,
            member,
        }
        .to_string()
    }

    /// Forms the cluster and returns `None`, or returns the reason why this node must wait.
    async fn form_cluster_or_wait_reason(
        &self,
        infos: Vec<NodeInfo>,
    ) -> Result<Option<String>, RaftStopped> {
        let me = self.local.node_id();
        // A cluster may have added this node while it probed the other members. `generate_cluster_id` then returns
        // `None`.
        let cluster = match self.local.generate_cluster_id(self.env.random_u128()) {
            Ok(Some(cluster)) => cluster,
            Ok(None) => {
                return Ok(Some(
                    "added to a cluster; waiting for its leader".to_owned(),
                ));
            }
            Err(error) => {
                return Ok(Some(format!(
                    "the cluster's id could not be written: {error}"
                )));
            }
        };
        let own = (
            me,
            self.local.instance_id(),
            self.local.http_url().to_owned(),
        );
        let members: BTreeMap<u64, Member> = infos
            .into_iter()
            .map(|info| (info.node, info.instance, info.http_url))
            .chain([own])
            .map(|(id, instance, http_url)| {
                let peer_address = self.initial_members.get(&id).cloned().unwrap_or_default();
                let member = Member {
                    instance,
                    peer_address,
                    http_url,
                };
                (id, member)
            })
            .collect();
        tracing::info!(cluster = %format_args!("{cluster:032x}"), members = ?members.keys(), "forming a new cluster");
        let Some(restored) = &self.pending_restore else {
            self.consensus.initialize_cluster(members).await?;
            return Ok(None);
        };
        match self.form_from_restore(restored, members).await {
            Ok(()) => {
                restored.done();
                Ok(None)
            }
            Err(reason) => Ok(Some(format!("the restored state cannot be used: {reason}"))),
        }
    }

    /// Forms the cluster from a restored state, which is installed as a snapshot from a term before the first.
    async fn form_from_restore(
        &self,
        restored: &PendingRestore,
        members: BTreeMap<u64, Member>,
    ) -> Result<(), String> {
        let snapshot = restored.snapshot(&self.store, members).await;
        let (meta, file) = snapshot.map_err(|error| format_error_chain(&error))?;
        // Install the snapshot under a vote that outranks this node's initial vote, which is for itself in the same
        // term 0.
        let before_the_first = VoteRecord {
            term: 0,
            node: u64::MAX,
            committed: true,
        };
        let installed = self
            .consensus
            .install_snapshot(before_the_first, meta, file);
        installed.await.map_err(|error| error.to_string())?;
        Ok(())
    }
}

/// The waiting reason for a node with a restored backup, while another node runs the old cluster or an empty new one.
fn restore_blocked_reason(other: u64, cluster: u128) -> String {
    format!(
        "this node holds a restore, but node {other} belongs to the cluster {cluster:032x}; stop all other nodes, move their data \
         directories aside, and start them with empty ones"
    )
}

/// The waiting reason for a node that is not an initial member, such as the last pod of a `StatefulSet` whose ordinals start at 1.
fn not_initial_member_reason(me: u64, named: &BTreeMap<u64, String>) -> String {
    let first_host = named.get(&1).and_then(|address| address.split_once('.'));
    let other_cause = match first_host {
        Some((pod, _)) if pod.ends_with("-0") => {
            format!("; if the StatefulSet has no pod {pod}, give all pods --ordinals-start")
        }
        _ => String::new(),
    };
    format!(
        "node {me} is not one of the initial members; {}{other_cause}",
        add_member_hint(me)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_outside_the_initial_members_gets_a_hint_about_ordinals_start() {
        let reason =
            |first: &str| not_initial_member_reason(4, &BTreeMap::from([(1, first.to_owned())]));
        assert!(
            reason("ipamd-0.ipamd.ipam.svc:7401")
                .ends_with("no pod ipamd-0, give all pods --ordinals-start")
        );
        assert!(reason("10.0.0.1:7401").ends_with(&add_member_hint(4)));
    }
}
