//! Tests that the simulation or the random histories detect each planted bug with known seeds, and that those succeed
//! without the bug.
//!
//! Planted bugs exist only in builds with debug assertions.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Mutex;
use std::thread;

use allocator::planted_bugs::{Bug, choose};
use allocator::rules;
use anyhow::{Result, ensure};
use chaos::exports;
use chaos::fuzz::commands::{self, CommandHistoryOptions};
use cluster_tests::TestCluster;
use cluster_tests::requirements::print_uncaptured;

/// The bugs that the random histories of commands detect.
const GATEWAY_BUGS: [Bug; 2] = [Bug::GatewayFreeInChild, Bug::FormerGatewayForgotten];
/// The bugs that copies of those histories detect.
const EXPORT_BUGS: [Bug; 2] = [Bug::ImportedPoolInherits, Bug::ImportedGraceEndless];
/// The bugs that the simulation detects, each with its seed and the expected message.
const SIMULATION_BUGS: [(Bug, u64, &str); Bug::ALL.len() - GATEWAY_BUGS.len() - EXPORT_BUGS.len()] = [
    (Bug::AcknowledgedBeforeSync, 1, "the log has lost its end"),
    (Bug::VoteNotSynced, 3, "votes are kept"),
    (Bug::PurgedForgotten, 1, "the log cannot be used"),
    (Bug::AppliedTwice, 3, "the same state at the same index"),
    (Bug::LastCommandSkipped, 1, "what was acknowledged stays"),
    (
        Bug::EndedATickEarly,
        1,
        "no block is used again before its time",
    ),
    (
        Bug::WallClockForExpiry,
        10,
        "the log's clock is not ahead of time",
    ),
    (Bug::LeaseForgotten, 3, "the applying thread has stopped"),
    (Bug::CheckpointSplit, 1, "the same state at the same index"),
    (Bug::ReadWithoutIndex, 1, "reads reach what they must"),
    (Bug::BadChecksumAccepted, 1, "the log cannot be used"),
    (Bug::TermResumed, 114, "reads reach what they must"),
    (
        Bug::TimeCountedTwice,
        1,
        "the log's clock is not ahead of time",
    ),
    (Bug::ForwardedTwice, 2, "linearizable_names"),
    (Bug::WipedMemberVotes, 3, "a node panicked"),
    (Bug::RenumberedOnEdit, 1, "what was acknowledged stays"),
    (Bug::RestoredPoolOpen, 1, "no address has two holders"),
    (Bug::RevokedTokenAccepted, 1, "a revoked token is refused"),
];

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
fn simulation_detects_planted_bugs_and_passes_without_them() -> Result<()> {
    if !cfg!(debug_assertions) {
        print_uncaptured(
            "planted bugs: skipped: this build has none, since it has no debug assertions",
        );
        return Ok(());
    }
    // Each simulation is a process of its own.
    let pending = Mutex::new(SIMULATION_BUGS.iter().rev());
    let next = || pending.lock().expect("it does not panic").next();
    thread::scope(|scope| {
        let find = || std::iter::from_fn(next).try_for_each(expect_bug_detected);
        let mut workers = [scope.spawn(find), scope.spawn(find)].into_iter();
        workers.try_for_each(|worker| worker.join().expect("it does not panic"))
    })?;
    // Without IPAM_TESTS_FULL, only the test `random` runs simulations that have no bug.
    let seeds: BTreeSet<u64> = SIMULATION_BUGS.iter().map(|(_, seed, _)| *seed).collect();
    for seed in seeds
        .into_iter()
        .take(cluster_tests::quick_or_full(0, usize::MAX))
    {
        let (passed, printed) = run_simulation_process(seed, None)?;
        ensure!(passed, "seed {seed} without a bug: {printed}");
    }
    Ok(())
}

fn expect_bug_detected(&(bug, seed, expected): &(Bug, u64, &str)) -> Result<()> {
    let name = bug.name();
    let (passed, printed) = run_simulation_process(seed, Some(bug))?;
    ensure!(
        !passed && printed.contains(expected),
        "{name} with seed {seed} must fail with: {expected}; output: {printed}"
    );
    Ok(())
}

/// The only test here that plants a bug in its own process.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(debug_assertions), ignore = "needs debug assertions")]
async fn random_histories_find_planted_bugs() -> Result<()> {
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
        let mut cluster = TestCluster::unstarted(1, &[], None)?;
        cluster.set_launcher(
            1,
            vec!["env".to_owned(), format!("IPAM_PLANTED_BUG={}", bug.name())],
        );
        let (cluster, mut failures) = (cluster.start_and_wait().await?, Vec::new());
        // The test `random` copies the same histories without a bug.
        for seed in 0..12 {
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
