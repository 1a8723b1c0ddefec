//! Tests of the continuous backup, with real nodes and a real `ipamctl cluster backup --follow`.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::released::ReleasedBinaries;
use cluster_tests::{TestCluster, wait};
use raft_store::backup::Backup;
use raft_store::env::{Env, RealEnv};
use serde_json::json;

use super::fixture::{
    Backups, WAIT_TIMEOUT, claim, copy_dir, create_tenant, wait_for_mark, wait_for_output,
};
use super::recovery::{run_cluster_recover, start_restored_cluster};
use super::{download_backup, ipamd_fails, ipamd_ok};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_survives_crashes_and_one_answer_ends_the_recovery() -> Result<()> {
    let (mut cluster, backups) = (TestCluster::three_nodes().await?, Backups::new()?);
    let tenant = create_tenant(&cluster).await?;
    ensure!(cluster.status(2).await?["backup"] == json!({}));
    let follower = backups.follow(&cluster, &[])?;
    wait_for_mark(&cluster).await?;
    let mut second = backups.follow(&cluster, &[])?;
    ensure!(second.wait_for_exit(WAIT_TIMEOUT).await?.code() == Some(1));
    claim(&cluster, &tenant, "a").await?;
    drop(follower);
    claim(&cluster, &tenant, "b").await?;
    let mut follower = backups.follow(&cluster, &[])?;
    wait_for_mark(&cluster).await?;
    cluster.kill(1)?;
    claim(&cluster, &tenant, "c").await?;
    wait_for_mark(&cluster).await?;
    let held = tenant.claims(&mut cluster.connection(2)).await?;
    cluster.kill_all()?;
    ensure!(follower.stop(WAIT_TIMEOUT).await?.success());
    ensure!(backups.files("full")?.len() == 1 && backups.replay(&[])? == "abc");

    // The file has the directory's mark.
    let report = ipamd_ok(&["verify", "--from", &backups.dir])?;
    let complete = report
        .lines()
        .find(|it| it.starts_with("Complete:"))
        .context("a time")?;
    let restored = start_restored_cluster(backups.path("replayed").as_ref(), 1).await?;
    ensure!(tenant.claims(&mut restored.connection(1)).await? == held);
    for (flags, expected_code, expected) in [
        ("--status", 0, complete),
        ("--end", 2, "go on serving after"),
        ("--end --kept-serving yes --yes", 5, "No pool was opened"),
        ("--end --kept-serving unknown", 5, "surviving disk"),
        ("--status", 0, "pool p: closed"),
        ("--end --kept-serving no", 0, "1 pool opened"),
    ] {
        let (code, text) =
            run_cluster_recover(&restored, "", &flags.split(' ').collect::<Vec<_>>())?;
        ensure!(
            code == expected_code && text.contains(expected),
            "{flags}: {text}"
        );
        ensure!(text.contains("last minute: t/p"), "{flags}: {text}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_stops_the_restore_and_until_gives_an_earlier_state() -> Result<()> {
    let (cluster, backups) = (TestCluster::single_node().await?, Backups::new()?);
    let tenant = create_tenant(&cluster).await?;
    let mut follower = backups.follow(&cluster, &[])?;
    let mut times = vec![wait_for_mark(&cluster).await?];
    for name in ["a", "broken", "c"] {
        claim(&cluster, &tenant, name).await?;
        times.push(wait_for_mark(&cluster).await?);
    }
    follower.stop(WAIT_TIMEOUT).await?;
    for (time, expected) in times[1..].iter().zip(["a", "ab", "abc"]) {
        ensure!(backups.replay(&["--until", time])? == expected);
    }
    for (year, expected) in [(2001, "too early"), (2999, "its log ends at")] {
        let until = format!("--until={year}-01-01T00:00:00Z");
        ensure!(ipamd_fails(&["verify", "--from", &backups.dir, &until])?.contains(expected));
    }

    let log = backups.files("log")?.pop().context("a log")?;
    let mut bytes = fs::read(&log)?;
    // The marks of a follower whose clock is behind.
    let (mut rest, mut slow) = (&bytes[..], Vec::new());
    while let Ok((mut frame, size)) = backup_dir::Frame::decode(rest) {
        frame.mark_ms = frame.mark_ms.map(|ms| ms - 86_400_000);
        slow.extend(frame.encode());
        rest = &rest[size..];
    }
    fs::write(&log, slow)?;
    ensure!(backups.replay(&["--until", &times[2]])? == "ab");
    bytes.truncate(bytes.len() - 3);
    fs::write(&log, &bytes)?;
    ensure!(backups.replay(&[])? == "abc");
    let at = bytes
        .windows(6)
        .position(|it| it == b"broken")
        .context("the claim")?;
    bytes[at] ^= 1;
    fs::write(&log, &bytes)?;
    let target = backups.path("node");
    let refusal = ipamd_fails(&["restore", "--from", &backups.dir, "--data-dir", &target])?;
    ensure!(!Path::new(&target).exists());
    let (_, good) = refusal
        .trim()
        .split_once("--until ")
        .context("a way forward")?;
    ensure!(backups.replay(&["--until", good])? == "a");
    let restored = start_restored_cluster(backups.path("replayed").as_ref(), 1).await?;
    for (flag, code) in [
        ("--yes", 5),
        ("--kept-serving=no", 5),
        ("--kept-serving=recorded", 0),
    ] {
        ensure!(
            run_cluster_recover(&restored, "", &["--end", flag])?.0 == code,
            "{flag}"
        );
    }

    // The follower does not build on a damaged log.
    let _follower = backups.follow(&cluster, &[])?;
    wait_for_mark(&cluster).await?;
    ensure!(backups.replay(&[])? == "abc");
    ensure!(ipamd_fails(&["verify", "--from", &backups.dir])?.contains("other files are damaged"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reinstalled_cluster_gets_its_own_backup_once_the_token_is_replaced() -> Result<()> {
    let ((mut cluster, _files), backups) = (start_secured_cluster(1, &[]).await?, Backups::new()?);
    cluster.use_token(ADMIN_TOKEN);
    let (tenant, token) = (create_tenant(&cluster).await?, backups.path("token"));
    let flags = ["--token-file", &token, "--keep-for", "1s"];
    let mut admin = cluster.connection(1);
    fs::write(
        &token,
        create_token(&mut admin, "v", json!([{ "role": "viewer" }])).await?,
    )?;
    ensure!(
        backups
            .follow(&cluster, &flags)?
            .wait_for_exit(WAIT_TIMEOUT)
            .await?
            .code()
            == Some(3)
    );
    fs::write(
        &token,
        create_token(&mut admin, "a", json!([{ "role": "admin" }])).await?,
    )?;
    let mut follower = backups.follow(&cluster, &flags)?;
    claim(&cluster, &tenant, "a").await?;
    wait_for_mark(&cluster).await?;
    cluster.kill(1)?;
    cluster.wipe(1)?;
    cluster.start(1)?;
    wait_for_output(&follower, "valid token").await?;
    let old = [backups.files("full")?, backups.files("log")?].concat();
    fs::write(&token, ADMIN_TOKEN)?;
    wait_for_mark(&cluster).await?;
    let first = backups
        .files("full")?
        .into_iter()
        .find(|it| !old.contains(it))
        .context("a new backup")?;
    wait::until("it is pruned", WAIT_TIMEOUT, || async {
        (!first.exists()).then_some(())
    })
    .await?;
    follower.stop(WAIT_TIMEOUT).await?;
    ensure!(old.iter().all(|path| path.exists()));
    let refusal = ipamd_fails(&["verify", "--from", &backups.dir])?;
    let choice = refusal
        .lines()
        .find(|it| it.ends_with(", 1 claim"))
        .context("a choice")?;
    let path = choice.split_whitespace().next().context("a path")?;
    ensure!(ipamd_ok(&["verify", "--from", path])?.contains("t/p/a"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolled_back_disk_a_deleted_directory_and_a_newer_nightly_backup_lose_nothing()
-> Result<()> {
    let (mut cluster, backups) = (TestCluster::single_node().await?, Backups::new()?);
    let (tenant, image) = (create_tenant(&cluster).await?, backups.path("image"));
    cluster.stop(1).await?;
    copy_dir(cluster.data_dir(1), image.as_ref())?;
    // Both runs from the image have the same term and indexes.
    for names in ["a", "bcde", "f"] {
        cluster.wipe(1)?;
        copy_dir(image.as_ref(), cluster.data_dir(1))?;
        cluster.start(1)?;
        for name in names.chars() {
            claim(&cluster, &tenant, &name.to_string()).await?;
        }
        let _follower = backups.follow(&cluster, &[])?;
        wait_for_mark(&cluster).await?;
        ensure!(backups.replay(&[])? == names);
        let saved = cluster.data_dir(1).join("last-backup");
        wait::until("the times are saved", WAIT_TIMEOUT, || async {
            saved.exists().then_some(())
        })
        .await?;
        cluster.kill(1)?;
    }
    cluster.start(1)?;
    cluster.wait_ready(1).await?;
    ensure!(cluster.status(1).await?["backup"]["lastFullAt"].is_string());
    let follower = backups.follow(&cluster, &[])?;
    wait_for_mark(&cluster).await?;
    fs::rename(&backups.dir, backups.path("moved"))?;
    wait_for_mark(&cluster).await?;
    let nightly = Path::new(&backups.dir).join("ipamd-1.backup");
    download_backup(&mut cluster.connection(1), &nightly).await?;
    claim(&cluster, &tenant, "g").await?;
    wait_for_mark(&cluster).await?;
    drop(follower);
    ensure!(backups.replay(&[])? == "fg");
    claim(&cluster, &tenant, "h").await?;
    download_backup(&mut cluster.connection(1), &nightly).await?;
    ensure!(backups.replay(&[])? == "fgh");
    // The names of files do not decide which is the newest.
    let named = |name| Path::new(&backups.dir).join(name);
    fs::rename(&nightly, named("older.backup"))?;
    fs::write(named("damaged.backup"), "")?;
    claim(&cluster, &tenant, "i").await?;
    download_backup(&mut cluster.connection(1), &nightly).await?;
    ensure!(backups.replay(&[])? == "fghi");
    ensure!(ipamd_fails(&["verify", "--from", &backups.dir])?.contains("damaged.backup"));
    fs::remove_file(named("damaged.backup"))?;

    fs::write(format!("{}/packed.tgz", backups.dir), "")?;
    let report = ipamd_ok(&["verify", "--from", &backups.dir])?;
    ensure!(
        report.matches("Not read:").count() == 1 && report.contains("packed.tgz"),
        "{report}"
    );
    // Neither a renamed file nor a renamed directory is passed over, and the nightly backup is offered.
    let log = backups.files("log")?.pop().context("a log")?;
    fs::rename(&log, log.with_added_extension("gz"))?;
    fs::rename(
        log.parent().context("a directory")?,
        format!("{}/prod", backups.dir),
    )?;
    let refusal = ipamd_fails(&["verify", "--from", &backups.dir])?;
    ensure!(
        refusal.contains("decompress") && refusal.contains("4 claims"),
        "{refusal}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_is_behind_the_log_takes_a_new_full_backup() -> Result<()> {
    let (cluster, backups) = (TestCluster::single_node().await?, Backups::new()?);
    let tenant = create_tenant(&cluster).await?;
    download_backup(&mut cluster.connection(1), backups.path("file").as_ref()).await?;
    // The log of a restored cluster begins after its snapshot.
    let cluster = start_restored_cluster(backups.path("file").as_ref(), 1).await?;
    ensure!(run_cluster_recover(&cluster, "", &["--end", "--yes"])?.0 == 0);
    let id = u128::from_str_radix(
        cluster.status(1).await?["clusterId"]
            .as_str()
            .context("an ID")?,
        16,
    )?;
    let mut writer = backup_dir::BackupWriter::open(backups.dir.as_ref(), id)?;
    let bytes = fs::copy(backups.path("file"), writer.partial_path())?;
    writer.add_full(1, 1, bytes)?;
    drop(writer);
    let follower = backups.follow(&cluster, &[])?;
    wait_for_output(&follower, "no longer has the log after entry 1").await?;
    claim(&cluster, &tenant, "a").await?;
    wait_for_mark(&cluster).await?;
    ensure!(backups.replay(&[])? == "a");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binaries of the previous release (.ci/released)"]
async fn one_log_spans_a_rolling_upgrade_and_the_activation_of_its_state_version() -> Result<()> {
    let (mut cluster, backups) = (TestCluster::unstarted(3, &[], None)?, Backups::new()?);
    for id in cluster.ids() {
        cluster.set_binary(id, Some(ReleasedBinaries::find()?.ipamd()));
    }
    let mut cluster = cluster.start_and_wait().await?;
    let tenant = create_tenant(&cluster).await?;
    let follower = backups.follow(&cluster, &[])?;
    for (id, name) in [(3, "a"), (2, "b"), (1, "c")] {
        cluster.kill(id)?;
        cluster.set_binary(id, None);
        cluster.start(id)?;
        cluster.wait_ready(id).await?;
        wait_for_output(&follower, "following cluster").await?;
        claim(&cluster, &tenant, name).await?;
    }
    wait::until("the version is active", WAIT_TIMEOUT, || async {
        let reply = cluster
            .connection(1)
            .send(hyper::Method::POST, "/v1/cluster/upgrade", None)
            .await;
        (reply.ok()?.status == 200).then_some(())
    })
    .await?;
    claim(&cluster, &tenant, "d").await?;
    wait_for_mark(&cluster).await?;
    let fulls = backups.files("full")?;
    let first = Backup::read(RealEnv::new().fs().as_ref(), &fulls[0])?;
    ensure!(fulls.len() == 1 && backups.replay(&[])? == "abcd");
    ensure!(first.state().version() < allocator::rules::NEWEST);
    ensure!(backups.replayed()?.state().version() == allocator::rules::NEWEST);
    wait::until(
        "the replayed state has the cluster's digest",
        WAIT_TIMEOUT,
        || async {
            backups.replay(&[]).ok()?;
            let digest = format!("{:032x}", backups.replayed().ok()?.state().digest());
            (cluster.digest(1, None).await.ok()?["digest"] == digest).then_some(())
        },
    )
    .await
}
