//! `ipamd dev`: a local cluster for evaluation and development.
//!
//! It starts node processes on loopback, waits until they form a cluster, creates two example
//! tenants, prints commands to try, and stops the nodes on SIGINT or SIGTERM.

mod children;
mod client;
mod company;
mod demo;
mod guide;
mod restart;
mod secrets;
mod secure;

use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use hyper::{Method, StatusCode};
use tokio::signal::unix::{SignalKind, signal};

use children::{DevNodeLayout, NodeProcess};
use client::DevClient;
use secrets::DevSecretsDirectory;

use crate::config::IssuerParser;
use crate::http::{InvalidIssuer, Issuer};
use crate::process::ShutdownSignals;

pub use crate::fetch::FetchError;
pub use client::DemoError;
pub use secrets::SecretsError;

/// The maximum of `--nodes`.
const DEV_NODES_MAX: u16 = 9;
/// How long each node may take to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// The interval between readiness checks.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The flags of `ipamd dev`.
#[derive(Debug, Clone, clap::Args)]
pub struct DevFlags {
    /// Number of nodes to start, from 1 to 9
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=i64::from(DEV_NODES_MAX)))]
    pub nodes: u16,
    /// HTTP address of the first node, or port 0 to use any free ports. Each further node's HTTP port is 10 higher, and each node's
    /// peer port is its HTTP port plus 1
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7400")]
    pub listen: SocketAddr,
    /// Keep the cluster's data in this directory. Without this flag, the data goes to a temporary directory that is deleted on exit
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Enable TLS and access control, with generated certificates and example tokens for several access roles
    #[arg(long)]
    pub secure: bool,
    /// Accept JWTs from this issuer, for example to try single sign-on. Takes the same value as in `ipamd serve`, and requires
    /// --secure
    #[arg(long, value_name = "ISSUER", requires = "secure", value_parser = IssuerParser(validate_issuer))]
    pub jwt_issuer: Vec<String>,
}

fn validate_issuer(text: &str) -> Result<String, InvalidIssuer> {
    text.parse::<Issuer>().map(|_| text.to_owned())
}

