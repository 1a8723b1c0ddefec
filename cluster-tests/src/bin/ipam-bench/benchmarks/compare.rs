//! Benchmark of the time and memory that `ipamctl compare` needs for a large neighbour table.

use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::time::{Instant, sleep};

use crate::fill;
use crate::report::{BudgetTable, Table};

const CLAIM_COUNT: u32 = 1_000_000;
const NEIGHBOUR_COUNT: u32 = 100_000;
/// How many of the neighbours have no claim.
const UNCLAIMED_NEIGHBOUR_COUNT: u32 = 100;
const MEMORY_BUDGET_MIB: u64 = 300;

pub(crate) async fn benchmark_ipamctl_compare() -> Result<Table> {
    let cluster = TestCluster::three_nodes().await?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    fill::create_claims_in_batches(&cluster, &tenant, 0..CLAIM_COUNT, claim_body_with_mac).await?;
    let (input, output) = (NamedTempFile::new()?, NamedTempFile::new()?);
    let hosts = (0..NEIGHBOUR_COUNT)
        .map(|it| (it + UNCLAIMED_NEIGHBOUR_COUNT) * (CLAIM_COUNT / NEIGHBOUR_COUNT));
    std::fs::write(
        &input,
        hosts
            .map(neighbour_entry_json)
            .collect::<Value>()
            .to_string(),
    )?;

    let started = Instant::now();
    let mut compare = Command::new(binary::ipamctl_path()?)
        .env(
            "IPAMCTL_ENDPOINTS",
            format!("http://{}", cluster.address(1)),
        )
        .env("IPAMCTL_TENANT", "bench")
        .args(["compare", "-o", "json"])
        .arg(input.path())
        .stdin(Stdio::null())
        .stdout(output.reopen()?)
        .spawn()?;
    let mut peak_mib = 0;
    while compare.try_wait()?.is_none() {
        peak_mib = peak_resident_mib(compare.id()).unwrap_or(peak_mib);
        sleep(Duration::from_millis(10)).await;
    }
    let elapsed = started.elapsed();
    let result: Value = serde_json::from_slice(&std::fs::read(&output)?)?;
    let findings = result["items"].as_array().map(Vec::len);
    ensure!(
        findings == Some(UNCLAIMED_NEIGHBOUR_COUNT as usize),
        "{findings:?} findings"
    );

    let mut verdicts = BudgetTable::new("compare");
    let what = format!("{NEIGHBOUR_COUNT} addresses against {CLAIM_COUNT} claims");
    verdicts.add_time(&what, elapsed);
    verdicts.add_with_verdict(
        "peak resident memory of ipamctl",
        format!("{peak_mib} MiB"),
        format!("{MEMORY_BUDGET_MIB} MiB"),
        peak_mib <= MEMORY_BUDGET_MIB,
    );
    Ok(verdicts.into_table())
}

fn claim_body_with_mac(host: u32) -> Value {
    let mut claim = fill::plain_claim_body(host);
    claim["cidr"] = json!(format!("{}/32", host_address(host)));
    claim["labels"] = json!({ "mac": host_mac(host).replace(':', "-") });
    claim
}

/// An entry as `ip -j neigh` prints it.
fn neighbour_entry_json(host: u32) -> Value {
    json!({ "dst": host_address(host), "dev": "eth0", "lladdr": host_mac(host), "state": ["STALE"] })
}

pub(super) fn host_address(host: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 1).to_bits() + host)
}

pub(super) fn host_mac(host: u32) -> String {
    let bytes = host.to_be_bytes().map(|byte| format!("{byte:02x}"));
    format!("02:00:{}", bytes.join(":"))
}

/// `None` once the process has exited.
pub(super) fn peak_resident_mib(pid: u32) -> Option<u64> {
    peak_resident_kib(pid).map(|kib| u64::from(kib / 1024))
}

/// `None` once the process has exited.
pub(super) fn peak_resident_kib(pid: u32) -> Option<u32> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))?;
    peak.split_whitespace().next()?.parse().ok()
}
