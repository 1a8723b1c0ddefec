//! Runs a short fault test on real daemons, and checks its cleanup. `ipam-chaos run --duration D` runs a longer one.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chaos::history::{self, FaultStage, HistoryEvent, HistoryLine};
use chaos::real::SANDBOX_REQUIREMENTS;
use cluster_tests::process::Process;
use cluster_tests::requirements::{print_uncaptured, require};
use cluster_tests::wait;
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::sync::Mutex;

/// Serializes the runs, which would disturb each other on two cores.
static SERIAL_TEST_LOCK: Mutex<()> = Mutex::const_new(());

/// The deadline for a run to end, including the nodes' convergence.
const RUN_END_TIMEOUT: Duration = Duration::from_mins(3);
/// The deadline for the first fault, including a possible build of the daemon.
const FIRST_FAULT_TIMEOUT: Duration = Duration::from_mins(5);
/// The deadline for a killed run's resources to disappear. It is shorter than a graceful shutdown.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

fn spawn_fault_test(
    folder: &TempDir,
    nodes: &str,
    duration: &str,
    faults: &str,
) -> Result<Process> {
    let mut command = fault_test_command(folder, nodes, duration, faults);
    Process::start(&mut command, &folder.path().join("log"))
}

fn fault_test_command(folder: &TempDir, nodes: &str, duration: &str, faults: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ipam-chaos"));
    command
        .args(["run", "--seed", "2026", "--nodes", nodes])
        .args(["--duration", duration])
        .args(["--faults", faults])
        .arg("--history")
        .arg(folder.path().join("history.jsonl"))
        .arg("--runs-dir")
        .arg(folder.path().join("runs"));
    command
}

/// Waits until a run has injected a fault.
async fn wait_for_fault(run: &Process) -> Result<()> {
    wait::until("a fault is injected", FIRST_FAULT_TIMEOUT, || async {
        run.output().contains("-one of [").then_some(())
    })
    .await
    .with_context(|| run.output())
}

async fn expect_successful_exit(run: &mut Process) -> Result<()> {
    let status = run.wait_for_exit(RUN_END_TIMEOUT).await?;
    let printed = run.output();
    print_uncaptured(&printed);
    ensure!(status.success(), "{status}");
    Ok(())
}

fn read_recorded_history(folder: &TempDir) -> Result<Vec<HistoryLine>> {
    let file = File::open(folder.path().join("history.jsonl"))?;
    history::read_history(BufReader::new(file))
}

#[tokio::test]
#[ignore = "needs root, loop devices and network namespaces"]
async fn short_fault_run_passes_and_records_a_complete_history() -> Result<()> {
    require(SANDBOX_REQUIREMENTS)?;
    let _serial = SERIAL_TEST_LOCK.lock().await;
    let folder = TempDir::new()?;
    let mut run = spawn_fault_test(&folder, "3", "16s", "kill-leader,power-loss-all")?;
    expect_successful_exit(&mut run).await?;

    let mut runs = std::fs::read_dir(folder.path().join("runs"))?;
    let saved = runs.next().context("the run's directory")??.path();
    ensure!(
        run.output()
            .contains(&format!("are in {}", saved.display()))
    );
    for name in [
        "history.jsonl",
        "report.html",
        "node-1.log",
        "node-2.log",
        "node-3.log",
    ] {
        ensure!(saved.join(name).metadata()?.len() > 0, "{name}");
    }

    let lines = read_recorded_history(&folder)?;
    ensure!(
        lines.is_sorted_by_key(|line| line.at_us),
        "in order of time"
    );
    let kinds: BTreeSet<&str> = lines
        .iter()
        .filter_map(|line| match &line.what {
            HistoryEvent::Fault {
                kind,
                stage: FaultStage::Ends,
                ..
            } => Some(kind.as_str()),
            _ => None,
        })
        .collect();
    ensure!(
        kinds == BTreeSet::from(["kill-leader", "power-loss-all"]),
        "{kinds:?}"
    );
    let count = |is: fn(&HistoryEvent) -> bool| lines.iter().filter(|line| is(&line.what)).count();
    ensure!(count(|what| matches!(what, HistoryEvent::Run { .. })) == 1);
    ensure!(count(|what| matches!(what, HistoryEvent::Digest { .. })) == 3);
    ensure!(count(|what| matches!(what, HistoryEvent::Claims { .. })) == 3);
    ensure!(count(|what| matches!(what, HistoryEvent::Leader { .. })) >= 2);
    ensure!(count(|what| matches!(what, HistoryEvent::Watching { .. })) >= 3);
    ensure!(count(|what| matches!(what, HistoryEvent::Ok { .. })) >= 500);
    Ok(())
}

