//! End-to-end tests of `ipamctl archive`, and of history queries with and without an archive.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use api::scalar::Time;
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use cluster_tests::process::Process;
use cluster_tests::wait::until;
use cluster_tests::{TestCluster, binary};
use raft_store::env::{Env, RealEnv};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::sleep;

pub(crate) const REALLOCATED_ADDRESS: &str = "10.0.0.7";

/// An operator with a tenant, a pool of one address, and a directory for files.
pub(crate) struct ArchiveFixture {
    endpoints: String,
    pub(crate) home: TempDir,
    /// Each holder of the address, with a time during its allocation.
    pub(crate) holders: Vec<(String, String)>,
}

impl ArchiveFixture {
    pub(crate) fn new(cluster: &TestCluster, token: Option<&str>) -> Result<Self> {
        let mut operator = Self {
            endpoints: String::new(),
            home: TempDir::with_prefix("ipam-archive-")?,
            holders: Vec::new(),
        };
        if let Some(token) = token {
            fs::write(operator.home.path().join("token"), token)?;
        }
        operator.connect_to(cluster);
        operator.run_expecting_success("tenant create isp")?;
        operator
            .run_expecting_success(&format!("pool create one --cidr {REALLOCATED_ADDRESS}/32"))?;
        operator.run_expecting_success("pool create many --cidr 10.1.0.0/16")?;
        Ok(operator)
    }

    pub(crate) fn connect_to(&mut self, cluster: &TestCluster) {
        let urls = cluster.addresses().into_iter();
        let urls: Vec<String> = urls.map(|address| format!("http://{address}")).collect();
        self.endpoints = urls.join(",");
    }

    fn configure_command(&self, mut command: Command, line: &str) -> Command {
        command.args(line.split(' ')).current_dir(self.home.path());
        command
            .env("HOME", self.home.path())
            .env("XDG_CONFIG_HOME", "");
        command
            .env("IPAMCTL_ENDPOINTS", &self.endpoints)
            .env("IPAMCTL_TENANT", "isp");
        if self.home.path().join("token").exists() {
            command.env("IPAMCTL_TOKEN_FILE", "token");
        }
        command
    }

    pub(crate) fn run(&self, line: &str) -> Result<Output> {
        Ok(self
            .configure_command(Command::new(binary::ipamctl_path()?), line)
            .output()?)
    }

    /// Everything that a successful command prints.
    pub(crate) fn run_expecting_success(&self, line: &str) -> Result<String> {
        self.run_expecting_exit_code(0, line)
    }

    pub(crate) fn run_expecting_exit_code(&self, code: i32, line: &str) -> Result<String> {
        let output = self.run(line)?;
        ensure!(output.status.code() == Some(code), "{line}: {output:?}");
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    }

