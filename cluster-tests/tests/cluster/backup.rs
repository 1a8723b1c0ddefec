//! End-to-end tests of backing up a running cluster and restoring the backup into a new one.

mod continuous;
mod fixture;
mod guests;
mod large_records;
mod recovery;
mod reported_time;
mod sources;

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary};
use hyper::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

const BACKUP_URL_PATH: &str = "/v1/cluster/backup?consistency=linearizable";

fn run_ipamd(arguments: &[&str]) -> Result<Output> {
    let output = Command::new(binary::ipamd_path()?)
        .args(arguments)
        .output()?;
    Ok(output)
}

/// Runs `ipamd`, which must succeed, and returns its stdout.
fn ipamd_ok(arguments: &[&str]) -> Result<String> {
    let output = run_ipamd(arguments)?;
    ensure!(output.status.success(), "{arguments:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs `ipamd`, which must fail, and returns its stderr.
fn ipamd_fails(arguments: &[&str]) -> Result<String> {
    let output = run_ipamd(arguments)?;
    let message = String::from_utf8(output.stderr)?;
    ensure!(output.status.code() == Some(1), "{arguments:?}: {message}");
    Ok(message)
}

fn path_as_str(path: &Path) -> Result<&str> {
    path.to_str().context("a path in UTF-8")
}

/// A node's current state and history, without the end times of grace periods.
async fn read_state_and_history(connection: &mut Connection) -> Result<Vec<Value>> {
    let mut contents = Vec::new();
    for list in ["claims", "allocations", "history"] {
        let path = format!("/v1/{list}?limit=1000&consistency=linearizable");
        let mut page = connection.get(&path).await?.expect(200)?;
        for item in page["items"].as_array_mut().context("a list")? {
            for pointer in ["", "/status"] {
                let fields = item.pointer_mut(pointer).and_then(Value::as_object_mut);
                if let Some(fields) = fields {
                    fields.remove("reclaimAt");
                }
            }
        }
        contents.push(page["items"].take());
    }
    Ok(contents)
}

/// A tenant with three claims, one of them released.
async fn create_sample_tenant(cluster: &TestCluster) -> Result<Tenant> {
    let mut connection = cluster.connection(1);
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"], "graceSeconds": 3600 });
    let tenant = Tenant::with_pool(&mut connection, "kept", &pool).await?;
    for name in ["a", "b", "c"] {
        let claim = json!({ "name": name, "pool": "p", "owner": format!("host/{name}") });
        tenant.claim(&mut connection, &claim).await?.expect(201)?;
    }
    let held = tenant.claims(&mut connection).await?;
    let released = tenant.release(&mut connection, "b", held["b"].generation);
    released.await?.expect(200)?;
    Ok(tenant)
}

/// Downloads a backup.
async fn download_backup(connection: &mut Connection, to: &Path) -> Result<()> {
    let backup = connection.get(BACKUP_URL_PATH).await?;
    ensure!(backup.status == 200, "{backup:?}");
    fs::write(to, &backup.body)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_cluster_has_same_claims_and_reuses_no_generation() -> Result<()> {
    let cluster = TestCluster::three_nodes().await?;
    let tenant = create_sample_tenant(&cluster).await?;
    let folder = TempDir::with_prefix("ipam-backup-")?;
    let file = folder.path().join("backup");
    download_backup(&mut cluster.connection(2), &file).await?;
    let before = read_state_and_history(&mut cluster.connection(1)).await?;
    let late = json!({ "name": "late", "pool": "p" });
    let late = tenant
        .claim(&mut cluster.connection(1), &late)
        .await?
        .expect(201)?;

    let checked = ipamd_ok(&["verify", "--from", path_as_str(&file)?])?;
    ensure!(checked.contains("Holds:     2 claims"), "{checked}");

    // The old cluster keeps running, independently of the new one.
    let mut other = TestCluster::unstarted(3, &[], None)?;
    let target = other.data_dir(1).to_owned();
    let output = ipamd_ok(&[
        "restore",
        "--from",
        path_as_str(&file)?,
        "--data-dir",
        path_as_str(&target)?,
    ])?;
    ensure!(output.contains("All pools (1) are closed"), "{output}");
    other.start_all()?;
    other.wait_all_ready().await?;
    for id in other.ids() {
        ensure!(
            read_state_and_history(&mut other.connection(id)).await? == before,
            "node {id} shows the same"
        );
    }
    ensure!(other.status(1).await?["clusterId"] != cluster.status(1).await?["clusterId"]);

    // The pool stays closed until an operator opens it, because `late` still uses its address.
    let mut connection = other.connection(3);
    let new = json!({ "name": "new", "pool": "p" });
    let refused = tenant.claim(&mut connection, &new).await?;
    ensure!(refused.code() == "pool_closed", "{refused:?}");
    let reserved = json!({ "name": "late", "pool": "p", "recovery": true,
        "cidr": late["status"]["allocatedCIDR"] });
    tenant
        .claim(&mut connection, &reserved)
        .await?
        .expect(201)?;
    let open = Some(Bytes::from_static(b"{\"drain\": false}"));
    let pool = tenant.path("pools/p");
    let opened = connection.send(Method::PATCH, &pool, open).await?;
    opened.expect(200)?;
    let new = tenant.claim(&mut connection, &new).await?.expect(201)?;
    ensure!(new["status"]["allocatedCIDR"] != late["status"]["allocatedCIDR"]);
    let generation = |claim: &Value| claim["status"]["generation"].as_u64();
    ensure!(generation(&new) > generation(&late).map(|last| last + 1_000_000));
    other.require_same_digest().await?;

    // A restore does not overwrite data, and only node 1 accepts a restored directory.
    other.kill_all()?;
    let again = expect_restore_error(&file, &target)?;
    ensure!(again.contains("belongs to a cluster already"), "{again}");
    let third = TestCluster::unstarted(3, &[], None)?;
    let wrong = third.data_dir(2).to_owned();
    ipamd_ok(&[
        "restore",
        "--from",
        path_as_str(&file)?,
        "--data-dir",
        path_as_str(&wrong)?,
    ])?;
    let output = third.serve_command(2)?.output()?;
    let message = String::from_utf8(output.stderr)?;
    ensure!(
        message.contains("restore it into the directory of node 1"),
        "{message}"
    );
    Ok(())
}

fn expect_restore_error(file: &Path, target: &Path) -> Result<String> {
    ipamd_fails(&[
        "restore",
        "--from",
        path_as_str(file)?,
        "--data-dir",
        path_as_str(target)?,
    ])
}

#[test]
fn invalid_backup_file_is_rejected() -> Result<()> {
    let folder = TempDir::with_prefix("ipam-backup-")?;
    let file = folder.path().join("backup");
    let target = folder.path().join("data");
    for bytes in [&b""[..], b"name,pool\n", &[0; 4096]] {
        fs::write(&file, bytes)?;
        for message in [
            ipamd_fails(&["verify", "--from", path_as_str(&file)?])?,
            expect_restore_error(&file, &target)?,
        ] {
            ensure!(message.contains("the backup cannot be used"), "{message}");
        }
        ensure!(!target.join("restored").exists(), "nothing was left");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_can_be_restored_from_one_surviving_data_directory() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let tenant = create_sample_tenant(&cluster).await?;
    let mut connection = cluster.connection(1);
    let claims = tenant.claims(&mut connection).await?;
    let survivor = cluster.follower().await?;
    cluster.kill_all()?;
    let folder = TempDir::with_prefix("ipam-backup-")?;
    let file = folder.path().join("last");
    let dir = cluster.data_dir(survivor).to_owned();
    let checked = ipamd_ok(&["verify", "--data-dir", path_as_str(&dir)?])?;
    ensure!(
        checked.contains("All data was read and is consistent"),
        "{checked}"
    );
    ipamd_ok(&[
        "backup",
        "--data-dir",
        path_as_str(&dir)?,
        "--to",
        path_as_str(&file)?,
    ])?;

    let mut new = TestCluster::unstarted(3, &[], None)?;
    let target = new.data_dir(1).to_owned();
    ipamd_ok(&[
        "restore",
        "--from",
        path_as_str(&file)?,
        "--data-dir",
        path_as_str(&target)?,
    ])?;
    new.start_all()?;
    new.wait_all_ready().await?;
    // A follower may lack the last entry, which the others' disks had.
    let found = tenant.claims(&mut new.connection(2)).await?;
    for (name, held) in &claims {
        ensure!(found.get(name) == Some(held), "{name} has its block");
    }
    // The backup left the old directory usable.
    cluster.start_all()?;
    cluster.wait_all_ready().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_cluster_keeps_access_control_and_accepts_new_bootstrap_token() -> Result<()> {
    let (cluster, folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let file = folder.path().join("backup");
    download_backup(&mut admin, &file).await?;
    let refused = cluster.connection(1).get(BACKUP_URL_PATH).await?;
    ensure!(refused.status == 401, "{refused:?}");
    for keep in [false, true] {
        let another = "fedcba9876543210fedcba9876543210";
        let token = folder.path().join("another");
        fs::write(&token, another)?;
        let flags = ["--bootstrap-token-file", path_as_str(&token)?];
        let mut other = TestCluster::unstarted(1, &flags, None)?;
        let target = other.data_dir(1).to_owned();
        let mut arguments = vec![
            "restore",
            "--from",
            path_as_str(&file)?,
            "--data-dir",
            path_as_str(&target)?,
        ];
        arguments.extend(keep.then_some("--keep-tokens"));
        let output = ipamd_ok(&arguments)?;
        ensure!(output.contains("1 tokens were dropped") != keep, "{output}");
        other.start_all()?;
        other.wait_all_ready().await?;
        for (token, is_valid) in [(ADMIN_TOKEN, keep), (another, !keep)] {
            let mut connection = other.connection(1).with_token(token);
            let status = connection.get("/v1/tokens").await?.status;
            ensure!(
                status == if is_valid { 200 } else { 401 },
                "{token}, {keep}: {status}"
            );
        }
        ensure!(other.connection(1).get("/v1/tokens").await?.status == 401);
    }
    Ok(())
}
