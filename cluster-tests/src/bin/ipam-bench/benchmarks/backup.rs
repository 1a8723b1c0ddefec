//! Benchmark of the continuous backup: the follower's lag, its cost in throughput, and the time to restore a long log.

use std::collections::HashMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::process::Process;
use cluster_tests::{STABLE_LEADER_FLAGS, TestCluster, binary, wait};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::compare::peak_resident_mib;
use super::compare_builds::format_comparison;
use crate::fill;
use crate::latencies::Latencies;
use crate::load::{
    CLAIM_NAME_SIZE, ClaimClient, IpamdClaimTarget, LoadClient, LoadTarget, OpenLoopConfig,
    run_closed_loop, run_open_loop,
};
use crate::report::{BudgetTable, Table};
use crate::rounds::RoundsConfig;

const LAG_CLAIMS_PER_SECOND: u32 = 1_000;
const LAG_DURATION: Duration = Duration::from_secs(30);
/// A measured lag is too long by up to this.
const LOG_POLL_INTERVAL: Duration = Duration::from_millis(2);

const FULL_LOAD_CONNECTIONS: usize = 64;
/// More than the default, whose medians vary by more than the follower costs.
const FULL_LOAD_ROUNDS: RoundsConfig = RoundsConfig {
    count: 15,
    duration: Duration::from_secs(2),
};
/// The minimum ratio of the throughput with a follower to that without.
const RATE_RATIO_MIN: f64 = 0.85;

const RESTORED_CLAIMS_MIN: u64 = 1_000_000;
const FOLLOWER_TIMEOUT: Duration = Duration::from_mins(2);

/// A running `ipamctl cluster backup --follow`.
struct Follower {
    process: Process,
    /// The subdirectory of the cluster that it follows.
    directory: PathBuf,
    home: TempDir,
}

/// The bytes of the follower's log files, and when they appeared.
#[derive(Default)]
struct LogTail {
    bytes: Vec<u8>,
    /// The length of `bytes` after each poll, and the time of that poll.
    polls: Vec<(usize, Instant)>,
    offsets: HashMap<PathBuf, u64>,
}

/// Claims whose response is their name and the time of their acknowledgement.
struct TimedClaimTarget(IpamdClaimTarget);

struct TimedClaimClient(ClaimClient);

pub(crate) async fn benchmark_continuous_backup() -> Result<Table> {
    let mut verdicts = BudgetTable::new("backup");
    measure_lag(&mut verdicts).await?;

    // An election would fail the load, which lasts for minutes.
    let (cluster, target) = start_cluster(STABLE_LEADER_FLAGS).await?;
    let target = Arc::new(target);
    let mut follower = Follower::start(&cluster).await?;
    let first_backup = files_with_extension(&follower.directory, "full")?;
    measure_rate(&target, &mut verdicts).await?;

    // Single claims, because batches would make a log with far fewer commands.
    let load = FULL_LOAD_ROUNDS.closed_loop_config(FULL_LOAD_CONNECTIONS);
    while count_claims(&cluster).await? < RESTORED_CLAIMS_MIN {
        run_closed_loop(&target, load).await?;
    }
    let claim_count = count_claims(&cluster).await?;
    follower.wait_until_complete(&cluster).await?;
    let peak_mib = peak_resident_mib(follower.process.id()).context("the follower has ended")?;
    let what = "peak resident memory of the follower";
    verdicts.add_without_budget(what, format!("{peak_mib} MiB"));
    follower.process.stop(FOLLOWER_TIMEOUT).await?;
    drop(cluster);

    // Without the later full backups, the restore replays the entire log.
    for path in files_with_extension(&follower.directory, "full")? {
        if !first_backup.contains(&path) {
            std::fs::remove_file(path)?;
        }
    }
    let mut log_size = 0;
    for path in files_with_extension(&follower.directory, "log")? {
        log_size += path.metadata()?.len();
    }
    verdicts.add_without_budget("size of the log", format!("{} MiB", log_size / (1 << 20)));
    let elapsed = match time_restore(&follower, claim_count) {
        Ok(elapsed) => elapsed,
        Err(error) => {
            // The other results took minutes, and are still valid.
            verdicts.into_table().print();
            return Err(error);
        }
    };
    let what = format!("restore of a log of {claim_count} claims");
    verdicts.add_time(&what, elapsed);
    Ok(verdicts.into_table())
}