/// Why `ipamd dev` failed.
#[derive(Debug, thiserror::Error)]
pub enum DevError {
    /// `--listen` is not a loopback address, which a development cluster requires.
    #[error("--listen is {0}, which other hosts can reach; use an address in 127.0.0.0/8 or [::1]")]
    NotLoopback(SocketAddr),
    /// The port is too high for the number of nodes.
    #[error("--listen is {0}, and the nodes' ports would exceed 65535; choose a lower port")]
    PortsExceeded(SocketAddr),
    /// The address cannot be bound.
    #[error(
        "cannot listen on {address}; stop the process that uses this port, or choose another with --listen"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The OS error.
        source: io::Error,
    },
    /// A directory cannot be created.
    #[error("cannot create the directory {path}; choose a writable one with --data-dir")]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// A process cannot be started.
    #[error("cannot start node {id}")]
    Start {
        /// The node's ID.
        id: u64,
        /// The OS error.
        source: io::Error,
    },
    /// A node exited before the cluster was ready.
    #[error("node {id} exited ({status}) before the cluster was ready; the end of its log:\n{log}")]
    EndedEarly {
        /// The node's ID.
        id: u64,
        /// The node's exit code or signal.
        status: String,
        /// The last lines of the node's log.
        log: String,
    },
    /// A node did not become ready.
    #[error("node {id} was not ready within {} s; the end of its log:\n{log}", READY_TIMEOUT.as_secs())]
    NotReady {
        /// The node's ID.
        id: u64,
        /// The last lines of the node's log.
        log: String,
    },
    /// Certificates or tokens could not be created.
    #[error("the cluster cannot be secured")]
    Secrets(#[from] SecretsError),
    /// The HTTP client could not be set up.
    #[error("cannot set up the client for the nodes")]
    Fetch(#[from] FetchError),
    /// The example tenants could not be created.
    #[error("cannot create the example tenants")]
    Demo(#[source] DemoError),
    /// Every node has exited.
    #[error("every node has exited")]
    AllEnded,
    /// Writing to standard output, or waiting for a process, failed.
    #[error("input or output failed")]
    Io(#[from] io::Error),
}

/// Runs a cluster until SIGINT or SIGTERM.
///
/// # Errors
/// [`DevError`]: the cluster cannot start, or every node has exited.
pub async fn dev(flags: DevFlags) -> Result<(), DevError> {
    let mut interrupted = ShutdownSignals::install_handlers()?;
    // Dropping the guard removes the temporary directory with the nodes' data.
    let (directory, _temporary) = prepare_work_directory(flags.data_dir.as_deref())?;
    let addresses = assign_node_layouts(&flags, &directory)?;
    let cluster = addresses
        .iter()
        .map(|addrs| format!("{}={}", addrs.id, addrs.peer))
        .collect::<Vec<_>>()
        .join(",");
    let secrets = if flags.secure {
        Some(DevSecretsDirectory::create(&directory, flags.listen)?)
    } else {
        None
    };
    let client = DevClient::new(secrets)?;
    let program = std::env::current_exe()?;
    let mut nodes = Vec::new();
    for addrs in addresses {
        let id = addrs.id;
        nodes.push(
            NodeProcess::start(
                &program,
                addrs,
                &cluster,
                client.secrets.as_ref(),
                &flags.jwt_issuer,
            )
            .map_err(|source| DevError::Start { id, source })?,
        );
    }
    let outcome = tokio::select! {
        () = interrupted.wait_for_signal() => Ok(()),
        outcome = run_dev_cluster(&mut nodes, &client, &directory, flags.data_dir.is_some()) => outcome,
    };
    // Ignore a failed write: the reader may be gone, for example the other end of a pipe after Ctrl-C.
    write_to_stdout("Stopping.\n").ok();
    for node in &nodes {
        node.signal_immediate_stop();
    }
    for node in nodes {
        node.wait_or_kill().await?;
    }
    outcome
}

/// Sets up the cluster and watches its nodes. The caller cancels it on a signal.
async fn run_dev_cluster(
    nodes: &mut [NodeProcess],
    client: &DevClient,
    directory: &Path,
    kept: bool,
) -> Result<(), DevError> {
    let restart_requests = signal(SignalKind::user_defined1())?;
    for node in nodes.iter_mut() {
        wait_until_ready(node, client).await?;
    }
    let first = nodes
        .first()
        .map(|node| node.addrs.http)
        .expect("there is at least one node");
    demo::seed_demo_tenant(client, first)
        .await
        .map_err(DevError::Demo)?;
    company::seed_company_tenant(client, first)
        .await
        .map_err(DevError::Demo)?;
    if let Some(secrets) = &client.secrets {
        let filled = secure::seed_example_users(client, secrets, first).await;
        filled.map_err(DevError::Demo)?;
    }
    let addresses: Vec<_> = nodes
        .iter()
        .map(|node| (node.addrs.clone(), node.process_id()))
        .collect();
    let guide = guide::format_startup_guide(&addresses, client.secrets.as_ref(), directory, kept);
    write_to_stdout(&guide)?;
    restart::restart_on_request(nodes, restart_requests, write_to_stdout).await?;
    Err(DevError::AllEnded)
}

async fn wait_until_ready(node: &mut NodeProcess, client: &DevClient) -> Result<(), DevError> {
    let address = client.url(node.addrs.http, "/readyz");
    let waiting = async {
        loop {
            let answer = client
                .fetcher
                .send_with_token(Method::GET, &address, None)
                .await;
            if matches!(answer, Ok((StatusCode::OK, _))) {
                return;
            }
            tokio::time::sleep(READY_POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        asked = tokio::time::timeout(READY_TIMEOUT, waiting) => {
            asked.map_err(|_| DevError::NotReady { id: node.addrs.id, log: node.log_tail() })
        }
        status = node.wait_for_exit() => {
            Err(DevError::EndedEarly { id: node.addrs.id, status: status?.to_string(), log: node.log_tail() })
        }
    }
}

/// The working directory, with a guard that removes it if it is temporary.
fn prepare_work_directory(
    given: Option<&Path>,
) -> Result<(PathBuf, Option<tempfile::TempDir>), DevError> {
    if let Some(path) = given {
        let failed = |source| DevError::Directory {
            path: path.to_owned(),
            source,
        };
        std::fs::create_dir_all(path).map_err(failed)?;
        return Ok((path.canonicalize().map_err(failed)?, None));
    }
    let made = tempfile::Builder::new().prefix("ipamd-dev-").tempdir();
    let temporary = made.map_err(|source| DevError::Directory {
        path: std::env::temp_dir(),
        source,
    })?;
    Ok((temporary.path().to_owned(), Some(temporary)))
}

/// Assigns addresses and paths to the nodes. Each address is bound once, so that a port in use is
/// reported before any process starts.
fn assign_node_layouts(flags: &DevFlags, directory: &Path) -> Result<Vec<DevNodeLayout>, DevError> {
    let listen = flags.listen;
    if !listen.ip().is_loopback() {
        return Err(DevError::NotLoopback(listen));
    }
    let mut bound = Vec::new();
    let mut bind = |offset: u16| -> Result<SocketAddr, DevError> {
        let mut address = listen;
        if listen.port() > 0 {
            address.set_port(
                listen
                    .port()
                    .checked_add(offset)
                    .ok_or(DevError::PortsExceeded(listen))?,
            );
        }
        let listener =
            TcpListener::bind(address).map_err(|source| DevError::Listen { address, source })?;
        let address = listener.local_addr()?;
        bound.push(listener);
        Ok(address)
    };
    (0..flags.nodes)
        .map(|index| {
            let id = u64::from(index) + 1;
            Ok(DevNodeLayout {
                id,
                http: bind(index * 10)?,
                peer: bind(index * 10 + 1)?,
                data_dir: directory.join(format!("node-{id}")),
                log: directory.join(format!("node-{id}.log")),
            })
        })
        .collect()
}

fn write_to_stdout(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}