#[tokio::test]
#[ignore = "needs root, loop devices and network namespaces"]
async fn three_connected_voters_of_five_replace_a_leader_that_reaches_one_of_them() -> Result<()> {
    require(SANDBOX_REQUIREMENTS)?;
    let _serial = SERIAL_TEST_LOCK.lock().await;
    let folder = TempDir::new()?;
    let mut run = spawn_fault_test(&folder, "5", "12s", "strand-leader")?;
    expect_successful_exit(&mut run).await?;
    ensure!(
        run.output().contains("served again after"),
        "no write during the fault"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs root, loop devices and network namespaces"]
async fn overlapping_faults_are_active_together() -> Result<()> {
    require(SANDBOX_REQUIREMENTS)?;
    let _serial = SERIAL_TEST_LOCK.lock().await;
    let folder = TempDir::new()?;
    let mut command = fault_test_command(&folder, "3", "16s", "kill-one,clock-steps");
    let mut run = Process::start(command.arg("--overlap=2"), &folder.path().join("log"))?;
    expect_successful_exit(&mut run).await?;
    let stages = read_recorded_history(&folder)?
        .into_iter()
        .filter_map(|line| match line.what {
            HistoryEvent::Fault { stage, .. } => Some(stage),
            _ => None,
        });
    let stages: Vec<FaultStage> = stages.collect();
    let mut pairs = stages.windows(2);
    ensure!(
        pairs.any(|pair| pair == [FaultStage::Begins; 2]),
        "{stages:?}"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs root, loop devices and network namespaces"]
async fn fault_run_heals_active_fault_on_sigterm() -> Result<()> {
    require(SANDBOX_REQUIREMENTS)?;
    let _serial = SERIAL_TEST_LOCK.lock().await;
    let folder = TempDir::new()?;
    let mut run = spawn_fault_test(&folder, "3", "1h", "pause-one,isolate-one")?;
    wait_for_fault(&run).await?;
    run.signal(Signal::TERM)?;
    expect_successful_exit(&mut run).await?;
    let stages = |wanted: FaultStage| {
        let lines = read_recorded_history(&folder)?;
        let of = lines.iter().filter(
            |line| matches!(line.what, HistoryEvent::Fault { stage, .. } if stage == wanted),
        );
        anyhow::Ok(of.count())
    };
    ensure!(stages(FaultStage::Begins)? == 1 && stages(FaultStage::Ends)? == 1);
    Ok(())
}

#[tokio::test]
#[ignore = "needs root, loop devices and network namespaces"]
async fn killed_fault_run_leaks_no_processes_devices_or_mounts() -> Result<()> {
    require(SANDBOX_REQUIREMENTS)?;
    let _serial = SERIAL_TEST_LOCK.lock().await;
    let folder = TempDir::new()?;
    let mut run = spawn_fault_test(&folder, "3", "1h", "isolate-one")?;
    wait_for_fault(&run).await?;
    let processes = process_tree(run.id())?;
    let devices = loop_devices(&processes)?;
    ensure!(
        processes.len() >= 6,
        "the command, unshare, itself inside, three nodes: {processes:?}"
    );
    ensure!(devices.len() == 2, "two nodes have disks: {devices:?}");

    run.kill()?;
    wait::until("its processes are gone", CLEANUP_TIMEOUT, || async {
        let exists = |id: &&u32| Path::new("/proc").join(id.to_string()).exists();
        processes.iter().find(exists).is_none().then_some(())
    })
    .await?;
    wait::until("its loop devices are free", CLEANUP_TIMEOUT, || async {
        let bound = |name: &&String| Path::new("/sys/block").join(name).join("loop").exists();
        devices.iter().find(bound).is_none().then_some(())
    })
    .await?;
    // Check by name, because containers on the same host add and remove interfaces.
    for name in ["bridge", "node-1", "node-2", "node-3"] {
        ensure!(
            !Path::new("/sys/class/net").join(name).exists(),
            "{name} is left"
        );
    }
    let mounts = std::fs::read_to_string("/proc/self/mounts")?;
    ensure!(!mounts.contains("ipam-chaos"), "{mounts}");
    Ok(())
}

/// A process and its descendants.
fn process_tree(root: u32) -> Result<BTreeSet<u32>> {
    let mut parents = Vec::new();
    for entry in std::fs::read_dir("/proc")? {
        let path = entry?.path();
        let Ok(stat) = std::fs::read_to_string(path.join("stat")) else {
            continue;
        };
        // The name is in parentheses, and may contain any character.
        let Some((id, rest)) = stat.split_once(' ').zip(stat.rsplit_once(") ")) else {
            continue;
        };
        let parent = rest.1.split(' ').nth(1).context("the parent")?;
        parents.push((id.0.parse::<u32>()?, parent.parse::<u32>()?));
    }
    let mut found = BTreeSet::from([root]);
    loop {
        let before = found.len();
        for (id, parent) in &parents {
            if found.contains(parent) {
                found.insert(*id);
            }
        }
        if found.len() == before {
            return Ok(found);
        }
    }
}

/// The loop devices that the processes of a run have mounted.
fn loop_devices(processes: &BTreeSet<u32>) -> Result<BTreeSet<String>> {
    let mut devices = BTreeSet::new();
    for id in processes {
        let mounts = std::fs::read_to_string(format!("/proc/{id}/mounts"))?;
        for line in mounts.lines() {
            let mut words = line.split(' ');
            let device = words.next().and_then(|device| device.strip_prefix("/dev/"));
            let is_of_run = words
                .next()
                .is_some_and(|path| path.starts_with("/run/ipam-chaos/"));
            if let Some(device) = device.filter(|_| is_of_run) {
                devices.insert(device.to_owned());
            }
        }
    }
    Ok(devices)
}
