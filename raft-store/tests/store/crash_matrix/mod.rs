//! Exhaustive crash tests: inject a power loss or a disk error at every I/O operation of the store.
//!
//! Each script ([`scripts`]) exercises one feature. It first runs without faults, to number its *points*: the
//! operations that change the disk or the checkpoint store. It then runs again for each fault at each point. The
//! surviving data is sampled several times, since a power loss can keep any part of the unsynced writes. For each
//! sample the store must:
//! 1. open without manual repair,
//! 2. contain everything that was acknowledged, and nothing that was never requested,
//! 3. have the allocator's state after some entry between these two bounds,
//! 4. keep working (vote, append, checkpoint, snapshot, purge), and survive another power loss during or after that.
//!
//! Each script has a table of its expected points, with the effect of an I/O error or a full disk at each, so a script
//! that stops covering its feature fails. `CRASH_DRAWS=n` sets the number of samples, and of the power losses that are
//! tried after an error.

mod labels;
mod live;
mod model;
mod points;
mod scripts;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use expect_test::Expect;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt};
use raft_store::StoreFailure;
use raft_store::env::sim::{Latency, SimRng};
use raft_store::types::Vote;

use self::labels::FaultPointLabel;
use self::live::{ScriptError, ScriptResult, SimProcess};
use self::model::{ExpectedStoreModel, assert_no_stale_rows};
use self::points::{DiskFault, FaultInjector};
use crate::world::{SimHost, advance_time, run_simulated_process, sample_entry, scale_test_count};

/// The number of samples of the surviving data for a power loss before or after each point.
const POWER_LOSS_SAMPLES: u64 = 5;
/// The number of samples if a disk error preceded the power loss.
const SAMPLES_AFTER_ERROR: u64 = 3;
/// The number of points after an error at which power is also lost.
const CRASH_POINTS_AFTER_ERROR: u64 = 2;
const SAMPLES_AFTER_DOUBLE_FAULT: u64 = 2;
/// The approximate number of points in the process that runs after a recovery.
const POST_RECOVERY_FAULT_POINTS: u64 = 70;
const POST_RECOVERY_STEPS: u64 = 8;

/// A simulated host with its model.
#[derive(Debug, Clone)]
struct CrashFixture {
    host: SimHost,
    model: ExpectedStoreModel,
}

/// How a script has ended.
struct ScriptRun {
    start: CrashFixture,
    injector: FaultInjector,
    result: ScriptResult,
    failure: Option<StoreFailure>,
}

