//! Tests that the simulation, the random histories, the impolite users or the recordings detect each planted bug, and
//! that the same seeds succeed without the bug.
//!
//! Planted bugs exist only in builds with debug assertions.

use std::collections::BTreeSet;
use std::future::{pending, ready};
use std::process::Command;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use allocator::planted_bugs::{Bug, choose};
use allocator::rules::{self, VersionedRule};
use anyhow::{Context, Result, bail, ensure};
use chaos::fuzz::commands::{self, CommandHistoryOptions};
use chaos::history::{HistoryEvent, HistoryLine};
use chaos::recordings::Recording;
use chaos::users::{GreedyTenant, ListReader, PagedList, SERIES_LENGTH_MAX};
use chaos::{checkers, exports};
use cluster_tests::requirements::print_uncaptured;
use cluster_tests::{TestCluster, wait};
use rand::SeedableRng;
use rand::rngs::StdRng;

/// The bugs that the random histories of commands detect.
const GATEWAY_BUGS: [Bug; 2] = [Bug::GatewayFreeInChild, Bug::FormerGatewayForgotten];
/// The bugs that copies of those histories detect.
const EXPORT_BUGS: [Bug; 2] = [Bug::ImportedPoolInherits, Bug::ImportedGraceEndless];
/// The bugs that the greedy tenant and the reader of lists detect.
const USER_BUGS: [Bug; 2] = [Bug::LargePagesAreRefused, Bug::PagesIgnoreMoves];
/// The bugs that the simulation detects, each with the first seed to try and the expected message.
const SIMULATION_BUGS: [(Bug, u64, &str);
    Bug::ALL.len() - GATEWAY_BUGS.len() - EXPORT_BUGS.len() - USER_BUGS.len()] = [
    (Bug::AcknowledgedBeforeSync, 1, "the log has lost its end"),
    (Bug::VoteNotSynced, 13, "votes are kept"),
    (Bug::PurgedForgotten, 2, "the log cannot be used"),
    (Bug::AppliedTwice, 19, "the same state at the same index"),
    (Bug::LastCommandSkipped, 4, "what was acknowledged stays"),
    (
        Bug::EndedATickEarly,
        1,
        "no block is used again before its time",
    ),
    (
        Bug::WallClockForExpiry,
        1,
        "the log's clock is not ahead of time",
    ),
    (Bug::LeaseForgotten, 10, "the applying thread has stopped"),
    (Bug::CheckpointSplit, 11, "the same state at the same index"),
    (Bug::ReadWithoutIndex, 1, "reads reach what they must"),
    (Bug::BadChecksumAccepted, 1, "the log cannot be used"),
    (Bug::WindowAcknowledgedEarly, 8, "what is committed stays"),
    (Bug::HeartbeatNotAwaited, 2, "reads reach what they must"),
    (
        Bug::TimeCountedTwice,
        25,
        "the log's clock is not ahead of time",
    ),
    (Bug::OutageCounted, 10, "renewed_leases_stay"),
    (Bug::CutOffLeaderSends, 27, "a connected majority serves"),
    (Bug::ForwardedTwice, 6, "linearizable_names"),
    (Bug::WipedMemberVotes, 20, "a node panicked"),
    (Bug::RenumberedOnEdit, 1, "what was acknowledged stays"),
    (Bug::RestoredPoolOpen, 13, "no address has two holders"),
    (Bug::RevokedTokenAccepted, 2, "a revoked token is refused"),
];

/// Any change of the workload changes what a seed does, so the test searches this many seeds for each bug.
const SEEDS_PER_BUG_MAX: u64 = 60;

/// Serializes the tests that plant a bug in this process.
static PLANTING_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Runs a simulation in its own process, since a node's panic ends it. Returns whether it succeeded, and its output.
fn run_simulation_process(seed: u64, planted: Option<Bug>) -> Result<(bool, String)> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ipam-chaos"));
    command.args(["sim", "--seed", &seed.to_string()]);
    if let Some(bug) = planted {
        command.args(["--planted", bug.name()]);
    }
    let output = command.env("RUST_BACKTRACE", "0").output()?;
    let printed = [output.stdout, output.stderr].concat();
    Ok((
        output.status.success(),
        String::from_utf8_lossy(&printed).into_owned(),
    ))
}

#[test]
#[ignore = "takes a minute, and needs debug assertions"]
fn simulation_detects_planted_bugs_and_passes_without_them() -> Result<()> {
    ensure!(cfg!(debug_assertions), "this test needs debug assertions");
    // Each simulation is a process of its own.
    let pending = Mutex::new(SIMULATION_BUGS.iter().rev());
    let next = || pending.lock().expect("it does not panic").next();
    let mut seeds = BTreeSet::new();
    thread::scope(|scope| -> Result<()> {
        let find = || -> Result<Vec<u64>> { std::iter::from_fn(next).map(find_seed).collect() };
        for worker in [scope.spawn(find), scope.spawn(find)] {
            seeds.extend(worker.join().expect("it does not panic")?);
        }
        Ok(())
    })?;
    // Without IPAM_TESTS_FULL, only the test `random` runs simulations that have no bug.
    for seed in seeds
        .into_iter()
        .take(cluster_tests::quick_or_full(0, usize::MAX))
    {
        let (passed, printed) = run_simulation_process(seed, None)?;
        ensure!(passed, "seed {seed} without a bug: {printed}");
    }
    Ok(())
}

