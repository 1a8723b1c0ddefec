//! Describes and measures the benchmark host: its hardware, sync latency, CPU steal time, and the nodes' memory use.

use std::fs::File;
use std::io::Write;

use anyhow::{Context, Result, bail};
use cluster_tests::TestCluster;
use tokio::time::Instant;

use crate::latencies::Latencies;
use crate::report::{decimal, millis};

/// Appends that are synced to learn what a sync costs.
const SYNCS: usize = 200;

pub(crate) fn describe() -> Result<Vec<(&'static str, String)>> {
    let cores = std::thread::available_parallelism()?.to_string();
    let model = std::fs::read_to_string("/proc/cpuinfo")
        .unwrap_or_default()
        .lines()
        .find_map(|line| {
            Some(
                line.strip_prefix("model name")?
                    .trim_start_matches([' ', '\t', ':'])
                    .to_owned(),
            )
        })
        .unwrap_or_else(|| "unknown".to_owned());
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease")
        .unwrap_or_default()
        .trim()
        .to_owned();
    let build = if cfg!(debug_assertions) {
        "with debug assertions: not for figures"
    } else {
        "release"
    };
    Ok(vec![
        ("cores", cores),
        ("processor", model),
        ("kernel", kernel),
        ("fdatasync of 512 bytes, p50/p99 ms", sync_cost()?),
        ("build", build.to_owned()),
    ])
}

fn sync_cost() -> Result<String> {
    let mut file: File = tempfile::tempfile()?;
    let mut times = Latencies::default();
    for _ in 0..SYNCS {
        file.write_all(&[7; 512])?;
        let started = Instant::now();
        file.sync_data()?;
        times.push(started.elapsed());
    }
    let [half, most] = times.percentiles([50, 99]);
    Ok(format!("{} / {}", millis(half), millis(most)))
}

/// The ticks of all CPUs since boot.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Processors {
    /// Steal time, in which the hypervisor ran something else.
    taken: f64,
    all: f64,
}

impl Processors {
    pub(crate) fn now() -> Result<Self> {
        let stat = std::fs::read_to_string("/proc/stat")?;
        let line = stat.lines().next().context("the line of all processors")?;
        let ticks = line.split_whitespace().skip(1).map(str::parse::<f64>);
        let ticks: Vec<f64> = ticks.collect::<Result<_, _>>()?;
        let Some((times, taken)) = ticks.get(..8).zip(ticks.get(7)) else {
            bail!("eight times at least: {line}");
        };
        Ok(Self {
            taken: *taken,
            all: times.iter().sum(),
        })
    }

    /// The share of steal time since `earlier`. A virtual machine is slower while its hypervisor is busy.
    pub(crate) fn taken_since(self, earlier: Self) -> String {
        let share = (self.taken - earlier.taken) / (self.all - earlier.all).max(1.0);
        format!("{} %", decimal(100.0 * share, 0))
    }
}

pub(crate) const MEBIBYTE: f64 = 1_048_576.0;

/// The resident memory of the cluster's largest node, in bytes.
pub(crate) fn resident(cluster: &TestCluster) -> Result<f64> {
    let mut most = 0.0;
    for id in cluster.ids() {
        let process = cluster.process_id(id).context("the node runs")?;
        let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kibibytes = line.and_then(|line| line.trim().strip_suffix(" kB"));
        let kibibytes: f64 = kibibytes.context("VmRSS in kB")?.parse()?;
        most = f64::max(most, kibibytes * 1_024.0);
    }
    Ok(most)
}
