//! Benchmark of CNI `ADD` latency for `ipam-cni` and host-local, with one process per pod as in a container runtime.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::fill;
use crate::latencies::Latencies;
use crate::peers::host_local::{HostLocal, time_cni_add};
use crate::report::{BudgetTable, Table, format_decimal, format_millis};

/// The numbers of existing allocations to measure with.
const EXISTING_ALLOCATION_COUNTS: [u32; 4] = [10, 300, 8_900, 1_000_000];
/// host-local reads one file per allocation for each ADD.
const HOST_LOCAL_ALLOCATIONS_MAX: u32 = 8_900;
const SAMPLE_COUNT: u32 = 50;
const CONCURRENT_ADD_COUNT: u32 = 100;
const MEBIBYTE: f64 = 1_048_576.0;
const PLUGIN_SIZE_MIB_MAX: f64 = 8.0;

pub(crate) async fn benchmark_cni_add(host_local: Option<&Path>) -> Result<Table> {
    let cluster = TestCluster::three_nodes().await?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    let plugin = CniPlugin::new(&cluster)?;
    let size = plugin.stripped_size_mib()?;
    let mut verdicts = BudgetTable::new("pods");
    let mut other = host_local.map(HostLocal::new).transpose()?;
    let mut filled = 0;
    for held in EXISTING_ALLOCATION_COUNTS {
        fill::create_claims_in_batches(&cluster, &tenant, filled..held, fill::plain_claim_body)
            .await?;
        filled = held;
        let mut other = other
            .as_mut()
            .filter(|_| held <= HOST_LOCAL_ALLOCATIONS_MAX);
        if let Some(other) = &mut other {
            other.prefill(held)?;
        }
        let (mut own, mut others) = (Latencies::default(), Latencies::default());
        for number in 0..SAMPLE_COUNT {
            own.push(plugin.time_add(&format!("{held}-{number}"))?);
            if let Some(other) = &mut other {
                others.push(other.time_next_add()?);
            }
        }
        let [p50, p95] = own.percentiles([50, 95]);
        verdicts.add_time(&format!("ipam-cni, {held} held: one more, p50"), p50);
        verdicts.add_time(&format!("ipam-cni, {held} held: p95"), p95);
        if other.is_some() {
            let [p50, p95] = others.percentiles([50, 95]).map(format_millis);
            verdicts.add_without_budget(
                &format!("host-local, {held} held: one more"),
                format!("p50 {p50}, p95 {p95} ms"),
            );
        }
    }
    let elapsed = plugin.time_concurrent_adds().await?;
    verdicts.add_time(
        &format!("{CONCURRENT_ADD_COUNT} at once, all done"),
        elapsed,
    );
    verdicts.add_with_verdict(
        "size of the stripped program",
        format!("{} MiB", format_decimal(size, 1)),
        format!("{} MiB", format_decimal(PLUGIN_SIZE_MIB_MAX, 0)),
        size <= PLUGIN_SIZE_MIB_MAX,
    );
    Ok(verdicts.into_table())
}

/// `ipam-cni` with its own state directory.
struct CniPlugin {
    program: PathBuf,
    ipam: Value,
    _state: TempDir,
}

impl CniPlugin {
    fn new(cluster: &TestCluster) -> Result<Self> {
        let state = TempDir::with_prefix("ipam-bench-cni-")?;
        let addresses = cluster.addresses();
        let endpoints: Vec<String> = addresses
            .iter()
            .map(|address| format!("http://{address}"))
            .collect();
        let ipam = json!({
            "type": "ipam-cni",
            "endpoints": endpoints,
            "tenant": "bench",
            "pools": "p",
            "stateDir": state.path(),
        });
        Ok(Self {
            program: binary::ipam_cni_path()?,
            ipam,
            _state: state,
        })
    }

    /// The `dist` profile has line tables. `deploy/build-programs` strips them from releases, and keeps the symbols.
    fn stripped_size_mib(&self) -> Result<f64> {
        let folder = TempDir::with_prefix("ipam-bench-strip-")?;
        let copy = folder.path().join("ipam-cni");
        let mut strip = Command::new("strip");
        strip.args(["--strip-debug", "-o"]);
        let status = strip.args([&copy, &self.program]).status();
        ensure!(status.context("running strip")?.success(), "strip failed");
        Ok(f64::from(u32::try_from(copy.metadata()?.len())?) / MEBIBYTE)
    }

    fn time_add(&self, container: &str) -> Result<Duration> {
        time_cni_add(&self.program, container, &self.ipam)
    }

    /// Adds many containers concurrently, and returns the total time.
    async fn time_concurrent_adds(&self) -> Result<Duration> {
        let started = Instant::now();
        let mut pods = JoinSet::new();
        for number in 0..CONCURRENT_ADD_COUNT {
            let (program, ipam) = (self.program.clone(), self.ipam.clone());
            pods.spawn_blocking(move || {
                time_cni_add(&program, &format!("together-{number}"), &ipam)
            });
        }
        while let Some(pod) = pods.join_next().await {
            pod??;
        }
        Ok(started.elapsed())
    }
}
