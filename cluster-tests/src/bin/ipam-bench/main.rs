//! The `ipam-bench` binary: benchmarks a three-node cluster, and comparable systems, on the local host.
//!
//! It asserts nothing, because results depend on the host's other load. The nodes are real processes on loopback with
//! fsync enabled, and share the host with the load generator. Use an optimised build.

mod benchmarks;
mod fill;
mod latencies;
mod load;
mod machine;
mod peers;
mod report;
mod rounds;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Parser, ValueEnum};
use tokio::time::sleep;

use benchmarks::{
    access, batches, claims, compare_builds, endurance, expiry, full, high_latency, kubernetes,
    leader_kill, overload, plans, pods, reads, search, users, watchers,
};
use machine::Processors;
use peers::Peer;
use report::{Report, Table, line};
use rounds::Rounds;

/// How long the disk gets to settle before each benchmark.
const SETTLES: Duration = Duration::from_secs(3);

/// Benchmark ipamd, and comparable systems, on this host
#[derive(Debug, Parser)]
#[command(name = "ipam-bench", version)]
struct Arguments {
    /// Systems to compare with, if they are installed
    #[arg(long, value_enum, value_name = "NAMES", value_delimiter = ',')]
    peers: Vec<Peer>,
    /// Run only these benchmarks
    #[arg(long, value_enum, value_name = "NAMES", value_delimiter = ',')]
    only: Vec<Benchmark>,
    /// With `--only claims`: compare this `ipamd` with another `ipamd` binary
    #[arg(long, value_name = "IPAMD")]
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
    /// Duration of the `endurance` benchmark, in minutes
    #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u32).range(3..))]
    minutes: u32,
}

/// The benchmarks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Benchmark {
    /// Claims on three nodes, compared with etcd and PostgreSQL
    Claims,
    /// Ten users that claim and release, as in Datum's load test
    Users,
    /// Batches of 1,000 claims
    Batches,
    /// Reads of one claim, compared with etcd, and list pages
    Reads,
    /// Claims, memory and restart time with a million allocations, compared with host-local
    Full,
    /// Searches through a million claims, and their effect on concurrent claims
    Search,
    /// How long claims wait for the largest changes of the address plan
    Plans,
    /// Throughput, memory and disk use over several minutes, with a million allocations
    Endurance,
    /// Failover time after the leader is killed
    LeaderKill,
    /// Throughput and latency under overload
    Overload,
    /// Claim latency while 100,000 leases expire at once
    Expiry,
    /// Claim latency and event delay with 1,000 watch clients
    Watchers,
    /// Claims with a 20 ms round trip between the nodes
    FarApart,
    /// Time to add a pod's address with `ipam-cni`, compared with host-local
    Pods,
    /// Overhead of tokens and TLS, and latency while another tenant floods the cluster
    Access,
    /// Claims through the Kubernetes API, compared with `/v1`
    Kubernetes,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    ensure!(
        arguments.against.is_none() || arguments.only == [Benchmark::Claims],
        "--against goes with --only claims"
    );
    let mut report = Report::new(machine::describe()?);
    report.print_machine();
    let mut programs = Vec::new();
    for peer in &arguments.peers {
        match peer.program() {
            Ok(program) => programs.push((*peer, program)),
            Err(reason) => line(&format!("{peer:?} is left out: {reason}")),
        }
    }
    let program = |wanted: Peer| -> Option<&Path> {
        let found = programs.iter().find(|(peer, _)| *peer == wanted);
        found.map(|(_, program)| program.as_path())
    };
    let (etcd, postgres) = (program(Peer::Etcd), program(Peer::Postgres));
    let rounds = Rounds {
        count: arguments.rounds,
        lasts: Duration::from_secs(arguments.seconds),
    };
    let mut host = Table::new("host", &["benchmark", "taken by the host"]);
    for benchmark in Benchmark::value_variants() {
        if !arguments.only.is_empty() && !arguments.only.contains(benchmark) {
            continue;
        }
        // The disk still frees what the benchmark before has deleted, and every sync waits for that.
        rustix::fs::sync();
        sleep(SETTLES).await;
        let before = Processors::now()?;
        let tables = match benchmark {
            Benchmark::Claims => match &arguments.against {
                Some(other) => vec![compare_builds::measure(rounds, other).await?],
                None => claims::measure(rounds, etcd, postgres).await?,
            },
            Benchmark::Users => vec![users::measure(rounds).await?],
            Benchmark::Batches => vec![batches::measure(rounds).await?],
            Benchmark::Reads => vec![reads::measure(rounds, etcd).await?],
            Benchmark::Full => vec![full::measure(rounds, program(Peer::HostLocal)).await?],
            Benchmark::Plans => vec![plans::measure().await?],
            Benchmark::Search => vec![search::measure(rounds).await?],
            Benchmark::Endurance => endurance::measure(arguments.minutes).await?,
            Benchmark::LeaderKill => vec![leader_kill::measure().await?],
            Benchmark::Overload => overload::measure(rounds).await?,
            Benchmark::Expiry => vec![expiry::measure().await?],
            Benchmark::Watchers => vec![watchers::measure().await?],
            Benchmark::FarApart => vec![high_latency::measure(rounds).await?],
            Benchmark::Pods => vec![pods::measure(program(Peer::HostLocal)).await?],
            Benchmark::Access => access::measure(rounds).await?,
            Benchmark::Kubernetes => kubernetes::measure(rounds).await?,
        };
        for table in tables {
            table.print();
            report.tables.push(table);
        }
        let taken = Processors::now()?.taken_since(before);
        line(&format!(
            "\nThe host took {taken} of the processors' time meanwhile."
        ));
        let name = benchmark.to_possible_value().context("a name")?;
        host.row([name.get_name().to_owned(), taken]);
    }
    report.tables.push(host);
    if arguments.only.len() != 1 {
        let budgets = report.budgets();
        budgets.print();
        report.tables.push(budgets);
    }
    if let Some(path) = arguments.json {
        std::fs::write(&path, report.json()).with_context(|| path.display().to_string())?;
    }
    Ok(())
}