    pub(crate) fn json(&self, line: &str) -> Result<Value> {
        let output = self.run(&format!("{line} -o json"))?;
        ensure!(output.status.success(), "{line}: {output:?}");
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// Gives the address to the next claim, and notes a time that is well inside its allocation.
    pub(crate) async fn reallocate(&mut self, margin: Duration) -> Result<()> {
        if let Some((last, _)) = self.holders.last() {
            self.run_expecting_success(&format!("claim release {last} --yes"))?;
        }
        let name = format!("c{}", self.holders.len());
        self.run_expecting_success(&format!(
            "claim create {name} --pool one --owner line/{name} --description for-{name}"
        ))?;
        sleep(margin).await;
        self.holders.push((name, current_timestamp()));
        sleep(margin).await;
        Ok(())
    }

    /// Checks that `lookup --at` with these flags finds these holders.
    pub(crate) fn check_holders(&self, holders: &[(String, String)], flags: &str) -> Result<()> {
        for (name, at) in holders {
            let found = self.json(&format!("lookup {REALLOCATED_ADDRESS} --at {at}{flags}"))?;
            ensure!(
                found["allocation"]["owner"] == format!("line/{name}"),
                "{name} at {at}: {found}"
            );
            ensure!(found["historySince"].is_string(), "{found}");
        }
        Ok(())
    }

    fn archive_records(&self) -> Result<Vec<Value>> {
        let mut records: Vec<Value> = Vec::new();
        for entry in fs::read_dir(self.home.path().join("a"))? {
            let path = entry?.path();
            if path
                .extension()
                .is_some_and(|extension| extension == "jsonl")
            {
                for line in fs::read_to_string(path)?.lines() {
                    records.push(serde_json::from_str(line)?);
                }
            }
        }
        records.sort_by_key(|record| record["seq"].as_u64());
        ensure!(
            records
                .iter()
                .zip(1..)
                .all(|(record, seq)| record["seq"] == seq),
            "{records:?}"
        );
        Ok(records)
    }

    /// Checks that the archive has each event of the audit log once.
    fn check_all_events_archived(&self) -> Result<()> {
        let key = |event: &Value| json!([event["revision"], event["type"], event["actor"]]);
        let records = self.archive_records()?;
        let archived = records.iter().filter(|record| record["clockMs"].is_u64());
        let audit = self.json("audit -A")?;
        let audit = audit["items"].as_array().context("a list")?;
        ensure!(archived.map(key).eq(audit.iter().map(key)), "{records:?}");
        Ok(())
    }

    /// Restores a backup into a new single-node cluster, and uses that from now on.
    pub(crate) async fn restore(&mut self, backup: &str) -> Result<TestCluster> {
        let cluster = TestCluster::unstarted(1, &[], None)?;
        restore_into(&self.home.path().join(backup), cluster.data_dir(1))?;
        let cluster = cluster.start_and_wait().await?;
        self.connect_to(&cluster);
        Ok(cluster)
    }
}

fn restore_into(backup: &Path, directory: &Path) -> Result<()> {
    let mut command = Command::new(binary::ipamd_path()?);
    command
        .args(["restore", "--from"])
        .arg(backup)
        .arg("--data-dir")
        .arg(directory);
    let output = command.output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

fn current_timestamp() -> String {
    Time(RealEnv::new().wall_ms()).to_string()
}

const ALLOCATION_TIME_MARGIN: Duration = Duration::from_millis(500);

/// Claims blocks in batches of a hundred.
async fn create_claims_in_batches(
    cluster: &TestCluster,
    node: u64,
    batches: std::ops::Range<u32>,
) -> Result<()> {
    for batch in batches {
        let claim = |number| json!({ "createClaim": { "name": format!("f{batch}-{number}"), "pool": "many" } });
        let body = json!({ "atomic": true, "operations": (0..100).map(claim).collect::<Vec<_>>() });
        cluster
            .connection(node)
            .with_token(ADMIN_TOKEN)
            .post("/v1/tenants/isp/batch", &body)
            .await?
            .expect(200)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archive_has_each_event_once_despite_kills_full_disk_and_failover() -> Result<()> {
    let (mut cluster, _token) = start_secured_cluster(3, &[]).await?;
    let mut operator = ArchiveFixture::new(&cluster, Some(ADMIN_TOKEN))?;
    let follower = |operator: &ArchiveFixture| {
        let mut command =
            operator.configure_command(Command::new(binary::ipamctl_path()?), "archive a --follow");
        Process::start(&mut command, &operator.home.path().join("log"))
    };
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    create_claims_in_batches(&cluster, 1, 0..3).await?;
    // A limit on the size of files fails a write half-way, as a full disk does.
    let mut limited = Command::new("sh");
    limited
        .args(["-c", "trap '' XFSZ; ulimit -f 20; exec \"$0\" \"$@\""])
        .arg(binary::ipamctl_path()?);
    let output = operator.configure_command(limited, "archive a").output()?;
    ensure!(
        String::from_utf8_lossy(&output.stderr).contains("cannot write"),
        "{output:?}"
    );
    for round in 0..6 {
        let mut archiver = follower(&operator)?;
        create_claims_in_batches(&cluster, 1, 3 + round..4 + round).await?;
        sleep(Duration::from_millis(u64::from(round) * 30)).await;
        archiver.kill()?;
    }
    let mut archiver = follower(&operator)?;
    let has_all = || std::future::ready(operator.check_all_events_archived().ok());
    until("the archive catches up", Duration::from_mins(1), has_all).await?;
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    cluster.kill(1)?;
    let writes = || std::future::ready(operator.run_expecting_success("tenant create isp").ok());
    until("another node leads", Duration::from_mins(1), writes).await?;
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    let has_all = || std::future::ready(operator.check_all_events_archived().ok());
    until(
        "the archive follows another node",
        Duration::from_mins(1),
        has_all,
    )
    .await?;
    ensure!(
        operator
            .run_expecting_exit_code(5, "archive a")?
            .contains("another archiver")
    );
    archiver.kill()?;
    ensure!(operator.json("archive a")?["events"] == 0);
    operator.check_all_events_archived()?;

    cluster.kill_all()?;
    operator.check_holders(&operator.holders, " --archive a")?;
    let text = operator.run_expecting_success(&format!(
        "lookup {REALLOCATED_ADDRESS} --at {} --archive a",
        operator.holders[1].1
    ))?;
    ensure!(
        text.contains("token:bootstrap") && text.contains("for-c1"),
        "{text}"
    );
    let listed = operator.json(&format!("history {REALLOCATED_ADDRESS} --archive a"))?;
    ensure!(
        listed["items"][1]["toBy"] == "token:bootstrap" && listed["items"][2]["claim"] == "c2",
        "{listed}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_events_are_reported_by_the_archive_the_history_and_a_metric() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut operator = ArchiveFixture::new(&cluster, None)?;
    operator.run_expecting_success("cluster settings --events-max-count 1000 --yes")?;
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    operator.run_expecting_success("archive a")?;
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    create_claims_in_batches(&cluster, 1, 0..12).await?;

    let since = operator.json("history --claim c1")?["historySince"].take();
    let since = since.as_str().context("a date")?;
    ensure!(*since > *operator.holders[2].1);
    let lost = format!(
        "lookup {REALLOCATED_ADDRESS} --at {}",
        operator.holders[1].1
    );
    for text in [
        operator.run_expecting_success("history --claim c1")?,
        operator.run_expecting_success("audit --limit 1")?,
        operator.run_expecting_exit_code(4, &lost)?,
    ] {
        ensure!(
            text.contains(&format!("history reaches back to {since}")),
            "{text}"
        );
    }
    until(
        "the shortfall is exported",
        Duration::from_secs(30),
        || async {
            let metrics = cluster.connection(1).get("/metrics").await.ok()?;
            String::from_utf8_lossy(&metrics.body)
                .contains("\nipam_history_shortfall_seconds 3153")
                .then_some(())
        },
    )
    .await?;

    ensure!(
        operator
            .run_expecting_exit_code(5, "archive a")?
            .contains("dropped them before they were archived")
    );
    operator.run_expecting_success("archive a")?;
    ensure!(
        operator
            .run_expecting_exit_code(4, &format!("{lost} --archive a"))?
            .contains("is unknown")
    );
    operator.check_holders(&operator.holders[..1], " --archive a")?;
    operator.check_holders(&operator.holders[2..], " --archive a")?;
    // An archive that begins late knows the holders from before, too.
    operator.run_expecting_success("archive late")?;
    operator.check_holders(&operator.holders[2..], " --archive late")?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archive_continues_after_restore_and_rejects_other_clusters() -> Result<()> {
    let (lost, other) = (
        TestCluster::single_node().await?,
        TestCluster::single_node().await?,
    );
    let mut operator = ArchiveFixture::new(&lost, None)?;
    operator.run_expecting_success("archive early")?;
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    operator.run_expecting_success("cluster backup backup")?;
    operator.reallocate(ALLOCATION_TIME_MARGIN).await?;
    operator.run_expecting_success("archive a")?;
    let records = operator.archive_records()?;
    operator.connect_to(&other);
    ensure!(
        operator
            .run_expecting_exit_code(5, "archive a")?
            .contains("another cluster")
    );
    ensure!(operator.archive_records()? == records);

    for _ in 0..2 {
        let _restored = operator.restore("backup").await?;
        sleep(ALLOCATION_TIME_MARGIN).await;
        let disputed = format!(
            "lookup {REALLOCATED_ADDRESS} --at {} --archive a",
            current_timestamp()
        );
        for directory in ["a", "early"] {
            ensure!(
                operator
                    .run_expecting_exit_code(5, &format!("archive {directory}"))?
                    .contains("restored from a backup")
            );
            operator.run_expecting_success(&format!("archive {directory}"))?;
        }
        ensure!(operator.archive_records()?.starts_with(&records));
        operator.check_holders(&operator.holders, " --archive a")?;
        operator.run_expecting_exit_code(4, &disputed)?;
        let listed = operator.json(&format!("history {REALLOCATED_ADDRESS} --archive early"))?;
        ensure!(
            listed["items"][0]["fromRevision"].is_u64(),
            "the events before the backup are there: {listed}"
        );
        operator.run_expecting_exit_code(
            4,
            &format!(
                "lookup {REALLOCATED_ADDRESS} --at {} --archive early",
                operator.holders[1].1
            ),
        )?;
    }
    operator.connect_to(&lost);
    ensure!(
        operator
            .run_expecting_exit_code(5, "archive a")?
            .contains("was replaced")
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn historical_lookup_covers_all_address_spaces_and_shows_description() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let operator = ArchiveFixture::new(&cluster, None)?;
    operator.run_expecting_success("pool create lab --cidr 10.9.0.0/32 --space lab")?;
    operator.run_expecting_success("claim create printer --pool lab --description second-floor")?;
    sleep(ALLOCATION_TIME_MARGIN).await;
    let lookup = format!("lookup 10.9.0.0 --at {}", current_timestamp());
    sleep(ALLOCATION_TIME_MARGIN).await;
    operator.run_expecting_success("claim release printer --yes")?;
    operator.run_expecting_success("pool delete lab --yes")?;
    operator.run_expecting_success("archive a")?;
    for text in [
        operator.run_expecting_success(&lookup)?,
        operator.run_expecting_success(&format!("{lookup} --archive a"))?,
    ] {
        ensure!(
            text.contains("space lab, pool lab: 10.9.0.0/32 held by claim printer (second-floor)"),
            "{text}"
        );
    }
    Ok(())
}
