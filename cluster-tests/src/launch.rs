//! Starts `ipamd` processes: single nodes with `ipamd serve`, and local clusters with `ipamd dev`.

use std::io::{BufRead, BufReader, Lines, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::http::Connection;
use crate::process::Process;
use crate::wait;

/// The settings that every node needs.
#[derive(Debug)]
pub struct Serve<'a> {
    /// The node's ID.
    pub id: u64,
    /// Its data directory.
    pub data_dir: &'a Path,
    /// The address of its HTTP API.
    pub listen: SocketAddr,
    /// The address on which it accepts its peers.
    pub peer_listen: SocketAddr,
    /// The ID of every member, and the address at which its peers reach it.
    pub members: Vec<(u64, SocketAddr)>,
}

impl<'a> Serve<'a> {
    /// The only node of a cluster.
    pub fn alone(id: u64, data_dir: &'a Path, listen: SocketAddr, peer_listen: SocketAddr) -> Self {
        Self {
            id,
            data_dir,
            listen,
            peer_listen,
            members: vec![(id, peer_listen)],
        }
    }

    /// Appends `serve` and the flags to a command that runs `ipamd`.
    pub fn append_to(&self, command: &mut Command) {
        let members: Vec<String> = self
            .members
            .iter()
            .map(|(id, address)| format!("{id}={address}"))
            .collect();
        command
            .arg("serve")
            .args(["--node-id", &self.id.to_string()])
            .arg("--data-dir")
            .arg(self.data_dir)
            .args(["--listen", &self.listen.to_string()])
            .args(["--peer-listen", &self.peer_listen.to_string()])
            .args(["--cluster", &members.join(",")])
            // A node stops without waiting for its turn. Tests of that wait pass the flag.
            .env("IPAMD_STOP_WAIT_MS", "0");
    }
}

/// The flag with which a node exits if the test process is killed.
pub fn exit_with_this_process() -> String {
    format!("--exit-with-parent={}", std::process::id())
}

/// Waits until the node at `address` is ready.
pub async fn wait_until_ready(address: SocketAddr, within: Duration) -> Result<()> {
    wait::until(&format!("{address} is ready"), within, || async move {
        let mut connection = Connection::new(address).with_deadline(Duration::from_secs(1));
        let reply = connection.get("/readyz").await.ok()?;
        (reply.status == 200).then_some(())
    })
    .await
}

/// A running `ipamd dev`, and what it printed once its cluster was up.
#[derive(Debug)]
pub struct Dev {
    /// The process, whose log has its standard error.
    pub process: Process,
    /// The HTTP address of each node.
    pub endpoints: Vec<SocketAddr>,
    /// The process ID of each node.
    pub node_processes: Vec<u32>,
    /// The example commands.
    pub commands: Vec<String>,
    /// The data directory.
    pub data: PathBuf,
    /// The rest of its standard output.
    pub output: Lines<BufReader<ChildStdout>>,
    keyboard: ChildStdin,
}

impl Dev {
    /// Starts a command that runs `ipamd dev`, and waits until the cluster is up.
    pub fn start(command: &mut Command, log: &Path) -> Result<Self> {
        let (process, keyboard, output) = Process::start_piped(command, log)?;
        let mut dev = Self {
            process,
            endpoints: Vec::new(),
            node_processes: Vec::new(),
            commands: Vec::new(),
            data: PathBuf::new(),
            output: BufReader::new(output).lines(),
            keyboard,
        };
        while let Some(line) = dev.output.next() {
            let line = line?;
            match line.split_whitespace().collect::<Vec<_>>().as_slice() {
                ["node", _, url, "(process", process, ..] => {
                    let (_, address) = url.split_once("://").context("a URL")?;
                    dev.endpoints.push(address.parse()?);
                    dev.node_processes
                        .push(process.trim_end_matches(',').parse()?);
                }
                ["export" | "ipamctl" | "curl", ..] => dev.commands.push(line.trim().to_owned()),
                ["The", "data", "is", "in", path, ..] => dev.data = path.into(),
                ["Ctrl-C", ..] => return Ok(dev),
                _ => {}
            }
        }
        bail!("`ipamd dev` has exited: {}", dev.process.output())
    }

    /// The rest of the next line that starts with `prefix`.
    pub fn line_after(&mut self, prefix: &str) -> Result<String> {
        for line in &mut self.output {
            if let Some(rest) = line?.strip_prefix(prefix) {
                return Ok(rest.to_owned());
            }
        }
        bail!("no line starts with {prefix:?}")
    }

    /// Writes to its standard input.
    pub fn type_keys(&mut self, keys: &[u8]) -> Result<()> {
        Ok(self.keyboard.write_all(keys)?)
    }
}
