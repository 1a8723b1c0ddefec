//! Benchmark of three nodes with ten million claims: memory, disk space, search, further claims and a restart.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::tenant::Tenant;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::compare::peak_resident_mib;
use super::compare_builds::format_comparison;
use super::reads::format_medians;
use crate::load::IpamdClaimTarget;
use crate::report::{BudgetTable, Table, format_millis};
use crate::rounds::{RoundsConfig, median_duration};
use crate::{enterprise, fill};

const CLAIM_COUNT: u32 = 10_000_000;
const CONNECTION_COUNT: usize = 64;
const SEARCH_TIMEOUT: Duration = Duration::from_mins(2);
const RESTART_TIMEOUT: Duration = Duration::from_mins(10);

/// The budgets of a search and a restart, as shares of their times with the other build.
const SEARCH_RATIO_MAX: f64 = 1.0 / 3.0;
const RESTART_RATIO_MAX: f64 = 0.75;
const SMALL_SEARCH_TIME_MAX: Duration = Duration::from_millis(50);
/// How long after the start of the large search the small one starts.
const DELAY_BEFORE_SMALL_SEARCH: Duration = Duration::from_millis(100);

/// What one build has measured on a follower, in each round.
#[derive(Default)]
struct FollowerTimes {
    restarts: Vec<Duration>,
    searches: Vec<Duration>,
    /// The searches in a small tenant, while the large tenant's search runs.
    small_searches: Vec<Duration>,
    peak_memory_mib: u64,
}

/// With `other`, that build creates the claims, so that both builds can open the data. They then take turns on one follower.
pub(crate) async fn benchmark_scale(rounds: RoundsConfig, other: Option<&Path>) -> Result<Table> {
    let builds = enterprise::builds(other)?;
    // This cluster holds no elections, which would fail the batches while they keep the shared disk busy for minutes.
    let mut cluster = enterprise::start_cluster(&builds[0].1, 3).await?;
    let pool = json!({ "name": "p", "cidrs": ["10.0.0.0/24"] });
    let small = Tenant::with_pool(&mut cluster.connection(1), "small", &pool).await?;
    let last = fill::plain_claim_body(CLAIM_COUNT - 1);
    small
        .claim(&mut cluster.connection(1), &last)
        .await?
        .expect(201)?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    let mut table = BudgetTable::new("scale");
    let started = Instant::now();
    fill::create_claims_in_batches(&cluster, &tenant, 0..CLAIM_COUNT, fill::plain_claim_body)
        .await?;
    table.add_time(
        &format!("{CLAIM_COUNT} claims in batches"),
        started.elapsed(),
    );
    fill::wait_for_checkpoints(&cluster).await?;

    let follower = cluster.follower().await?;
    let peak_mib = peak_memory_mib(&cluster, follower)?;
    table.add_without_budget("peak resident memory of a node", format!("{peak_mib} MiB"));
    let disk_mib = disk_usage_bytes(cluster.data_dir(follower))? >> 20;
    table.add_without_budget("its data directory", format!("{disk_mib} MiB"));

    let target = Arc::new(IpamdClaimTarget::new(&cluster, &tenant, &["p"]));
    let medians = rounds.run_interleaved(CONNECTION_COUNT, &[target]).await?;
    let what = format!("further claims at {CONNECTION_COUNT} connections");
    table.add_without_budget(&what, format_medians(medians[0]));

    let name = last["name"].as_str().context("a name")?;
    let mut all: Vec<FollowerTimes> = builds.iter().map(|_| FollowerTimes::default()).collect();
    for _ in 0..rounds.count {
        for ((_, program), times) in builds.iter().zip(&mut all) {
            cluster.kill(follower)?;
            cluster.set_binary(follower, Some(program.clone()));
            let started = Instant::now();
            cluster.start(follower)?;
            cluster.wait_ready_within(follower, RESTART_TIMEOUT).await?;
            times.restarts.push(started.elapsed());
            times
                .searches
                .push(time_search(&cluster, follower, &tenant, name).await?);
            let beside = async {
                sleep(DELAY_BEFORE_SMALL_SEARCH).await;
                time_search(&cluster, follower, &small, name).await
            };
            let (large, beside) =
                tokio::join!(time_search(&cluster, follower, &tenant, name), beside);
            large?;
            times.small_searches.push(beside?);
            times.peak_memory_mib = times
                .peak_memory_mib
                .max(peak_memory_mib(&cluster, follower)?);
        }
    }
    add_follower_rows(&mut table, &all);
    Ok(table.into_table())
}

/// Adds the medians of the last build in `all`, and compares them with those of the build before it, if there is one.
fn add_follower_rows(table: &mut BudgetTable, all: &[FollowerTimes]) {
    let medians = |times_of: fn(&FollowerTimes) -> &Vec<Duration>| -> Vec<Duration> {
        all.iter()
            .map(|times| median_duration(times_of(times).clone()))
            .collect()
    };
    for (what, medians, ratio_max) in [
        (
            "restart after `kill -9`, until ready",
            medians(|times| &times.restarts),
            RESTART_RATIO_MAX,
        ),
        (
            "search for one name",
            medians(|times| &times.searches),
            SEARCH_RATIO_MAX,
        ),
    ] {
        match medians[..] {
            [other, this] => table.add_with_verdict(
                &format!("{what}, s: the other, this"),
                format_comparison(other.as_secs_f64(), this.as_secs_f64(), 2),
                format!("{ratio_max:.2} times"),
                this <= other.mul_f64(ratio_max),
            ),
            _ => table.add_time(what, medians[0]),
        }
    }
    let small = medians(|times| &times.small_searches);
    let small_texts: Vec<String> = small.iter().copied().map(format_millis).collect();
    table.add_with_verdict(
        "meanwhile, a search in a small tenant, ms, with each build",
        small_texts.join(", "),
        format!("{} ms", SMALL_SEARCH_TIME_MAX.as_millis()),
        small.last() <= Some(&SMALL_SEARCH_TIME_MAX),
    );
    let peaks = all.iter().map(|times| times.peak_memory_mib.to_string());
    let what = "peak resident memory after a restart, MiB, with each build";
    table.add_without_budget(what, peaks.collect::<Vec<_>>().join(", "));
}

fn peak_memory_mib(cluster: &TestCluster, node: u64) -> Result<u64> {
    let mib = cluster.process_id(node).and_then(peak_resident_mib);
    mib.context("the node has ended")
}

/// The time until a node has answered a search for one claim, including any retries after `too_busy`.
async fn time_search(
    cluster: &TestCluster,
    node: u64,
    tenant: &Tenant,
    name: &str,
) -> Result<Duration> {
    let mut connection = cluster.connection(node).with_deadline(SEARCH_TIMEOUT);
    let started = Instant::now();
    let path = tenant.path(&format!("search?q={name}"));
    let mut reply = connection.get(&path).await?;
    while reply.status == 429 && started.elapsed() < SEARCH_TIMEOUT {
        reply = connection.get(&path).await?;
    }
    let found = reply.expect(200)?;
    let count = found["items"].as_array().map(Vec::len);
    ensure!(count == Some(1), "the search found {found}");
    Ok(started.elapsed())
}

fn disk_usage_bytes(path: &Path) -> Result<u64> {
    let metadata = path.metadata()?;
    if metadata.is_dir() {
        path.read_dir()?
            .map(|entry| disk_usage_bytes(&entry?.path()))
            .sum()
    } else {
        Ok(metadata.blocks() * 512)
    }
}
