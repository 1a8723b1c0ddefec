//! Tests of a rolling upgrade from the previous release: mixed versions, rollback, and activation of the new state
//! version.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::access::FIRST_TOKEN;
use cluster_tests::released::{PREVIOUS, Released};
use cluster_tests::requirements::say;
use cluster_tests::steady_load::{SteadyLoad, Told};
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};

const WITHIN: Duration = Duration::from_secs(30);
const CLAIMS_A_SECOND: u32 = 200;
const CURRENT: &str = env!("CARGO_PKG_VERSION");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.2.0 (.ci/released)"]
async fn a_cluster_is_upgraded_node_by_node_and_back_and_forward_while_claims_go_on() -> Result<()>
{
    let cluster = TestCluster::prepared(3, &[], None)?;
    upgrade_under_load(cluster, None, &[[1, 2, 3], [2, 3, 1], [3, 2, 1]]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of 0.2.0 (.ci/released)"]
async fn a_cluster_with_access_control_is_upgraded_and_back_and_forward_while_claims_go_on()
-> Result<()> {
    let directory = TempDir::with_prefix("ipam-upgrade-")?;
    let file = directory.path().join("token");
    std::fs::write(&file, FIRST_TOKEN)?;
    let flags = ["--bootstrap-token-file", &file.to_string_lossy()];
    let mut cluster = TestCluster::prepared(3, &flags, None)?;
    cluster.use_token(FIRST_TOKEN);
    upgrade_under_load(cluster, Some(FIRST_TOKEN), &[[1, 3, 2], [3, 1, 2]]).await
}

async fn upgrade_under_load(
    mut cluster: TestCluster,
    token: Option<&str>,
    orders: &[[u64; 3]],
) -> Result<()> {
    let released = Released::find()?;
    let old = Some(released.ipamd());
    for id in cluster.ids() {
        cluster.run_by(id, old.clone());
    }
    cluster.start_all()?;
    cluster.ready_all().await?;
    if token.is_some() {
        for id in cluster.ids() {
            wait::until("access control is on", WITHIN, || async {
                let tokens = cluster.connection(id).get("/v1/tokens").await.ok()?;
                tokens.json()["items"].get(0).map(drop)
            })
            .await?;
        }
    }
    let pool = json!({ "name": "p", "cidrs": ["10.64.0.0/12"] });
    let tenant = Tenant::with_pool(&mut cluster.connection(1), "upgrade", &pool).await?;

    let nodes = cluster.addresses();
    let load = SteadyLoad::begin_with_token(&nodes, "upgrade", "p", CLAIMS_A_SECOND, token)?;
    for order in orders {
        replace(&mut cluster, order, None).await?;
        replace(&mut cluster, order, old.clone()).await?;
    }
    replace(&mut cluster, &[1], None).await?;
    a_mixed_cluster_shows_its_versions_and_stays_at_the_old_one(&cluster, token).await?;
    status(&released.ipamctl(), &cluster, token)?;
    replace(&mut cluster, &[2, 3], None).await?;
    versions_are(&cluster, [CURRENT; 3]).await?;

    let mut connection = cluster.connection(2);
    let done = connection.post("/v1/cluster/upgrade", &json!({})).await?;
    let done = done.expect(200)?;
    ensure!(done["stateVersion"] == allocator::rules::NEWEST, "{done}");
    cluster.same_digest().await?;

    let Told { ledger, longest } = load.end().await?;
    ledger.judge(&tenant.claims(&mut cluster.connection(3)).await?)?;
    let claims = ledger.held.len();
    say(&format!(
        "{claims} claims during the upgrades, the longest took {longest:?}"
    ));

    the_log_is_decided_alike_from_wherever_it_is_applied(&mut cluster).await?;
    the_previous_release_is_refused(&mut cluster, old).await
}

/// Replaces the binaries of these nodes, one after the other.
async fn replace(cluster: &mut TestCluster, order: &[u64], binary: Option<PathBuf>) -> Result<()> {
    for id in order.iter().copied() {
        cluster.stop(id).await?;
        cluster.run_by(id, binary.clone());
        cluster.start(id)?;
        cluster.ready(id).await?;
    }
    cluster.same_digest().await.map(drop)
}

/// Waits until node 1 shows these versions.
async fn versions_are(cluster: &TestCluster, expected: [&str; 3]) -> Result<()> {
    wait::until(&format!("versions {expected:?}"), WITHIN, || async {
        let status = cluster.status(1).await.ok()?;
        let members = status["members"].as_array()?.iter();
        let versions: Vec<&Value> = members.map(|member| &member["version"]).collect();
        (json!(versions) == json!(expected)).then_some(())
    })
    .await
}

/// The output of `ipamctl cluster status` at node 1.
fn status(ipamctl: &Path, cluster: &TestCluster, token: Option<&str>) -> Result<String> {
    let mut command = Command::new(ipamctl);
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

async fn a_mixed_cluster_shows_its_versions_and_stays_at_the_old_one(
    cluster: &TestCluster,
    token: Option<&str>,
) -> Result<()> {
    versions_are(cluster, [CURRENT, PREVIOUS, PREVIOUS]).await?;
    let shown = status(&binary::ipamctl()?, cluster, token)?;
    for (id, version) in [("1 ", CURRENT), ("2 ", PREVIOUS)] {
        let mut lines = shown.lines();
        ensure!(
            lines.any(|line| line.starts_with(id) && line.ends_with(version)),
            "{shown}"
        );
    }
    let mut connection = cluster.connection(1);
    let refused = connection.post("/v1/cluster/upgrade", &json!({})).await?;
    let problem = refused.expect(409)?;
    let detail = problem["detail"].as_str().unwrap_or_default();
    ensure!(detail.starts_with("Nodes 2, 3 "), "{problem}");
    super::plans::changes_are_refused(&mut connection, "upgrade").await
}

/// The log, in which the version changed, applied again from its beginning by one node, and by one that joins late.
async fn the_log_is_decided_alike_from_wherever_it_is_applied(
    cluster: &mut TestCluster,
) -> Result<()> {
    cluster.stop(2).await?;
    for part in ["applied", "snapshots"] {
        std::fs::remove_dir_all(cluster.data_dir(2).join(part))?;
    }
    cluster.start(2)?;
    cluster.ready(2).await?;
    cluster.same_digest().await?;

    cluster.kill(3)?;
    cluster.wipe(3)?;
    cluster.start(3)?;
    let (leader, _) = cluster.leader_but(3).await?;
    let mut connection = cluster.connection(leader);
    let removed = connection.delete("/v1/cluster/members/3").await?;
    removed.expect(200)?;
    cluster.add(leader, 3).await?;
    cluster.promote(leader, 3).await?;
    cluster.ready(3).await?;
    cluster.same_digest().await.map(drop)
}

/// A node that has the new version on its disk does not start with the program before, which says why.
async fn the_previous_release_is_refused(
    cluster: &mut TestCluster,
    old: Option<PathBuf>,
) -> Result<()> {
    let identity = cluster.data_dir(1).join("identity");
    wait::until(
        "the directory says which programs may use it",
        WITHIN,
        || async {
            let text = std::fs::read_to_string(&identity).ok()?;
            text.contains("format 5\n").then_some(())
        },
    )
    .await?;
    cluster.stop(1).await?;
    cluster.run_by(1, old);
    cluster.start(1)?;
    let mut process = cluster.process_take(1)?;
    let status = process.exited(WITHIN).await?;
    ensure!(status.code() == Some(1), "{status}");
    ensure!(
        process
            .printed()
            .contains("has format 5, but this program knows formats 2 to 4")
    );
    Ok(())
}

#[tokio::test]
async fn every_binary_and_a_metric_show_the_version() -> Result<()> {
    for binary in [binary::ipamd()?, binary::ipamctl()?, binary::ipam_cni()?] {
        let output = Command::new(&binary).arg("--version").output()?;
        let printed = String::from_utf8(output.stdout)?;
        ensure!(printed.ends_with(&format!(" {CURRENT}\n")), "{printed}");
    }
    let cluster = TestCluster::prepared(1, &[], None)?.started().await?;
    let series = format!("\nipam_build_info{{version=\"{CURRENT}\"}} 1\n");
    wait::until(&series, WITHIN, || async {
        let metrics = cluster.connection(1).get("/metrics").await.ok()?;
        String::from_utf8_lossy(&metrics.body)
            .contains(&series)
            .then_some(())
    })
    .await
}
