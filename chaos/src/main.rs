//! The `ipam-chaos` binary: runs the simulation, the fault tests and the history checkers, for longer than `cargo test`
//! does.

mod simulate;

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use chaos::{checkers, history, power_loss, real, recordings, report};
use clap::{Parser, Subcommand};

/// Inject faults into ipamd clusters and check their consistency guarantees
#[derive(Debug, Parser)]
#[command(name = "ipam-chaos", version)]
struct ChaosArgs {
    #[command(subcommand)]
    command: ChaosSubcommand,
}

#[derive(Debug, Subcommand)]
enum ChaosSubcommand {
    /// Run a deterministic simulation of a cluster, with simulated disks and network
    Sim(Box<simulate::SimulateArgs>),
    /// Cut the power to the disks of three real nodes at once, under load (needs root)
    PowerLoss {
        /// Number of power losses
        #[arg(long, default_value_t = 5)]
        rounds: u32,
    },
    /// Check a recorded history (docs/internals/history.md); exit with 1 if a check fails or is undecided
    Check {
        /// History file, as JSON lines
        history: PathBuf,
        /// Also write an HTML report with a timeline to this file
        #[arg(long)]
        html: Option<PathBuf>,
    },
    /// Inject faults into real nodes in network namespaces, under load (needs root)
    Run(real::FaultTestOptions),
    /// Record how a release decides (docs/internals/versioning.md)
    Record(recordings::RecordOptions),
}

fn main() -> Result<()> {
    match ChaosArgs::parse().command {
        ChaosSubcommand::Sim(arguments) => simulate::run_sim_command(&arguments),
        ChaosSubcommand::PowerLoss { rounds } => power_loss::run_power_loss_test(rounds),
        ChaosSubcommand::Check { history, html } => check_history_file(&history, html.as_deref()),
        ChaosSubcommand::Run(options) => real::run_real_cluster_test(&options),
        ChaosSubcommand::Record(options) => recordings::record(&options),
    }
}

fn check_history_file(path: &Path, html: Option<&Path>) -> Result<()> {
    let name = path.display();
    let file = File::open(path).with_context(|| format!("{name}"))?;
    let lines = history::read_history(BufReader::new(file)).with_context(|| format!("{name}"))?;
    let verdict = checkers::run_all_checkers(&lines);
    report::print_result_line(&report::text_report(&lines, &verdict));
    if let Some(html) = html {
        let page = report::html_report(&name.to_string(), &lines, &verdict);
        std::fs::write(html, page).with_context(|| format!("{}", html.display()))?;
        report::print_result_line(&format!("the report is in {}", html.display()));
    }
    ensure!(verdict.is_ok(), "{name} failed the checks");
    Ok(())
}
