//! `ipamd serve`: runs one node from startup to shutdown.
//!
//! At startup the HTTP port is bound first, since a port in use is the most likely fault and the cheapest to detect. Then the
//! replica opens its data directory and joins its peers. At shutdown, HTTP stops accepting requests and finishes the open ones;
//! then the replica transfers leadership and stops.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytesize::ByteSize;
use raft_store::env::RealEnv;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::config::{Profile, Settings};
use crate::http;
use crate::http::{AccessOptions, BootstrapTokenError, bootstrap_token_if_needed};
use crate::kube;
use crate::logging::Log;
use crate::memory::{LIMIT_BYTES_MIN, Limit, Shares, at_most};
use crate::metrics::{self, MetricsError};
use crate::peers::{Net, SecureNet, TokioNet};
use crate::process::{self, ShutdownSignals};
use crate::replica::{
    FatalError, PeerListen, Placement, Replica, ReplicaOptions, StartError, Timers,
};
use crate::tls::{Acceptor, Files, Keys, Port, TlsError, host_of};

/// How long the replica may take to stop gracefully.
const REPLICA_STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of commands that wait on this node to be proposed. Further commands are refused as too busy.
const QUEUED_COMMANDS_MAX: usize = 16_384;

/// Why a node did not start, or ended by itself.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The HTTP port cannot be bound.
    #[error(
        "cannot listen for HTTP on {address}; stop the process that uses that port, or choose another with --listen"
    )]
    Listen {
        /// The address that could not be bound.
        address: SocketAddr,
        /// The OS error.
        source: io::Error,
    },
    /// The port for a kube-apiserver cannot be bound.
    #[error(
        "cannot listen on {address}; stop the process that uses that port, or choose another with --aggregated-listen"
    )]
    AggregatedListen {
        /// The address that could not be bound.
        address: SocketAddr,
        /// The OS error.
        source: io::Error,
    },
    /// A port's certificates cannot be used.
    #[error("the node cannot start")]
    Certificates(#[source] TlsError),
    /// The bootstrap token file has no valid token.
    #[error("the node cannot start")]
    BootstrapToken(#[source] BootstrapTokenError),
    /// The replica did not start.
    #[error("the node cannot start")]
    Start(#[source] StartError),
    /// The metrics recorder cannot be installed.
    #[error("the node cannot start")]
    Metrics(#[source] MetricsError),
    /// Something failed that cannot be repaired while running.
    #[error("the node stopped after a fatal error")]
    Fatal(#[source] FatalError),
    /// The parent process has exited.
    #[error("the parent process given by --exit-with-parent has exited")]
    Parent(#[source] io::Error),
    /// Signals cannot be received.
    #[error("cannot install signal handlers")]
    Signals(#[source] io::Error),
}

/// Runs a node until a shutdown signal. A second signal stops it at once, which is no worse than a power loss.
///
/// # Errors
/// [`ServeError`]: the node did not start, or something failed beyond repair.
pub async fn serve(settings: Settings, log: &Log) -> Result<(), ServeError> {
    let signals = ShutdownSignals::install_handlers().map_err(ServeError::Signals)?;
    let mut repeated = ShutdownSignals::install_handlers().map_err(ServeError::Signals)?;
    tokio::select! {
        stopped = serve_until_signal(signals, settings, log) => stopped,
        () = repeated.wait_for_two_signals() => {
            tracing::warn!("second shutdown signal: stopping immediately");
            Ok(())
        }
    }
}

/// Runs a node until a shutdown signal. It then waits for the shutdown lock, and stops the node gracefully.
async fn serve_until_signal(
    mut signals: ShutdownSignals,
    settings: Settings,
    log: &Log,
) -> Result<(), ServeError> {
    let mut watched = JoinSet::new();
    let reload = Arc::default();
    watched.spawn(process::notify_on_hangup(Arc::clone(&reload)).map_err(ServeError::Signals)?);
    if let Some(parent) = settings.exit_with_parent {
        process::exit_with_parent(parent).map_err(ServeError::Parent)?;
    }
    let listener =
        TcpListener::bind(settings.listen)
            .await
            .map_err(|source| ServeError::Listen {
                address: settings.listen,
                source,
            })?;
    // Install the metrics recorder before anything records a metric, because values that are recorded earlier are
    // discarded.
    metrics::get_or_install_recorder().map_err(ServeError::Metrics)?;
    let env = Arc::new(RealEnv::new());
    let mut certificates = Vec::new();
    let own = settings
        .cluster
        .iter()
        .find(|(id, _)| *id == settings.node_id);
    let own_host = own.map(|(_, address)| host_of(address));
    let mut acceptor = |port, files: &Option<Files>| -> Result<_, ServeError> {
        let Some(files) = files else { return Ok(None) };
        let keys = Keys::load(port, files.clone(), own_host).map_err(ServeError::Certificates)?;
        certificates.push(Arc::clone(&keys));
        watched.spawn(Arc::clone(&keys).refresh_loop(Arc::clone(&env) as _));
        Ok(Some(Acceptor::new(keys, settings.allow_plain)))
    };
    let clients = acceptor(Port::Http, &settings.tls)?;
    let mut aggregated = None;
    if let Some(port) = &settings.aggregated {
        let address = port.listen;
        let listener = TcpListener::bind(address).await;
        let listener =
            listener.map_err(|source| ServeError::AggregatedListen { address, source })?;
        let acceptor = acceptor(Port::Aggregated, &Some(port.files.clone()))?;
        aggregated = Some((listener, acceptor, port.proxy.clone()));
    }
    let net: Arc<dyn Net> = match acceptor(Port::Peers, &settings.peer_tls)? {
        None => Arc::new(TokioNet),
        Some(acceptor) => Arc::new(SecureNet::new(acceptor)),
    };
    let limit = Limit::find(settings.memory_limit_bytes);
    let shares = Shares::of(limit.bytes);
    tracing::info!(
        limit = %ByteSize(limit.bytes),
        source = %limit.source,
        state = %ByteSize(shares.state_bytes),
        responses = %ByteSize(settings.limits.responses_bytes_max as u64),
        "memory"
    );
    if limit.bytes < LIMIT_BYTES_MIN {
        let needed = ByteSize(LIMIT_BYTES_MIN);
        tracing::warn!("the memory limit is below {needed}, so the node may run out of memory");
    }
    let replica = Replica::start(
        Arc::clone(&env) as _,
        net,
        build_replica_options(&settings, shares),
    )
    .await
    .map_err(ServeError::Start)?;
    let first_token = settings.bootstrap_token_file.as_deref();
    let first_token = bootstrap_token_if_needed(first_token, &settings.data_dir);
    let access = AccessOptions {
        issuers: settings.jwt_issuers.clone(),
        first_token: first_token.map_err(ServeError::BootstrapToken)?,
        data_dir: Some(settings.data_dir.clone()),
        certificates,
        reload,
        staleness_ms_max: settings.read_staleness_ms_max,
    };
    let server = http::Server::new(
        env,
        replica.clone(),
        settings.limits.clone(),
        Some(log.dropped_lines()),
        access,
    )
    .map_err(ServeError::Metrics)?;
    tracing::info!(
        node = settings.node_id,
        listen = %settings.listen,
        peer_listen = %settings.peer_listen,
        data_dir = %settings.data_dir.display(),
        version = env!("CARGO_PKG_VERSION"),
        "serving"
    );
    let stopping = async {
        signals.wait_for_signal().await;
        tracing::info!("shutdown requested");
        replica.await_shutdown_lock(settings.stop_wait).await;
        tracing::info!("stopping");
        // Transfer leadership before the HTTP requests are drained, so that none of those requests fails.
        replica.retire().await;
    };
    let serving = async {
        let for_kubernetes = async {
            if let Some((listener, acceptor, proxy)) = aggregated {
                kube::run_aggregated(listener, acceptor, &server, proxy).await;
            }
        };
        let routes = kube::routes(&server);
        tokio::join!(
            http::run(listener, clients, server.clone(), routes, stopping),
            for_kubernetes
        );
    };
    tokio::select! {
        () = serving => {}
        () = replica.watch_memory(settings.memory_limit_bytes) => {}
        fatal = replica.fatal() => return Err(ServeError::Fatal(fatal)),
    }
    if tokio::time::timeout(REPLICA_STOP_TIMEOUT, replica.stop())
        .await
        .is_err()
    {
        tracing::warn!(
            "the replica did not stop in time; the next start recovers from the data on disk"
        );
    }
    tracing::info!("stopped");
    Ok(())
}

fn build_replica_options(settings: &Settings, shares: Shares) -> ReplicaOptions {
    let mut store = raft_store::StoreOptions::new(settings.data_dir.clone(), settings.node_id);
    store.wal.cache_size = at_most(store.wal.cache_size, shares.log_cache_bytes);
    store.background.checkpoint_memory_bytes = shares.checkpoint_bytes;
    // Let tests use small WAL segments. A node reads its whole last segment when it starts, and the tests start
    // hundreds of nodes.
    if std::env::var_os("IPAM_SMALL_WAL_SEGMENTS").is_some() {
        store.wal.segment_size = 4 << 20;
    }
    ReplicaOptions {
        node_id: settings.node_id,
        store,
        peer_listen: PeerListen::Address(settings.peer_listen.to_string()),
        cluster: settings
            .cluster
            .iter()
            .map(|(id, address)| (id, address.to_owned()))
            .collect(),
        http_url: settings.advertise.clone(),
        timers: match settings.profile {
            Profile::Default => Timers::Fast,
            Profile::SlowDisk => Timers::SlowDisk,
        },
        queue_commands_max: QUEUED_COMMANDS_MAX,
        placement: Placement::OwnThread,
        allow_log_reversion: true,
        state_check_interval: settings.state_check_interval,
    }
}
