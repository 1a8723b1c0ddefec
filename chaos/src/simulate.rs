//! The `ipam-chaos sim` command: runs the deterministic simulation for one seed or a range of seeds.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use allocator::planted_bugs::{Bug, choose};
use anyhow::{Context, Result, anyhow, ensure};
use chaos::report::print_result_line;
use chaos::sim::{self, Scenario, SimulationFailure, SimulationOutcome, SimulationStats};
use clap::Args;
use cluster_tests::requirements::print_uncaptured;
use parking_lot::Mutex;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The number of trace lines shown for a failed run.
const TRACE_TAIL_LINES: usize = 40;

/// Options of the simulation
#[derive(Debug, Args)]
pub(super) struct SimulateArgs {
    /// Seed of the first simulation [default: random]
    #[arg(long)]
    seed: Option<u64>,
    /// Number of simulations, with consecutive seeds
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    worlds: u64,
    /// How long faults are injected, in simulated seconds
    #[arg(long, default_value_t = 40)]
    seconds: u64,
    /// Inject no faults; every request must then get a response
    #[arg(long)]
    calm: bool,
    /// Enable a planted bug by name (docs/internals/chaos.md); only in builds that include them
    #[arg(long)]
    planted: Option<String>,
    /// Number of simulations to run in parallel
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Stop at the first failed simulation
    #[arg(long)]
    stop: bool,
    /// Print the trace of all events
    #[arg(long)]
    trace: bool,
    /// Print the nodes' logs with simulated timestamps, filtered by `info` or `openraft::replication=trace`, for
    /// example
    #[arg(long, value_name = "FILTER")]
    log: Option<Targets>,
}

/// Formats the simulated time in seconds.
struct SimulatedTimeFormatter;

impl FormatTime for SimulatedTimeFormatter {
    fn format_time(&self, out: &mut Writer<'_>) -> std::fmt::Result {
        let elapsed = turmoil::sim_elapsed().unwrap_or_default();
        write!(out, "{:>9.3}", elapsed.as_secs_f64())
    }
}

thread_local! {
    /// The seed of the simulation on this thread.
    static CURRENT_SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

pub(super) fn run_sim_command(arguments: &SimulateArgs) -> Result<()> {
    anyhow::ensure!(
        cfg!(tokio_unstable),
        "this build cannot repeat a world from its seed, because it lacks `--cfg tokio_unstable`: unset RUSTFLAGS, or add that flag"
    );
    print_seed_on_panic();
    enable_planted_bug(arguments.planted.as_deref())?;
    if let Some(filter) = &arguments.log {
        let lines = tracing_subscriber::fmt::layer()
            .with_timer(SimulatedTimeFormatter)
            .with_writer(std::io::stderr)
            .with_ansi(false);
        let registry = tracing_subscriber::registry().with(filter.clone());
        registry.with(lines).init();
    }
    let first = arguments.seed.unwrap_or_else(rand::random);
    if arguments.worlds == 1 {
        return simulate_seed_and_print(first, arguments);
    }
    print_result_line(&format!(
        "seeds {first} to {}",
        first + (arguments.worlds - 1)
    ));
    let next = AtomicU64::new(0);
    let total = Mutex::new(SimulationTotals::default());
    thread::scope(|scope| {
        for _ in 0..arguments.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let enough = arguments.stop && has_any_seed_failed(&total);
                    if number >= arguments.worlds || enough {
                        return;
                    }
                    let seed = first + number;
                    let ended = simulate_seed(seed, arguments);
                    let mut total = total.lock();
                    total.worlds += 1;
                    match ended {
                        Ok(outcome) => total.add(&outcome.stats),
                        Err(failure) => {
                            print_result_line(&format!(
                                "{}\nFAILED {:#}",
                                format_seed_and_repro_command(seed, arguments),
                                failure.error
                            ));
                            total.failed.push(seed);
                        }
                    }
                    if total.worlds.is_multiple_of(100) {
                        print_uncaptured(&format!(
                            "{} worlds, {} failed",
                            total.worlds,
                            total.failed.len()
                        ));
                    }
                }
            });
        }
    });
    let total = total.into_inner();
    print_result_line(&format!(
        "{} worlds of {} s\n{}\nfewest claims acknowledged in a world: {}",
        total.worlds,
        arguments.seconds,
        total.stats,
        total.claims_min.unwrap_or(0)
    ));
    ensure!(total.failed.is_empty(), "failed: seeds {:?}", total.failed);
    Ok(())
}

