//! Tests that `ipamd restore` chooses the source that reaches furthest, and that the new cluster starts or says why not.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use cluster_tests::cluster::STABLE_LEADER_FLAGS;
use cluster_tests::tenant::Tenant;
use cluster_tests::{TestCluster, wait};
use rustix::process::Signal;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::fixture::{Backups, WAIT_TIMEOUT, claim, create_tenant, wait_for_mark};
use super::recovery::run_cluster_recover;
use super::{download_backup, ipamd_fails, ipamd_ok, path_as_str};

fn restore_arguments<'a>(sources: &[&'a str], target: &'a Path) -> Result<Vec<&'a str>> {
    let mut arguments = vec!["restore", "--data-dir", path_as_str(target)?];
    arguments.extend(sources.iter().flat_map(|source| ["--from", source]));
    Ok(arguments)
}

/// Restores into a new node, and returns the node and the report.
async fn restore(sources: &[&str]) -> Result<(TestCluster, String)> {
    let cluster = TestCluster::unstarted(1, &[], None)?;
    let report = ipamd_ok(&restore_arguments(sources, cluster.data_dir(1))?)?;
    Ok((cluster.start_and_wait().await?, report))
}

async fn claim_names(cluster: &TestCluster, tenant: &Tenant) -> Result<String> {
    let claims = tenant.claims(&mut cluster.connection(1)).await?;
    Ok(claims.into_keys().collect())
}

/// The line of a source in the list.
fn line_of<'a>(report: &'a str, source: &str) -> Result<&'a str> {
    let mut lines = report.lines();
    let line = lines.find(|line| line.starts_with(&format!("  {source}")));
    line.with_context(|| format!("{source} in {report}"))
}

