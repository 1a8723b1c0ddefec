//! Compatibility tests: this version reads the data directories and backups of released versions without loss.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::released::{ReleasedData, wait_for_served_version};
use cluster_tests::{TestCluster, binary, wait};
use raft_store::backup::Backup;
use raft_store::env::{Env, RealEnv};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The last entry and the last mark of each continuous backup, as the release's `ipamd verify` prints them.
const LOG_END_OF_0_6_0: [&str; 2] = ["entry 172", "up to 2027-01-04T13:50:43.966Z"];
const LOG_END_OF_0_7_0: [&str; 2] = ["entry 194", "up to 2027-01-09T10:41:36.772Z"];

/// Responses by path.
type RecordedReleaseResponses = BTreeMap<String, Value>;

/// The first recorded value that is missing or different. Objects may have gained fields.
fn first_json_difference(path: &str, recorded: &Value, now: &Value) -> Option<String> {
    // Future times are computed from the current time.
    if path.ends_with("/expiresAt") || path.ends_with("/reclaimAt") {
        return now.is_null().then(|| format!("{path} is missing"));
    }
    match (recorded, now) {
        (Value::Object(fields), Value::Object(_)) => fields.iter().find_map(|(key, field)| {
            first_json_difference(&format!("{path}/{key}"), field, &now[key])
        }),
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            let mut pairs = items.iter().zip(others).enumerate();
            pairs.find_map(|(at, (item, other))| {
                first_json_difference(&format!("{path}/{at}"), item, other)
            })
        }
        _ => (recorded != now).then(|| format!("{path}: was {recorded}, is {now}")),
    }
}

/// Compares a node's responses with the recorded ones, from a JSON pointer down.
async fn compare_with_recorded(
    connection: &mut Connection,
    recorded: &RecordedReleaseResponses,
    pointer: &str,
) -> Result<()> {
    for (path, recorded) in recorded {
        let separator = if path.contains('?') { '&' } else { '?' };
        let target = format!("{path}{separator}consistency=linearizable");
        let now = connection.get(&target).await?.expect(200)?;
        let recorded = recorded.pointer(pointer).context("a recorded part")?;
        let now = now.pointer(pointer).context("the same part")?;
        assert_eq!(first_json_difference(path, recorded, now), None);
    }
    Ok(())
}

/// The lists that neither an upgrade nor a restore changes.
fn upgrade_invariant_responses(recorded: &RecordedReleaseResponses) -> RecordedReleaseResponses {
    let names = ["tenants", "claims", "allocations", "history"];
    let paths = names.map(|name| format!("/v1/{name}?limit=1000"));
    paths
        .into_iter()
        .map(|path| (path.clone(), recorded[&path].clone()))
        .collect()
}

fn connect(cluster: &TestCluster, id: u64, tokens: &Value) -> Connection {
    match tokens["admin"].as_str() {
        Some(token) => cluster.connection(id).with_token(token),
        None => cluster.connection(id),
    }
}

/// The nodes get other ports than their memberships have, since those may be in use.
pub(crate) async fn start_cluster_from_data(size: u64, home: &Path) -> Result<TestCluster> {
    let data_roots = vec![home.to_owned(); usize::try_from(size)?];
    let cluster =
        TestCluster::unstarted(size, cluster_tests::STABLE_LEADER_FLAGS, Some(&data_roots))?;
    cluster.start_and_wait().await
}

