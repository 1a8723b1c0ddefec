//! The etcd baseline for the benchmarks: a three-node cluster in which a claim is a compare-and-set transaction.
//!
//! The transaction puts one key for the address and one for the name, if neither exists. That is the minimum needed to
//! keep both unique. Each request uses a fresh address, so no transaction conflicts or searches for a free one; a real
//! allocator on etcd would do more work.

mod grpc;
mod messages;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use cluster_tests::delay_proxy::DelayProxy;
use cluster_tests::ports::PortBlock;
use cluster_tests::process::Process;
use cluster_tests::wait;
use tempfile::TempDir;

use crate::load::{Endpoint, LoadClient, LoadTarget, tls_client_config};
use crate::topology::Topology;
use grpc::GrpcClient;
use messages::{
    AuthenticateResponse, Compare, RangeRequest, RangeResponse, RequestOp, StatusResponse,
    TxnRequest, TxnResponse, UserRequest,
};

const NODE_COUNT: u64 = 3;
const READY_TIMEOUT: Duration = Duration::from_secs(30);

const RANGE_RPC_PATH: &str = "/etcdserverpb.KV/Range";
const TXN_RPC_PATH: &str = "/etcdserverpb.KV/Txn";
const STATUS_RPC_PATH: &str = "/etcdserverpb.Maintenance/Status";

/// The flags for TLS, each with its file in the certificate's directory.
const TLS_FLAGS: [(&str, &str); 5] = [
    ("--cert-file", "tls.crt"),
    ("--key-file", "tls.key"),
    ("--peer-cert-file", "tls.crt"),
    ("--peer-key-file", "tls.key"),
    ("--peer-trusted-ca-file", "ca.crt"),
];

/// A running etcd cluster.
#[derive(Debug)]
pub(crate) struct EtcdCluster {
    endpoints: Vec<Endpoint>,
    _nodes: Vec<Process>,
    _proxies: Vec<DelayProxy>,
    _ports: PortBlock,
    _folder: TempDir,
}

impl EtcdCluster {
    /// Starts the nodes, and waits until they are ready.
    pub(crate) async fn start(program: &Path, topology: Topology<'_>) -> Result<Self> {
        let folder = TempDir::with_prefix("ipam-bench-etcd-")?;
        let ports = PortBlock::reserve()?;
        let scheme = topology.certificate.map_or("http", |_| "https");
        let url = |address: SocketAddr| format!("{scheme}://{address}");
        let (mut proxies, mut peer_urls) = (Vec::new(), BTreeMap::new());
        for id in 1..=NODE_COUNT {
            let mut address = ports.peer_address(id);
            if let Some(round_trip) = topology.round_trip {
                let proxy = DelayProxy::start(address, round_trip).await?;
                address = proxy.address();
                proxies.push(proxy);
            }
            peer_urls.insert(id, url(address));
        }
        let named = peer_urls.iter().map(|(id, url)| format!("node-{id}={url}"));
        let named = named.collect::<Vec<String>>().join(",");
        let mut nodes = Vec::new();
        for (&id, peer_url) in &peer_urls {
            let client = url(ports.http_address(id));
            let mut command = Command::new(program);
            command
                .args(["--name", &format!("node-{id}"), "--log-level", "error"])
                .arg("--data-dir")
                .arg(folder.path().join(format!("node-{id}")))
                .args(["--listen-client-urls", &client])
                .args(["--advertise-client-urls", &client])
                .args(["--listen-peer-urls", &url(ports.peer_address(id))])
                .args(["--initial-advertise-peer-urls", peer_url])
                .args(["--initial-cluster", &named])
                .args(["--initial-cluster-state", "new"]);
            if let Some(certificate) = topology.certificate {
                for (flag, file) in TLS_FLAGS {
                    command.arg(flag).arg(certificate.join(file));
                }
                command.arg("--peer-client-cert-auth");
            }
            let log = folder.path().join(format!("node-{id}.log"));
            nodes.push(Process::start(&mut command, &log)?);
        }
        let tls = topology
            .certificate
            .map(|certificate| tls_client_config(&certificate.join("ca.crt"), "h2"))
            .transpose()?;
        let mut endpoints = Vec::new();
        for id in 1..=NODE_COUNT {
            let endpoint = Endpoint {
                tls: tls.clone(),
                ..Endpoint::plain(ports.http_address(id))
            };
            wait::until("etcd serves", READY_TIMEOUT, || async {
                let mut kv = EtcdKvClient::open(&endpoint).await.ok()?;
                kv.read_key("ready").await.ok()
            })
            .await?;
            endpoints.push(endpoint);
        }
        if tls.is_some() {
            let token = enable_authentication(&endpoints[0]).await?;
            for endpoint in &mut endpoints {
                endpoint.token = Some(token.clone());
            }
        }
        Ok(Self {
            endpoints,
            _nodes: nodes,
            _proxies: proxies,
            _ports: ports,
            _folder: folder,
        })
    }

    /// The node that is the leader.
    pub(crate) async fn leader(&self) -> Result<Endpoint> {
        for endpoint in &self.endpoints {
            let mut client = GrpcClient::open(endpoint).await?;
            let status: StatusResponse = client.call(STATUS_RPC_PATH, &()).await?;
            if status
                .header
                .is_some_and(|it| it.member_id == status.leader)
            {
                return Ok(endpoint.clone());
            }
        }
        bail!("etcd has no leader")
    }

