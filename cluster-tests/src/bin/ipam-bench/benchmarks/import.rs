//! Benchmark of the time and memory that `ipamctl import` needs for a large address plan, alone or against another build.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use cluster_tests::process::Process;
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tempfile::{NamedTempFile, TempDir};
use tokio::time::{Instant, sleep};

use super::compare::{host_mac, peak_resident_kib};
use super::compare_builds::format_comparison;
use crate::report::{BudgetTable, Table, format_decimal};
use crate::rounds::median_f64;

const HOSTS_PER_NETWORK: u32 = 10;
/// The maximum ratio of this binary's time or memory to the other's.
const COST_RATIO_MAX: f64 = 1.2;
const IMPORT_TIMEOUT: Duration = Duration::from_mins(50);
/// The unit of the times in `/proc/PID/stat`.
const CLOCK_TICK: Duration = Duration::from_millis(10);
const COST_NAMES: [&str; 3] = ["wall time, s", "CPU time, s", "peak memory, MiB"];

/// The figures of one run of `ipamctl`, in the order of [`COST_NAMES`].
type Costs = [f64; COST_NAMES.len()];

#[derive(Debug, Args)]
pub(crate) struct ImportConfig {
    /// Number of networks to import; each has ten hosts
    #[arg(long, value_name = "COUNT", default_value_t = 20_000, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    networks: u32,
    /// Formats to import
    #[arg(
        long,
        value_enum,
        value_name = "NAMES",
        value_delimiter = ',',
        default_value = "sheets,export,kea"
    )]
    inputs: Vec<Input>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Input {
    /// A CSV sheet of networks and one of hosts
    Sheets,
    /// The CSV files of `ipamctl export`
    Export,
    /// A Kea configuration
    Kea,
}

/// An `ipamctl`, and the directory of its input files. Each build imports its own export.
struct Build {
    program: PathBuf,
    directory: TempDir,
}

/// Every import gets a new node. The builds alternate, because a virtual machine's speed changes quickly.
pub(crate) async fn benchmark_ipamctl_import(
    config: &ImportConfig,
    round_count: u32,
    other: Option<&Path>,
) -> Result<Table> {
    let this = binary::ipamctl_path()?;
    let programs = other.into_iter().chain([this.as_path()]);
    let builds = programs.map(Build::new).collect::<Result<Vec<_>>>()?;
    let mut verdicts = BudgetTable::new("import");
    let network_count = config.networks;
    let size = format!("{network_count}, {}", network_count * HOSTS_PER_NETWORK);
    verdicts.add_without_budget("networks, hosts", size);
    for &input in &config.inputs {
        input.write_files(&builds, network_count).await?;
        let mut costs = vec![Vec::new(); builds.len()];
        let mut order: Vec<_> = builds.iter().zip(&mut costs).collect();
        for _ in 0..round_count {
            for (build, rounds) in &mut order {
                let node = TestCluster::single_node().await?;
                rounds.push(build.import(&node, input, network_count).await?);
            }
            order.reverse();
        }
        let name = input.to_possible_value().context("a name")?;
        for (index, cost_name) in COST_NAMES.iter().enumerate() {
            let what = format!("{}: {cost_name}", name.get_name());
            let medians: Vec<f64> = costs
                .iter()
                .map(|rounds| median_f64(rounds.iter().map(|round| round[index])))
                .collect();
            if let [other, this] = medians[..] {
                verdicts.add_with_verdict(
                    &format!("{what}: the other, this"),
                    format_comparison(other, this, 2),
                    format!("{COST_RATIO_MAX} times"),
                    this <= other * COST_RATIO_MAX,
                );
            } else {
                verdicts.add_without_budget(&what, format_decimal(medians[0], 2));
            }
        }
    }
    Ok(verdicts.into_table())
}

impl Input {
    async fn write_files(self, builds: &[Build], network_count: u32) -> Result<()> {
        let mut each = builds.iter();
        match self {
            Self::Sheets => each.try_for_each(|build| build.write_sheets(network_count)),
            Self::Kea => each.try_for_each(|build| build.write_kea(network_count)),
            Self::Export => {
                let node = TestCluster::single_node().await?;
                builds[0].write_sheets(network_count)?;
                builds[0].import(&node, Self::Sheets, network_count).await?;
                each.try_for_each(|build| build.write_export(&node))
            }
        }
    }

    fn file_names(self) -> &'static [&'static str] {
        match self {
            Self::Sheets => &["networks.csv", "hosts.csv"],
            Self::Export => &["pools.csv", "claims.csv"],
            Self::Kea => &["kea.json"],
        }
    }
}

impl Build {
    fn new(program: &Path) -> Result<Self> {
        Ok(Self {
            program: fs::canonicalize(program).with_context(|| program.display().to_string())?,
            directory: TempDir::with_prefix("ipam-import-")?,
        })
    }

