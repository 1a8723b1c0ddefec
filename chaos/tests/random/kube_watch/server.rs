//! A node in the test's process. Its frequent bookmarks show when a watch has caught up.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use allocator::{State, rules};
use anyhow::{Result, ensure};
use cluster_tests::http::{Connection, Reply};
use ipam_types::command::{Command, Envelope};
use node::http::{AccessOptions, Limits, Server};
use node::peers::TokioNet;
use node::replica::{PeerListen, Placement, Replica, ReplicaOptions, Timers};
use raft_store::StoreOptions;
use raft_store::env::RealEnv;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

pub(super) const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

pub(super) struct TestServer {
    pub(super) address: SocketAddr,
    pub(super) replica: Replica,
    stop: oneshot::Sender<()>,
    serving: JoinHandle<()>,
    _directory: tempfile::TempDir,
}

impl TestServer {
    pub(super) async fn start() -> Result<Self> {
        let directory = tempfile::tempdir()?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let peers = std::net::TcpListener::bind("127.0.0.1:0")?;
        let (address, env) = (listener.local_addr()?, Arc::new(RealEnv::new()));
        let mut store = StoreOptions::new(directory.path().join("data"), 1);
        store.wal.segment_size = 4 << 20;
        let options = ReplicaOptions {
            node_id: 1,
            store,
            cluster: BTreeMap::from([(1, peers.local_addr()?.to_string())]),
            peer_listen: PeerListen::Bound(peers),
            http_url: format!("http://{address}"),
            timers: Timers::Fast,
            queue_commands_max: 1_024,
            placement: Placement::OwnThread,
            allow_log_reversion: false,
            state_check_interval: None,
        };
        let replica = Replica::start(env.clone(), Arc::new(TokioNet), options).await?;
        let mut applied = replica.applied().watch();
        while replica.applied().read(State::version) < rules::NEWEST {
            timeout(WAIT_TIMEOUT, applied.changed()).await??;
        }
        let limits = Limits {
            bookmark_interval: Duration::from_millis(20),
            request_deadline: WAIT_TIMEOUT,
            ..Limits::default()
        };
        let server = Server::new(env, replica.clone(), limits, None, AccessOptions::default())?;
        let (routes, (stop, stopped)) = (node::kube::routes(&server), oneshot::channel());
        let stopped = async { stopped.await.unwrap_or_default() };
        Ok(Self {
            address,
            replica,
            stop,
            serving: tokio::spawn(node::http::run(listener, None, server, routes, stopped)),
            _directory: directory,
        })
    }

    pub(super) async fn stop(self) -> Result<()> {
        drop(self.stop);
        timeout(WAIT_TIMEOUT, self.serving).await??;
        Ok(timeout(WAIT_TIMEOUT, self.replica.stop()).await?)
    }

    pub(super) fn revision(&self) -> u64 {
        self.replica.applied().read(State::revision)
    }

    /// Applies a command, which may be refused.
    pub(super) async fn apply(&self, command: Command) -> Result<()> {
        let envelope = Envelope::of_node(command);
        self.replica.propose(envelope, WAIT_TIMEOUT).await?;
        Ok(())
    }

    /// Sends a request below `/v1/tenants`, which may be refused. A `generation` is replaced with the claim's.
    pub(super) async fn send(&self, method: &str, path: &str, mut body: Value) -> Result<Reply> {
        let (mut connection, path) = (Connection::new(self.address), format!("/v1/tenants{path}"));
        if let (Some(generation), Some((claim, _))) =
            (body.get_mut("generation"), path.rsplit_once('/'))
        {
            *generation = connection.get(claim).await?.json()["status"]["generation"].clone();
        }
        let reply = connection.call(method, &path, &body).await?;
        ensure!(
            reply.status < 500 || reply.status == 507,
            "{path}: {reply:?}"
        );
        Ok(reply)
    }
}
