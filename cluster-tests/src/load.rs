//! Concurrent test clients that claim and release single addresses of a tenant's pool `p`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use client::{Client, Options};
use ipam_types::name::Name;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::http::{Connection, Reply};
use crate::ledger::ClaimLedger;
use crate::tenant::{Allocation, Tenant};

/// The deadline for one job, including retries. It is longer than any fault in a test.
const JOB_TIMEOUT: Duration = Duration::from_mins(1);
/// The pause before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// A flood's pause after a 429, so that the test loads the server rather than spinning.
const DELAY_AFTER_429: Duration = Duration::from_millis(2);

/// An operation of a client.
#[derive(Debug, Clone)]
pub enum ClientJob {
    /// Claims one address for a name.
    Claim(String),
    /// Releases a name's allocation.
    Release(String, Allocation),
}

/// The configuration of the clients.
#[derive(Debug)]
pub struct Load {
    addresses: Vec<SocketAddr>,
    client_count: usize,
    tenant: Tenant,
}

/// Clients that work in the background.
#[derive(Debug, Default)]
pub struct RunningLoad {
    should_stop: Arc<AtomicBool>,
    clients: JoinSet<Result<LoadResult>>,
}

/// The clients' results.
#[derive(Debug, Default)]
pub struct LoadResult {
    /// The acknowledged claims. A flood records none.
    pub ledger: ClaimLedger,
    /// The names that jobs released, or for which the pool had no address.
    pub without_address: Vec<String>,
    /// The highest latency of a steady claim.
    pub latency_max: Duration,
    /// A flood's successful requests.
    pub succeeded: u64,
    /// A flood's responses with 429 and `Retry-After`.
    pub refused: u64,
    /// The counts of a flood's other outcomes.
    pub other: BTreeMap<String, u64>,
}

struct LoadClient {
    number: usize,
    /// All nodes, starting with that of the connection.
    addresses: Vec<SocketAddr>,
    connection: Connection,
    tenant: Tenant,
    should_stop: Arc<AtomicBool>,
    name_count: u64,
    result: LoadResult,
}

impl Load {
    /// Clients that are spread over these nodes. Each has one request in flight.
    pub fn new(addresses: Vec<SocketAddr>, client_count: usize, tenant: &Tenant) -> Self {
        Self {
            addresses,
            client_count,
            tenant: tenant.clone(),
        }
    }

    /// Runs all jobs, retrying each until it has a definite result. An unexpected rejection is an error.
    pub fn jobs(&self, jobs: &[ClientJob]) -> RunningLoad {
        self.spawn(|mut client| {
            let own = jobs.iter().skip(client.number).step_by(self.client_count);
            let own: Vec<ClientJob> = own.cloned().collect();
            async move {
                for job in own {
                    client.run_job(job).await?;
                }
                Ok(client.result)
            }
        })
    }

    /// Runs claims of new names as jobs, without a pause, until the load is ended.
    pub fn continuous(&self) -> RunningLoad {
        self.spawn(|mut client| async move {
            while !client.should_stop.load(Ordering::Acquire) {
                let job = ClientJob::Claim(client.new_name());
                client.run_job(job).await?;
            }
            Ok(client.result)
        })
    }

    /// Claims at a fixed rate until the load is ended. It uses `ipam-client` and adds no retries, so any failure that a
    /// user would see is an error.
    pub fn steady(&self, claims_per_second: u32, token: Option<&str>) -> RunningLoad {
        let period = Duration::from_secs(self.client_count as u64) / claims_per_second;
        self.spawn(|client| client.run_steady(period, token.map(str::to_owned)))
    }

    /// Claims and releases for this long, and counts the responses. Each client stays on its node.
    pub fn flood(&self, duration: Duration) -> RunningLoad {
        let until = Instant::now() + duration;
        self.spawn(|client| client.run_flood(until))
    }

    fn spawn<F>(&self, run: impl Fn(LoadClient) -> F) -> RunningLoad
    where
        F: Future<Output = Result<LoadResult>> + Send + 'static,
    {
        assert!(self.client_count > 0, "a load has clients");
        let mut running = RunningLoad::default();
        for number in 0..self.client_count {
            let mut addresses = self.addresses.clone();
            addresses.rotate_left(number % self.addresses.len());
            running.clients.spawn(run(LoadClient {
                number,
                connection: Connection::new(addresses[0]),
                addresses,
                tenant: self.tenant.clone(),
                should_stop: Arc::clone(&running.should_stop),
                name_count: 0,
                result: LoadResult::default(),
            }));
        }
        running
    }
}