async fn measure_lag(verdicts: &mut BudgetTable) -> Result<()> {
    let (cluster, target) = start_cluster(&[]).await?;
    let target = Arc::new(TimedClaimTarget(target));
    let follower = Follower::start(&cluster).await?;
    let mut load = Box::pin(async {
        let config = OpenLoopConfig::at_rate(LAG_CLAIMS_PER_SECOND, LAG_DURATION);
        let result = run_open_loop(&target, config).await?;
        follower.wait_until_complete(&cluster).await?;
        anyhow::Ok(result)
    });
    let mut tail = LogTail::default();
    let result = loop {
        tokio::select! {
            result = &mut load => break result?,
            () = sleep(LOG_POLL_INTERVAL) => tail.poll(&follower.directory)?,
        }
    };
    tail.poll(&follower.directory)?;

    let [median, p99, longest] = tail.lags(result.responses())?.percentiles([50, 99, 100]);
    let what = format!("lag at {:.0} claims/s: p99", result.requests_per_second());
    verdicts.add_time(&what, p99);
    for (what, lag) in [("the same: p50", median), ("the same: longest", longest)] {
        verdicts.add_time(what, lag);
    }
    Ok(())
}

/// Alternates with a second cluster. A follower that was paused instead would spend its rounds catching up.
async fn measure_rate(followed: &Arc<IpamdClaimTarget>, verdicts: &mut BudgetTable) -> Result<()> {
    let (_cluster, unfollowed) = start_cluster(STABLE_LEADER_FLAGS).await?;
    let targets = [Arc::new(unfollowed), Arc::clone(followed)];
    let medians = FULL_LOAD_ROUNDS
        .run_interleaved(FULL_LOAD_CONNECTIONS, &targets)
        .await?;
    let (without, with) = (medians[0].rate, medians[1].rate);
    verdicts.add_with_verdict(
        &format!("claims/s at {FULL_LOAD_CONNECTIONS} connections: without, with a follower"),
        format_comparison(without, with, 0),
        format!("{RATE_RATIO_MIN} times"),
        with >= without * RATE_RATIO_MIN,
    );
    Ok(())
}

/// Fails unless all claims are restored. The log has a gap if the follower ever fell too far behind.
fn time_restore(follower: &Follower, claim_count: u64) -> Result<Duration> {
    let mut command = Command::new(binary::ipamd_path()?);
    command.args(["restore", "--from"]).arg(&follower.directory);
    command
        .arg("--data-dir")
        .arg(follower.home.path().join("restored"));
    let started = Instant::now();
    let output = command.output()?;
    let elapsed = started.elapsed();
    let report = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(
        output.status.success() && report.contains(&format!(" {claim_count} claims")),
        "{claim_count} claims were not restored:\n{report}\nthe follower's output:\n{}",
        follower.process.output()
    );
    Ok(elapsed)
}

async fn start_cluster(flags: &[&str]) -> Result<(TestCluster, IpamdClaimTarget)> {
    let cluster = TestCluster::with_flags(flags).await?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    let target = IpamdClaimTarget::new(&cluster, &tenant, &["p"]);
    Ok((cluster, target))
}

async fn count_claims(cluster: &TestCluster) -> Result<u64> {
    let path = "/v1/tenants/bench/pools/p?consistency=linearizable";
    let pool = cluster.connection(1).get(path).await?.expect(200)?;
    let count = pool["status"]["claims"]["allocated"].as_u64();
    count.context("the number of claims")
}

