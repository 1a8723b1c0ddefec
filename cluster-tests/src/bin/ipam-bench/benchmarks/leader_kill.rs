//! Benchmark of failover time: how long claims are unavailable after the leader is killed.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::wait;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::fill;
use crate::report::{Table, Verdicts};
use crate::rounds::median;

const KILLS: u32 = 20;
const CLIENTS: usize = 8;
/// Claims answered after the kill before its gap is taken as over.
const ANSWERS_AFTER: usize = 200;
const WITHIN: Duration = Duration::from_secs(20);

/// Without service, at worst.
const BUDGET: Duration = Duration::from_secs(1);

/// When claims were answered.
type Answers = Arc<Mutex<Vec<Instant>>>;

pub(crate) async fn measure() -> Result<Table> {
    let mut cluster = TestCluster::three().await?;
    let tenant = fill::tenant_with_pool(&cluster).await?;
    let mut gaps = Vec::new();
    for kill in 0..KILLS {
        gaps.push(gap(&mut cluster, &tenant, &format!("kill-{kill}")).await?);
    }
    let worst = gaps.iter().max().copied().unwrap_or_default();
    let mut verdicts = Verdicts::new("leader-kill");
    let what = format!("no claim is answered after `kill -9` of the leader, {KILLS} times");
    verdicts.at_most(&format!("{what}: median"), median(gaps), BUDGET);
    verdicts.at_most("the longest", worst, BUDGET);
    Ok(verdicts.table())
}

/// Kills the leader while clients claim with names that begin so, and starts it again: how long nobody was served.
async fn gap(cluster: &mut TestCluster, tenant: &Tenant, prefix: &str) -> Result<Duration> {
    let (leader, _) = cluster.leader().await?;
    let clients = Clients::begin(cluster, leader, tenant, prefix);
    clients.answered(ANSWERS_AFTER).await?;
    let killed = Instant::now();
    cluster.kill(leader)?;
    let before = lock(&clients.answers).len();
    clients.answered(before + ANSWERS_AFTER).await?;
    let answers = clients.end().await?;
    cluster.start(leader)?;
    cluster.ready(leader).await?;
    longest_gap(&answers, killed).context("claims were answered after the kill")
}

/// Clients of the nodes that stay.
struct Clients {
    answers: Answers,
    stop: Arc<AtomicBool>,
    tasks: JoinSet<Result<()>>,
}

impl Clients {
    fn begin(cluster: &TestCluster, leader: u64, tenant: &Tenant, prefix: &str) -> Self {
        let stay = cluster.ids().into_iter().filter(|id| *id != leader);
        let addresses: Vec<SocketAddr> = stay.map(|id| cluster.address(id)).collect();
        let (answers, stop) = (Answers::default(), Arc::new(AtomicBool::new(false)));
        let mut tasks = JoinSet::new();
        for number in 0..CLIENTS {
            tasks.spawn(client(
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

    /// Waits for so many answers in all.
    async fn answered(&self, count: usize) -> Result<()> {
        wait::until("claims are answered", WITHIN, || async {
            (lock(&self.answers).len() >= count).then_some(())
        })
        .await
    }

    /// When claims were answered.
    async fn end(mut self) -> Result<Vec<Instant>> {
        self.stop.store(true, Ordering::Release);
        while let Some(ended) = self.tasks.join_next().await {
            ended??;
        }
        Ok(std::mem::take(&mut lock(&self.answers)))
    }
}

async fn client(
    mut connection: Connection,
    tenant: Tenant,
    prefix: String,
    answers: Answers,
    stop: Arc<AtomicBool>,
) -> Result<()> {
    let mut number = 0;
    while !stop.load(Ordering::Acquire) {
        let claim = json!({ "name": format!("{prefix}-{number}"), "pool": "p" });
        match tenant.claim(&mut connection, &claim).await {
            Ok(reply) if reply.status < 300 => {
                lock(&answers).push(Instant::now());
                number += 1;
            }
            // The same name again.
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

fn lock(answers: &Answers) -> std::sync::MutexGuard<'_, Vec<Instant>> {
    answers.lock().unwrap_or_else(PoisonError::into_inner)
}
