//! Tests that leases and reconciles do not count the time in which the cluster cannot commit.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, wait};
use rustix::process::Signal;
use serde_json::{Value, json};

const LEASE_SECONDS: u64 = 8;
const OUTAGE: Duration = Duration::from_secs(LEASE_SECONDS + 2);

/// Starts a lease and the grace time of a reconcile, which are both shorter than [`OUTAGE`].
async fn start_timers(cluster: &TestCluster, node: u64) -> Result<Tenant> {
    let connection = &mut cluster.connection(node);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/31"] });
    let tenant = Tenant::with_pool(connection, "t", &pool).await?;
    for claim in [
        json!({ "name": "owned", "pool": "p", "owner": "host/pod" }),
        json!({ "name": "leased", "pool": "p", "ttlSeconds": LEASE_SECONDS }),
    ] {
        tenant.claim(connection, &claim).await?.expect(201)?;
    }
    let path = tenant.path("owners/reconcile");
    connection.post(&path, &reconcile(1)).await?.expect(200)?;
    Ok(tenant)
}

fn reconcile(epoch: u64) -> Value {
    json!({ "scope": { "ownerPrefix": "host" }, "epoch": epoch, "live": [], "graceSeconds": LEASE_SECONDS })
}

/// Checks that both claims have their addresses after the outage, and that the lease still ends when its time is over.
async fn check_timers_stood_still(cluster: &TestCluster, node: u64, tenant: &Tenant) -> Result<()> {
    let post = async |path: &str, body: Value| {
        wait::until("a write is answered", Duration::from_secs(30), || async {
            let mut connection = cluster.connection(node);
            let reply = connection.post(&tenant.path(path), &body).await.ok()?;
            (![503, 504].contains(&reply.status)).then_some(reply)
        })
        .await
    };
    let rival = json!({ "name": "rival", "pool": "p" });
    post("owners/reconcile", reconcile(2)).await?.expect(200)?;
    let refusal = post("claims", rival.clone()).await?;
    ensure!(refusal.code() == "pool_exhausted", "{}", refusal.json());
    let renewal = json!({ "ttlSeconds": 1 });
    post("claims/leased/renew", renewal).await?.expect(200)?;
    wait::until("the lease ends", Duration::from_secs(30), || async {
        let reply = post("claims", rival.clone()).await.ok()?;
        reply.code().is_empty().then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_followers_ends_no_lease_and_releases_no_missing_owner() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let tenant = start_timers(&cluster, 1).await?;
    let (leader, _) = cluster.leader().await?;
    let mut followers = cluster.ids();
    followers.retain(|id| *id != leader);
    followers.iter().try_for_each(|id| cluster.kill(*id))?;
    tokio::time::sleep(OUTAGE).await;
    followers.iter().try_for_each(|id| cluster.start(*id))?;
    check_timers_stood_still(&cluster, leader, &tenant).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn suspended_single_node_ends_no_lease_and_releases_no_missing_owner() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let tenant = start_timers(&cluster, 1).await?;
    cluster.signal(1, Signal::STOP)?;
    tokio::time::sleep(OUTAGE).await;
    cluster.signal(1, Signal::CONT)?;
    check_timers_stood_still(&cluster, 1, &tenant).await
}
