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
    access, batches, claims, compare_builds, endurance, expiry, full, high_latency, leader_kill,
    overload, pods, reads, search, users, watchers,
};
use machine::Processors;
use peers::Peer;
use report::{Report, Table, line};
use rounds::Rounds;

/// How long the disk has before each benchmark.
const SETTLES: Duration = Duration::from_secs(3);

/// Measures ipamd on this machine, and its peers
#[derive(Debug, Parser)]
#[command(name = "ipam-bench", version)]
struct Arguments {
    /// Systems to compare with, as far as they are installed
    #[arg(long, value_enum, value_name = "NAMES", value_delimiter = ',')]
    peers: Vec<Peer>,
    /// Only these
    #[arg(long, value_enum, value_name = "NAMES", value_delimiter = ',')]
    only: Vec<Benchmark>,
    /// With `--only claims`: claims of this `ipamd` and of another program, in turn
    #[arg(long, value_name = "IPAMD")]
    against: Option<PathBuf>,
    /// Write the figures to this file too, as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// How long each load over HTTP lasts
    #[arg(long, value_name = "SECONDS", default_value_t = 1)]
    seconds: u64,
    /// How often each load is repeated, systems in turn; the figures are the medians
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// How many minutes `endurance` lasts
    #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u32).range(3..))]
    minutes: u32,
}

/// What can be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Benchmark {
    /// Claims against three nodes, etcd and PostgreSQL
    Claims,
    /// Ten users that claim and release, as in Datum's load test
    Users,
    /// Batches of a thousand claims
    Batches,
    /// Reads of a claim beside etcd's, and pages of a list
    Reads,
    /// Claims, memory and a restart with a million held, and host-local
    Full,
    /// Searches through a million claims, and claims beside them
    Search,
    /// Minutes of claims and releases with a million held: speed, memory, disk
    Endurance,
    /// Time without service after the leader is killed
    LeaderKill,
    /// More load than three nodes take
    Overload,
    /// Claims while 100,000 leases are over at one instant
    Expiry,
    /// Claims and their events at 1,000 watchers
    Watchers,
    /// Claims with 20 ms between the nodes
    FarApart,
    /// Addresses of pods by `ipam-cni`, a process for each, beside host-local
    Pods,
    /// Claims with tokens and TLS, and beside a tenant that floods
    Access,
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
            Benchmark::Search => vec![search::measure(rounds).await?],
            Benchmark::Endurance => endurance::measure(arguments.minutes).await?,
            Benchmark::LeaderKill => vec![leader_kill::measure().await?],
            Benchmark::Overload => overload::measure(rounds).await?,
            Benchmark::Expiry => vec![expiry::measure().await?],
            Benchmark::Watchers => vec![watchers::measure().await?],
            Benchmark::FarApart => vec![high_latency::measure(rounds).await?],
            Benchmark::Pods => vec![pods::measure(program(Peer::HostLocal)).await?],
            Benchmark::Access => access::measure(rounds).await?,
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
