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

use crate::load::{Client, Target};
use grpc::Grpc;
use messages::{Compare, RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};

const NODES: u64 = 3;
const READY_WITHIN: Duration = Duration::from_secs(30);

const RANGE: &str = "/etcdserverpb.KV/Range";
const TXN: &str = "/etcdserverpb.KV/Txn";

/// The nodes, while they run.
#[derive(Debug)]
pub(crate) struct Etcd {
    ports: PortBlock,
    _nodes: Vec<Process>,
    _folder: TempDir,
}

impl Etcd {
    /// Starts them, each with its data beside those of the others, and waits until they serve.
    pub(crate) async fn start(program: &Path) -> Result<Self> {
        let folder = TempDir::with_prefix("ipam-bench-etcd-")?;
        let ports = PortBlock::take()?;
        let peer = |id| format!("http://{}", ports.peer(id));
        let named = (1..=NODES).map(|id| format!("node-{id}={}", peer(id)));
        let named = named.collect::<Vec<String>>().join(",");
        let mut nodes = Vec::new();
        for id in 1..=NODES {
            let client = format!("http://{}", ports.http(id));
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
        for id in 1..=NODES {
            let address = etcd.ports.http(id);
            wait::until("etcd serves", READY_WITHIN, || async move {
                let mut kv = Kv::open(address).await.ok()?;
                kv.range("ready").await.ok()
            })
            .await?;
        }
        Ok(etcd)
    }

    fn address(&self, number: usize) -> SocketAddr {
        self.ports.http(number as u64 % NODES + 1)
    }
}

/// The calls that are made.
#[derive(Debug)]
struct Kv(Grpc);

impl Kv {
    async fn open(address: SocketAddr) -> Result<Self> {
        Ok(Self(Grpc::open(address).await?))
    }

    /// One key, as the leader and a quorum have it.
    async fn range(&mut self, key: &str) -> Result<RangeResponse> {
        let range = RangeRequest { key: key.into() };
        self.0.call(RANGE, &range).await
    }

    /// Puts the keys where none of them is there; whether they were put.
    async fn put_new(&mut self, pairs: &[(String, &str)]) -> Result<bool> {
        let txn = TxnRequest {
            compare: pairs.iter().map(|(key, _)| Compare::absent(key)).collect(),
            success: pairs
                .iter()
                .map(|(key, value)| RequestOp::put(key, value))
                .collect(),
        };
        let done: TxnResponse = self.0.call(TXN, &txn).await?;
        Ok(done.succeeded)
    }
}

/// Claims, spread over the nodes.
#[derive(Debug)]
pub(crate) struct Claims {
    etcd: Arc<Etcd>,
    /// Taken so far: each claim has the next address and a name of its own.
    next: Arc<AtomicU32>,
}

impl Claims {
    /// Of the addresses from `next` on.
    pub(crate) fn new(etcd: &Arc<Etcd>, next: &Arc<AtomicU32>) -> Self {
        Self {
            etcd: Arc::clone(etcd),
            next: Arc::clone(next),
        }
    }
}

impl Target for Claims {
    type Client = Claimant;

    async fn connect(&self, number: usize) -> Result<Claimant> {
        Ok(Claimant {
            kv: Kv::open(self.etcd.address(number)).await?,
            next: Arc::clone(&self.next),
        })
    }
}

/// One connection that claims.
#[derive(Debug)]
pub(crate) struct Claimant {
    kv: Kv,
    next: Arc<AtomicU32>,
}

impl Client for Claimant {
    type Told = Ipv4Addr;

    async fn turn(&mut self) -> Result<Ipv4Addr> {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let address = Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 0).to_bits() + number);
        let (block, name) = (format!("{address}/32"), format!("claim-{number:018}"));
        let pairs = [
            (format!("addresses/{block}"), name.as_str()),
            (format!("claims/{name}"), block.as_str()),
        ];
        let put = self.kv.put_new(&pairs).await?;
        ensure!(put, "{block} or {name} was there");
        Ok(address)
    }
}

/// Linearizable reads of one key, spread over the nodes.
#[derive(Debug)]
pub(crate) struct Reads {
    etcd: Arc<Etcd>,
    key: String,
}

impl Reads {
    /// Puts a key with a value of that many bytes.
    pub(crate) async fn new(etcd: &Arc<Etcd>, bytes: usize) -> Result<Self> {
        let (key, value) = ("read".to_owned(), "x".repeat(bytes));
        let mut kv = Kv::open(etcd.address(0)).await?;
        let none = ("read-too".to_owned(), "");
        let put = kv.put_new(&[(key.clone(), &value), none]).await?;
        ensure!(put, "the key was there");
        Ok(Self {
            etcd: Arc::clone(etcd),
            key,
        })
    }
}

impl Target for Reads {
    type Client = Reader;

    async fn connect(&self, number: usize) -> Result<Reader> {
        Ok(Reader {
            kv: Kv::open(self.etcd.address(number)).await?,
            key: self.key.clone(),
        })
    }
}

/// One connection that reads.
#[derive(Debug)]
pub(crate) struct Reader {
    kv: Kv,
    key: String,
}

impl Client for Reader {
    type Told = ();

    async fn turn(&mut self) -> Result<()> {
        let read = self.kv.range(&self.key).await?;
        ensure!(read.kvs.len() == 1, "one key was asked for");
        Ok(())
    }
}
