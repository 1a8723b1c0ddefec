//! Tests that must not run beside others, because they saturate the host or measure a time.
//!
//! An overloaded cluster answers 429, keeps its leader, and still serves other tenants. Nodes stop promptly.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::load::Load;
use cluster_tests::requirements::print_uncaptured;
use cluster_tests::tenant::Tenant;
use cluster_tests::{STABLE_LEADER_FLAGS, TestCluster};
use rustix::process::Signal;
use serde_json::json;
use tokio::sync::Mutex;
use tokio::time::Instant;

const DISK_STALL_WARNING: &str = "a disk write or sync is taking longer than the election timeout";

static SERIAL_TEST_LOCK: Mutex<()> = Mutex::const_new(());

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overload_returns_429_and_causes_no_election() -> Result<()> {
    let _serial = SERIAL_TEST_LOCK.lock().await;
    // A small limit makes three times of it a number of connections that a test can afford.
    let limit = ["--requests-in-flight-max", "64"];
    // The default profile is the stricter test, but only a disk that keeps up can pass it.
    let cluster = TestCluster::with_flags(&limit).await?;
    let checked = check_overload(&cluster).await;
    let has_stalled = |id| cluster.node_output(id).contains(DISK_STALL_WARNING);
    if checked.is_ok() || !cluster.ids().into_iter().any(has_stalled) {
        return checked;
    }
    drop(cluster);
    print_uncaptured("the disk has stalled: repeating the overload with the slow-disk profile");
    check_overload(&TestCluster::with_flags(&[&limit, STABLE_LEADER_FLAGS].concat()).await?).await
}

async fn check_overload(cluster: &TestCluster) -> Result<()> {
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/8"] });
    let tenant = Tenant::with_pool(&mut connection, "flood", &pool).await?;
    let before = cluster.leader().await?;

    let duration = Duration::from_secs(cluster_tests::quick_or_full(2, 5));
    let flood = Load::new(cluster.addresses(), 3 * 64 * 3, &tenant).flood(duration);
    let stats = flood.end().await?;

    ensure!(
        cluster.leader().await? == before,
        "leader and term are those of before"
    );
    ensure!(stats.succeeded > 0, "work went on: {stats:?}");
    ensure!(stats.refused > 0, "the surplus was told 429: {stats:?}");
    ensure!(
        stats.other.is_empty(),
        "and nothing else happened: {stats:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tenant_is_served_while_another_floods() -> Result<()> {
    let _serial = SERIAL_TEST_LOCK.lock().await;
    let cluster = TestCluster::with_flags(STABLE_LEADER_FLAGS).await?;
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/8"] });
    let loud = Tenant::with_pool(&mut connection, "loud", &pool).await?;
    let quiet = Tenant::with_pool(&mut connection, "quiet", &pool).await?;
    let flood = Load::new(cluster.addresses(), 768, &loud).flood(Duration::from_secs(4));
    let flooding = tokio::spawn(flood.end());
    let mut claims = 0;
    while !flooding.is_finished() {
        let claim = json!({ "name": format!("c{claims}"), "pool": "p" });
        quiet.claim(&mut connection, &claim).await?.expect(201)?;
        claims += 1;
    }
    let stats = flooding.await??;
    ensure!(stats.other.is_empty() && stats.succeeded > 0, "{stats:?}");
    ensure!(claims > 20, "only {claims} claims");
    Ok(())
}

#[tokio::test]
async fn three_nodes_signalled_at_once_all_exit_promptly() -> Result<()> {
    let _alone = SERIAL_TEST_LOCK.lock().await;
    let mut cluster = TestCluster::unstarted(3, &[], None)?;
    cluster.start_all()?;
    cluster.wait_all_ready().await?;
    let signalled = Instant::now();
    for id in cluster.ids() {
        cluster.signal(id, Signal::TERM)?;
    }
    for id in cluster.ids() {
        let status = cluster
            .take_process(id)?
            .wait_for_exit(READY_TIMEOUT)
            .await?;
        let log = cluster.node_output(id);
        ensure!(
            status.success() && !log.contains("Double call"),
            "{status}: {log}"
        );
    }
    let took = signalled.elapsed();
    ensure!(took < Duration::from_secs(3), "it took {took:?}");
    Ok(())
}
