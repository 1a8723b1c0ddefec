//! The `ipam-bench` binary: benchmarks a three-node cluster, and comparable systems, on the local host.
//!
//! Only the benchmark `growth` can fail, because other results depend on the host's other load. The nodes are real processes on loopback with
//! fsync enabled, and share the host with the load generator. Use an optimised build.

mod benchmarks;
mod enterprise;
mod fill;
mod latencies;
mod load;
mod machine;
mod peers;
mod report;
mod rounds;
mod topology;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use tokio::time::sleep;

use benchmarks::{
    backup, claims, compare, compare_builds, distance, growth, import, import_growth, leader_kill,
    plans, pods, publish, reads, scale, stalls,
};
use machine::CpuTicks;
use peers::BaselineSystem;
use report::{BenchmarkReport, Table, print_line};
use rounds::RoundsConfig;

/// How long the disk gets to settle before each benchmark.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// Benchmark ipamd, and comparable systems, on this host
#[derive(Debug, Parser)]
#[command(name = "ipam-bench", version)]
struct Arguments {
    /// Systems to compare with, if they are installed
    #[arg(long, value_enum, value_name = "NAMES", value_delimiter = ',')]
    peers: Vec<BaselineSystem>,
    /// Run only these benchmarks
    #[arg(long, value_enum, value_name = "NAMES", value_delimiter = ',')]
    only: Vec<Benchmark>,
    /// Compare with another build: its `ipamctl` with `--only import` or `publish`, and its `ipamd` with any of `claims`, `growth`, `import-growth`, `stalls` and `scale`
    #[arg(long, value_name = "BINARY")]
    against: Option<PathBuf>,
    /// Also write the results to this file, as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Duration of each HTTP load
    #[arg(long, value_name = "SECONDS", default_value_t = 1)]
    seconds: u64,
    /// Number of rounds of each load; the results are the medians
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    #[command(flatten)]
    import: import::ImportConfig,
}

