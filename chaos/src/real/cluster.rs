//! Controls the cluster of real daemons in a fault test: starts, kills and signals nodes, and waits until they recover.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use cluster_tests::http::Connection;
use cluster_tests::wait;
use futures::future::join_all;
use rustix::process::Signal;
use serde_json::Value;

use super::node::Node;
use super::recorder::RunRecorder;
use super::{firewall, preload, world};
use crate::sandbox::data_volume::{self, DataVolume};

/// The deadline for a node to recover after a fault has ended.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of one request while polling.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Cluster {
    nodes: Vec<Node>,
    recorder: RunRecorder,
}

impl Cluster {
    /// Creates the nodes without starting them. Their disks are in `folder`, and their logs in `logs`.
    pub(super) fn new(
        folder: &Path,
        logs: &Path,
        count: u64,
        recorder: RunRecorder,
    ) -> Result<Self> {
        let library = preload::compile_preload_library(folder)?;
        let nodes = (1..=count).map(|id| Node::new(folder, logs, &library, id, count));
        Ok(Self {
            nodes: nodes.collect::<Result<_>>()?,
            recorder,
        })
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.id).collect()
    }

    pub(super) fn node(&self, id: u64) -> &Node {
        let found = self.nodes.iter().find(|node| node.id == id);
        found.expect("a node of this cluster")
    }

    /// The nodes whose disk can simulate a power loss.
    pub(super) fn nodes_supporting_power_loss(&self) -> Vec<u64> {
        let with = self
            .nodes
            .iter()
            .filter(|node| node.volume.supports_power_loss());
        with.map(|node| node.id).collect()
    }

    /// The node whose file system is small.
    pub(super) fn node_with_small_disk(&self) -> u64 {
        let small = self
            .nodes
            .iter()
            .find(|node| !node.volume.supports_power_loss());
        small.expect("one node has its data in memory").id
    }

    /// Starts some nodes, without waiting for them.
    pub(super) fn start_nodes(&self, ids: &[u64]) -> Result<()> {
        ids.iter().try_for_each(|id| self.node(*id).start())
    }

    /// Kills some nodes with `SIGKILL`, so that none sees another die first.
    pub(super) fn kill_nodes(&self, ids: &[u64]) -> Result<()> {
        self.signal_nodes(ids, Signal::KILL)?;
        ids.iter().try_for_each(|id| self.node(*id).kill())
    }

    /// Sends a signal to some nodes.
    pub(super) fn signal_nodes(&self, ids: &[u64], signal: Signal) -> Result<()> {
        ids.iter().try_for_each(|id| self.node(*id).signal(signal))
    }

    /// Cuts the power to some nodes' disks at once, after suspending the nodes so that they acknowledge nothing more.
    /// Then kills them and remounts the disks.
    pub(super) async fn lose_power(&self, ids: &[u64]) -> Result<()> {
        self.signal_nodes(ids, Signal::STOP)?;
        let disks = ids.iter().map(|id| &self.node(*id).volume);
        data_volume::shut_down_fs_without_flush(
            disks
                .filter(|volume| volume.supports_power_loss())
                .map(DataVolume::mount_point),
        )?;
        self.kill_nodes(ids)?;
        for id in ids {
            self.node(*id).volume.remount().await?;
        }
        Ok(())
    }

    /// Restarts nodes that exited unexpectedly, and reports that as a violation.
    pub(super) async fn report_and_restart_exited(&self, when: &str) -> Result<()> {
        for node in &self.nodes {
            if let Some(status) = node.wait_for_exit(Duration::ZERO).await {
                self.recorder.report_violation(&format!(
                    "node {} ended by itself ({status}) {when}\n{}",
                    node.id,
                    node.log_tail()
                ));
            }
            if !node.is_started() {
                node.start()?;
            }
        }
        Ok(())
    }

    /// Waits until all nodes are ready after a fault. A node that has exited is reported and restarted; one that does
    /// not become ready is reported.
    ///
    /// # Errors
    /// A node does not recover, so the run cannot continue.
    pub(super) async fn wait_until_all_ready(&self, after: &str) -> Result<()> {
        self.report_and_restart_exited(&format!("during or after {after}"))
            .await?;
        for node in &self.nodes {
            if let Err(error) = wait_until_ready(node.id, READY_TIMEOUT).await {
                let ended = node.wait_for_exit(Duration::ZERO).await;
                let how = ended.map_or_else(|| "it runs".to_owned(), |status| status.to_string());
                let what = format!("{error:#} after {after} ({how})\n{}", node.log_tail());
                self.recorder.report_violation(&what);
                return Err(error);
            }
        }
        Ok(())
    }

    /// Removes all faults, and starts any node that is not running.
    pub(super) async fn heal(&self) -> Result<()> {
        for node in &self.nodes {
            firewall::clear_all_firewall_rules(node.id)?;
            node.control.heal()?;
            node.volume.remove_filler_file()?;
            // The healed fault may have stopped it already, so there may be no process to resume.
            if node.wait_for_exit(Duration::ZERO).await.is_none() && node.is_started() {
                node.signal(Signal::CONT)?;
            }
            if !node.is_started() {
                node.volume.remount().await?;
                node.start()?;
            }
        }
        Ok(())
    }

    /// Each node's cluster status; an error if one does not answer.
    pub(super) async fn fetch_statuses(&self) -> Result<Vec<Value>> {
        let asked = self.nodes.iter().map(|node| async move {
            let mut connection = status_connection(node.id);
            connection.get("/v1/cluster").await?.expect(200)
        });
        join_all(asked).await.into_iter().collect()
    }

    /// Reports any panic in the nodes' logs, even if the node kept running.
    pub(super) fn report_logged_panics(&self) {
        for node in &self.nodes {
            for line in node.panic_log_lines() {
                self.recorder
                    .report_violation(&format!("node {}: {line}", node.id));
            }
        }
    }
}

/// Waits until a node says that it is ready.
pub(super) async fn wait_until_ready(id: u64, within: Duration) -> Result<()> {
    let what = format!("node {id} is ready");
    wait::until(&what, within, || async move {
        let reply = status_connection(id).get("/readyz").await.ok()?;
        (reply.status == 200).then_some(())
    })
    .await
}

/// A connection to a node, for one status request.
pub(super) fn status_connection(id: u64) -> Connection {
    Connection::new(world::node_http_address(id)).with_deadline(POLL_TIMEOUT)
}
