//! Jepsen-style fault tests of real daemons under load, with each node in its own network namespace.
//!
//! The command re-executes itself in new namespaces (`sandbox`), where it creates the network (`world`) and the nodes'
//! file systems. Clients and watchers (`load`) record their requests and responses, while `faults` are injected in an
//! order chosen by the seed. `final_state` then removes all faults and records each node's state.
//!
//! Invariants:
//! 1. A run leaves no process, interface, namespace, mount or loop device behind, however it ends. It never changes the
//!    host's network, clock or disks.
//! 2. Between two faults, all nodes must become ready and a write must succeed in time, or the run fails.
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
mod stats;
mod world;

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use cluster_tests::cluster::KEEP_FILES_ENV_VAR;
use cluster_tests::http::Connection;
use cluster_tests::requirements::print_uncaptured;

use rand::SeedableRng;
use rand::rngs::StdRng;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::checkers;
use crate::history::{self, HistoryEvent, HistoryLine};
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
    // Create it before a mount can hide its path.
    let history = options.history.as_deref().map(create_file).transpose()?;
    let page = options.html.as_deref().map(create_file).transpose()?;
    inside::prepare_sandbox()?;
    world::create_virtual_network(options.nodes)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKER_THREAD_COUNT)
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let recorder = RunRecorder::start_now();
        let mut cluster = None;
        let run_test = run_cluster_under_faults(options, &recorder, &mut cluster).await;
        if let Err(error) = &run_test {
            recorder.report_violation(&format!("the run could not continue: {error:#}"));
        }
        let lines = recorder.history_lines();
        if let Some(history) = history {
            history::write_history(&lines, BufWriter::new(history))?;
        }
        check_history(&lines, &options.enabled_fault_kinds(), &recorder, page)?;
        let findings = recorder.findings();
        if !findings.is_empty() || std::env::var_os(KEEP_FILES_ENV_VAR).is_some() {
            save_history_and_logs(&lines, cluster.as_ref())?;
        }
        if findings.is_empty() {
            report::print_result_line("no violations found");
            return Ok(());
        }
        bail!("found {} violations", findings.len())
    })
}

/// Runs all checks on a finished history, and reports their findings.
fn check_history(
    lines: &[HistoryLine],
    asked: &[FaultKind],
    recorder: &RunRecorder,
    page: Option<File>,
) -> Result<()> {
    let stats = RunCoverage::from_history(lines);
    for shortcoming in stats.reasons_run_is_insufficient() {
        recorder.report_violation(&shortcoming);
    }
    let kinds = asked.iter().map(|kind| kind.name());
    let left_out: Vec<String> = kinds
        .filter(|kind| !stats.faults.contains(kind.as_str()))
        .collect();
    if !left_out.is_empty() {
        report::print_result_line(&format!("no time for {}", left_out.join(", ")));
    }
    let verdict = checkers::run_all_checkers(lines);
    report::print_result_line(&report::text_report(lines, &verdict));
    if let Some(mut page) = page {
        let html = report::html_report("A run of real processes", lines, &verdict);
        page.write_all(html.as_bytes())?;
    }
    for finding in &verdict.findings {
        recorder.report_violation(&finding.to_string());
    }
    if verdict.findings.is_empty() && !verdict.is_ok() {
        recorder.report_violation("the checkers could not decide about everything");
    }
    Ok(())
}

/// Runs the test from the start of the nodes until they converge. The cluster is left in `kept`, for its logs.
async fn run_cluster_under_faults(
    options: &FaultTestOptions,
    recorder: &RunRecorder,
    kept: &mut Option<Cluster>,
) -> Result<()> {
    let shutdown = inside::shutdown_token()?;
    let seed = options.seed.context("a seed")?;
    let mut random = StdRng::seed_from_u64(seed);
    let mut cluster = Cluster::new(
        Path::new(inside::SANDBOX_WORK_DIR),
        options.nodes,
        recorder.clone(),
    )?;
    let ids = cluster.ids();
    recorder.record_event(HistoryEvent::Run {
        format: 1,
        seed,
        nodes: ids.clone(),
        pools: load::pool_configs(),
    });
    cluster.start_nodes(&ids)?;
    cluster.wait_until_all_ready("the first start").await?;
    let (tenant, revision) =
        load::create_tenant_and_pools(&mut Connection::new(world::node_http_address(1))).await?;
    recorder.print_progress(&format!("{} nodes are ready", ids.len()));

    let mut tasks = JoinSet::new();
    let leaders = LeaderTracker::start_polling(&ids, recorder, &mut tasks);
    let proxy = FaultProxy::start(&ids, &mut random).await?;
    let watchers = Watchers::start(&ids, &tenant, revision, recorder, &mut random).await?;
    let load = RunningWorkload::start(&ids, &tenant, recorder, &mut random);
    let faults_random = StdRng::from_rng(&mut random);
    let mut testbed = Testbed::new(cluster, leaders, proxy, recorder.clone(), faults_random);
    let schedule = FaultSchedule::new(&options.enabled_fault_kinds(), seed);
    let injected =
        inject_faults_for_duration(&mut testbed, schedule, options.duration, &shutdown).await;
    let ended = match injected {
        Ok(()) => {
            final_state::heal_and_record_final_state(&mut testbed, load, watchers, &tenant).await
        }
        failed => failed,
    };
    testbed.cluster.report_logged_panics();
    *kept = Some(testbed.cluster);
    ended
}

/// Injects one fault after another, until the time is up or the run is interrupted.
async fn inject_faults_for_duration(
    testbed: &mut Testbed,
    mut schedule: FaultSchedule,
    duration: Duration,
    shutdown: &CancellationToken,
) -> Result<()> {
    let end = Instant::now() + duration;
    let strikes = async {
        sleep(WARM_UP_DURATION).await;
        while let Some(kind) = schedule.next(end.saturating_duration_since(Instant::now())) {
            testbed.inject_and_await_recovery(kind).await?;
        }
        sleep_until(end).await;
        Ok(())
    };
    shutdown
        .run_until_cancelled(strikes)
        .await
        .unwrap_or(Ok(()))
}

fn create_file(path: &Path) -> Result<File> {
    File::create(path).with_context(|| path.display().to_string())
}

/// Keeps the evidence: the history and the nodes' logs.
fn save_history_and_logs(lines: &[HistoryLine], cluster: Option<&Cluster>) -> Result<()> {
    let folder = TempDir::with_prefix("ipam-chaos-")?.keep();
    let history = create_file(&folder.join("history.jsonl"))?;
    history::write_history(lines, BufWriter::new(history))?;
    if let Some(cluster) = cluster {
        cluster.save_logs_to(&folder)?;
    }
    print_uncaptured(&format!(
        "the history and the logs of the nodes are kept in {}",
        folder.display()
    ));
    Ok(())
}
