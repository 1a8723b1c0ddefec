//! Tests of a rolling upgrade from the previous release: mixed versions, rollback, and activation of the new state
//! version.

mod released_clients;

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::access::ADMIN_TOKEN;
use cluster_tests::load::{Load, LoadResult};
use cluster_tests::released::{PREVIOUS_VERSION, ReleasedBinaries};
use cluster_tests::requirements::print_uncaptured;
use cluster_tests::tenant::Tenant;
use cluster_tests::terminal::IpamctlTerminal;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};
use tokio::task::block_in_place;

use released_clients::ReleasedClients;

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const CLAIMS_PER_SECOND: u32 = 200;
const CURRENT_VERSION: &str = env!("CARGO_PKG_VERSION");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of the previous release (.ci/released)"]
async fn rolling_upgrade_and_rollback_lose_no_claim() -> Result<()> {
    let cluster = TestCluster::unstarted(3, &[], None)?;
    upgrade_under_load(cluster, None, &[[1, 2, 3], [2, 3, 1], [3, 2, 1]]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of the previous release (.ci/released)"]
async fn rolling_upgrade_and_rollback_work_with_access_control() -> Result<()> {
    let directory = TempDir::with_prefix("ipam-upgrade-")?;
    let file = directory.path().join("token");
    std::fs::write(&file, ADMIN_TOKEN)?;
    let flags = ["--bootstrap-token-file", &file.to_string_lossy()];
    let mut cluster = TestCluster::unstarted(3, &flags, None)?;
    cluster.use_token(ADMIN_TOKEN);
    upgrade_under_load(cluster, Some(ADMIN_TOKEN), &[[1, 3, 2], [3, 1, 2]]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of the previous release (.ci/released)"]
async fn mixed_cluster_across_regions_works_whichever_version_leads() -> Result<()> {
    let old = ReleasedBinaries::find()?.ipamd();
    for old_nodes in [&[1][..], &[2, 3]] {
        let mut cluster = TestCluster::unstarted(3, &[], None)?;
        cluster.set_round_trip(Duration::from_millis(30)).await?;
        for id in old_nodes {
            cluster.set_binary(*id, Some(old.clone()));
        }
        let mut cluster = cluster.start_and_wait().await?;
        let terminal = IpamctlTerminal::new(&cluster)?;
        let pool = json!({ "name": "p", "cidrs": ["10.64.0.0/12"] });
        let tenant = Tenant::with_pool(&mut cluster.connection(1), "t", &pool).await?;
        let load = Load::new(cluster.addresses(), 10, &tenant).steady(CLAIMS_PER_SECOND, None);
        for leader in [2, 1] {
            wait::until("the transfer succeeds", WAIT_TIMEOUT, || async {
                let transfer = format!("cluster transfer {leader}");
                block_in_place(|| terminal.run_ok("t", &transfer)).ok()
            })
            .await?;
            // While one follower is down, every commit needs the other.
            for follower in cluster.ids().into_iter().filter(|id| *id != leader) {
                cluster.kill(follower)?;
                let name = format!("without-{follower}-under-{leader}");
                wait::until("a write commits", WAIT_TIMEOUT, || async {
                    let mut connection = cluster.connection(leader);
                    let created = connection
                        .post("/v1/tenants", &json!({ "name": name }))
                        .await;
                    matches!(created.ok()?.status, 200 | 201).then_some(())
                })
                .await?;
                cluster.start(follower)?;
                cluster.wait_ready(follower).await?;
            }
            cluster.kill(leader)?;
            cluster.leader().await?;
            cluster.start(leader)?;
            cluster.wait_ready(leader).await?;
        }
        wait::until("node 1 refuses the upgrade", WAIT_TIMEOUT, || async {
            let upgrade = block_in_place(|| terminal.run("t", "cluster upgrade --yes")).ok()?;
            (upgrade.code == 5).then_some(())
        })
        .await?;
        let ledger = load.end().await?.ledger;
        ledger.check(&tenant.claims(&mut cluster.connection(1)).await?)?;
        cluster.require_same_digest().await?;
    }
    Ok(())
}

async fn upgrade_under_load(
    mut cluster: TestCluster,
    token: Option<&str>,
    orders: &[[u64; 3]],
) -> Result<()> {
    let released = ReleasedBinaries::find()?;
    let old = Some(released.ipamd());
    for id in cluster.ids() {
        cluster.set_binary(id, old.clone());
    }
    cluster.start_all()?;
    cluster.wait_all_ready().await?;
    if token.is_some() {
        for id in cluster.ids() {
            wait::until("access control is on", WAIT_TIMEOUT, || async {
                let tokens = cluster.connection(id).get("/v1/tokens").await.ok()?;
                tokens.json()["items"].get(0).map(drop)
            })
            .await?;
        }
    }
    let pool = json!({ "name": "p", "cidrs": ["10.64.0.0/12"] });
    let tenant = Tenant::with_pool(&mut cluster.connection(1), "upgrade", &pool).await?;

    let mut clients = ReleasedClients::begin(&released, &cluster, token)?;
    let has_older_state = cluster.status(1).await?["stateVersion"] != allocator::rules::NEWEST;

    let load = Load::new(cluster.addresses(), 10, &tenant).steady(CLAIMS_PER_SECOND, token);
    for order in orders {
        replace_node_binaries(&mut cluster, order, None).await?;
        replace_node_binaries(&mut cluster, order, old.clone()).await?;
    }
    replace_node_binaries(&mut cluster, &[1], None).await?;
    check_mixed_cluster(&cluster, PREVIOUS_VERSION, token).await?;
    if has_older_state {
        check_new_state_is_refused(&cluster).await?;
    }
    clients.check_and_replace_claims()?;
    replace_node_binaries(&mut cluster, &[2, 3], None).await?;
    wait_for_versions(&cluster, [CURRENT_VERSION; 3]).await?;

    let mut connection = cluster.connection(2);
    let done = connection.post("/v1/cluster/upgrade", &json!({})).await?;
    let done = done.expect(200)?;
    ensure!(done["stateVersion"] == allocator::rules::NEWEST, "{done}");
    // First the claims from before the activation, and then those from after it.
    clients.check_and_replace_claims()?;
    clients.check_and_replace_claims()?;
    cluster.require_same_digest().await?;

    let LoadResult {
        ledger,
        latency_max,
        ..
    } = load.end().await?;
    ledger.check(&tenant.claims(&mut cluster.connection(3)).await?)?;
    let claims = ledger.held.len();
    print_uncaptured(&format!(
        "{claims} claims during the upgrades, the longest took {latency_max:?}"
    ));

    check_log_replay(&mut cluster).await?;
    if has_older_state {
        check_downgrade_fails(&mut cluster, old).await?;
    }
    Ok(())
}

/// Replaces the binaries of these nodes, one after the other.
async fn replace_node_binaries(
    cluster: &mut TestCluster,
    order: &[u64],
    binary: Option<PathBuf>,
) -> Result<()> {
    for id in order.iter().copied() {
        cluster.stop(id).await?;
        cluster.set_binary(id, binary.clone());
        cluster.start(id)?;
        cluster.wait_ready(id).await?;
    }
    cluster.require_same_digest().await.map(drop)
}

/// Waits until node 1 shows these versions.
async fn wait_for_versions(cluster: &TestCluster, expected: [&str; 3]) -> Result<()> {
    wait::until(&format!("versions {expected:?}"), WAIT_TIMEOUT, || async {
        let status = cluster.status(1).await.ok()?;
        let members = status["members"].as_array()?.iter();
        let versions: Vec<&Value> = members.map(|member| &member["version"]).collect();
        (json!(versions) == json!(expected)).then_some(())
    })
    .await
}

/// The output of `ipamctl cluster status` at node 1.
fn cluster_status_output(cluster: &TestCluster, token: Option<&str>) -> Result<String> {
    let mut command = Command::new(binary::ipamctl_path()?);
    command.args(["--endpoint", &format!("http://{}", cluster.address(1))]);
    let file = NamedTempFile::new()?;
    if let Some(token) = token {
        std::fs::write(&file, token)?;
        command.env("IPAMCTL_TOKEN_FILE", file.path());
    }
    let output = command.args(["cluster", "status"]).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

async fn check_mixed_cluster(cluster: &TestCluster, old: &str, token: Option<&str>) -> Result<()> {
    wait_for_versions(cluster, [CURRENT_VERSION, old, old]).await?;
    let shown = cluster_status_output(cluster, token)?;
    for (id, version) in [("1 ", CURRENT_VERSION), ("2 ", old)] {
        let mut lines = shown.lines();
        ensure!(
            lines.any(|line| line.starts_with(id) && line.ends_with(version)),
            "{shown}"
        );
    }
    Ok(())
}

/// Checks that a mixed cluster does not activate the new state version.
async fn check_new_state_is_refused(cluster: &TestCluster) -> Result<()> {
    let mut connection = cluster.connection(1);
    let refused = connection.post("/v1/cluster/upgrade", &json!({})).await?;
    let problem = refused.expect(409)?;
    let detail = problem["detail"].as_str().unwrap_or_default();
    ensure!(detail.starts_with("Nodes 2, 3 "), "{problem}");
    Ok(())
}

/// Replays the log across the version change on a restarted node and on a new member.
async fn check_log_replay(cluster: &mut TestCluster) -> Result<()> {
    cluster.stop(2).await?;
    for part in ["applied", "snapshots"] {
        std::fs::remove_dir_all(cluster.data_dir(2).join(part))?;
    }
    cluster.start(2)?;
    cluster.wait_ready(2).await?;
    cluster.require_same_digest().await?;

    cluster.kill(3)?;
    cluster.wipe(3)?;
    cluster.start(3)?;
    let (leader, _) = cluster.leader_except(3).await?;
    let mut connection = cluster.connection(leader);
    let removed = connection.delete("/v1/cluster/members/3").await?;
    removed.expect(200)?;
    cluster.add_learner(leader, 3).await?;
    cluster.promote(leader, 3).await?;
    cluster.wait_ready(3).await?;
    cluster.require_same_digest().await.map(drop)
}

/// Checks that the previous release refuses an upgraded data directory.
async fn check_downgrade_fails(cluster: &mut TestCluster, old: Option<PathBuf>) -> Result<()> {
    let format = allocator::rules::NEWEST + 1;
    let identity = cluster.data_dir(1).join("identity");
    wait::until("the directory has the new format", WAIT_TIMEOUT, || async {
        let text = std::fs::read_to_string(&identity).ok()?;
        text.contains(&format!("format {format}\n")).then_some(())
    })
    .await?;
    cluster.stop(1).await?;
    cluster.set_binary(1, old);
    cluster.start(1)?;
    let mut process = cluster.take_process(1)?;
    let status = process.wait_for_exit(WAIT_TIMEOUT).await?;
    ensure!(status.code() == Some(1), "{status}");
    ensure!(
        process
            .output()
            .contains(&format!("has format {format}, but this "))
    );
    Ok(())
}

#[tokio::test]
async fn every_binary_and_a_metric_show_the_version() -> Result<()> {
    for binary in [
        binary::ipamd_path()?,
        binary::ipamctl_path()?,
        binary::ipam_cni_path()?,
    ] {
        let output = Command::new(&binary).arg("--version").output()?;
        let printed = String::from_utf8(output.stdout)?;
        ensure!(
            printed.ends_with(&format!(" {CURRENT_VERSION}\n")),
            "{printed}"
        );
    }
    let cluster = TestCluster::single_node().await?;
    let series = format!("\nipam_build_info{{version=\"{CURRENT_VERSION}\"}} 1\n");
    wait::until(&series, WAIT_TIMEOUT, || async {
        let metrics = cluster.connection(1).get("/metrics").await.ok()?;
        String::from_utf8_lossy(&metrics.body)
            .contains(&series)
            .then_some(())
    })
    .await
}
