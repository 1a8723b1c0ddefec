//! Jepsen-style fault tests of real daemons under load, with each node in its own network namespace.
//!
//! The command re-executes itself in new namespaces (`sandbox`), where it creates the network (`world`) and the nodes'
//! file systems. Clients and watchers (`load`) record their requests and responses, while `faults` are injected in an
//! order chosen by the seed. `final_state` then removes all faults and records each node's state.
//!
//! Invariants:
//! 1. A run leaves no process, interface, namespace, mount or loop device behind, however it ends. It never changes the
//!    host's network, clock or disks.
//! 2. Between two rounds of faults, all nodes must become ready and a write must succeed in time, or the run fails.
//! 3. A node may exit only because of a fault that requires it, and only with the expected exit code.
//! 4. An operation is recorded before it is sent, and is marked as failed only if it certainly had no effect.

mod cluster;
mod faults;
mod final_state;
mod firewall;
mod leaders;
mod load;
mod node;
mod options;
mod preload;
mod proxy;
mod recorder;
mod run_directory;
mod stats;
mod world;

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use rand::SeedableRng;
use rand::rngs::StdRng;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::checkers;
use crate::history::HistoryEvent;
use crate::report;
pub use crate::sandbox::outside::SANDBOX_REQUIREMENTS;
use crate::sandbox::{inside, outside};
use cluster::Cluster;
pub use faults::FaultKind;
use faults::{FaultSchedule, Testbed};
use leaders::LeaderTracker;
use load::{RunningWorkload, Watchers};
pub use options::FaultTestOptions;
use proxy::FaultProxy;
use recorder::RunRecorder;
use run_directory::{HISTORY_FILE, REPORT_FILE, RunDirectory};
use stats::RunCoverage;

/// The duration of the load before the first fault.
const WARM_UP_DURATION: Duration = Duration::from_millis(1_500);
/// The harness's threads. Some fault injections block one for a while.
const WORKER_THREAD_COUNT: usize = 3;

/// Runs the nodes, clients and faults, and checks the result.
///
/// # Errors
/// A violation was found, or the run could not be completed.
pub fn run_real_cluster_test(options: &FaultTestOptions) -> Result<()> {
    if inside::is_in_sandbox() {
        return run_inside_sandbox(options);
    }
    options.check_overlap()?;
    let options = FaultTestOptions {
        seed: Some(options.seed.unwrap_or_else(rand::random)),
        ..options.clone()
    };
    let args: Vec<String> = options
        .to_cli_args()
        .iter()
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let seed = options.seed.unwrap_or_default();
    report::print_result_line(&format!(
        "seed {seed} (again with: ipam-chaos {})",
        args.join(" ")
    ));
    outside::run_in_sandbox(&options.to_cli_args())
}

fn run_inside_sandbox(options: &FaultTestOptions) -> Result<()> {
    let seed = options.seed.context("a seed")?;
    // Create the copies before a mount can hide their paths.
    let mut copies = Vec::new();
    for (name, path) in [
        (HISTORY_FILE, &options.history),
        (REPORT_FILE, &options.html),
    ] {
        if let Some(path) = path {
            copies.push((
                name,
                File::create(path).with_context(|| path.display().to_string())?,
            ));
        }
    }
    let directory = RunDirectory::create(&options.runs_dir, seed)?;
    inside::prepare_sandbox()?;
    world::create_virtual_network(options.nodes)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREAD_COUNT)
        .enable_all()
        .build()?;
    let recorder = RunRecorder::start_now();
    if let Err(error) = runtime.block_on(run_cluster_under_faults(
        options, seed, &directory, &recorder,
    )) {
        recorder.report_violation(&format!("the run could not continue: {error:#}"));
    }
    check_coverage(options, &recorder);

    let lines = recorder.history_lines();
    directory.save_history(&lines)?;
    let verdict = checkers::run_all_checkers(&lines);
    report::print_result_line(&report::text_report(&lines, &verdict));
    directory.save_report(&report::html_report("ipamd under faults", &lines, &verdict))?;
    for (name, mut copy) in copies {
        std::io::copy(&mut File::open(directory.path().join(name))?, &mut copy)?;
    }
    report::print_result_line(&format!(
        "the history, the nodes' logs and {REPORT_FILE} are in {}",
        directory.path().display()
    ));
    ensure!(verdict.is_ok(), "the history failed the checks");
    directory.mark_passed_and_prune()?;
    report::print_result_line("no violations found");
    Ok(())
}

