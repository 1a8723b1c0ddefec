//! Tests of a node that loses its disk while it lists only itself, and so forms a second cluster.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::access::Certificates;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::json;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Makes a node log each hello that it refuses.
const LOG_REFUSALS: &str = "--log-filter=info,node::peers::server=debug";

/// Grows a cluster from node 1 to three voters, of which node 2 leads.
async fn grow(mut cluster: TestCluster) -> Result<TestCluster> {
    cluster.bootstrap_with(1);
    cluster.start_all()?;
    cluster.wait_ready(1).await?;
    for id in [2, 3] {
        cluster.add_learner(1, id).await?;
        cluster.promote(1, id).await?;
    }
    lead(&cluster, 2).await?;
    Ok(cluster)
}

async fn lead(cluster: &TestCluster, id: u64) -> Result<()> {
    let path = &format!("/v1/cluster/members/{id}/lead");
    wait::until("the leadership is transferred", WAIT_TIMEOUT, || async {
        let mut connection = cluster.connection(id);
        let led = connection.send(hyper::Method::POST, path, None).await;
        (led.ok()?.status == 200).then_some(())
    })
    .await
}

async fn wait_for_reason(cluster: &TestCluster, id: u64, reason: &str) -> Result<String> {
    wait::until(reason, WAIT_TIMEOUT, || async {
        let health = cluster.connection(id).get("/readyz").await.ok()?.json();
        Some(health.to_string()).filter(|health| health.contains(reason))
    })
    .await
}

/// Waits until node 1 has logged `refusal` five times, which takes longer than an election. It must then still serve.
async fn expect_serving_despite(cluster: &TestCluster, refusal: &str) -> Result<()> {
    wait::until(refusal, WAIT_TIMEOUT, || async {
        (cluster.node_output(1).matches(refusal).count() >= 5).then_some(())
    })
    .await?;
    Tenant::create(&mut cluster.connection(1), "serving")
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_cluster_stops_for_the_first_ones_leader_until_the_node_is_replaced() -> Result<()> {
    let mut cluster = grow(TestCluster::unstarted(3, &[], None)?).await?;
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"] });
    let tenant = Tenant::with_pool(&mut cluster.connection(2), "acme", &pool).await?;
    cluster.kill(1)?;
    cluster.wipe(1)?;
    cluster.start(1)?;
    let reason = wait_for_reason(&cluster, 1, "has formed a second cluster").await?;
    ensure!(reason.contains("ipamctl cluster replace 1"), "{reason}");

    // The node refuses requests first, and then records the stop.
    let mark = cluster.data_dir(1).join("second-cluster");
    wait::until("the stop is recorded", WAIT_TIMEOUT, || async {
        mark.exists().then_some(())
    })
    .await?;

    // No leader reaches the node after this restart, and its very first answers are refusals.
    cluster.kill_all()?;
    cluster.start(1)?;
    let refused = wait::until("the node answers", WAIT_TIMEOUT, || async {
        let tenant = json!({ "name": "acme" });
        cluster
            .connection(1)
            .post("/v1/tenants", &tenant)
            .await
            .ok()
    });
    let refused = refused.await?.expect(503)?;
    ensure!(refused.to_string().contains("second cluster"), "{refused}");
    for path in ["/readyz", "/v1/tenants", "/v1/cluster/backup"] {
        cluster.connection(1).get(path).await?.expect(503)?;
    }

    cluster.kill(1)?;
    cluster.wipe(1)?;
    cluster.set_peer_addresses(&[1, 2, 3].map(|id| cluster.peer_address(id)));
    cluster.start_all()?;
    cluster.wait_ready(2).await?;
    let mut replace = Command::new(binary::ipamctl_path()?);
    wait_for_reason(&cluster, 1, "ipamctl cluster replace 1").await?;
    for id in [1, 2] {
        replace.args(["--endpoint", &format!("http://{}", cluster.address(id))]);
    }
    let replaced = replace
        .args(["cluster", "replace", "1", "--yes", "--wait=30"])
        .output()?;
    ensure!(replaced.status.success(), "{replaced:?}");
    cluster.wait_ready(1).await?;
    tenant.pool(&mut cluster.connection(1), "p").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_cluster_does_not_stop_for_an_old_node_that_does_not_lead() -> Result<()> {
    let mut cluster = grow(TestCluster::unstarted(3, &[LOG_REFUSALS], None)?).await?;
    let follower = if cluster.leader().await?.0 == 2 { 3 } else { 2 };
    cluster.kill_all()?;
    cluster.wipe(1)?;
    cluster.start(1)?;
    cluster.start(follower)?;
    expect_serving_despite(&cluster, "peer refused").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_cluster_does_not_stop_for_the_old_clusters_leader() -> Result<()> {
    let mut cluster = grow(TestCluster::unstarted(3, &[LOG_REFUSALS], None)?).await?;
    cluster.kill(1)?;
    let old = cluster.data_dir(1).with_extension("old");
    std::fs::rename(cluster.data_dir(1), &old)?;
    let mut restore = Command::new(binary::ipamd_path()?);
    restore.arg("restore").arg("--from").arg(&old);
    let restored = restore
        .arg("--data-dir")
        .arg(cluster.data_dir(1))
        .output()?;
    ensure!(restored.status.success(), "{restored:?}");
    // After the restart, only the state shows that it was restored.
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    cluster.kill(1)?;
    cluster.start(1)?;
    cluster.wait_ready(2).await?;
    expect_serving_despite(&cluster, "peer refused").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_leader_with_a_trusted_certificate_stops_a_second_cluster() -> Result<()> {
    let certificates = Certificates::new(&["ours"])?;
    let certificate = certificates.node("ours", "any", "127.0.0.1")?;
    let with_tls = || {
        vec![
            "env".to_owned(),
            format!("IPAMD_PEER_CERT={}", certificate.display()),
        ]
    };
    let mut cluster = grow(TestCluster::unstarted(3, &[], None)?).await?;
    cluster.kill(1)?;
    cluster.wipe(1)?;
    cluster.set_launcher(1, with_tls());
    cluster.start(1)?;
    wait::until("the leader is refused often", WAIT_TIMEOUT, || async {
        let metrics = cluster.connection(1).get("/metrics").await.ok()?.body;
        let metrics = String::from_utf8_lossy(&metrics);
        let line = metrics
            .lines()
            .find(|line| line.starts_with("ipam_plain_connections_total{port=\"peers\""))?;
        (line.rsplit(' ').next()?.parse::<u64>().ok()? >= 8).then_some(())
    })
    .await?;
    Tenant::create(&mut cluster.connection(1), "serving").await?;

    for id in [2, 3] {
        cluster.kill(id)?;
        cluster.set_launcher(id, with_tls());
        cluster.start(id)?;
    }
    wait_for_reason(&cluster, 1, "has formed a second cluster")
        .await
        .map(drop)
}