/// Runs the matrix of a script that begins where `base` ends.
fn run_crash_matrix(
    name: &str,
    base: &impl AsyncFn(&mut SimProcess<'_>) -> ScriptResult,
    script: &impl AsyncFn(&mut SimProcess<'_>) -> ScriptResult,
    expected: &Expect,
) {
    let based = run_script(&empty_fixture(), FaultInjector::default(), base);
    based.result.expect("the script's setup succeeds");
    based.start.host.disk.kill();
    let start = based.start;

    let baseline = run_script(&start, FaultInjector::default(), script);
    baseline.result.expect("the script runs in peace");
    let labels = baseline.injector.visited_points();
    let mut count = RestartCounter::default();
    check_recovery(
        &baseline.start,
        &mut count,
        |number| format!("{name}: in peace, draw {number}"),
        POWER_LOSS_SAMPLES,
    );

    let mut table = FaultEffectTable::default();
    for (point, label) in labels.iter().enumerate() {
        for fault in [DiskFault::PowerBefore, DiskFault::PowerAfter] {
            let ran = run_script_with_fault(&start, point, fault, label, script);
            let context =
                |number| format!("{name}: point {point} ({label}), {fault:?}, draw {number}");
            check_recovery(&ran.start, &mut count, context, POWER_LOSS_SAMPLES);
        }
        for fault in [DiskFault::Error, DiskFault::Full] {
            if fault == DiskFault::Full && !label.operation.needs_space() {
                continue;
            }
            let ran = run_script_with_fault(&start, point, fault, label, script);
            let context =
                |number| format!("{name}: point {point} ({label}), {fault:?}, draw {number}");
            table.add(label, fault, describe_fault_effect(&ran, &context(0)));
            check_recovery(&ran.start, &mut count, context, SAMPLES_AFTER_ERROR);
            // Power is lost whether the store has failed or is still running.
            let crossed = ran.injector.visited_points();
            let mut rng = SimRng::new(count.start_count);
            let rest = (crossed.len() - point - 1) as u64;
            for _ in 0..crash_sample_count(CRASH_POINTS_AFTER_ERROR).min(rest) {
                let later = usize::try_from(rng.below(rest)).expect("a few points");
                let later = point + 1 + later;
                let plan = [(point, fault), (later, DiskFault::PowerBefore)];
                let ran = run_script(&start, FaultInjector::with_faults(plan), script);
                let context = |number| {
                    format!(
                        "{name}: point {point} ({label}), {fault:?}, power at {later} ({}), draw {number}",
                        crossed[later]
                    )
                };
                check_recovery(&ran.start, &mut count, context, SAMPLES_AFTER_DOUBLE_FAULT);
            }
        }
    }
    // Bypass the test runner's output capture, to show progress.
    drop(writeln!(
        std::io::stderr().lock(),
        "crash matrix: {name}: {} points, {} starts after a fault",
        labels.len(),
        count.start_count
    ));
    expected.assert_eq(&table.to_string());
}

/// A fresh host. Operations have a fixed latency, so that other cores run between them.
fn empty_fixture() -> CrashFixture {
    let host = SimHost::new(1);
    host.disk.set_latency(Latency {
        write: (Duration::from_millis(1), Duration::from_millis(1)),
        sync: (Duration::from_millis(2), Duration::from_millis(2)),
    });
    CrashFixture {
        host,
        model: ExpectedStoreModel::default(),
    }
}

fn run_script(
    start: &CrashFixture,
    injector: FaultInjector,
    script: &impl AsyncFn(&mut SimProcess<'_>) -> ScriptResult,
) -> ScriptRun {
    let host = start.host.fork_with_checkpoints(start.host.seed);
    let mut model = start.model.clone();
    let (result, failure) = run_simulated_process(async {
        let mut process = SimProcess::new(&host, injector.clone(), &mut model);
        let result = tokio::select! {
            // Poll the script first, so that it records all acknowledgements so far.
            biased;
            result = script(&mut process) => result,
            () = injector.wait_for_power_loss() => Err(ScriptError::PoweredOff),
            () = free_disk_later(&injector) => panic!("the script hangs"),
        };
        let failure = process.failure();
        if failure.is_some() {
            assert_store_stays_failed(&mut process).await;
        }
        (result, failure)
    });
    let start = CrashFixture { host, model };
    ScriptRun {
        start,
        injector,
        result,
        failure,
    }
}

fn run_script_with_fault(
    start: &CrashFixture,
    point: usize,
    fault: DiskFault,
    label: &FaultPointLabel,
    script: &impl AsyncFn(&mut SimProcess<'_>) -> ScriptResult,
) -> ScriptRun {
    let ran = run_script(start, FaultInjector::with_faults([(point, fault)]), script);
    let crossed = ran.injector.visited_points();
    assert_eq!(
        crossed.get(point),
        Some(label),
        "the points come in the same order each time"
    );
    if [DiskFault::PowerBefore, DiskFault::PowerAfter].contains(&fault) {
        assert_eq!(crossed.len(), point + 1, "nothing happens without power");
    }
    ran
}

/// A full disk is cleared after a while. Ends when the script has had far more time than it needs.
async fn free_disk_later(points: &FaultInjector) {
    for _ in 0..100 {
        tokio::time::sleep(Duration::from_secs(5)).await;
        points.clear_disk_full();
    }
}

/// A store that has failed acknowledges nothing any more.
async fn assert_store_stays_failed(process: &mut SimProcess<'_>) {
    let log = &mut process.store().log;
    let state = log.get_log_state().await.expect("it is in memory");
    let next = state.last_log_id.map_or(0, |id| id.index) + 1;
    let appended = log.blocking_append([sample_entry(9, next)]).await;
    appended.expect_err("the store has failed");
    let voted = log.save_vote(&Vote::new(9, 1)).await;
    voted.expect_err("the store has failed");
}

/// The fault's effect on the store and the script, as text for the table.
fn describe_fault_effect(ran: &ScriptRun, context: &str) -> &'static str {
    match (&ran.failure, &ran.result) {
        (Some(StoreFailure::Log { .. }), _) => "the log stops",
        (Some(StoreFailure::Checkpoint { .. }), _) => "checkpoints stop",
        (Some(StoreFailure::Snapshot { .. }), _) => "snapshots stop",
        (None, Ok(())) => "goes on",
        (None, Err(ScriptError::Open(_))) => "does not open",
        (None, Err(ScriptError::Identity(_) | ScriptError::Io(_) | ScriptError::Snapshot(_))) => {
            "is refused"
        }
        (failure, ended) => panic!("{context}: {failure:?}, {ended:?}"),
    }
}

#[derive(Default)]
struct RestartCounter {
    start_count: u64,
}

/// When the next process ends with another power loss.
#[derive(Debug, Clone, Copy)]
enum PowerLossTrigger {
    AtPoint(usize),
    AfterStep(u64),
    AfterAll,
}

/// Repeatedly samples and checks the data after a fault: first for a process crash, which keeps all writes, then for
/// power losses.
fn check_recovery(
    start: &CrashFixture,
    count: &mut RestartCounter,
    context: impl Fn(u64) -> String,
    draws: u64,
) {
    for number in 0..=crash_sample_count(draws) {
        let seed = count.start_count;
        let host = start.host.fork_with_checkpoints(seed);
        if number < 2 {
            host.disk.kill();
        } else {
            host.crash();
        }
        let mut rng = SimRng::new(seed);
        let end = match number % 3 {
            0 => PowerLossTrigger::AfterAll,
            1 => PowerLossTrigger::AfterStep(rng.below(POST_RECOVERY_STEPS)),
            _ => PowerLossTrigger::AtPoint(
                usize::try_from(rng.below(POST_RECOVERY_FAULT_POINTS)).expect("it is small"),
            ),
        };
        let model = start.model.clone();
        let lived = std::panic::catch_unwind(AssertUnwindSafe(|| {
            restart_crash_and_verify(&host, model, end);
        }));
        assert!(lived.is_ok(), "{}, {end:?}", context(number));
        count.start_count += 2;
    }
}

/// `CRASH_DRAWS` if it is set, and otherwise the scaled `full`, but at least one.
fn crash_sample_count(full: u64) -> u64 {
    let asked = std::env::var("CRASH_DRAWS").ok();
    let asked = asked.and_then(|text| text.parse().ok());
    asked.unwrap_or(scale_test_count(full).max(1))
}

/// Runs two more processes, the first of which ends with a power loss.
fn restart_crash_and_verify(host: &SimHost, mut model: ExpectedStoreModel, end: PowerLossTrigger) {
    let (points, steps) = match end {
        PowerLossTrigger::AtPoint(point) => (
            FaultInjector::with_faults([(point, DiskFault::PowerBefore)]),
            u64::MAX,
        ),
        PowerLossTrigger::AfterStep(step) => (FaultInjector::default(), step),
        PowerLossTrigger::AfterAll => (FaultInjector::default(), u64::MAX),
    };
    run_simulated_process(async {
        let mut process = SimProcess::new(host, points.clone(), &mut model);
        let ended = tokio::select! {
            biased;
            () = points.wait_for_power_loss() => Err(ScriptError::PoweredOff),
            ended = run_post_recovery_workload(&mut process, steps) => ended,
        };
        if !matches!(end, PowerLossTrigger::AtPoint(_)) {
            ended.unwrap_or_else(|error| panic!("it works on: {error:?}"));
        }
    });
    host.crash();
    run_simulated_process(async {
        let mut process = SimProcess::new(host, FaultInjector::default(), &mut model);
        process
            .open()
            .unwrap_or_else(|error| panic!("it opens once more: {error:?}"));
        process.check_after_start().await;
    });
}

/// A node's workload after a start, or its first steps.
async fn run_post_recovery_workload(process: &mut SimProcess<'_>, steps: u64) -> ScriptResult {
    process.open()?;
    process.check_after_start().await;
    let term = process.model.next_term();
    let mut appended = Vec::new();
    for step in 0..steps.min(POST_RECOVERY_STEPS) {
        match step {
            0 => process.vote(term).await?,
            1 => {
                appended = process.model.next_entries(term, 4);
                process.append(&appended).await?;
            }
            2 => process.apply(&process.model.unapplied_entries()).await?,
            3 => process.checkpoint().await?,
            4 => process.build_snapshot().await?,
            5 => process.purge(appended[2].log_id).await?,
            6 => {
                // Rows of older checkpoints are deleted when the new one becomes current.
                advance_time(Duration::from_millis(100)).await;
                assert_no_stale_rows(process.host);
            }
            _ => {
                let entries = process.model.next_entries(term, 1);
                process.append_and_apply(&entries).await?;
            }
        }
    }
    Ok(())
}

/// The effect of an error and of a full disk at each kind of point, in script order.
#[derive(Default)]
struct FaultEffectTable {
    order: Vec<FaultPointLabel>,
    rows: BTreeMap<(FaultPointLabel, DiskFault), BTreeSet<&'static str>>,
}

impl FaultEffectTable {
    fn add(&mut self, label: &FaultPointLabel, fault: DiskFault, script_error: &'static str) {
        if label.step.is_empty() {
            return;
        }
        if !self.order.contains(label) {
            self.order.push(label.clone());
        }
        self.rows
            .entry((label.clone(), fault))
            .or_default()
            .insert(script_error);
    }
}

impl std::fmt::Display for FaultEffectTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut text = String::new();
        for label in &self.order {
            let script_error = |fault| {
                let script_error = self.rows.get(&(label.clone(), fault))?;
                Some(
                    script_error
                        .iter()
                        .copied()
                        .collect::<Vec<_>>()
                        .join(" or "),
                )
            };
            let error = script_error(DiskFault::Error).unwrap_or_default();
            write!(text, "{label}: {error}")?;
            match script_error(DiskFault::Full) {
                Some(full) if full != error => writeln!(text, "; if full, {full}")?,
                _ => writeln!(text)?,
            }
        }
        f.write_str(&text)
    }
}