    /// All nodes.
    pub(crate) fn endpoints(&self) -> &[Endpoint] {
        &self.endpoints
    }
}

/// Creates the user `root`, whose permissions etcd checks fastest, and returns its token.
async fn enable_authentication(endpoint: &Endpoint) -> Result<String> {
    let root = UserRequest {
        name: "root".to_owned(),
        password_or_role: "root".to_owned(),
    };
    let path = |method: &str| format!("/etcdserverpb.Auth/{method}");
    let mut client = GrpcClient::open(endpoint).await?;
    client.call::<()>(&path("UserAdd"), &root).await?;
    client.call::<()>(&path("UserGrantRole"), &root).await?;
    client.call::<()>(&path("AuthEnable"), &()).await?;
    let response: AuthenticateResponse = client.call(&path("Authenticate"), &root).await?;
    Ok(response.token)
}

/// A client of etcd's KV service.
#[derive(Debug)]
struct EtcdKvClient(GrpcClient);

impl EtcdKvClient {
    async fn open(endpoint: &Endpoint) -> Result<Self> {
        Ok(Self(GrpcClient::open(endpoint).await?))
    }

    /// A linearizable read of one key.
    async fn read_key(&mut self, key: &str) -> Result<RangeResponse> {
        let range = RangeRequest { key: key.into() };
        self.0.call(RANGE_RPC_PATH, &range).await
    }

    /// Puts the keys if none of them exists, and returns whether it did.
    async fn put_if_absent(&mut self, pairs: &[(String, &str)]) -> Result<bool> {
        let txn = TxnRequest {
            compare: pairs
                .iter()
                .map(|(key, _)| Compare::key_is_absent(key))
                .collect(),
            success: pairs
                .iter()
                .map(|(key, value)| RequestOp::put(key, value))
                .collect(),
        };
        let done: TxnResponse = self.0.call(TXN_RPC_PATH, &txn).await?;
        Ok(done.succeeded)
    }
}

/// Claims, spread over some nodes.
#[derive(Debug)]
pub(crate) struct EtcdClaimTarget {
    endpoints: Vec<Endpoint>,
    /// The number of the next claim, which determines its address and name.
    next: Arc<AtomicU32>,
}

impl EtcdClaimTarget {
    pub(crate) fn new(endpoints: &[Endpoint], next: &Arc<AtomicU32>) -> Self {
        Self {
            endpoints: endpoints.to_vec(),
            next: Arc::clone(next),
        }
    }
}

impl LoadTarget for EtcdClaimTarget {
    type TargetConnection = ClaimClient;

    async fn connect(&self, number: usize) -> Result<ClaimClient> {
        Ok(ClaimClient {
            kv: EtcdKvClient::open(&self.endpoints[number % self.endpoints.len()]).await?,
            next: Arc::clone(&self.next),
        })
    }
}

/// One connection that claims.
#[derive(Debug)]
pub(crate) struct ClaimClient {
    kv: EtcdKvClient,
    next: Arc<AtomicU32>,
}

impl LoadClient for ClaimClient {
    type Response = Ipv4Addr;

    async fn request(&mut self) -> Result<Ipv4Addr> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let address = Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 0).to_bits() + number);
        let (block, name) = (format!("{address}/32"), format!("claim-{number:018}"));
        let pairs = [
            (format!("addresses/{block}"), name.as_str()),
            (format!("claims/{name}"), block.as_str()),
        ];
        let put = self.kv.put_if_absent(&pairs).await?;
        ensure!(put, "{block} or {name} was there");
        Ok(address)
    }
}

/// Linearizable reads of one key, spread over the nodes.
#[derive(Debug)]
pub(crate) struct EtcdReadTarget {
    endpoints: Vec<Endpoint>,
    key: String,
}

impl EtcdReadTarget {
    /// Puts a key with a value of that many bytes.
    pub(crate) async fn new(etcd: &EtcdCluster, bytes: usize) -> Result<Self> {
        let (key, value) = ("read".to_owned(), "x".repeat(bytes));
        let mut kv = EtcdKvClient::open(&etcd.endpoints[0]).await?;
        let none = ("read-too".to_owned(), "");
        let put = kv.put_if_absent(&[(key.clone(), &value), none]).await?;
        ensure!(put, "the key was there");
        Ok(Self {
            endpoints: etcd.endpoints.clone(),
            key,
        })
    }
}

impl LoadTarget for EtcdReadTarget {
    type TargetConnection = EtcdReadClient;

    async fn connect(&self, number: usize) -> Result<EtcdReadClient> {
        Ok(EtcdReadClient {
            kv: EtcdKvClient::open(&self.endpoints[number % self.endpoints.len()]).await?,
            key: self.key.clone(),
        })
    }
}

/// One connection that reads.
#[derive(Debug)]
pub(crate) struct EtcdReadClient {
    kv: EtcdKvClient,
    key: String,
}

impl LoadClient for EtcdReadClient {
    type Response = ();

    async fn request(&mut self) -> Result<()> {
        let read = self.kv.read_key(&self.key).await?;
        ensure!(read.kvs.len() == 1, "one key was asked for");
        Ok(())
    }
}