fn last_entry_of(report: &str, source: &str) -> Result<u64> {
    let (_, rest) = line_of(report, source)?
        .split_once(", entry ")
        .context("an entry")?;
    Ok(rest.split(',').next().context("an index")?.parse()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_that_only_the_tail_of_a_surviving_disk_has_is_restored() -> Result<()> {
    // On a busy machine, a node may need longer than its turn in `claim_without_telling_follower`.
    for _ in 0..10 {
        if check_restore_if_disk_has_tail().await? {
            return Ok(());
        }
    }
    bail!("no attempt left an acknowledged claim in the tail of the survivor's log")
}

/// Claims `b` while the leader and its only follower run in turns, so that the follower never learns of the commit.
/// Returns whether the claim was acknowledged. The follower stays frozen.
async fn claim_without_telling_follower(
    cluster: &TestCluster,
    tenant: &Tenant,
    (leader, follower): (u64, u64),
) -> Result<bool> {
    cluster.signal(follower, Signal::STOP)?;
    let take_turns = async {
        for (frozen, woken) in [(leader, follower), (follower, leader)] {
            sleep(Duration::from_millis(300)).await;
            cluster.signal(frozen, Signal::STOP)?;
            cluster.signal(woken, Signal::CONT)?;
        }
        anyhow::Ok(())
    };
    let (mut to, request) = (
        cluster.connection(leader),
        json!({ "name": "b", "pool": "p" }),
    );
    let (reply, ()) = tokio::try_join!(tenant.claim(&mut to, &request), take_turns)?;
    Ok(reply.status == 201)
}

/// Loses a cluster just after a claim, and checks the restore. Returns `false`, without restoring, if the claim
/// did not get into the tail of the surviving disk.
async fn check_restore_if_disk_has_tail() -> Result<bool> {
    let mut cluster = TestCluster::with_flags(STABLE_LEADER_FLAGS).await?;
    let (tenant, backups) = (create_tenant(&cluster).await?, Backups::new()?);
    let file = backups.path("nightly.backup");
    download_backup(&mut cluster.connection(1), file.as_ref()).await?;
    let follower = backups.follow(&cluster, &[])?;
    claim(&cluster, &tenant, "a").await?;
    wait_for_mark(&cluster).await?;
    drop(follower);
    // Without the third node, the survivor must have the claim before it is acknowledged.
    let (survivor, (leader, _)) = (cluster.follower().await?, cluster.leader().await?);
    let stale = 6 - survivor - leader;
    cluster.kill(stale)?;
    let dir_of = |id| path_as_str(cluster.data_dir(id)).map(str::to_owned);
    let (disk, stale) = (dir_of(survivor)?, dir_of(stale)?);
    let target = backups.path("target");
    let running = ipamd_fails(&restore_arguments(&[&file, &disk], target.as_ref())?)?;
    ensure!(running.contains("in use by another process"), "{running}");
    if !claim_without_telling_follower(&cluster, &tenant, (leader, survivor)).await? {
        return Ok(false);
    }
    cluster.kill_all()?;

    let log_line = || -> Result<String> {
        let report = ipamd_ok(&["verify", "--data-dir", &disk])?;
        let line = report.lines().find(|line| line.starts_with("Log:"));
        Ok(line.context("the log")?.to_owned())
    };
    let before = log_line()?;
    ensure!(!before.contains("the last 0 are"), "{before}");
    let mut sources = [&*backups.dir, &disk, &stale, &file];
    for _ in 0..2 {
        let (restored, report) = restore(&sources).await?;
        ensure!(line_of(&report, &disk)?.ends_with("(chosen)"), "{report}");
        ensure!(claim_names(&restored, &tenant).await? == "ab");
        let (code, text) = run_cluster_recover(&restored, "", &["--end"])?;
        ensure!(code == 2 && text.contains("go on serving after"), "{text}");
        ensure!(run_cluster_recover(&restored, "", &["--end", "--kept-serving=no"])?.0 == 0);
        sources.reverse();
    }
    // A surviving disk is no target, and the advice does not erase it.
    let refusal = ipamd_fails(&restore_arguments(&[&backups.dir], disk.as_ref())?)?;
    ensure!(refusal.contains("move it aside"), "{refusal}");
    ensure!(log_line()? == before);
    for lost in ["wal/vote", "identity"] {
        fs::remove_file(Path::new(&disk).join(lost))?;
        let report = ipamd_ok(&["verify", "--from", &disk, "--from", &backups.dir])?;
        let line = line_of(&report, &disk)?;
        ensure!(
            line.contains("cannot be read") && !line.contains("empty"),
            "{line}"
        );
    }
    Ok(true)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_higher_term_wins_over_the_longer_log_of_a_leader_that_was_cut_off() -> Result<()> {
    let mut cluster = TestCluster::with_flags(STABLE_LEADER_FLAGS).await?;
    let (tenant, backups) = (create_tenant(&cluster).await?, Backups::new()?);
    let (leader, _) = cluster.leader().await?;
    let others = [leader % 3 + 1, (leader + 1) % 3 + 1];
    others.iter().try_for_each(|id| cluster.kill(*id))?;
    let mut unanswered = JoinSet::new();
    for number in 0..40 {
        let (mut connection, path) = (cluster.connection(leader), tenant.path("claims"));
        let claim = json!({ "name": format!("x{number}"), "pool": "p" });
        unanswered.spawn(async move { connection.post(&path, &claim).await });
        sleep(Duration::from_millis(20)).await;
    }
    cluster.kill(leader)?;
    others.iter().try_for_each(|id| cluster.start(*id))?;
    let follower = backups.follow(&cluster, &[])?;
    claim(&cluster, &tenant, "a").await?;
    wait_for_mark(&cluster).await?;
    drop(follower);
    cluster.kill_all()?;

    let disk = path_as_str(cluster.data_dir(leader))?;
    let (restored, report) = restore(&[disk, &backups.dir]).await?;
    ensure!(
        last_entry_of(&report, disk)? > last_entry_of(&report, &backups.dir)?,
        "{report}"
    );
    ensure!(claim_names(&restored, &tenant).await? == "a", "{report}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_sources_count_as_far_as_they_reach_and_another_cluster_stops_the_restore()
-> Result<()> {
    let (cluster, backups) = (TestCluster::single_node().await?, Backups::new()?);
    let tenant = create_tenant(&cluster).await?;
    let [early, late, junk, empty, other, target] =
        ["early", "late", "junk", "empty", "other", "target"].map(|name| backups.path(name));
    download_backup(&mut cluster.connection(1), early.as_ref()).await?;
    let follower = backups.follow(&cluster, &[])?;
    wait_for_mark(&cluster).await?;
    for name in ["a", "broken", "c"] {
        claim(&cluster, &tenant, name).await?;
        wait_for_mark(&cluster).await?;
    }
    drop(follower);
    download_backup(&mut cluster.connection(1), late.as_ref()).await?;
    let log = backups.files("log")?.pop().context("a log")?;
    let mut bytes = fs::read(&log)?;
    let at = bytes.windows(6).position(|it| it == b"broken");
    bytes[at.context("the claim")?] ^= 1;
    fs::write(&log, bytes)?;
    fs::write(&junk, "junk")?;
    fs::create_dir(&empty)?;

    // The entries after the gap show that the old cluster went on, unless another source has them.
    for (file, names, end_code) in [(&early, "a", 5), (&late, "abrokenc", 0)] {
        let (restored, report) = restore(&[&junk, &backups.dir, file, &empty]).await?;
        ensure!(line_of(&report, &junk)?.contains("cannot be used"));
        ensure!(line_of(&report, &backups.dir)?.contains("damaged after that"));
        ensure!(line_of(&report, &empty)?.contains("has no backup"));
        ensure!(claim_names(&restored, &tenant).await? == names, "{report}");
        let (code, text) = run_cluster_recover(&restored, "", &["--end", "--kept-serving=no"])?;
        ensure!(code == end_code, "{text}");
        download_backup(&mut restored.connection(1), other.as_ref()).await?;
    }
    let mistyped = backups.path("mistyped");
    for (sources, expected) in [
        ([&*late, &other], "several clusters"),
        ([&late, &mistyped], "No such file"),
        ([&junk, &empty], "none of the sources can be used"),
    ] {
        let refusal = ipamd_fails(&restore_arguments(&sources, target.as_ref())?)?;
        ensure!(refusal.contains(expected), "{refusal}");
        ensure!(!Path::new(&target).exists());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_token_file_stops_a_restored_node_with_a_remedy_that_works() -> Result<()> {
    let (cluster, folder) = start_secured_cluster(1, &[]).await?;
    let (file, token) = (folder.path().join("backup"), folder.path().join("deleted"));
    download_backup(&mut cluster.connection(1).with_token(ADMIN_TOKEN), &file).await?;
    let flags = ["--bootstrap-token-file", path_as_str(&token)?];
    let restored = TestCluster::unstarted(1, &flags, None)?;
    let mut arguments = restore_arguments(&[path_as_str(&file)?], restored.data_dir(1))?;
    arguments.push("--keep-tokens");
    ipamd_ok(&arguments)?;
    let message = String::from_utf8(restored.serve_command(1)?.output()?.stderr)?;
    ensure!(message.contains("openssl rand -hex 32"), "{message}");

    let ignored = "fedcba9876543210fedcba9876543210";
    fs::write(&token, ignored)?;
    let restored = restored.start_and_wait().await?;
    for (token, status) in [(ADMIN_TOKEN, 200), (ignored, 401)] {
        let mut connection = restored.connection(1).with_token(token);
        ensure!(connection.get("/v1/tokens").await?.status == status);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_restore_says_that_the_nodes_of_another_cluster_must_stop() -> Result<()> {
    let (lost, backups) = (TestCluster::single_node().await?, Backups::new()?);
    let (tenant, file) = (create_tenant(&lost).await?, backups.path("file"));
    claim(&lost, &tenant, "a").await?;
    download_backup(&mut lost.connection(1), file.as_ref()).await?;
    let mut cluster = TestCluster::three_nodes().await?;
    cluster.kill(1)?;
    cluster.wipe(1)?;
    ipamd_ok(&restore_arguments(&[&file], cluster.data_dir(1))?)?;
    cluster.start(1)?;
    wait::until("node 1 gives the remedy", WAIT_TIMEOUT, || async {
        let reply = cluster.connection(1).get("/readyz").await.ok()?;
        let text = String::from_utf8_lossy(&reply.body).into_owned();
        (text.contains("holds a restore") && text.contains("stop all other nodes")).then_some(())
    })
    .await?;
    ensure!(!cluster.node_output(1).contains("cluster replace"));

    for id in [2, 3] {
        cluster.kill(id)?;
        cluster.wipe(id)?;
    }
    [2, 3].into_iter().try_for_each(|id| cluster.start(id))?;
    cluster.wait_all_ready().await?;
    ensure!(claim_names(&cluster, &tenant).await? == "a");
    Ok(())
}
