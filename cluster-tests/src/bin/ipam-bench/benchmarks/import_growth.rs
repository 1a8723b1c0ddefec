//! Benchmark of whether importing networks with DHCP ranges takes time in proportion to their number.

use std::fmt::Write;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::binary;
use cluster_tests::tenant::Tenant;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::Instant;

use crate::enterprise::{self, start_cluster};
use crate::report::{BudgetTable, Table, format_decimal};
use crate::rounds::median_duration;

const NETWORK_COUNTS: [u32; 2] = [2_000, 20_000];
/// The maximum ratio of the two times.
const GROWTH_MAX: u32 = 12;

/// `other` imports only the smaller sheet, because with 0.6.0 the larger one takes a quarter of an hour.
pub(crate) async fn benchmark_import_growth(
    round_count: u32,
    other: Option<&Path>,
) -> Result<Table> {
    let mut verdicts = BudgetTable::new("import-growth");
    let mut runs = Vec::new();
    for (build, program) in enterprise::builds(other)? {
        runs.push((build, program, NETWORK_COUNTS[0], Vec::new()));
    }
    runs.push(("this", binary::ipamd_path()?, NETWORK_COUNTS[1], Vec::new()));
    for _ in 0..round_count {
        for (_, program, network_count, times) in &mut runs {
            times.push(time_import(program, *network_count).await?);
        }
    }
    let mut medians = Vec::new();
    for (build, _, network_count, times) in runs {
        let median = median_duration(times);
        verdicts.add_time(
            &format!("{build}: {network_count} networks with DHCP ranges"),
            median,
        );
        medians.push(median);
    }
    if let [.., small, large] = medians[..] {
        verdicts.add_with_verdict(
            "this: growth of the time",
            format!("{} times", format_decimal(large.div_duration_f64(small), 1)),
            format!("{GROWTH_MAX} times"),
            large <= small * GROWTH_MAX,
        );
    }
    Ok(verdicts.into_table())
}

/// The wall time of `ipamctl import` into a new single node of `program`.
async fn time_import(program: &Path, network_count: u32) -> Result<Duration> {
    let (node, directory) = (
        start_cluster(program, 1).await?,
        TempDir::with_prefix("ipam-import-")?,
    );
    let mut connection = node.connection(1);
    Tenant::create(&mut connection, "bench").await?;
    let mut sheet = "Name,Network,Gateway,DHCP range\n".to_owned();
    for network in 0..network_count {
        let [first, gateway, low, high] =
            [0, 1, 100, 199].map(|octet| Ipv4Addr::from_bits((10 << 24) + (network << 8) + octet));
        writeln!(sheet, "lan-{network},{first}/24,{gateway},{low}-{high}")?;
    }
    std::fs::write(directory.path().join("networks.csv"), sheet)?;
    let mut command = Command::new(binary::ipamctl_path()?);
    command
        .args(["import", "networks.csv"])
        .env("IPAMCTL_ENDPOINTS", format!("http://{}", node.address(1)))
        .env("IPAMCTL_TENANT", "bench")
        .env("XDG_CONFIG_HOME", directory.path())
        .current_dir(directory.path())
        .kill_on_drop(true);
    let started = Instant::now();
    let output = command.output().await?;
    let elapsed = started.elapsed();
    ensure!(output.status.success(), "{output:?}");
    let last = format!("/v1/tenants/bench/pools/lan-{}", network_count - 1);
    let pool = connection.get(&last).await?.expect(200)?;
    ensure!(
        pool["dhcpRanges"][0].is_string(),
        "the pool has no DHCP range: {pool}"
    );
    Ok(elapsed)
}