/// Reports a violation if the run proves too little, and prints the enabled faults that it lacks.
fn check_coverage(options: &FaultTestOptions, recorder: &RunRecorder) {
    let lines = recorder.history_lines();
    let coverage = RunCoverage::from_history(&lines);
    for shortcoming in coverage.reasons_run_is_insufficient() {
        recorder.report_violation(&shortcoming);
    }
    let kinds = options
        .enabled_fault_kinds()
        .into_iter()
        .map(FaultKind::name);
    let missing: Vec<String> = kinds
        .filter(|kind| !coverage.faults.contains(kind.as_str()))
        .collect();
    if !missing.is_empty() {
        report::print_result_line(&format!(
            "not injected, for lack of time or effect: {}",
            missing.join(", ")
        ));
    }
}

/// Runs the test from the start of the nodes until they converge.
async fn run_cluster_under_faults(
    options: &FaultTestOptions,
    seed: u64,
    directory: &RunDirectory,
    recorder: &RunRecorder,
) -> Result<()> {
    recorder.record_event(HistoryEvent::Run {
        format: 1,
        seed,
        nodes: (1..=options.nodes).collect(),
        pools: load::pool_configs(),
    });
    let shutdown = inside::shutdown_token()?;
    let mut random = StdRng::seed_from_u64(seed);
    let work_dir = Path::new(inside::SANDBOX_WORK_DIR);
    let cluster = Cluster::new(work_dir, directory.path(), options.nodes, recorder.clone())?;
    let ids = cluster.ids();
    cluster.start_nodes(&ids)?;
    cluster.wait_until_all_ready("the first start").await?;
    let (tenant, revision) =
        load::create_tenant_and_pools(&mut Connection::new(world::node_http_address(1))).await?;
    recorder.print_progress(&format!(
        "{} nodes are ready, and log to {}",
        ids.len(),
        directory.path().display()
    ));

    let mut tasks = JoinSet::new();
    let leaders = LeaderTracker::start_polling(&ids, recorder, &mut tasks);
    let proxy = FaultProxy::start(&ids, &mut random).await?;
    let watchers = Watchers::start(&ids, &tenant, revision, recorder, &mut random).await?;
    let load = RunningWorkload::start(&ids, &tenant, recorder, &mut random)?;
    let testbed = Testbed::new(cluster, leaders, proxy, recorder.clone());
    let injecting = inject_faults_for_duration(&testbed, options, seed, &mut random);
    let ended = match shutdown.run_until_cancelled(injecting).await {
        Some(Err(error)) => Err(error),
        Some(Ok(())) | None => {
            final_state::heal_and_record_final_state(&testbed, load, watchers, &tenant).await
        }
    };
    testbed.cluster.report_logged_panics();
    ended
}

/// Injects one round of faults after another, until the time is up.
async fn inject_faults_for_duration(
    testbed: &Testbed,
    options: &FaultTestOptions,
    seed: u64,
    random: &mut StdRng,
) -> Result<()> {
    let end = Instant::now() + options.duration;
    let mut schedule = FaultSchedule::new(&options.enabled_fault_kinds(), seed);
    sleep(WARM_UP_DURATION).await;
    loop {
        let left = end.saturating_duration_since(Instant::now());
        let round = schedule.next_round(options.overlap.into(), options.node_count(), left);
        if round.is_empty() {
            sleep_until(end).await;
            return Ok(());
        }
        faults::inject_round(testbed, &round, random).await?;
    }
}
