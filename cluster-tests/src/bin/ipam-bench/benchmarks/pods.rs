//! Benchmark of CNI `ADD` latency for `ipam-cni` and host-local, with one process per pod as in a container runtime.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::fill;
use crate::latencies::Latencies;
use crate::peers::host_local::{HostLocal, plugin_add};
use crate::report::{Table, Verdicts, decimal, millis};

/// Addresses that are held meanwhile.
const HELD: [u32; 4] = [10, 300, 8_900, 1_000_000];
/// host-local reads as many files for each address.
const HELD_BY_HOST_LOCAL_MAX: u32 = 8_900;
const ADDED: u32 = 50;
const ADD_BUDGET: Duration = Duration::from_millis(5);
const TOGETHER: u32 = 100;
const TOGETHER_BUDGET: Duration = Duration::from_millis(500);
const MEBIBYTE: f64 = 1_048_576.0;
const SIZE_MAX: f64 = 8.0;

pub(crate) async fn measure(host_local: Option<&Path>) -> Result<Table> {
    let cluster = TestCluster::three().await?;
    let tenant = fill::tenant_with_pool(&cluster).await?;
    let plugin = Plugin::new(&cluster)?;
    let mut verdicts = Verdicts::new("pods");
    let mut other = host_local.map(HostLocal::new).transpose()?;
    let mut filled = 0;
    for held in HELD {
        fill::claims(&cluster, &tenant, filled..held, fill::plain_claim).await?;
        filled = held;
        let mut other = other.as_mut().filter(|_| held <= HELD_BY_HOST_LOCAL_MAX);
        if let Some(other) = &mut other {
            other.hold(held)?;
        }
        let (mut own, mut others) = (Latencies::default(), Latencies::default());
        for number in 0..ADDED {
            own.push(plugin.add(&format!("{held}-{number}"))?);
            if let Some(other) = &mut other {
                others.push(other.add()?);
            }
        }
        let [half, most] = own.percentiles([50, 95]);
        verdicts.at_most(
            &format!("ipam-cni, {held} held: one more, p50"),
            half,
            ADD_BUDGET,
        );
        verdicts.tell(
            &format!("ipam-cni, {held} held: p95"),
            format!("{} ms", millis(most)),
        );
        if other.is_some() {
            let [half, most] = others.percentiles([50, 95]).map(millis);
            verdicts.tell(
                &format!("host-local, {held} held: one more"),
                format!("p50 {half}, p95 {most} ms"),
            );
        }
    }
    let together = plugin.together().await?;
    verdicts.at_most(
        &format!("{TOGETHER} at once, all done"),
        together,
        TOGETHER_BUDGET,
    );
    let size = f64::from(u32::try_from(std::fs::metadata(&plugin.program)?.len())?) / MEBIBYTE;
    verdicts.judge(
        "size of the program",
        format!("{} MiB", decimal(size, 1)),
        format!("{} MiB", decimal(SIZE_MAX, 0)),
        size <= SIZE_MAX,
    );
    Ok(verdicts.table())
}

/// `ipam-cni` on a machine of its own.
struct Plugin {
    program: PathBuf,
    ipam: Value,
    _state: TempDir,
}

impl Plugin {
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
            program: binary::ipam_cni()?,
            ipam,
            _state: state,
        })
    }

    fn add(&self, container: &str) -> Result<Duration> {
        plugin_add(&self.program, container, &self.ipam)
    }

    /// Adds many containers at once: how long until the last has its address.
    async fn together(&self) -> Result<Duration> {
        let begun = Instant::now();
        let mut pods = JoinSet::new();
        for number in 0..TOGETHER {
            let (program, ipam) = (self.program.clone(), self.ipam.clone());
            pods.spawn_blocking(move || plugin_add(&program, &format!("together-{number}"), &ipam));
        }
        while let Some(pod) = pods.join_next().await {
            pod??;
        }
        Ok(begun.elapsed())
    }
}