/// Sorted by name, which is the order in which the follower wrote them.
fn files_with_extension(directory: &Path, extension: &str) -> Result<Vec<PathBuf>> {
    let mut paths = list_directory(directory)?;
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    paths.sort();
    Ok(paths)
}

fn list_directory(directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    std::fs::read_dir(directory)?
        .map(|entry| entry.map(|entry| entry.path()))
        .collect()
}

impl Follower {
    /// Returns once it has a full backup and its first mark.
    async fn start(cluster: &TestCluster) -> Result<Self> {
        let home = TempDir::with_prefix("ipam-backup-")?;
        let root = home.path().join("backup");
        let mut command = Command::new(binary::ipamctl_path()?);
        command.args(["cluster", "backup", "--follow"]).arg(&root);
        for address in cluster.addresses() {
            command.arg("--endpoint").arg(format!("http://{address}"));
        }
        let process = Process::start(&mut command, &home.path().join("output"))?;
        let is_following =
            || async { process.output().contains("following cluster").then_some(()) };
        wait::until("the follower has started", FOLLOWER_TIMEOUT, is_following)
            .await
            .with_context(|| process.output())?;
        let directory = list_directory(&root)?
            .into_iter()
            .find(|path| path.is_dir());
        Ok(Self {
            process,
            directory: directory.context("the cluster's subdirectory")?,
            home,
        })
    }

    /// Waits for a mark that is later than this call.
    async fn wait_until_complete(&self, cluster: &TestCluster) -> Result<()> {
        let called = Instant::now();
        let is_complete = || async move {
            let waited = called.elapsed();
            let status = cluster.status(1).await.ok()?;
            let lag = Duration::from_millis(status["backup"]["followerLagMs"].as_u64()?);
            (lag < waited).then_some(())
        };
        wait::until("the follower has caught up", FOLLOWER_TIMEOUT, is_complete)
            .await
            .with_context(|| self.process.output())
    }
}

impl LogTail {
    fn poll(&mut self, directory: &Path) -> Result<()> {
        for path in files_with_extension(directory, "log")? {
            let mut file = File::open(&path)?;
            let offset = self.offsets.entry(path).or_default();
            file.seek(SeekFrom::Start(*offset))?;
            *offset += u64::try_from(file.read_to_end(&mut self.bytes)?)?;
        }
        self.polls.push((self.bytes.len(), Instant::now()));
        Ok(())
    }

    /// The time from each acknowledgement until the claim was in a file. It searches for the names, because a response
    /// has no log index.
    fn lags<'a>(&self, claims: impl Iterator<Item = &'a (String, Instant)>) -> Result<Latencies> {
        let mut missing: HashMap<&[u8], Instant> = claims
            .map(|(name, acknowledged)| (name.as_bytes(), *acknowledged))
            .collect();
        let mut lags = Latencies::default();
        for (start, window) in self.bytes.windows(CLAIM_NAME_SIZE).enumerate() {
            if let Some(acknowledged) = missing.remove(window) {
                let end = start + CLAIM_NAME_SIZE;
                let index = self.polls.partition_point(|(length, _)| *length < end);
                let (_, seen) = self.polls[index];
                lags.push(seen.saturating_duration_since(acknowledged));
            }
        }
        ensure!(missing.is_empty(), "the log lacks {} claims", missing.len());
        Ok(lags)
    }
}

impl LoadTarget for TimedClaimTarget {
    type TargetConnection = TimedClaimClient;

    async fn connect(&self, number: usize) -> Result<TimedClaimClient> {
        self.0.connect(number).await.map(TimedClaimClient)
    }
}

impl LoadClient for TimedClaimClient {
    type Response = (String, Instant);

    async fn request(&mut self) -> Result<(String, Instant)> {
        self.0.request().await?;
        Ok((self.0.name.clone(), Instant::now()))
    }
}
