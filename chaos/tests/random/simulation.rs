//! Runs the deterministic simulation with a few fixed seeds. `ipam-chaos sim --seed N --worlds M` runs others.

use std::time::Duration;

use anyhow::{Result, ensure};
use chaos::sim::{self, Scenario, SimulationFailure, SimulationOutcome, SimulationStats};
use cluster_tests::quick_or_full;

/// A fixed seed, so that only a code change can cause a failure.
const SIMULATION_SEED: u64 = 2_026;

fn run_scenario(scenario: &Scenario) -> Result<SimulationOutcome> {
    sim::run_simulation(scenario).map_err(|failure: SimulationFailure| failure.error)
}

#[test]
fn simulation_keeps_invariants_and_is_deterministic() -> Result<()> {
    let duration = Duration::from_secs(quick_or_full(10, 20));
    let scenario = Scenario::from_seed(SIMULATION_SEED, duration);
    let first = run_scenario(&scenario)?;
    let second = run_scenario(&scenario)?;
    ensure!(
        first.trace == second.trace,
        "the same seed gave different traces: {}",
        first_trace_difference(&first, &second)
    );
    ensure!(first == second, "equal traces, different outcomes");
    ensure!(
        first.stats.plan_changes > 0,
        "the address plan never changed"
    );
    ensure!(
        first.stats.generated > 0,
        "no generated command was accepted"
    );
    ensure!(
        first.stats.connected_majorities > 0,
        "no set of broken links left a majority connected"
    );
    let other = run_scenario(&Scenario::from_seed(SIMULATION_SEED + 1, duration))?;
    ensure!(
        first.trace != other.trace,
        "another seed gave the same trace"
    );
    Ok(())
}

#[test]
fn slow_follower_disks_cause_no_election() -> Result<()> {
    let scenario = Scenario::from_seed(SIMULATION_SEED, Duration::from_secs(20)).without_faults();
    sim::run_with_slow_followers(&scenario).map_err(|failure| failure.error)?;
    Ok(())
}

#[test]
fn snapshot_arrives_although_the_leader_has_no_lease() -> Result<()> {
    let scenario = Scenario::from_seed(SIMULATION_SEED, Duration::from_secs(15)).without_faults();
    sim::run_with_slow_snapshot(&scenario).map_err(|failure| failure.error)?;
    Ok(())
}

#[test]
fn simulation_without_faults_answers_every_request() -> Result<()> {
    for seed in SIMULATION_SEED..SIMULATION_SEED + quick_or_full(1, 4) {
        let scenario =
            Scenario::from_seed(seed, Duration::from_secs(quick_or_full(10, 20))).without_faults();
        let SimulationStats {
            acknowledged,
            unanswered,
            ..
        } = run_scenario(&scenario)?.stats;
        ensure!(
            acknowledged > 0 && unanswered == (0, 0),
            "seed {seed}: {acknowledged} answered, {unanswered:?} not"
        );
    }
    Ok(())
}

fn first_trace_difference(one: &SimulationOutcome, other: &SimulationOutcome) -> String {
    let (one, other) = (one.trace.text(), other.trace.text());
    let differing = one
        .lines()
        .zip(other.lines())
        .find(|(one, other)| one != other);
    differing.map_or_else(
        || "one is longer".to_owned(),
        |(one, other)| format!("\n{one}\n{other}"),
    )
}
