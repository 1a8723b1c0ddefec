//! A constant-rate background load of claims from clients that know all nodes, to run while a test disrupts the
//! cluster.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allocator::name::Name;
use anyhow::{Context, Result, anyhow};
use api::fields::PoolRef;
use api::requests::ClaimCreate;
use client::{Client, Options};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::ledger::ClaimLedger;
use crate::tenant::Allocation;

/// The number of clients that share the rate.
const CLIENT_COUNT: u32 = 10;

/// A running load.
#[derive(Debug)]
pub struct SteadyLoad {
    should_stop: Arc<AtomicBool>,
    clients: JoinSet<Result<LoadResult>>,
}

/// The clients' results.
#[derive(Debug, Default)]
pub struct LoadResult {
    /// All claims.
    pub ledger: ClaimLedger,
    /// The highest latency of a claim.
    pub latency_max: Duration,
}

impl SteadyLoad {
    /// Starts claiming single addresses from a pool at a fixed rate.
    pub fn begin(
        nodes: &[SocketAddr],
        tenant: &str,
        pool: &str,
        claims_per_second: u32,
    ) -> Result<Self> {
        Self::begin_with_token(nodes, tenant, pool, claims_per_second, None)
    }

    /// The same with a token, for a cluster with access control.
    pub fn begin_with_token(
        nodes: &[SocketAddr],
        tenant: &str,
        pool: &str,
        claims_per_second: u32,
        token: Option<&str>,
    ) -> Result<Self> {
        let should_stop = Arc::new(AtomicBool::new(false));
        let mut clients = JoinSet::new();
        for number in 0..CLIENT_COUNT {
            let first = usize::try_from(number)? % nodes.len();
            let endpoints = nodes.iter().cycle().skip(first).take(nodes.len());
            let options = Options {
                token: token.map(str::to_owned),
                ..Options::new(endpoints.map(|node| format!("http://{node}")))
            };
            let client = Client::new(&options)?;
            let tenant = Name::new(tenant).map_err(|_| anyhow!("{tenant} is no name"))?;
            let (pool, should_stop) = (pool.to_owned(), Arc::clone(&should_stop));
            let mut ticks = interval(Duration::from_secs(1) * CLIENT_COUNT / claims_per_second);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            clients.spawn(async move {
                let mut result = LoadResult::default();
                let mut count = 0;
                while !should_stop.load(Ordering::Acquire) {
                    ticks.tick().await;
                    count += 1;
                    let name = format!("steady-{number}-{count}");
                    let claim = ClaimCreate {
                        name: Some(name.clone()),
                        pool: Some(PoolRef {
                            tenant: None,
                            name: pool.clone(),
                        }),
                        prefix_length: Some(32),
                        ..ClaimCreate::default()
                    };
                    let started = Instant::now();
                    let answer = client.claim_create(&tenant, &claim).await;
                    let claim = answer.with_context(|| name.clone())?.body;
                    result.latency_max = result.latency_max.max(started.elapsed());
                    let held = Allocation::from_claim(&serde_json::to_value(&claim)?)?;
                    result.ledger.held.insert(name, held);
                }
                Ok(result)
            });
        }
        Ok(Self {
            should_stop,
            clients,
        })
    }

    /// Stops the load, and returns the results.
    ///
    /// # Errors
    /// A claim failed.
    pub async fn end(mut self) -> Result<LoadResult> {
        self.should_stop.store(true, Ordering::Release);
        let mut all = LoadResult::default();
        while let Some(client) = self.clients.join_next().await {
            let result = client??;
            all.latency_max = all.latency_max.max(result.latency_max);
            all.ledger.held.extend(result.ledger.held);
        }
        Ok(all)
    }
}
