//! Benchmark of three nodes with ten million claims: memory, disk space, search, further claims and a restart.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::cluster::STABLE_LEADER_FLAGS;
use cluster_tests::tenant::Tenant;
use tokio::time::Instant;

use super::compare::peak_resident_mib;
use super::reads::format_medians;
use crate::fill;
use crate::load::IpamdClaimTarget;
use crate::report::{BudgetTable, Table};
use crate::rounds::{RoundsConfig, median_duration};

const CLAIM_COUNT: u32 = 10_000_000;
const CONNECTION_COUNT: usize = 64;
const SEARCH_TIMEOUT: Duration = Duration::from_mins(2);
const RESTART_TIMEOUT: Duration = Duration::from_mins(10);

pub(crate) async fn benchmark_scale(rounds: RoundsConfig) -> Result<Table> {
    // An election would fail the batches, which keep the shared disk busy for minutes.
    let mut cluster = TestCluster::with_flags(STABLE_LEADER_FLAGS).await?;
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
    let peak_memory = |cluster: &TestCluster| {
        let mib = cluster.process_id(follower).and_then(peak_resident_mib);
        mib.map(|mib| format!("{mib} MiB"))
            .context("the node has ended")
    };
    table.add_without_budget("peak resident memory of a node", peak_memory(&cluster)?);
    let disk_mib = disk_usage_bytes(cluster.data_dir(follower))? >> 20;
    table.add_without_budget("its data directory", format!("{disk_mib} MiB"));

    let last = fill::plain_claim_body(CLAIM_COUNT - 1);
    let name = last["name"].as_str().context("a name")?;
    let mut searches = Vec::new();
    for _ in 0..rounds.count {
        searches.push(time_search(&cluster, &tenant, name).await?);
    }
    table.add_time("search for one name", median_duration(searches));

    let target = Arc::new(IpamdClaimTarget::new(&cluster, &tenant, &["p"]));
    let medians = rounds.run_interleaved(CONNECTION_COUNT, &[target]).await?;
    let what = format!("further claims at {CONNECTION_COUNT} connections");
    table.add_without_budget(&what, format_medians(medians[0]));

    cluster.kill(follower)?;
    let started = Instant::now();
    cluster.start(follower)?;
    cluster.wait_ready_within(follower, RESTART_TIMEOUT).await?;
    table.add_time("restart after `kill -9`, until ready", started.elapsed());
    let claim = tenant.path(&format!("claims/{name}"));
    cluster
        .connection(follower)
        .get(&claim)
        .await?
        .expect(200)?;
    table.add_without_budget(
        "peak resident memory of the restart",
        peak_memory(&cluster)?,
    );
    Ok(table.into_table())
}

async fn time_search(cluster: &TestCluster, tenant: &Tenant, name: &str) -> Result<Duration> {
    let mut connection = cluster.connection(1).with_deadline(SEARCH_TIMEOUT);
    let started = Instant::now();
    let path = tenant.path(&format!("search?q={name}"));
    let found = connection.get(&path).await?.expect(200)?;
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
