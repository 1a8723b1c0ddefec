//! Tests that access control fails closed after a forgotten upgrade, a lost token or a network partition.

use std::fs;
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::cluster::READY_TIMEOUT;
use cluster_tests::released::ReleasedData;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};
use tempfile::TempDir;

const NEW_ADMIN_TOKEN: &str = "another-token-of-an-administrator-0123456789";
const NEW_ADMIN_TOKEN_FILE: &str = "new-admin-token";

/// Runs `ipamctl` with the file `token` of a directory.
pub(super) fn run_ipamctl(
    cluster: &TestCluster,
    directory: &TempDir,
    arguments: &[&str],
) -> Result<Output> {
    let output = Command::new(binary::ipamctl_path()?)
        .env(
            "IPAMCTL_ENDPOINTS",
            format!("http://{}", cluster.address(1)),
        )
        .env("IPAMCTL_TOKEN_FILE", directory.path().join("token"))
        .env("XDG_CONFIG_HOME", directory.path())
        .args(arguments)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(output)
}

async fn wait_for_http_status(
    cluster: &TestCluster,
    id: u64,
    token: &str,
    path: &str,
    status: u16,
) -> Result<Value> {
    wait::until(
        &format!("{path} is answered {status}"),
        READY_TIMEOUT,
        || async {
            let mut connection = cluster.connection(id).with_token(token);
            connection.get(path).await.ok()?.expect(status).ok()
        },
    )
    .await
    .with_context(|| cluster.node_output(id))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_with_0_1_0_data_serves_nobody_before_access_control_is_on() -> Result<()> {
    let directory = TempDir::with_prefix("ipam-access-")?;
    ReleasedData("0.1.0").unpack("one", directory.path())?;
    let file = directory.path().join("token");
    fs::write(&file, ADMIN_TOKEN)?;
    let flag = format!("--bootstrap-token-file={}", file.display());
    let data_roots = [directory.path().to_owned()];
    let cluster = TestCluster::unstarted(1, &[&flag], Some(&data_roots))?;
    let cluster = cluster.start_and_wait().await?;

    let mut anonymous = cluster.connection(1);
    ensure!(anonymous.get("/v1/tenants").await?.status != 200);
    let tokens = wait_for_http_status(&cluster, 1, ADMIN_TOKEN, "/v1/tokens", 200).await?;
    ensure!(tokens["items"][0]["name"] == "bootstrap", "{tokens}");
    anonymous.get("/v1/tenants").await?.expect(401)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovery_token_file_works_once_on_any_node() -> Result<()> {
    let (mut cluster, _first) = start_secured_cluster(3, &[]).await?;
    let status = wait_for_http_status(
        &cluster,
        1,
        ADMIN_TOKEN,
        "/v1/cluster?consistency=linearizable",
        200,
    )
    .await?;
    let leader = status["leader"].as_u64().context("a leader")?;
    let (follower, stopped) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.kill(stopped)?;
    for id in [follower, stopped] {
        fs::write(
            cluster.data_dir(id).join(NEW_ADMIN_TOKEN_FILE),
            NEW_ADMIN_TOKEN,
        )?;
    }
    wait_for_http_status(&cluster, leader, NEW_ADMIN_TOKEN, "/v1/tokens", 200).await?;
    let mut admin = cluster.connection(leader).with_token(NEW_ADMIN_TOKEN);
    admin.delete("/v1/tokens/recovery").await?.expect(200)?;

    fs::write(
        cluster.data_dir(leader).join(NEW_ADMIN_TOKEN_FILE),
        NEW_ADMIN_TOKEN,
    )?;
    cluster.start(stopped)?;
    wait::until("all copies are removed", READY_TIMEOUT, || async {
        let is_gone = |id| !cluster.data_dir(id).join(NEW_ADMIN_TOKEN_FILE).exists();
        cluster.ids().into_iter().all(is_gone).then_some(())
    })
    .await?;
    admin.get("/v1/whoami").await?.expect(401)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_leader_returns_503_for_admin_reads() -> Result<()> {
    let (mut cluster, _first) = start_secured_cluster(3, &["--request-timeout-ms", "500"]).await?;
    for id in [2, 3] {
        cluster.kill(id)?;
    }
    let refused = wait_for_http_status(&cluster, 1, ADMIN_TOKEN, "/v1/tokens", 503).await?;
    ensure!(
        refused.to_string().contains("contact with the leader"),
        "{refused}"
    );
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    for path in [
        "/v1/tokens?maxStalenessMs=3600000",
        "/v1/bindings",
        "/v1/audit",
        "/v1/cluster/backup?consistency=local",
    ] {
        admin.get(path).await?.expect(503)?;
    }
    admin.get("/v1/pools").await?.expect(200)?;
    let mut unknown = cluster.connection(1).with_token(NEW_ADMIN_TOKEN);
    unknown.get("/v1/pools").await?.expect(503)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn staleness_flag_stops_reads_on_node_without_leader() -> Result<()> {
    let flags = ["--request-timeout-ms=500", "--read-staleness-ms-max=1000"];
    let (mut cluster, _first) = start_secured_cluster(3, &flags).await?;
    wait_for_http_status(&cluster, 1, ADMIN_TOKEN, "/v1/pools", 200).await?;
    for id in [2, 3] {
        cluster.kill(id)?;
    }
    wait_for_http_status(&cluster, 1, ADMIN_TOKEN, "/v1/pools", 503).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    for path in ["/v1/cluster", "/metrics"] {
        admin.get(path).await?.expect(200)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoking_last_admin_token_prints_recovery_instructions() -> Result<()> {
    let (cluster, first) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    create_token(&mut admin, "second", json!([{ "role": "admin" }])).await?;
    create_token(&mut admin, "operator", json!([{ "role": "operator" }])).await?;
    for (name, how, is_warned) in [
        ("second", "--yes", false),
        ("bootstrap", "--dry-run", true),
        ("bootstrap", "--yes", true),
    ] {
        let output = run_ipamctl(&cluster, &first, &["token", "revoke", name, how])?;
        let warned = String::from_utf8_lossy(&output.stderr).contains(NEW_ADMIN_TOKEN_FILE);
        ensure!(warned == is_warned, "{name} {how}: {output:?}");
    }
    Ok(())
}