async fn check_released_data(data: ReleasedData, tokens: &Value) -> Result<()> {
    for (name, size) in [("one", 1), ("three", 3)] {
        let recorded: RecordedReleaseResponses = data.json(&format!("{name}.json"))?;
        let home = TempDir::with_prefix("ipam-released-")?;
        data.unpack(name, home.path())?;
        let data_roots = vec![home.path().to_owned(); usize::try_from(size)?];
        let mut cluster =
            TestCluster::unstarted(size, cluster_tests::STABLE_LEADER_FLAGS, Some(&data_roots))?;
        if let Some(admin) = tokens["admin"].as_str() {
            cluster.use_token(admin);
        }
        // The three nodes were killed, so they must replay their logs. While one is down, the state version stays.
        if size == 3 {
            cluster.start(1)?;
            cluster.start(2)?;
            for id in [1, 2] {
                cluster.wait_ready(id).await?;
                compare_with_recorded(&mut cluster.connection(id), &recorded, "").await?;
            }
            let vlan = json!({ "name": "new", "cidrs": ["10.250.0.0/24"], "vlan": 7 });
            let reply = cluster
                .connection(1)
                .post("/v1/tenants/acme/pools?dryRun=true", &vlan)
                .await?;
            assert_eq!(reply.code() == "version_refused", data.0 < "0.6.0");
        }
        cluster.start(size)?;
        cluster.wait_all_ready().await?;
        wait_for_served_version(&cluster).await?;
        cluster.require_same_digest().await?;
        let mut digest = recorded.clone();
        digest.retain(|path, _| path.starts_with("/v1/cluster/digest"));
        compare_with_recorded(&mut cluster.connection(size), &digest, "").await?;
        if let Some(token) = tokens[name].as_str() {
            let claims = "/v1/tenants/acme/claims";
            let mut user = cluster.connection(1).with_token(&format!("ipam_{token}"));
            user.get(claims).await?.expect(200)?;
            user.get("/v1/tokens").await?.expect(403)?;
            let mut anonymous = Connection::new(cluster.address(1));
            anonymous.get(claims).await?.expect(401)?;
        }
        let mut admin = connect(&cluster, 1, tokens);
        // The upgrade asks each member at its stored address, which the leader corrects soon after the start.
        let upgrade = || async {
            let mut admin = connect(&cluster, 1, tokens);
            let reply = admin.post("/v1/cluster/upgrade", &json!({})).await;
            reply.ok().filter(|reply| reply.status != 409)
        };
        let upgraded = wait::until("the upgrade", Duration::from_secs(30), upgrade).await?;
        ensure!(upgraded.expect(200)?["stateVersion"] == allocator::rules::NEWEST);
        compare_with_recorded(
            &mut admin,
            &upgrade_invariant_responses(&recorded),
            "/items",
        )
        .await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_0_1_0_gives_the_same_responses_and_digests() -> Result<()> {
    check_released_data(ReleasedData("0.1.0"), &Value::Null).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_0_2_0_gives_the_same_responses_and_digests() -> Result<()> {
    let data = ReleasedData("0.2.0");
    check_released_data(data, &data.json("tokens.json")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_0_3_0_gives_the_same_responses_and_digests() -> Result<()> {
    let data = ReleasedData("0.3.0");
    check_released_data(data, &data.json("tokens.json")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_0_4_0_gives_the_same_responses_and_digests() -> Result<()> {
    let data = ReleasedData("0.4.0");
    check_released_data(data, &data.json("tokens.json")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_0_5_0_gives_the_same_responses_and_digests() -> Result<()> {
    let data = ReleasedData("0.5.0");
    check_released_data(data, &data.json("tokens.json")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_0_6_0_gives_the_same_responses_and_digests() -> Result<()> {
    let data = ReleasedData("0.6.0");
    check_released_data(data, &data.json("tokens.json")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_of_0_7_0_gives_the_same_responses_and_digests() -> Result<()> {
    let data = ReleasedData("0.7.0");
    check_released_data(data, &data.json("tokens.json")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_0_2_0_is_restored_without_loss() -> Result<()> {
    check_released_backup(ReleasedData("0.2.0"), 71).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_0_3_0_is_restored_without_loss() -> Result<()> {
    check_released_backup(ReleasedData("0.3.0"), 96).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_0_4_0_is_restored_without_loss() -> Result<()> {
    check_released_backup(ReleasedData("0.4.0"), 109).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_0_5_0_is_restored_without_loss() -> Result<()> {
    check_released_backup(ReleasedData("0.5.0"), 125).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_0_6_0_is_restored_without_loss() -> Result<()> {
    check_released_backup(ReleasedData("0.6.0"), 145).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_of_0_7_0_is_restored_without_loss() -> Result<()> {
    check_released_backup(ReleasedData("0.7.0"), 161).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continuous_backup_of_0_6_0_is_restored_without_loss() -> Result<()> {
    check_continuous_backup(ReleasedData("0.6.0"), LOG_END_OF_0_6_0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn continuous_backup_of_0_7_0_is_restored_without_loss() -> Result<()> {
    check_continuous_backup(ReleasedData("0.7.0"), LOG_END_OF_0_7_0).await
}

async fn check_continuous_backup(data: ReleasedData, end: [&str; 2]) -> Result<()> {
    let lists = data.json("continuous.json")?;
    for backup in ["continuous", "replayed.backup"].map(|name| data.file(name)) {
        check_end_of_log(&backup, end)?;
        check_restore(data, &backup, &lists).await?;
    }
    check_replay(data, &data.file("continuous"))
}

#[test]
fn log_of_0_6_0_leads_from_the_older_full_backup_to_the_same_state() -> Result<()> {
    let data = ReleasedData("0.6.0");
    let copy = TempDir::with_prefix("ipam-released-")?;
    let mut cp = Command::new("cp");
    cp.arg("-RT").arg(data.file("continuous")).arg(copy.path());
    ensure!(cp.status()?.success(), "{cp:?}");
    let clusters = backup_dir::list_clusters(copy.path())?;
    let files = backup_dir::list_files(clusters.first().context("a cluster")?)?;
    let fulls: Vec<_> = files.iter().filter(|it| it.is_full()).collect();
    ensure!(fulls.len() == 2 && files.len() == 6, "{files:?}");
    std::fs::remove_file(&fulls[1].path)?;
    check_end_of_log(copy.path(), LOG_END_OF_0_6_0)?;
    check_replay(data, copy.path())
}

/// Checks that `ipamd verify` reaches the last entry and the last mark of a continuous backup.
fn check_end_of_log(backup: &Path, end: [&str; 2]) -> Result<()> {
    let report = run_ipamd_from(backup, &["verify"])?;
    for expected in end {
        ensure!(report.contains(expected), "{report}");
    }
    Ok(())
}

/// Checks that a replay of the directory gives the same state as the replay by the release.
fn check_replay(data: ReleasedData, directory: &Path) -> Result<()> {
    let scratch = TempDir::with_prefix("ipam-released-")?;
    let file = scratch.path().join("replayed");
    run_ipamd_from(directory, &["backup", "--to", &file.to_string_lossy()])?;
    let read = |path: &Path| Backup::read(RealEnv::new().fs().as_ref(), path);
    let released = read(&data.file("replayed.backup"))?;
    ensure!(read(&file)?.state().digest() == released.state().digest());
    Ok(())
}

async fn check_released_backup(data: ReleasedData, revision: u64) -> Result<()> {
    let (file, recorded): (_, RecordedReleaseResponses) =
        (data.file("ipamd.backup"), data.json("one.json")?);
    let backup = Backup::read(RealEnv::new().fs().as_ref(), &file)?;
    ensure!(backup.state().revision() == revision && backup.state().verify().is_ok());
    check_restore(data, &file, &upgrade_invariant_responses(&recorded)).await
}

/// Restores a backup, and compares the new cluster's lists with the recorded ones.
async fn check_restore(
    data: ReleasedData,
    backup: &Path,
    lists: &RecordedReleaseResponses,
) -> Result<()> {
    let home = TempDir::with_prefix("ipam-released-")?;
    let data_dir = format!("--data-dir={}/node-1", home.path().display());
    run_ipamd_from(backup, &["restore", "--keep-tokens", &data_dir])?;
    let cluster = start_cluster_from_data(1, home.path()).await?;
    let mut admin = connect(&cluster, 1, &data.json("tokens.json")?);
    compare_with_recorded(&mut admin, lists, "/items").await
}

/// Runs `ipamd` with `--from`, and returns its stdout. The command must succeed.
fn run_ipamd_from(backup: &Path, arguments: &[&str]) -> Result<String> {
    let mut ipamd = Command::new(binary::ipamd_path()?);
    let output = ipamd.args(arguments).arg("--from").arg(backup).output()?;
    ensure!(output.status.success(), "{arguments:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
