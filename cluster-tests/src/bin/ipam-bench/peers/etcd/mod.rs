//! The etcd baseline for the benchmarks: a three-node cluster in which a claim is a compare-and-set transaction.
//!
//! The transaction puts one key for the address and one for the name, if neither exists. That is the minimum needed to
//! keep both unique. Each request uses a fresh address, so no transaction conflicts or searches for a free one; a real
//! allocator on etcd would do more work.

mod grpc;
mod messages;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::ports::PortBlock;
use cluster_tests::process::Process;
use cluster_tests::wait;
use tempfile::TempDir;

use crate::load::{LoadClient, LoadTarget};
use grpc::GrpcClient;
use messages::{Compare, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};

const NODE_COUNT: u64 = 3;
const READY_TIMEOUT: Duration = Duration::from_secs(30);

const RANGE_RPC_PATH: &str = "/etcdserverpb.KV/Range";
const TXN_RPC_PATH: &str = "/etcdserverpb.KV/Txn";

/// A running etcd cluster.
#[derive(Debug)]
pub(crate) struct EtcdCluster {
    ports: PortBlock,
    _nodes: Vec<Process>,
    _folder: TempDir,
}

impl EtcdCluster {
    /// Starts the nodes, and waits until they are ready.
    pub(crate) async fn start(program: &Path) -> Result<Self> {
        let folder = TempDir::with_prefix("ipam-bench-etcd-")?;
        let ports = PortBlock::reserve()?;
        let peer = |id| format!("http://{}", ports.peer_address(id));
        let named = (1..=NODE_COUNT).map(|id| format!("node-{id}={}", peer(id)));
        let named = named.collect::<Vec<String>>().join(",");
        let mut nodes = Vec::new();
        for id in 1..=NODE_COUNT {
            let client = format!("http://{}", ports.http_address(id));
            let mut command = Command::new(program);
            command
                .args(["--name", &format!("node-{id}"), "--log-level", "error"])
                .arg("--data-dir")
                .arg(folder.path().join(format!("node-{id}")))
                .args(["--listen-client-urls", &client])
                .args(["--advertise-client-urls", &client])
                .args(["--listen-peer-urls", &peer(id)])
                .args(["--initial-advertise-peer-urls", &peer(id)])
                .args(["--initial-cluster", &named])
                .args(["--initial-cluster-state", "new"]);
            let log = folder.path().join(format!("node-{id}.log"));
            nodes.push(Process::start(&mut command, &log)?);
        }
        let etcd = Self {
            ports,
            _nodes: nodes,
            _folder: folder,
        };
        for id in 1..=NODE_COUNT {
            let address = etcd.ports.http_address(id);
            wait::until("etcd serves", READY_TIMEOUT, || async move {
                let mut kv = EtcdKvClient::open(address).await.ok()?;
                kv.read_key("ready").await.ok()
            })
            .await?;
        }
        Ok(etcd)
    }

    fn address_for_connection(&self, number: usize) -> SocketAddr {
        self.ports.http_address(number as u64 % NODE_COUNT + 1)
    }
}

/// A client of etcd's KV service.
#[derive(Debug)]
struct EtcdKvClient(GrpcClient);

impl EtcdKvClient {
    async fn open(address: SocketAddr) -> Result<Self> {
        Ok(Self(GrpcClient::open(address).await?))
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

/// Claims, spread over the nodes.
#[derive(Debug)]
pub(crate) struct EtcdClaimTarget {
    etcd: Arc<EtcdCluster>,
    /// The number of the next claim, which determines its address and name.
    next: Arc<AtomicU32>,
}

impl EtcdClaimTarget {
    pub(crate) fn new(etcd: &Arc<EtcdCluster>, next: &Arc<AtomicU32>) -> Self {
        Self {
            etcd: Arc::clone(etcd),
            next: Arc::clone(next),
        }
    }
}

impl LoadTarget for EtcdClaimTarget {
    type TargetConnection = ClaimClient;

    async fn connect(&self, number: usize) -> Result<ClaimClient> {
        Ok(ClaimClient {
            kv: EtcdKvClient::open(self.etcd.address_for_connection(number)).await?,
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
    etcd: Arc<EtcdCluster>,
    key: String,
}

impl EtcdReadTarget {
    /// Puts a key with a value of that many bytes.
    pub(crate) async fn new(etcd: &Arc<EtcdCluster>, bytes: usize) -> Result<Self> {
        let (key, value) = ("read".to_owned(), "x".repeat(bytes));
        let mut kv = EtcdKvClient::open(etcd.address_for_connection(0)).await?;
        let none = ("read-too".to_owned(), "");
        let put = kv.put_if_absent(&[(key.clone(), &value), none]).await?;
        ensure!(put, "the key was there");
        Ok(Self {
            etcd: Arc::clone(etcd),
            key,
        })
    }
}

impl LoadTarget for EtcdReadTarget {
    type TargetConnection = EtcdReadClient;

    async fn connect(&self, number: usize) -> Result<EtcdReadClient> {
        Ok(EtcdReadClient {
            kv: EtcdKvClient::open(self.etcd.address_for_connection(number)).await?,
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
