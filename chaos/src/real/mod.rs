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
use cluster_tests::cluster::KEEP;
use cluster_tests::http::Connection;
use cluster_tests::requirements::say;

use rand::SeedableRng;
use rand::rngs::StdRng;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use crate::checkers;
use crate::history::{self, Line, What};
use crate::report;
pub use crate::sandbox::outside::REQUIREMENTS;
use crate::sandbox::{inside, outside};
use cluster::Cluster;
pub use faults::Kind;
use faults::{Plan, Scene};
use leaders::Leaders;
use load::{Load, Watchers};
pub use options::Options;
use proxy::Proxy;
use recorder::RunRecorder;
use stats::Stats;

/// The duration of the load before the first fault.
const CALM: Duration = Duration::from_millis(1_500);
/// The harness's threads. Some fault injections block one for a while.
const THREADS: usize = 3;

/// Runs the nodes, clients and faults, and checks the result.
///
/// # Errors
/// A violation was found, or the run could not be completed.
pub fn run(options: &Options) -> Result<()> {
    if inside::is_here() {
        return run_inside(options);
    }
    let options = Options {
        seed: Some(options.seed.unwrap_or_else(rand::random)),
        ..options.clone()
    };
    let words: Vec<String> = options
        .words()
        .iter()
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let seed = options.seed.unwrap_or_default();
    report::print(&format!(
        "seed {seed} (again with: ipam-chaos {})",
        words.join(" ")
    ));
    outside::run(&options.words())
}

fn run_inside(options: &Options) -> Result<()> {
    // Before anything is mounted that might lie over its place.
    let history = options.history.as_deref().map(create).transpose()?;
    let page = options.html.as_deref().map(create).transpose()?;
    inside::prepare()?;
    world::make(options.nodes)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(THREADS)
        .enable_all()
        .build()?;
    runtime.block_on(async {
        let recorder = RunRecorder::begin();
        let mut cluster = None;
        let course = course(options, &recorder, &mut cluster).await;
        if let Err(error) = &course {
            recorder.found(&format!("the run could not go on: {error:#}"));
        }
        let lines = recorder.lines();
        if let Some(history) = history {
            history::write(&lines, BufWriter::new(history))?;
        }
        judge(&lines, &options.kinds(), &recorder, page)?;
        let findings = recorder.findings();
        if !findings.is_empty() || std::env::var_os(KEEP).is_some() {
            keep(&lines, cluster.as_ref())?;
        }
        if findings.is_empty() {
            report::print("nothing was found that must not be");
            return Ok(());
        }
        bail!("found {} things that must not be", findings.len())
    })
}

/// Runs all checks on a finished history, and reports their findings.
fn judge(lines: &[Line], asked: &[Kind], recorder: &RunRecorder, page: Option<File>) -> Result<()> {
    let figures = Stats::of(lines);
    for shortcoming in figures.shortcomings() {
        recorder.found(&shortcoming);
    }
    let kinds = asked.iter().map(|kind| kind.name());
    let left_out: Vec<String> = kinds
        .filter(|kind| !figures.faults.contains(kind.as_str()))
        .collect();
    if !left_out.is_empty() {
        report::print(&format!("no time for {}", left_out.join(", ")));
    }
    let verdict = checkers::check(lines);
    report::print(&report::text(lines, &verdict));
    if let Some(mut page) = page {
        let html = report::html("A run of real processes", lines, &verdict);
        page.write_all(html.as_bytes())?;
    }
    for finding in &verdict.findings {
        recorder.found(&finding.to_string());
    }
    if verdict.findings.is_empty() && !verdict.is_ok() {
        recorder.found("the checkers could not decide about everything");
    }
    Ok(())
}

/// Runs the test from the start of the nodes until they converge. The cluster is left in `kept`, for its logs.
async fn course(
    options: &Options,
    recorder: &RunRecorder,
    kept: &mut Option<Cluster>,
) -> Result<()> {
    let told = inside::told_to_end()?;
    let seed = options.seed.context("a seed")?;
    let mut random = StdRng::seed_from_u64(seed);
    let mut cluster = Cluster::new(Path::new(inside::FOLDER), options.nodes, recorder.clone())?;
    let ids = cluster.ids();
    recorder.note(What::Run {
        format: 1,
        seed,
        nodes: ids.clone(),
        pools: load::pools(),
    });
    cluster.start(&ids)?;
    cluster.settle("the first start").await?;
    let (tenant, revision) = load::prepare(&mut Connection::new(world::http(1))).await?;
    recorder.say(&format!("{} nodes are ready", ids.len()));

    let mut tasks = JoinSet::new();
    let leaders = Leaders::ask(&ids, recorder, &mut tasks);
    let proxy = Proxy::start(&ids, &mut random).await?;
    let watchers = Watchers::start(&ids, &tenant, revision, recorder, &mut random).await?;
    let load = Load::start(&ids, &tenant, recorder, &mut random);
    let faults_random = StdRng::from_rng(&mut random);
    let mut scene = Scene::new(cluster, leaders, proxy, recorder.clone(), faults_random);
    let plan = Plan::new(&options.kinds(), seed);
    let struck = strike_all(&mut scene, plan, options.duration, &told).await;
    let ended = match struck {
        Ok(()) => final_state::end(&mut scene, load, watchers, &tenant).await,
        failed => failed,
    };
    scene.cluster.find_panics();
    *kept = Some(scene.cluster);
    ended
}

/// Injects one fault after another, until the time is up or the run is interrupted.
async fn strike_all(
    scene: &mut Scene,
    mut plan: Plan,
    duration: Duration,
    told: &CancellationToken,
) -> Result<()> {
    let end = Instant::now() + duration;
    let strikes = async {
        sleep(CALM).await;
        while let Some(kind) = plan.next(end.saturating_duration_since(Instant::now())) {
            scene.strike(kind).await?;
        }
        sleep_until(end).await;
        Ok(())
    };
    told.run_until_cancelled(strikes).await.unwrap_or(Ok(()))
}

fn create(path: &Path) -> Result<File> {
    File::create(path).with_context(|| path.display().to_string())
}

/// Keeps the evidence: the history and the nodes' logs.
fn keep(lines: &[Line], cluster: Option<&Cluster>) -> Result<()> {
    let folder = TempDir::with_prefix("ipam-chaos-")?.keep();
    let history = create(&folder.join("history.jsonl"))?;
    history::write(lines, BufWriter::new(history))?;
    if let Some(cluster) = cluster {
        cluster.keep_logs(&folder)?;
    }
    say(&format!(
        "the history and the logs of the nodes are kept in {}",
        folder.display()
    ));
    Ok(())
}
