//! Benchmark of `ipamctl publish --follow`: the time until a change is in all files, and the CPU time of an idle follower.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use cluster_tests::process::Process;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use super::compare::{host_address, host_mac, peak_resident_mib};
use crate::fill;
use crate::report::{BudgetTable, Table};
use crate::rounds::median_duration;

const HOST_COUNT: u32 = 100_000;
/// So many hosts have a static CNAME record and a further name.
const ALIASED_HOST_COUNT: u32 = 1_000;
const ROUND_COUNT: u32 = 3;
const PUBLISH_TIMEOUT: Duration = Duration::from_mins(3);
/// Long enough for the follower to look at the files that it has written.
const SETTLE_TIME: Duration = Duration::from_secs(12);
const IDLE_TIME: Duration = Duration::from_secs(20);

/// No commands, so that the servers' own times are not included. The follower writes dnsmasq's hosts last.
const PUBLISH_CONFIG_TOML: &str = r#"
[[dns]]
tenant = "bench"
check = []
zones = [
  { name = "example.org", static_file = "aliases", file = "forward" },
  { name = "10.0.0.0/8", static_file = "static", file = "reverse" },
]

[[kea]]
tenant = "bench"
check = []
file = "kea"

[[dnsmasq]]
tenant = "bench"
check = []
file = "hosts"
options_file = "options"
"#;
const STATIC_RECORDS: &str =
    "@ SOA ns.example.net. admin.example.net. 1 1h 10m 2w 60\n@ NS ns.example.net.\n";

pub(crate) async fn benchmark_ipamctl_publish() -> Result<Table> {
    let cluster = TestCluster::three_nodes().await?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    fill::create_claims_in_batches(&cluster, &tenant, 0..HOST_COUNT, host_claim_body).await?;
    let home = TempDir::with_prefix("ipam-publish-")?;
    let started = Instant::now();
    let follower = spawn_publish_follow(&binary::ipamctl_path()?, &cluster, home.path())?;
    wait_for_published_hosts(&follower, HOST_COUNT).await?;
    let mut verdicts = BudgetTable::new("publish");
    let first = format!("{:.1} s", started.elapsed().as_secs_f64());
    verdicts.add_without_budget(&format!("first files with {HOST_COUNT} hosts"), first);

    let mut connection = cluster.connection(1);
    let mut count = HOST_COUNT;
    for (what, changes_plan) in [
        ("a new host", false),
        ("a new host after a change of the plan", true),
    ] {
        let mut delays = Vec::new();
        for round in 0..ROUND_COUNT {
            sleep(SETTLE_TIME).await;
            let started = Instant::now();
            if changes_plan {
                // The follower then lists all claims again. The old name stays as an alias.
                let path = tenant.path(&format!("pools/p{}/rename", "x".repeat(round as usize)));
                let body = json!({ "name": format!("px{}", "x".repeat(round as usize)) });
                connection.post(&path, &body).await?.expect(200)?;
            }
            let claim = host_claim_body(count);
            tenant.claim(&mut connection, &claim).await?.expect(201)?;
            count += 1;
            wait_for_published_hosts(&follower, count).await?;
            delays.push(started.elapsed());
        }
        verdicts.add_time(what, median_duration(delays));
    }

    sleep(SETTLE_TIME).await;
    let before = cpu_time(follower.id())?;
    sleep(IDLE_TIME).await;
    let used = cpu_time(follower.id())?.saturating_sub(before);
    let what = format!("CPU time of an idle follower in {IDLE_TIME:?}");
    verdicts.add_time(&what, used);
    let peak_mib = peak_resident_mib(follower.id()).context("the follower has ended")?;
    verdicts.add_without_budget("peak resident memory", format!("{peak_mib} MiB"));
    Ok(verdicts.into_table())
}

/// The followers of two builds publish the same new hosts at the same time. Each uses one core.
pub(crate) async fn benchmark_against_build(rounds: u32, other: &Path) -> Result<Table> {
    let cluster = TestCluster::three_nodes().await?;
    let tenant = fill::create_tenant_with_pool(&cluster).await?;
    fill::create_claims_in_batches(&cluster, &tenant, 0..HOST_COUNT, host_claim_body).await?;
    let homes = [
        TempDir::with_prefix("ipam-publish-")?,
        TempDir::with_prefix("ipam-publish-")?,
    ];
    let this = spawn_publish_follow(&binary::ipamctl_path()?, &cluster, homes[0].path())?;
    let other = spawn_publish_follow(other, &cluster, homes[1].path())?;
    let wait_for_both = async |count| {
        let started = Instant::now();
        let delay = async |follower| {
            wait_for_published_hosts(follower, count)
                .await
                .map(|()| started.elapsed())
        };
        tokio::try_join!(delay(&this), delay(&other))
    };
    wait_for_both(HOST_COUNT).await?;
    let mut delays = (Vec::new(), Vec::new());
    for host in HOST_COUNT..HOST_COUNT + rounds {
        sleep(SETTLE_TIME).await;
        tenant
            .claim(&mut cluster.connection(1), &host_claim_body(host))
            .await?
            .expect(201)?;
        delays.extend([wait_for_both(host + 1).await?]);
    }
    let mut table = Table::new("publish", &["build", "a new host"]);
    for (build, delays) in [("this", delays.0), ("other", delays.1)] {
        table.add_row([build.to_owned(), format!("{:.2?}", median_duration(delays))]);
    }
    Ok(table)
}

fn spawn_publish_follow(ipamctl: &Path, cluster: &TestCluster, home: &Path) -> Result<Process> {
    std::fs::write(home.join("publish.toml"), PUBLISH_CONFIG_TOML)?;
    std::fs::write(home.join("static"), STATIC_RECORDS)?;
    let mut aliases = STATIC_RECORDS.to_owned();
    for host in 0..ALIASED_HOST_COUNT {
        writeln!(
            aliases,
            "www-{host} CNAME host-{host}\nalias-{host} A {}",
            host_address(host)
        )?;
    }
    std::fs::write(home.join("aliases"), aliases)?;
    let mut command = Command::new(ipamctl);
    command.env(
        "IPAMCTL_ENDPOINTS",
        format!("http://{}", cluster.address(1)),
    );
    command
        .args(["publish", "--follow"])
        .arg(home.join("publish.toml"));
    Process::start(&mut command, &home.join("log"))
}

async fn wait_for_published_hosts(follower: &Process, count: u32) -> Result<()> {
    let report = format!("/hosts: {count} records");
    let is_written = || async { follower.output().contains(&report).then_some(()) };
    let written = wait::until(&report, PUBLISH_TIMEOUT, is_written).await;
    written.with_context(|| follower.output())
}

fn host_claim_body(host: u32) -> Value {
    let mut claim = fill::plain_claim_body(host);
    claim["cidr"] = json!(format!("{}/32", host_address(host)));
    claim["labels"] =
        json!({ "dns-name": format!("host-{host}.example.org"), "mac": host_mac(host) });
    claim
}

/// The time that the process's main thread has run. The follower has no other.
fn cpu_time(pid: u32) -> Result<Duration> {
    let statistics = std::fs::read_to_string(format!("/proc/{pid}/schedstat"))?;
    let nanoseconds = statistics.split(' ').next().unwrap_or_default();
    Ok(Duration::from_nanos(nanoseconds.parse()?))
}
