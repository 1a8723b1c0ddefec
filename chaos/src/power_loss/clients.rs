//! The clients of the power loss test, which claim and release addresses until their node dies and record every
//! response.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, bail};
use cluster_tests::http::Connection;
use cluster_tests::ledger::ClaimLedger;
use cluster_tests::tenant::{Allocation, Tenant};
use cluster_tests::wait;
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// One operation of this many is a release.
const RELEASE_ONE_IN: u64 = 3;
/// A connection that has not answered by then has lost its node.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// The clients of all rounds, with one ledger.
#[derive(Debug)]
pub(super) struct PowerLossClients {
    addresses: Vec<SocketAddr>,
    tenant: Tenant,
    pool: String,
    ledger: Arc<Mutex<ClaimLedger>>,
    /// Numbers names across rounds, so that none is used twice.
    names: Arc<AtomicU64>,
}

/// The clients of one round.
#[derive(Debug)]
pub(super) struct RunningClients {
    tasks: JoinSet<Result<()>>,
    acknowledged: Arc<AtomicU64>,
}

impl PowerLossClients {
    pub(super) fn new(addresses: Vec<SocketAddr>, tenant: Tenant, pool: &str) -> Self {
        Self {
            addresses,
            tenant,
            pool: pool.to_owned(),
            ledger: Arc::default(),
            names: Arc::default(),
        }
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, ClaimLedger> {
        self.ledger.lock()
    }

    /// Adopts the cluster's list as the starting point of the next round, which resolves the operations that were in
    /// flight.
    pub(super) fn reset_ledger_to_listed(&mut self, listed: BTreeMap<String, Allocation>) {
        let mut ledger = self.ledger();
        ledger.held = listed;
        ledger.unknown.clear();
    }

    pub(super) fn start(&self, count: usize) -> RunningClients {
        let acknowledged = Arc::new(AtomicU64::new(0));
        let mut tasks = JoinSet::new();
        for number in 0..count {
            let client = PowerLossClient {
                connection: Connection::new(self.addresses[number % self.addresses.len()])
                    .with_deadline(RESPONSE_TIMEOUT),
                tenant: self.tenant.clone(),
                pool: self.pool.clone(),
                ledger: self.ledger.clone(),
                names: self.names.clone(),
                acknowledged: acknowledged.clone(),
                own_claims: Vec::new(),
            };
            tasks.spawn(client.run());
        }
        RunningClients {
            tasks,
            acknowledged,
        }
    }
}

impl RunningClients {
    /// Waits until so many operations were acknowledged.
    pub(super) async fn wait_for_acknowledged_operations(
        &self,
        operations: u64,
        within: Duration,
    ) -> Result<()> {
        wait::until("the clients have done their operations", within, || async {
            (self.acknowledged.load(Ordering::Relaxed) >= operations).then_some(())
        })
        .await
    }

    /// Waits for the clients, whose nodes are gone, and returns the number of acknowledged operations.
    pub(super) async fn join_and_count_acknowledged(mut self) -> Result<u64> {
        while let Some(ended) = self.tasks.join_next().await {
            ended??;
        }
        Ok(self.acknowledged.load(Ordering::Relaxed))
    }
}

struct PowerLossClient {
    connection: Connection,
    tenant: Tenant,
    pool: String,
    ledger: Arc<Mutex<ClaimLedger>>,
    names: Arc<AtomicU64>,
    acknowledged: Arc<AtomicU64>,
    own_claims: Vec<(String, Allocation)>,
}

impl PowerLossClient {
    /// Works until the connection breaks, which leaves its last operation unknown.
    async fn run(mut self) -> Result<()> {
        loop {
            let number = self.names.fetch_add(1, Ordering::Relaxed);
            let release = number
                .is_multiple_of(RELEASE_ONE_IN)
                .then(|| self.own_claims.pop())
                .flatten();
            let (name, sent) = if let Some((name, held)) = release {
                self.mark_outcome_unknown(&name);
                let sent = self
                    .tenant
                    .release(&mut self.connection, &name, held.generation)
                    .await;
                (name, sent)
            } else {
                let name = format!("power-{number}");
                self.mark_outcome_unknown(&name);
                let claim = json!({ "name": name, "pool": self.pool });
                let sent = self.tenant.claim(&mut self.connection, &claim).await;
                (name, sent)
            };
            match sent {
                Ok(reply) if reply.status == 201 => {
                    let held = Allocation::from_claim(&reply.json())?;
                    self.own_claims.push((name.clone(), held.clone()));
                    self.record_acknowledged(&name, Some(held));
                }
                Ok(reply) if reply.status == 200 => self.record_acknowledged(&name, None),
                // The outcome is unknown, and so is the state of the name.
                Ok(reply) if [429, 503, 504].contains(&reply.status) => {
                    sleep(Duration::from_millis(5)).await;
                }
                Ok(reply) => bail!(
                    "{name}: {}: {}",
                    reply.status,
                    String::from_utf8_lossy(&reply.body)
                ),
                Err(_) => return Ok(()),
            }
        }
    }

    fn mark_outcome_unknown(&self, name: &str) {
        self.lock().unknown.insert(name.to_owned());
    }

    fn record_acknowledged(&self, name: &str, held: Option<Allocation>) {
        let mut ledger = self.lock();
        ledger.unknown.remove(name);
        match held {
            Some(held) => ledger.held.insert(name.to_owned(), held),
            None => ledger.held.remove(name),
        };
        drop(ledger);
        self.acknowledged.fetch_add(1, Ordering::Relaxed);
    }

    fn lock(&self) -> MutexGuard<'_, ClaimLedger> {
        self.ledger.lock()
    }
}