/// The benchmarks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Benchmark {
    /// Claims on three nodes, compared with etcd and PostgreSQL
    Claims,
    /// Claims with a delay between the nodes, and with TLS and tokens, compared with etcd
    Distance,
    /// Reads of one claim, compared with etcd, and list pages
    Reads,
    /// How long claims wait for the largest changes of the address plan
    Plans,
    /// How long claims wait for the largest reads, with 20,000 subnets
    Stalls,
    /// Server CPU time of each operation with 2,000 and 20,000 subnets; fails if one grows more than its response
    Growth,
    /// Time to import 2,000 and 20,000 networks with DHCP ranges
    ImportGrowth,
    /// Failover time after the leader is killed
    LeaderKill,
    /// Time to add a pod's address with `ipam-cni`, compared with host-local
    Pods,
    /// Time and memory of `ipamctl compare`, with a million claims
    Compare,
    /// Time and memory of `ipamctl import`, with 20,000 networks and 200,000 hosts
    Import,
    /// Delay and idle CPU time of `ipamctl publish --follow`, with 100,000 hosts
    Publish,
    /// Lag and cost of the continuous backup, and the time to restore a log of a million claims
    Backup,
    /// Memory, claims, search and restart with ten million claims; needs 12 GiB of memory
    Scale,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    ensure!(
        arguments.against.is_none() || can_compare_builds(&arguments.only),
        "--against requires --only import, --only publish, or any of claims, growth, import-growth, stalls and scale"
    );
    let mut report = BenchmarkReport::new(machine::describe_host()?);
    report.print_machine();
    let mut programs = Vec::new();
    for peer in &arguments.peers {
        match peer.find_binary() {
            Ok(program) => programs.push((*peer, program)),
            Err(reason) => print_line(&format!("{peer:?} is skipped: {reason}")),
        }
    }
    let program = |wanted: BaselineSystem| -> Option<&Path> {
        let found = programs.iter().find(|(peer, _)| *peer == wanted);
        found.map(|(_, program)| program.as_path())
    };
    let (etcd, postgres) = (
        program(BaselineSystem::Etcd),
        program(BaselineSystem::Postgres),
    );
    let rounds = RoundsConfig {
        count: arguments.rounds,
        duration: Duration::from_secs(arguments.seconds),
    };
    let (other, mut grown) = (arguments.against.as_deref(), Vec::new());
    let mut host = Table::new("host", &["benchmark", "CPU steal time"]);
    for benchmark in Benchmark::value_variants() {
        if !arguments.only.is_empty() && !arguments.only.contains(benchmark) {
            continue;
        }
        // The file system may still be freeing the previous benchmark's files, which delays every sync.
        rustix::fs::sync();
        sleep(SETTLE_TIME).await;
        let before = CpuTicks::now()?;
        let tables = match benchmark {
            Benchmark::Claims => match &arguments.against {
                Some(other) => vec![compare_builds::benchmark_against_build(rounds, other).await?],
                None => claims::benchmark_claims(rounds, etcd, postgres).await?,
            },
            Benchmark::Distance => distance::benchmark_distance(rounds, etcd).await?,
            Benchmark::Reads => vec![reads::benchmark_reads(rounds, etcd).await?],
            Benchmark::Plans => vec![plans::benchmark_plan_changes().await?],
            Benchmark::Stalls => vec![stalls::benchmark_stalls(other).await?],
            Benchmark::Growth => {
                let (table, failed) = growth::benchmark_growth(other).await?;
                grown = failed;
                vec![table]
            }
            Benchmark::ImportGrowth => {
                vec![import_growth::benchmark_import_growth(rounds.count, other).await?]
            }
            Benchmark::LeaderKill => vec![leader_kill::benchmark_failover().await?],
            Benchmark::Pods => {
                vec![pods::benchmark_cni_add(program(BaselineSystem::HostLocal)).await?]
            }
            Benchmark::Compare => vec![compare::benchmark_ipamctl_compare().await?],
            Benchmark::Import => {
                vec![
                    import::benchmark_ipamctl_import(&arguments.import, rounds.count, other)
                        .await?,
                ]
            }
            Benchmark::Publish => vec![match &arguments.against {
                Some(other) => publish::benchmark_against_build(rounds.count, other).await?,
                None => publish::benchmark_ipamctl_publish().await?,
            }],
            Benchmark::Backup => vec![backup::benchmark_continuous_backup().await?],
            Benchmark::Scale => vec![scale::benchmark_scale(rounds, other).await?],
        };
        for table in tables {
            table.print();
            report.tables.push(table);
        }
        let steal = CpuTicks::now()?.format_steal_share_since(before);
        print_line(&format!("\nCPU steal time: {steal}"));
        let name = benchmark.to_possible_value().context("a name")?;
        host.add_row([name.get_name().to_owned(), steal]);
    }
    report.tables.push(host);
    if arguments.only.len() != 1 {
        let budgets = report.budget_table();
        budgets.print();
        report.tables.push(budgets);
    }
    if let Some(path) = arguments.json {
        std::fs::write(&path, report.to_json()).with_context(|| path.display().to_string())?;
    }
    ensure!(
        grown.is_empty(),
        "the cost of these operations grows more than their response: {}",
        grown.join(", ")
    );
    Ok(())
}

/// Whether `--against` names the same kind of binary for all of these benchmarks.
fn can_compare_builds(only: &[Benchmark]) -> bool {
    use Benchmark::{Claims, Growth, Import, ImportGrowth, Publish, Scale, Stalls};
    let takes_ipamd = |benchmark| {
        matches!(
            benchmark,
            &(Claims | Growth | ImportGrowth | Stalls | Scale)
        )
    };
    matches!(only, [Import | Publish]) || (!only.is_empty() && only.iter().all(takes_ipamd))
}
