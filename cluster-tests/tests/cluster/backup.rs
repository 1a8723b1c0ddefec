//! End-to-end tests of backing up a running cluster and restoring the backup into a new one.

mod recovery;

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cluster_tests::access::{FIRST_TOKEN, closed};
use cluster_tests::http::Connection;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, binary};
use hyper::Method;
use serde_json::{Value, json};
use tempfile::TempDir;

const BACKUP: &str = "/v1/cluster/backup?consistency=linearizable";

fn ipamd(arguments: &[&str]) -> Result<Output> {
    let output = Command::new(binary::ipamd()?).args(arguments).output()?;
    Ok(output)
}

/// Runs `ipamd`, which has to succeed; what it prints.
fn done(arguments: &[&str]) -> Result<String> {
    let output = ipamd(arguments)?;
    ensure!(output.status.success(), "{arguments:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Runs `ipamd`, which has to refuse; what it says.
fn refused(arguments: &[&str]) -> Result<String> {
    let output = ipamd(arguments)?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(output.status.code() == Some(1), "{arguments:?}: {said}");
    Ok(said)
}

fn text(path: &Path) -> Result<&str> {
    path.to_str().context("a path in UTF-8")
}

/// A node's current state and history, without the end times of grace periods.
async fn shown(connection: &mut Connection) -> Result<Vec<Value>> {
    let mut shown = Vec::new();
    for list in ["claims", "allocations", "history"] {
        let path = format!("/v1/{list}?limit=1000&consistency=linearizable");
        let mut page = connection.get(&path).await?.expect(200)?;
        for item in page["items"].as_array_mut().context("a list")? {
            for place in ["", "/status"] {
                let fields = item.pointer_mut(place).and_then(Value::as_object_mut);
                if let Some(fields) = fields {
                    fields.remove("reclaimAt");
                }
            }
        }
        shown.push(page["items"].take());
    }
    Ok(shown)
}

/// A tenant with claims, one of which is over.
async fn filled(cluster: &TestCluster) -> Result<Tenant> {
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

/// Has a cluster back itself up.
async fn save(connection: &mut Connection, to: &Path) -> Result<()> {
    let backup = connection.get(BACKUP).await?;
    ensure!(backup.status == 200, "{backup:?}");
    fs::write(to, &backup.body)?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_goes_on_from_a_backup_and_gives_no_number_twice() -> Result<()> {
    let cluster = TestCluster::three().await?;
    let tenant = filled(&cluster).await?;
    let folder = TempDir::with_prefix("ipam-backup-")?;
    let file = folder.path().join("backup");
    save(&mut cluster.connection(2), &file).await?;
    let before = shown(&mut cluster.connection(1)).await?;
    let late = json!({ "name": "late", "pool": "p" });
    let late = tenant
        .claim(&mut cluster.connection(1), &late)
        .await?
        .expect(201)?;

    let checked = done(&["verify", "--from", text(&file)?])?;
    ensure!(checked.contains("Holds:     2 claims"), "{checked}");

    // The old cluster is still there: the new one has nothing to do with it.
    let mut other = TestCluster::prepared(3, &[], None)?;
    let target = other.data_dir(1).to_owned();
    let told = done(&[
        "restore",
        "--from",
        text(&file)?,
        "--data-dir",
        text(&target)?,
    ])?;
    ensure!(told.contains("All pools (1) are closed"), "{told}");
    other.start_all()?;
    other.ready_all().await?;
    for id in other.ids() {
        ensure!(
            shown(&mut other.connection(id)).await? == before,
            "node {id} shows the same"
        );
    }
    ensure!(other.status(1).await?["clusterId"] != cluster.status(1).await?["clusterId"]);

    // Nothing new is handed out before an operator has said so: `late` has its address.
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
    other.same_digest().await?;

    // A directory that has data is not written over, and each node refuses what is not its own to begin with.
    other.kill_all()?;
    let again = refused_restore(&file, &target)?;
    ensure!(again.contains("belongs to a cluster already"), "{again}");
    let third = TestCluster::prepared(3, &[], None)?;
    let wrong = third.data_dir(2).to_owned();
    done(&[
        "restore",
        "--from",
        text(&file)?,
        "--data-dir",
        text(&wrong)?,
    ])?;
    let output = third.command(2)?.output()?;
    let said = String::from_utf8(output.stderr)?;
    ensure!(
        said.contains("restore it into the directory of node 1"),
        "{said}"
    );
    Ok(())
}

fn refused_restore(file: &Path, target: &Path) -> Result<String> {
    refused(&[
        "restore",
        "--from",
        text(file)?,
        "--data-dir",
        text(target)?,
    ])
}

#[test]
fn a_backup_that_was_cut_or_changed_is_refused() -> Result<()> {
    let folder = TempDir::with_prefix("ipam-backup-")?;
    let file = folder.path().join("backup");
    let target = folder.path().join("data");
    for bytes in [&b""[..], b"name,pool\n", &[0; 4096]] {
        fs::write(&file, bytes)?;
        for said in [
            refused(&["verify", "--from", text(&file)?])?,
            refused_restore(&file, &target)?,
        ] {
            ensure!(said.contains("the backup cannot be used"), "{said}");
        }
        ensure!(!target.join("restored").exists(), "nothing was left");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_one_node_has_is_enough_after_the_loss_of_the_others() -> Result<()> {
    let mut cluster = TestCluster::three().await?;
    let tenant = filled(&cluster).await?;
    let mut connection = cluster.connection(1);
    let claims = tenant.claims(&mut connection).await?;
    let kept = cluster.follower().await?;
    cluster.kill_all()?;
    let folder = TempDir::with_prefix("ipam-backup-")?;
    let file = folder.path().join("last");
    let dir = cluster.data_dir(kept).to_owned();
    let checked = done(&["verify", "--data-dir", text(&dir)?])?;
    ensure!(
        checked.contains("All data was read and is consistent"),
        "{checked}"
    );
    done(&["backup", "--data-dir", text(&dir)?, "--to", text(&file)?])?;

    let mut new = TestCluster::prepared(3, &[], None)?;
    let target = new.data_dir(1).to_owned();
    done(&[
        "restore",
        "--from",
        text(&file)?,
        "--data-dir",
        text(&target)?,
    ])?;
    new.start_all()?;
    new.ready_all().await?;
    // A follower may lack the last entry, which the others' disks had.
    let found = tenant.claims(&mut new.connection(2)).await?;
    for (name, held) in &claims {
        ensure!(found.get(name) == Some(held), "{name} has its block");
    }
    // The old directory still serves the node that it is of.
    cluster.start_all()?;
    cluster.ready_all().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_cluster_stays_closed_and_takes_a_new_first_token() -> Result<()> {
    let (cluster, folder) = closed(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
    let file = folder.path().join("backup");
    save(&mut admin, &file).await?;
    let refused = cluster.connection(1).get(BACKUP).await?;
    ensure!(refused.status == 401, "{refused:?}");
    for keep in [false, true] {
        let another = "fedcba9876543210fedcba9876543210";
        let token = folder.path().join("another");
        fs::write(&token, another)?;
        let flags = ["--bootstrap-token-file", text(&token)?];
        let mut other = TestCluster::prepared(1, &flags, None)?;
        let target = other.data_dir(1).to_owned();
        let mut arguments = vec![
            "restore",
            "--from",
            text(&file)?,
            "--data-dir",
            text(&target)?,
        ];
        arguments.extend(keep.then_some("--keep-tokens"));
        let told = done(&arguments)?;
        ensure!(told.contains("1 tokens were dropped") != keep, "{told}");
        other.start_all()?;
        other.ready_all().await?;
        for (token, counts) in [(FIRST_TOKEN, keep), (another, !keep)] {
            let mut connection = other.connection(1).with_token(token);
            let status = connection.get("/v1/tokens").await?.status;
            ensure!(
                status == if counts { 200 } else { 401 },
                "{token}, {keep}: {status}"
            );
        }
        ensure!(other.connection(1).get("/v1/tokens").await?.status == 401);
    }
    Ok(())
}
