//! One node in a fault test: its `ipamd` process, its file system, and its injected clock and sync faults.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::binary;
use cluster_tests::process::Process;
use rustix::process::Signal;

use super::preload::Control;
use super::world;
use crate::sandbox::data_volume::DataVolume;

/// For how long a request waits for the cluster: shorter than clients wait, so that those whose request was surely not
/// done hear of it.
const REQUEST_TIMEOUT_MS: &str = "1500";
/// Lines of its log that are shown with what was found.
const LOG_LINES: usize = 12;

/// What a program prints that has met a bug.
const PANIC: &str = "panicked at";

#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: u64,
    pub(super) home: DataVolume,
    pub(super) control: Control,
    log: PathBuf,
    members: String,
    process: Option<Process>,
}

impl Node {
    /// A node of a cluster of so many, not started.
    pub(super) fn new(folder: &Path, library: &Path, id: u64, nodes: u64) -> Result<Self> {
        let name = format!("node-{id}");
        // One of them can have a full disk, the others lose their power.
        let home = if id == nodes {
            DataVolume::in_memory(folder, &name)?
        } else {
            DataVolume::on_disk(folder, &name)?
        };
        let members: Vec<String> = (1..=nodes)
            .map(|id| format!("{id}={}", world::peer(id)))
            .collect();
        Ok(Self {
            id,
            home,
            control: Control::new(library, folder.join(format!("{name}.control")))?,
            log: folder.join(format!("{name}.log")),
            members: members.join(","),
            process: None,
        })
    }

    /// Starts it, without waiting for it.
    pub(super) fn start(&mut self) -> Result<()> {
        ensure!(self.process.is_none(), "node {} runs already", self.id);
        let mut command = world::on_node(self.id, binary::ipamd()?);
        command
            .arg("serve")
            .args(["--node-id", &self.id.to_string()])
            .arg("--data-dir")
            .arg(self.data_dir())
            .args(["--listen", &world::http(self.id).to_string()])
            .args(["--peer-listen", &world::peer(self.id).to_string()])
            .args(["--cluster", &self.members])
            .args(["--request-timeout-ms", REQUEST_TIMEOUT_MS])
            .arg("--insecure")
            // Faults do not wait for each other.
            .env("IPAMD_STOP_WAIT_MS", "0");
        self.control.preload(&mut command);
        self.process = Some(Process::start(&mut command, &self.log)?);
        Ok(())
    }

    /// Whether it has been started and was not ended by us since.
    pub(super) fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// How it ended by itself, if it did; then it is not started any more.
    pub(super) async fn ended(&mut self, within: Duration) -> Option<ExitStatus> {
        let process = self.process.as_mut()?;
        let status = process.exited(within).await.ok()?;
        self.process = None;
        Some(status)
    }

    /// `kill -9`, if it runs.
    pub(super) fn kill(&mut self) -> Result<()> {
        self.process
            .take()
            .map_or(Ok(()), |mut process| process.kill())
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<()> {
        self.process
            .as_ref()
            .with_context(|| format!("node {} runs", self.id))?
            .signal(signal)
    }

    /// All that it keeps.
    pub(super) fn data_dir(&self) -> PathBuf {
        self.home.mount_point().join("data")
    }

    /// The numbers of its log's segment files, ascending.
    pub(super) fn segments(&self) -> Result<Vec<u64>> {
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

    /// What it has printed since its first start.
    pub(super) fn printed(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// The lines in its log that tell of a bug.
    pub(super) fn panics(&self) -> Vec<String> {
        let printed = self.printed();
        let found = printed.lines().filter(|line| line.contains(PANIC));
        found.map(str::to_owned).collect()
    }

    /// What it has printed last, but for what it tells of each claim.
    pub(super) fn last_words(&self) -> String {
        let printed = self.printed();
        let of_claims = ["allocated", "returned", "released", "refused"];
        let lines: Vec<&str> = printed
            .lines()
            .filter(|line| !of_claims.iter().any(|word| line.contains(word)))
            .collect();
        let last = &lines[lines.len().saturating_sub(LOG_LINES)..];
        format!("node {} said last:\n{}", self.id, last.join("\n"))
    }
}
