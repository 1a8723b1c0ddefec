//! Stops a node that has formed a second cluster by mistake.
//!
//! A cluster may have grown from one node that still lists only itself in `--cluster`. If that node loses its disk, it
//! forms a new, empty cluster, and allocates the same addresses again. The first cluster's leader still sends it appends.
//!
//! Invariants:
//! 1. Only the sole voter of a cluster that it formed empty stops. A restored cluster never does, because the old
//!    cluster's nodes may return.
//! 2. Only another cluster's leader stops it, with an append for this node's ID (see `peers::server`).
//! 3. A file in the data directory records the stop, so that the node serves no request after a restart either.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use raft_store::env::{Fs, write_durably};

use super::ReplicaInner;
use super::damage::StateDamage;

const FILE_NAME: &str = "second-cluster";

/// The file that marks a data directory as that of a second cluster.
pub(super) struct SecondClusterMark {
    pub(super) fs: Arc<dyn Fs>,
    pub(super) dir: PathBuf,
}

impl SecondClusterMark {
    pub(super) fn exists(&self) -> io::Result<bool> {
        self.fs.exists(&self.dir.join(FILE_NAME))
    }
}

impl ReplicaInner {
    /// Whether this node is the sole voter of a cluster that it formed empty, and is not marked as a second cluster yet.
    pub(super) fn may_be_second_cluster(&self) -> bool {
        let voters = self.consensus.status().members.voter_ids();
        voters.into_iter().eq([self.local.node_id()])
            && self.local.has_formed_empty_cluster()
            && !self.second_cluster_mark.exists().unwrap_or(false)
    }

    /// Stops serving for good, because node `leader` leads `cluster`, which has this node's ID as a member.
    pub(super) fn stop_as_second_cluster(&self, leader: u64, cluster: u128) {
        let contact =
            format!("contacted by node {leader}, the leader of the cluster {cluster:032x}");
        self.refuse_requests_as_second_cluster(&contact);
        let SecondClusterMark { fs, dir } = &self.second_cluster_mark;
        let text = format!("{contact}\n");
        // After a failure, the leader's next append makes this node try again.
        if let Err(error) = write_durably(fs.as_ref(), dir, FILE_NAME, text.as_bytes()) {
            tracing::error!(%error, "cannot record in the data directory that this node must not serve");
        }
    }

    pub(super) fn refuse_requests_as_second_cluster(&self, evidence: &str) {
        if self.check.is_second_cluster() {
            return;
        }
        self.check.set_damage(Some(StateDamage::SecondCluster));
        tracing::error!(
            reason = self.state_damage_message(),
            evidence,
            "this node has stopped serving requests"
        );
    }
}
