//! One node in a fault test: its `ipamd` process, its file system, and its injected clock and sync faults.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::launch::Serve;
use cluster_tests::process::Process;
use cluster_tests::{binary, wait};
use rustix::process::Signal;

use super::preload::PreloadControlFile;
use super::world;
use crate::sandbox::data_volume::DataVolume;

/// The server's request timeout. It is shorter than the clients', so that they learn of definite failures.
const REQUEST_TIMEOUT_MS: &str = "1500";
/// The number of log lines shown with a finding.
const LOG_TAIL_LINES: usize = 12;

/// The text that marks a panic in the log.
const PANIC_LOG_MARKER: &str = "panicked at";

#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: u64,
    pub(super) volume: DataVolume,
    pub(super) control: PreloadControlFile,
    log: PathBuf,
    members: Vec<(u64, SocketAddr)>,
    /// In a cell, because overlapping faults share the cluster.
    process: RefCell<Option<Process>>,
}

impl Node {
    /// Creates one node of a cluster, without starting it. Its disk is in `folder`, and its log in `logs`.
    pub(super) fn new(
        folder: &Path,
        logs: &Path,
        library: &Path,
        id: u64,
        nodes: u64,
    ) -> Result<Self> {
        let name = format!("node-{id}");
        // One node's disk can fill up; the others can lose power.
        let volume = if id == nodes {
            DataVolume::in_memory(folder, &name)?
        } else {
            DataVolume::on_loop_device(folder, &name)?
        };
        Ok(Self {
            id,
            volume,
            control: PreloadControlFile::new(library, folder.join(format!("{name}.control")))?,
            log: logs.join(format!("{name}.log")),
            members: (1..=nodes)
                .map(|id| (id, world::node_peer_address(id)))
                .collect(),
            process: RefCell::new(None),
        })
    }

    /// Starts it, without waiting for it.
    pub(super) fn start(&self) -> Result<()> {
        ensure!(!self.is_started(), "node {} runs already", self.id);
        let mut command = world::command_in_node_netns(self.id, binary::ipamd_path()?);
        let serve = Serve {
            id: self.id,
            data_dir: &self.data_dir(),
            listen: world::node_http_address(self.id),
            peer_listen: world::node_peer_address(self.id),
            members: self.members.clone(),
        };
        serve.append_to(&mut command);
        command.args(["--request-timeout-ms", REQUEST_TIMEOUT_MS, "--insecure"]);
        self.control.set_preload_env(&mut command);
        *self.process.borrow_mut() = Some(Process::start(&mut command, &self.log)?);
        Ok(())
    }

    /// Whether it has been started and was not ended by us since.
    pub(super) fn is_started(&self) -> bool {
        self.process.borrow().is_some()
    }

    /// Its exit status, if it exits by itself within the time. It then no longer counts as started.
    pub(super) async fn wait_for_exit(&self, within: Duration) -> Option<ExitStatus> {
        let exited = || self.process.borrow_mut().as_mut()?.exit_status();
        let status = wait::until("the node has exited", within, || {
            std::future::ready(exited())
        });
        let status = status.await.ok()?;
        self.process.take();
        Some(status)
    }

    /// `kill -9`, if it runs.
    pub(super) fn kill(&self) -> Result<()> {
        self.process
            .take()
            .map_or(Ok(()), |mut process| process.kill())
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        self.process
            .borrow()
            .as_ref()
            .with_context(|| format!("node {} runs", self.id))?
            .signal(signal)
    }

    /// Its data directory.
    pub(super) fn data_dir(&self) -> PathBuf {
        self.volume.mount_point().join("data")
    }

    /// The numbers of its log's segment files, ascending.
    pub(super) fn log_segment_numbers(&self) -> Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in std::fs::read_dir(self.data_dir().join("wal"))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if let Some(number) = name.strip_suffix(".wal") {
                numbers.push(u64::from_str_radix(number, 16)?);
            }
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// The node's output since its first start.
    pub(super) fn log_output(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// The panic lines in its log.
    pub(super) fn panic_log_lines(&self) -> Vec<String> {
        let printed = self.log_output();
        let found = printed
            .lines()
            .filter(|line| line.contains(PANIC_LOG_MARKER));
        found.map(str::to_owned).collect()
    }

    /// Its last log lines, without those about individual claims.
    pub(super) fn log_tail(&self) -> String {
        let printed = self.log_output();
        let of_claims = ["allocated", "returned", "released", "refused"];
        let lines: Vec<&str> = printed
            .lines()
            .filter(|line| !of_claims.iter().any(|word| line.contains(word)))
            .collect();
        let last = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
        format!("node {} said last:\n{}", self.id, last.join("\n"))
    }
}
