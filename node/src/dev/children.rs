//! The node processes of `ipamd dev`: this binary, run as `ipamd serve`.
//!
//! 1. A child never outlives the command: it is stopped on exit, and the kernel signals it
//!    if this process is killed (`--exit-with-parent`).
//! 2. A child's output goes to a file, whose last lines are shown if the child exits unexpectedly.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tokio::process::{Child, Command};

use super::secrets::DevSecretsDirectory;

/// How long a node may take to stop before it is killed.
const NODE_EXIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How much of a log's end is read for its last lines.
const LOG_TAIL_BYTES: u64 = 16 * 1024;
/// How many lines from the end of a node's log are shown.
const LOG_TAIL_LINES: usize = 12;

/// The addresses and paths of a node.
#[derive(Debug, Clone)]
pub(super) struct DevNodeLayout {
    /// The node's ID.
    pub(super) id: u64,
    /// The node's HTTP address.
    pub(super) http: SocketAddr,
    /// The address on which the node listens for other nodes.
    pub(super) peer: SocketAddr,
    /// The node's data directory.
    pub(super) data_dir: PathBuf,
    /// The node's log file.
    pub(super) log: PathBuf,
}

/// A node and its latest process.
#[derive(Debug)]
pub(super) struct NodeProcess {
    pub(super) addrs: DevNodeLayout,
    command: Command,
    child: Child,
}

impl NodeProcess {
    /// Starts a node.
    pub(super) fn start(
        program: &Path,
        addrs: DevNodeLayout,
        cluster: &str,
        secrets: Option<&DevSecretsDirectory>,
        issuers: &[String],
    ) -> io::Result<Self> {
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&addrs.log)?;
        let errors = log.try_clone()?;
        let mut command = Command::new(program);
        command
            .arg("serve")
            .args(["--node-id", &addrs.id.to_string()])
            .arg("--data-dir")
            .arg(&addrs.data_dir)
            .args(["--listen", &addrs.http.to_string()])
            .args(["--peer-listen", &addrs.peer.to_string()])
            .args(["--cluster", cluster])
            .args(issuers.iter().flat_map(|issuer| ["--jwt-issuer", issuer]))
            .args(["--exit-with-parent", &std::process::id().to_string()])
            .stdin(Stdio::null())
            .stdout(Stdio::from(log))
            .stderr(Stdio::from(errors))
            // Use a separate process group, so that Ctrl-C at the terminal reaches only `ipamd dev`, which then stops
            // the nodes.
            .process_group(0)
            .kill_on_drop(true);
        for (flag, path) in secrets.iter().flat_map(|secrets| secrets.serve_flags()) {
            command.arg(flag).arg(path);
        }
        // Remove inherited `IPAMD_` variables, which are meant for another node and must not configure this one.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("IPAMD_") && text != "IPAMD_LOG_FILTER" {
                command.env_remove(&name);
            }
        }
        Ok(Self {
            addrs,
            child: command.spawn()?,
            command,
        })
    }

    /// Starts the node again with the same flags and data, and returns its new process id.
    pub(super) fn restart(&mut self) -> io::Result<u32> {
        self.child = self.command.spawn()?;
        Ok(self.child.id().expect("nothing has waited for the process"))
    }

    /// Whether the node counts as running, which it does until [`Self::wait_for_exit`] has returned.
    pub(super) fn is_running(&self) -> bool {
        self.child.id().is_some()
    }

    /// The node's process id, or `None` once it has exited.
    pub(super) fn process_id(&self) -> Option<u32> {
        self.child.id()
    }

    /// Waits for the node's process to exit.
    pub(super) async fn wait_for_exit(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }

    /// Sends the node two signals, which make it stop at once. All nodes stop together, so there is no point in
    /// transferring leadership.
    pub(super) fn signal_immediate_stop(&self) {
        let id = self.child.id().and_then(|id| i32::try_from(id).ok());
        let Some(pid) = id.and_then(Pid::from_raw) else {
            return;
        };
        // Send two different signals, because the kernel may merge two identical signals into one.
        for signal in [Signal::TERM, Signal::INT] {
            if let Err(error) = rustix::process::kill_process(pid, signal) {
                tracing::warn!(node = self.addrs.id, %error, "cannot signal a node");
            }
        }
    }

    /// Waits for the node to exit after it was signalled, and kills it after a timeout.
    pub(super) async fn wait_or_kill(mut self) -> io::Result<()> {
        if tokio::time::timeout(NODE_EXIT_TIMEOUT, self.child.wait())
            .await
            .is_err()
        {
            self.child.kill().await?;
        }
        Ok(())
    }

    /// The last lines of the node's log.
    pub(super) fn log_tail(&self) -> String {
        match log_tail(&self.addrs.log) {
            Ok(lines) => lines,
            Err(error) => format!("({} cannot be read: {error})", self.addrs.log.display()),
        }
    }
}

fn log_tail(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(LOG_TAIL_BYTES)))?;
    let mut bytes = Vec::new();
    file.take(LOG_TAIL_BYTES).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().collect();
    Ok(lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n"))
}