/// The first seed whose simulation fails with the expected message.
fn find_seed(&(bug, first, expected): &(Bug, u64, &str)) -> Result<u64> {
    let (seeds, mut other_failure) = (first..first + SEEDS_PER_BUG_MAX, None);
    for seed in seeds.clone() {
        let (passed, printed) = run_simulation_process(seed, Some(bug))?;
        if passed {
            continue;
        }
        if printed.contains(expected) {
            if seed != first {
                print_uncaptured(&format!(
                    "planted bugs: to save time, set the seed of {bug:?} to {seed} in {}",
                    file!()
                ));
            }
            return Ok(seed);
        }
        other_failure = Some(printed);
    }
    let other_failure = other_failure.as_deref().unwrap_or("none");
    bail!(
        "{bug:?} must fail with \"{expected}\" for a seed in {seeds:?}; other failure: {other_failure}"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(debug_assertions), ignore = "needs debug assertions")]
async fn random_histories_find_planted_bugs() -> Result<()> {
    let _planting = PLANTING_LOCK.lock().await;
    let options = CommandHistoryOptions {
        version: rules::NEWEST,
        is_for_export: false,
    };
    for bug in GATEWAY_BUGS {
        choose(Some(bug));
        let violation =
            (0..200).find_map(|seed| commands::history_from_seed(seed, options).violation);
        ensure!(violation.is_some(), "{} was not found", bug.name());
    }
    choose(None);
    for bug in EXPORT_BUGS {
        let (cluster, mut failures) = (start_node_with(bug).await?, Vec::new());
        // The test `random` copies such histories without a bug.
        for seed in 0..SEEDS_PER_BUG_MAX {
            if failures.is_empty() {
                failures =
                    exports::check_export_round_trips(&cluster, seed..seed + 1, rules::NEWEST)
                        .await?;
            }
        }
        ensure!(!failures.is_empty(), "{} was not found", bug.name());
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(debug_assertions), ignore = "needs debug assertions")]
async fn greedy_tenant_stops_a_node_that_refuses_large_pages() -> Result<()> {
    let cluster = start_node_with(USER_BUGS[0]).await?;
    let mut greedy = GreedyTenant::new(&cluster.addresses(), u32::MAX, StdRng::seed_from_u64(1))?;
    // A fault test reaches this command after minutes. The node exits at its next checkpoint.
    let report = api::routes::operation("recovery_report").context("the route")?;
    let has_stopped = || {
        ready(
            cluster
                .node_output(1)
                .contains("the record takes")
                .then_some(()),
        )
    };
    let stopped = wait::until("the node stops", Duration::from_mins(2), has_stopped);
    let sending = async {
        greedy.send_series(report, SERIES_LENGTH_MAX).await?;
        pending().await
    };
    tokio::select! {
        stopped = stopped => stopped,
        failed = sending => failed,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(debug_assertions), ignore = "needs debug assertions")]
async fn reader_finds_pages_that_ignore_moves() -> Result<()> {
    let cluster = start_node_with(USER_BUGS[1]).await?;
    let mut reader = ListReader::new(&cluster.addresses(), StdRng::seed_from_u64(1));
    for list in PagedList::all().iter().cycle().take(100) {
        let listing = reader.page_through(list).await?.context("a listing")?;
        let what = HistoryEvent::Listed(listing);
        let verdict = checkers::run_all_checkers(&[HistoryLine { at_us: 0, what }]);
        if verdict.failed_checkers().contains(&"complete_lists") {
            return Ok(());
        }
    }
    bail!("every listing was complete")
}

/// Starts a single node in which this bug is planted.
async fn start_node_with(bug: Bug) -> Result<TestCluster> {
    let mut cluster = TestCluster::unstarted(1, &["--request-timeout-ms=25000"], None)?;
    let variable = format!("IPAM_PLANTED_BUG={}", bug.name());
    cluster.set_launcher(1, vec!["env".to_owned(), variable]);
    cluster.start_and_wait().await
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "needs debug assertions")]
fn recordings_detect_each_released_rule_on_its_other_branch() -> Result<()> {
    let _planting = PLANTING_LOCK.blocking_lock();
    let recordings = Recording::files()?
        .iter()
        .map(|it| Recording::read(it))
        .collect::<Result<Vec<_>>>()?;
    let released = recordings.iter().map(|it| it.state_version).max();
    ensure!(released.is_some(), "there is no recording");
    let mut histories: Vec<_> = recordings
        .iter()
        .flat_map(|it| {
            it.histories
                .iter()
                .map(|history| (history, it.state_version))
        })
        .collect();
    // The written cases are short, and each is aimed at a rule.
    histories.sort_by_key(|(history, _)| history.step_count());
    let mut undetected = Vec::new();
    for rule in VersionedRule::ALL
        .iter()
        .filter(|it| Some(it.since_version()) <= released)
    {
        for version in [rule.since_version() - 1, rule.since_version()] {
            rule.plant_switch(version);
            // A half-converted state may also fail an assertion.
            if histories
                .iter()
                .filter(|(_, newest)| (version..=version + 1).contains(newest))
                .all(|(it, newest)| {
                    matches!(std::panic::catch_unwind(|| it.replay(*newest)), Ok(Ok(())))
                })
            {
                undetected.push((rule, version));
            }
        }
    }
    choose(None);
    // That rule reads a mark which no block has before version 6, so both of its branches decide alike.
    undetected.retain(|it| *it != (&VersionedRule::GuestsReclaimMovedBlocks, 5));
    ensure!(
        undetected.is_empty(),
        "record a case for each of these rules and versions: {undetected:?}"
    );
    Ok(())
}
