//! Tests that graceful shutdown preserves the quorum when several nodes are asked to stop at once.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use cluster_tests::load::Load;
use cluster_tests::process::Process;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, wait};
use rustix::process::Signal;
use serde_json::json;
use tokio::time::{Instant, sleep};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

async fn wait_until_awaiting_stop_turn(cluster: &TestCluster, id: u64) -> Result<()> {
    wait::until("the node waits for its turn", WAIT_TIMEOUT, || async move {
        let health = cluster.connection(id).get("/readyz").await.ok()?;
        let text = String::from_utf8_lossy(&health.body).into_owned();
        (health.status == 200 && text.contains("waiting for its turn")).then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_shutdowns_keep_quorum_while_one_node_hangs() -> Result<()> {
    let mut cluster = TestCluster::with_flags(&["--stop-wait-ms", "30000"]).await?;
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/12"] });
    let tenant = Tenant::with_pool(&mut cluster.connection(1), "t", &pool).await?;
    let hung = cluster.follower().await?;
    let others: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != hung).collect();
    cluster.signal(hung, Signal::STOP)?;
    // Wait until the leader considers the node down.
    sleep(Duration::from_secs(4)).await;
    let steady = Load::new(cluster.addresses(), 10, &tenant).steady(100, None);
    let mut leaving = Vec::new();
    for id in &others {
        let process = cluster.take_process(*id)?;
        process.signal(Signal::TERM)?;
        leaving.push((*id, process));
    }
    for id in &others {
        wait_until_awaiting_stop_turn(&cluster, *id).await?;
    }

    // Recover the hung node, as a liveness probe would.
    cluster.signal(hung, Signal::CONT)?;
    while !leaving.is_empty() {
        let ended = wait_for_next_exit(&mut leaving).await?;
        let still = leaving.iter_mut().all(|(_, process)| process.is_running());
        ensure!(still, "one at a time");
        cluster.start(ended)?;
        cluster.wait_ready(ended).await?;
    }
    let result = steady.end().await?;
    ensure!(result.ledger.held.len() > 100);
    ensure!(
        result.latency_max < Duration::from_secs(4),
        "{:?}",
        result.latency_max
    );
    Ok(())
}

/// Waits until one of the processes exits, and removes it from the list.
async fn wait_for_next_exit(leaving: &mut Vec<(u64, Process)>) -> Result<u64> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while Instant::now() < deadline {
        let ended = leaving
            .iter_mut()
            .position(|(_, process)| !process.is_running());
        if let Some(index) = ended {
            return Ok(leaving.remove(index).0);
        }
        sleep(Duration::from_millis(20)).await;
    }
    bail!("none of them has stopped")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_shuts_down_when_stop_wait_timeout_expires() -> Result<()> {
    let mut cluster = TestCluster::with_flags(&["--stop-wait-ms", "500"]).await?;
    let (leader, _) = cluster.leader().await?;
    let lost = cluster.follower().await?;
    cluster.kill(lost)?;
    sleep(Duration::from_secs(4)).await;
    cluster.stop(leader).await?;
    let printed = cluster.node_output(leader);
    ensure!(printed.contains("stopping anyway"), "{printed}");
    Ok(())
}
