//! A single node with 256 MiB, whose memory is watched.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::binary;
use cluster_tests::launch::{self, Serve};
use cluster_tests::ports::PortBlock;
use cluster_tests::process::Process;
use cluster_tests::requirements::{Requirement, require};
use tempfile::TempDir;

use crate::memory::{MIB, WAIT_TIMEOUT};

const LIMIT_MIB: u64 = 256;

pub(super) struct MemoryLimitedNode {
    pub(super) address: SocketAddr,
    pid: u32,
    peak_bytes: AtomicU64,
    _container: Option<DockerContainerGuard>,
    process: Process,
    _directory: TempDir,
    _ports: PortBlock,
}

/// The name of a container and of its image, which are removed on drop.
struct DockerContainerGuard(String);

impl MemoryLimitedNode {
    /// A process with `--memory-limit`.
    pub(super) async fn start_with_limit_flag() -> Result<Self> {
        let mut command = Command::new(binary::ipamd_path()?);
        command.env("IPAMD_MEMORY_LIMIT", format!("{LIMIT_MIB}MiB"));
        Self::start(command, tempfile::tempdir()?, None).await
    }

    /// A container with a cgroup limit. Its image is empty, and it uses the host's libraries.
    pub(super) async fn in_container() -> Result<Self> {
        require(&[Requirement::Program("docker")])?;
        let directory = tempfile::tempdir()?;
        let (empty, program) = (
            directory.path().join("empty.tar"),
            binary::ipamd_path()?.canonicalize()?,
        );
        std::fs::write(&empty, [0; 1_024])?;
        let container = DockerContainerGuard(format!("ipamd-readers-{:x}", rand::random::<u64>()));
        docker(&["import", &empty.to_string_lossy(), &container.0])?;
        let limit = format!("{LIMIT_MIB}m");
        let mut command = Command::new("docker");
        command.args([
            "run",
            "--name",
            &container.0,
            "--network",
            "host",
            "--ulimit",
            "nofile=8192",
        ]);
        command.args(["--memory", &limit, "--memory-swap", &limit]);
        let libraries = ["/lib", "/lib64", "/usr/lib"].map(Path::new);
        for path in libraries
            .into_iter()
            .filter(|path| path.exists())
            .chain([&*program])
        {
            command.arg(format!("--volume={0}:{0}:ro", path.display()));
        }
        command.arg(format!("--volume={0}:{0}", directory.path().display()));
        command.arg(&container.0).arg(program);
        Self::start(command, directory, Some(container)).await
    }

    async fn start(
        mut command: Command,
        directory: TempDir,
        container: Option<DockerContainerGuard>,
    ) -> Result<Self> {
        let ports = PortBlock::reserve()?;
        let (address, data) = (ports.http_address(1), directory.path().join("data"));
        Serve::alone(1, &data, address, ports.peer_address(1)).append_to(&mut command);
        command.arg("--log-filter=warn,openraft=off,ipamd::audit=off");
        if container.is_none() {
            command.arg(launch::exit_with_this_process());
        }
        let process = Process::start(&mut command, &directory.path().join("log"))?;
        launch::wait_until_ready(address, WAIT_TIMEOUT)
            .await
            .with_context(|| process.output())?;
        let pid = match &container {
            Some(DockerContainerGuard(name)) => {
                docker(&["container", "inspect", "--format={{.State.Pid}}", name])?
                    .trim()
                    .parse()?
            }
            None => process.id(),
        };
        Ok(Self {
            address,
            pid,
            peak_bytes: AtomicU64::new(0),
            _container: container,
            process,
            _directory: directory,
            _ports: ports,
        })
    }

    /// Runs a test, and fails as soon as the node has died or exceeds its limit.
    pub(super) async fn run_watching_memory<T>(
        &self,
        testing: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let watching = async {
            loop {
                let (pid, port) = (self.pid, self.address.port());
                let bytes =
                    tokio::task::spawn_blocking(move || process_memory_bytes(pid, port)).await??;
                self.peak_bytes.fetch_max(bytes, Ordering::Relaxed);
                if bytes > LIMIT_MIB * MIB {
                    bail!("the node uses {} MiB", bytes / MIB);
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let ended = tokio::select! {
            tested = testing => tested,
            failed = watching => failed,
        };
        ended.with_context(|| self.process.output())
    }

    /// The most memory that the node has used since the last call.
    pub(super) fn take_peak_mib(&self) -> u64 {
        self.peak_bytes.swap(0, Ordering::Relaxed) / MIB
    }
}

impl Drop for DockerContainerGuard {
    fn drop(&mut self) {
        drop(docker(&["container", "rm", "--force", &self.0]));
        drop(docker(&["image", "rm", &self.0]));
    }
}

/// Anonymous memory and the send queues of the sockets, which cgroup v2 counts but v1 does not.
fn process_memory_bytes(pid: u32, port: u16) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let resident = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let kib: u64 = resident
        .context("the node has died")?
        .trim_end_matches("kB")
        .trim()
        .parse()?;
    let local = format!(":{port:04X}");
    let sockets = std::fs::read_to_string("/proc/net/tcp")?;
    let queues = sockets
        .lines()
        .filter(|line| line.contains(&local))
        .filter_map(|line| {
            let mut fields = line.split_whitespace();
            fields.nth(1).filter(|address| address.ends_with(&local))?;
            u64::from_str_radix(fields.nth(2)?.split_once(':')?.0, 16).ok()
        });
    Ok((kib << 10) + queues.sum::<u64>())
}

fn docker(arguments: &[&str]) -> Result<String> {
    let output = Command::new("docker").args(arguments).output()?;
    ensure!(
        output.status.success(),
        "docker {arguments:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}
