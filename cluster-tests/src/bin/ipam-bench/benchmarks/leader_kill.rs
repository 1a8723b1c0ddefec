//! Benchmark of failover time: how long claims are unavailable after the leader is killed.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::wait;
use parking_lot::{Mutex, MutexGuard};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::fill;
use crate::report::{BudgetTable, Table};
use crate::rounds::median_duration;

const LEADER_KILL_COUNT: u32 = 20;
const CLIENT_COUNT: usize = 8;
/// The number of successful claims that ends a measurement.
const CLAIMS_PER_MEASUREMENT: usize = 200;
const CLAIM_WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// When claims were answered.
type ResponseTimestamps = Arc<Mutex<Vec<Instant>>>;

pub(crate) async fn benchmark_failover() -> Result<Table> {
    let mut cluster = TestCluster::three_nodes().await?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    let mut gaps = Vec::new();
    for kill in 0..LEADER_KILL_COUNT {
        gaps.push(
            measure_leader_kill_outage(&mut cluster, &tenant, &format!("kill-{kill}")).await?,
        );
    }
    let worst = gaps.iter().max().copied().unwrap_or_default();
    let mut verdicts = BudgetTable::new("leader-kill");
    let what =
        format!("no claim is answered after `kill -9` of the leader, {LEADER_KILL_COUNT} times");
    verdicts.add_time(&format!("{what}: median"), median_duration(gaps));
    verdicts.add_time("the longest", worst);
    Ok(verdicts.into_table())
}

/// Kills and restarts the leader under load, and returns the length of the outage.
async fn measure_leader_kill_outage(
    cluster: &mut TestCluster,
    tenant: &Tenant,
    prefix: &str,
) -> Result<Duration> {
    let (leader, _) = cluster.leader().await?;
    let clients = FollowerClients::start(cluster, leader, tenant, prefix);
    clients.wait_for_claims(CLAIMS_PER_MEASUREMENT).await?;
    let killed = Instant::now();
    cluster.kill(leader)?;
    let before = lock_timestamps(&clients.answers).len();
    clients
        .wait_for_claims(before + CLAIMS_PER_MEASUREMENT)
        .await?;
    let answers = clients.stop().await?;
    cluster.start(leader)?;
    cluster.wait_ready(leader).await?;
    longest_gap(&answers, killed).context("claims were answered after the kill")
}

/// Clients of the followers.
struct FollowerClients {
    answers: ResponseTimestamps,
    stop: Arc<AtomicBool>,
    tasks: JoinSet<Result<()>>,
}

impl FollowerClients {
    fn start(cluster: &TestCluster, leader: u64, tenant: &Tenant, prefix: &str) -> Self {
        let followers = cluster.ids().into_iter().filter(|id| *id != leader);
        let addresses: Vec<SocketAddr> = followers.map(|id| cluster.address(id)).collect();
        let (answers, stop) = (
            ResponseTimestamps::default(),
            Arc::new(AtomicBool::new(false)),
        );
        let mut tasks = JoinSet::new();
        for number in 0..CLIENT_COUNT {
            tasks.spawn(run_claim_loop(
                Connection::new(addresses[number % addresses.len()]),
                tenant.clone(),
                format!("{prefix}-{number}"),
                Arc::clone(&answers),
                Arc::clone(&stop),
            ));
        }
        Self {
            answers,
            stop,
            tasks,
        }
    }

    /// Waits until `count` claims have succeeded.
    async fn wait_for_claims(&self, count: usize) -> Result<()> {
        wait::until("claims are answered", CLAIM_WAIT_TIMEOUT, || async {
            (lock_timestamps(&self.answers).len() >= count).then_some(())
        })
        .await
    }

    /// When claims were answered.
    async fn stop(mut self) -> Result<Vec<Instant>> {
        self.stop.store(true, Ordering::Release);
        while let Some(ended) = self.tasks.join_next().await {
            ended??;
        }
        Ok(std::mem::take(&mut lock_timestamps(&self.answers)))
    }
}

async fn run_claim_loop(
    mut connection: Connection,
    tenant: Tenant,
    prefix: String,
    answers: ResponseTimestamps,
    stop: Arc<AtomicBool>,
) -> Result<()> {
    let mut number = 0;
    while !stop.load(Ordering::Acquire) {
        let claim = json!({ "name": format!("{prefix}-{number}"), "pool": "p" });
        match tenant.claim(&mut connection, &claim).await {
            Ok(reply) if reply.status < 300 => {
                lock_timestamps(&answers).push(Instant::now());
                number += 1;
            }
            // Retry with the same name.
            _ => sleep(Duration::from_millis(1)).await,
        }
    }
    Ok(())
}

/// The longest time between two answers, or from the kill to an answer, that ends after the kill.
fn longest_gap(answers: &[Instant], killed: Instant) -> Option<Duration> {
    let mut answers = answers.to_vec();
    answers.sort_unstable();
    let after = answers.partition_point(|answer| *answer <= killed);
    let times: Vec<Instant> = [killed]
        .into_iter()
        .chain(answers.get(after..)?.iter().copied())
        .collect();
    times.windows(2).map(|pair| pair[1] - pair[0]).max()
}

fn lock_timestamps(answers: &ResponseTimestamps) -> MutexGuard<'_, Vec<Instant>> {
    answers.lock()
}