    /// Imports into a new tenant. Fails unless every network became a pool, and every host a claim.
    async fn import(&self, node: &TestCluster, input: Input, network_count: u32) -> Result<Costs> {
        let tenant = json!({ "name": "bench" });
        let created = node.connection(1).post("/v1/tenants", &tenant).await?;
        created.expect(201)?;
        let costs = measure(self.command(node).arg("import").args(input.file_names())).await?;
        let reply = node.connection(1).get("/v1/tenants/bench").await?;
        let usage = &reply.expect(200)?["status"]["usage"];
        ensure!(
            usage["pools"] == network_count && usage["claims"] == network_count * HOSTS_PER_NETWORK,
            "{} imported {input:?} as {usage}",
            self.program.display()
        );
        Ok(costs)
    }

    fn write_sheets(&self, network_count: u32) -> Result<()> {
        let mut networks = BufWriter::new(self.create_file("networks.csv")?);
        let mut hosts = BufWriter::new(self.create_file("hosts.csv")?);
        writeln!(networks, "Name,Network,Gateway,Description")?;
        writeln!(hosts, "Hostname,IP address,MAC address")?;
        for network in 0..network_count {
            let (first, gateway) = (address_in(network, 0), address_in(network, 1));
            writeln!(
                networks,
                "lan-{network},{first}/24,{gateway},Office {network}"
            )?;
            for (name, address, mac) in hosts_of(network) {
                writeln!(hosts, "{name},{address},{mac}")?;
            }
        }
        networks.flush()?;
        Ok(hosts.flush()?)
    }

    fn write_export(&self, node: &TestCluster) -> Result<()> {
        for what in ["pools", "claims"] {
            let file = self.create_file(&format!("{what}.csv"))?;
            let output = self
                .command(node)
                .args(["export", what])
                .stdout(file)
                .output()?;
            ensure!(output.status.success(), "export {what}: {output:?}");
        }
        Ok(())
    }

    fn write_kea(&self, network_count: u32) -> Result<()> {
        let subnets: Value = (0..network_count).map(kea_subnet).collect();
        let text = format!("{:#}\n", json!({ "Dhcp4": { "subnet4": subnets } }));
        Ok(self.create_file("kea.json")?.write_all(text.as_bytes())?)
    }

    fn create_file(&self, name: &str) -> Result<File> {
        Ok(File::create(self.directory.path().join(name))?)
    }

    fn command(&self, node: &TestCluster) -> Command {
        let mut command = Command::new(&self.program);
        command
            .env("IPAMCTL_ENDPOINTS", format!("http://{}", node.address(1)))
            .env("IPAMCTL_TENANT", "bench")
            .env("XDG_CONFIG_HOME", self.directory.path())
            .current_dir(self.directory.path());
        command
    }
}

/// Runs a command that must succeed.
async fn measure(command: &mut Command) -> Result<Costs> {
    let log = NamedTempFile::new()?;
    let (started, cpu_before) = (Instant::now(), cpu_time_of_ended_children()?);
    let mut process = Process::start(command, log.path())?;
    let mut highest_kib = 0;
    while process.is_running() {
        ensure!(started.elapsed() < IMPORT_TIMEOUT, "{command:?} timed out");
        highest_kib = peak_resident_kib(process.id()).unwrap_or(highest_kib);
        sleep(Duration::from_millis(10)).await;
    }
    let elapsed = started.elapsed();
    let cpu_time = cpu_time_of_ended_children()?.saturating_sub(cpu_before);
    let status = process.wait_for_exit(IMPORT_TIMEOUT).await?;
    ensure!(status.success(), "{command:?}: {}", process.output());
    let peak_mib = f64::from(highest_kib) / 1024.0;
    Ok([elapsed.as_secs_f64(), cpu_time.as_secs_f64(), peak_mib])
}

/// The sum of `cutime` and `cstime` in proc(5). It counts all threads of a child, and omits the running node.
fn cpu_time_of_ended_children() -> Result<Duration> {
    let statistics = fs::read_to_string("/proc/self/stat")?;
    let (_, fields) = statistics.rsplit_once(')').context("a command name")?;
    let times = fields.split_whitespace().skip(13).take(2);
    Ok(CLOCK_TICK * times.map(str::parse::<u32>).sum::<Result<u32, _>>()?)
}

fn kea_subnet(network: u32) -> Value {
    let reservations: Value = hosts_of(network)
        .map(|(name, address, mac)| json!({ "hostname": name, "ip-address": address, "hw-address": mac }))
        .collect();
    let [first, gateway, low, high] = [0, 1, 100, 199].map(|octet| address_in(network, octet));
    json!({
        "id": network + 1,
        "subnet": format!("{first}/24"),
        "option-data": [{ "name": "routers", "data": gateway }],
        "pools": [{ "pool": format!("{low} - {high}") }],
        "reservations": reservations,
    })
}

/// The name, address and MAC address of each host.
fn hosts_of(network: u32) -> impl Iterator<Item = (String, Ipv4Addr, String)> {
    (0..HOSTS_PER_NETWORK).map(move |index| {
        let host = network * HOSTS_PER_NETWORK + index;
        let name = format!("host-{host}.example.org");
        (name, address_in(network, 10 + index), host_mac(host))
    })
}

/// The networks are the /24s of 10.0.0.0/8.
fn address_in(network: u32, last_octet: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 0).to_bits() + network * 256 + last_octet)
}