impl RunningLoad {
    /// Stops a continuous or steady load, or waits for the end of jobs or a flood. Fails if a client did.
    pub async fn end(mut self) -> Result<LoadResult> {
        self.should_stop.store(true, Ordering::Release);
        let mut all = LoadResult::default();
        while let Some(client) = self.clients.join_next().await {
            let one = client??;
            all.ledger.held.extend(one.ledger.held);
            all.without_address.extend(one.without_address);
            all.latency_max = all.latency_max.max(one.latency_max);
            all.succeeded += one.succeeded;
            all.refused += one.refused;
            for (outcome, count) in one.other {
                *all.other.entry(outcome).or_default() += count;
            }
        }
        Ok(all)
    }
}

impl LoadClient {
    async fn run_job(&mut self, job: ClientJob) -> Result<()> {
        let deadline = Instant::now() + JOB_TIMEOUT;
        let reply = loop {
            match self.send(&job).await {
                Ok(reply) if [429, 503, 504].contains(&reply.status) => {}
                Ok(reply) => break reply,
                Err(_) => {
                    // The node may be down, so retry on the next one.
                    self.addresses.rotate_left(1);
                    self.connection = Connection::new(self.addresses[0]);
                }
            }
            sleep(RETRY_DELAY).await;
            ensure!(Instant::now() < deadline, "{job:?}: no definite answer");
        };
        match (job, reply.status) {
            (ClientJob::Claim(name), 200 | 201) => {
                let held = Allocation::from_claim(&reply.json())?;
                self.result.ledger.held.insert(name, held);
            }
            (ClientJob::Claim(name), 507) | (ClientJob::Release(name, _), 200) => {
                self.result.without_address.push(name);
            }
            (job, _) => bail!("{job:?}: {reply:?}"),
        }
        Ok(())
    }

    async fn run_steady(mut self, period: Duration, token: Option<String>) -> Result<LoadResult> {
        let options = Options::new(self.addresses.iter().map(|node| format!("http://{node}")));
        let client = Client::new(&Options { token, ..options })?;
        let tenant = Name::new(&self.tenant.name)?;
        let mut ticks = interval(period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !self.should_stop.load(Ordering::Acquire) {
            ticks.tick().await;
            let name = self.new_name();
            let request = serde_json::from_value(claim_body(&name))?;
            let started = Instant::now();
            let answer = client.claim_create(&tenant, &request).await;
            let claim = answer.with_context(|| name.clone())?.body;
            self.result.latency_max = self.result.latency_max.max(started.elapsed());
            let held = Allocation::from_claim(&json!(claim))?;
            self.result.ledger.held.insert(name, held);
        }
        Ok(self.result)
    }

    async fn run_flood(mut self, until: Instant) -> Result<LoadResult> {
        let mut job = ClientJob::Claim(self.new_name());
        while Instant::now() < until {
            match self.send(&job).await {
                Ok(reply) if reply.status == 429 => {
                    ensure!(
                        reply.headers.contains_key("retry-after"),
                        "a 429 lacks Retry-After"
                    );
                    self.result.refused += 1;
                    sleep(DELAY_AFTER_429).await;
                }
                Ok(reply) if reply.status < 300 => {
                    self.result.succeeded += 1;
                    job = match job {
                        ClientJob::Claim(name) => {
                            ClientJob::Release(name, Allocation::from_claim(&reply.json())?)
                        }
                        ClientJob::Release(..) => ClientJob::Claim(self.new_name()),
                    };
                }
                other => {
                    let outcome = other.map(|reply| format!("{} {}", reply.status, reply.code()));
                    let outcome = outcome.unwrap_or_else(|error| format!("{error:#}"));
                    *self.result.other.entry(outcome).or_default() += 1;
                }
            }
        }
        Ok(self.result)
    }

    async fn send(&mut self, job: &ClientJob) -> Result<Reply> {
        let (tenant, to) = (&self.tenant, &mut self.connection);
        match job {
            ClientJob::Claim(name) => tenant.claim(to, &claim_body(name)).await,
            ClientJob::Release(name, held) => tenant.release(to, name, held.generation).await,
        }
    }

    fn new_name(&mut self) -> String {
        self.name_count += 1;
        format!("load-{}-{}", self.number, self.name_count)
    }
}

fn claim_body(name: &str) -> Value {
    json!({ "name": name, "pool": "p", "prefixLength": 32 })
}