/// Enables a planted bug for the rest of the process.
fn enable_planted_bug(name: Option<&str>) -> Result<()> {
    let Some(name) = name else {
        return Ok(());
    };
    let bug = Bug::ALL.into_iter().find(|bug| bug.name() == name);
    let names = Bug::ALL.map(Bug::name).join(", ");
    let bug = bug.with_context(|| format!("no bug is called {name}; there are: {names}"))?;
    ensure!(
        choose(Some(bug)),
        "this build has no planted bugs: they need `--features planted-bugs` and debug assertions"
    );
    Ok(())
}

fn has_any_seed_failed(total: &Mutex<SimulationTotals>) -> bool {
    let total = total.lock();
    !total.failed.is_empty()
}

#[derive(Default)]
struct SimulationTotals {
    worlds: u64,
    failed: Vec<u64>,
    stats: SimulationStats,
    claims_min: Option<u64>,
}

impl SimulationTotals {
    fn add(&mut self, stats: &SimulationStats) {
        self.stats.add(stats);
        let least = self.claims_min.unwrap_or(u64::MAX);
        self.claims_min = Some(least.min(stats.claims));
    }
}

fn simulate_seed_and_print(seed: u64, arguments: &SimulateArgs) -> Result<()> {
    print_result_line(&format_seed_and_repro_command(seed, arguments));
    match simulate_seed(seed, arguments) {
        Ok(outcome) => {
            if arguments.trace {
                print_result_line(&outcome.trace.text());
            }
            print_result_line(&format!(
                "{}\ntrace of {} events {:016x}",
                outcome.stats,
                outcome.trace.len(),
                outcome.trace.hash()
            ));
            Ok(())
        }
        Err(failure) => {
            let text = failure.trace.text();
            let lines: Vec<&str> = text.lines().collect();
            let from = if arguments.trace {
                0
            } else {
                lines.len().saturating_sub(TRACE_TAIL_LINES)
            };
            print_result_line(&lines[from..].join("\n"));
            Err(failure.error).context("an invariant was violated")
        }
    }
}

fn simulate_seed(
    seed: u64,
    arguments: &SimulateArgs,
) -> Result<SimulationOutcome, SimulationFailure> {
    CURRENT_SEED.set(Some(seed));
    let result = sim::run_simulation(&scenario_for_seed(seed, arguments));
    CURRENT_SEED.set(None);
    let outcome = result?;
    let (unknown, not_proposed) = outcome.stats.unanswered;
    if arguments.calm && (unknown, not_proposed) != (0, 0) {
        let error = anyhow!(
            "seed {seed}: without faults everything is answered, but {unknown} outcomes are unknown and {not_proposed} commands were not proposed"
        );
        let trace = outcome.trace;
        return Err(SimulationFailure { error, trace });
    }
    Ok(outcome)
}

/// Prints the seed if a node panics. The panic ends the process, since its runtime can no longer be shut down.
fn print_seed_on_panic() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if let Some(seed) = CURRENT_SEED.get() {
            print_uncaptured(&format!("seed {seed}: a node panicked"));
        }
        usual(panic);
    }));
}

fn scenario_for_seed(seed: u64, arguments: &SimulateArgs) -> Scenario {
    let scenario = Scenario::from_seed(seed, Duration::from_secs(arguments.seconds));
    if arguments.calm {
        scenario.without_faults()
    } else {
        scenario
    }
}

fn format_seed_and_repro_command(seed: u64, arguments: &SimulateArgs) -> String {
    let calm = if arguments.calm { " --calm" } else { "" };
    format!(
        "seed {seed} (again with: ipam-chaos sim --seed {seed} --seconds {}{calm})",
        arguments.seconds
    )
}
