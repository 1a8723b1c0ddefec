//! Injects faults into real daemons, in rounds of one to three overlapping faults.
//!
//! Each fault is started, maintained for a while and then removed; the history records its start and end. After every
//! round, the nodes must recover.
//!
//! Invariants:
//! 1. A fault stops, suspends or starts only the processes that it has reserved for the round.
//! 2. No fault erases synced data, so every acknowledged write must survive any combination of faults.

mod absence;
mod clocks;
mod disks;
mod injection;
mod kills;
mod kinds;
mod network;
mod partitions;
mod pauses;
mod restarts;
mod schedule;
mod testbed;

use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep, sleep_until};

use super::recorder::format_seconds;
use injection::{Injection, Overlap};
pub use kinds::FaultKind;
pub(super) use schedule::FaultSchedule;
use testbed::Effect;
pub(super) use testbed::Testbed;

/// The time from the start of a fault to the start of the next fault of its round. An election fits into it.
const START_GAP_MS: Range<u64> = 0..1_000;
/// The least time for which a fault continues after the last fault of its round was due to start.
const OVERLAP_MS: Range<u64> = 500..2_000;
/// The time in which the nodes finish recovering before the next round.
const ROUND_GAP_MS: Range<u64> = 700..1_500;

/// Runs one round of faults, and waits until all nodes are ready and a write succeeds.
///
/// # Errors
/// A fault could not be injected, or a node did not recover.
pub(super) async fn inject_round(
    testbed: &Testbed,
    kinds: &[FaultKind],
    random: &mut StdRng,
) -> Result<()> {
    let (cluster, recorder) = (&testbed.cluster, &testbed.recorder);
    // The faults' targets must still be running.
    cluster
        .report_and_restart_exited("while nothing was broken")
        .await?;
    let begun = recorder.now_us();

    let mut last_start = Instant::now();
    let mut starts = vec![last_start];
    for _ in 1..kinds.len() {
        last_start += Duration::from_millis(random.random_range(START_GAP_MS));
        starts.push(last_start);
    }
    let reserved = RefCell::default();
    let faults = kinds
        .iter()
        .zip(starts)
        .enumerate()
        .map(|(index, (kind, start))| {
            let overlap = if kinds.len() == 1 {
                Overlap::None
            } else {
                Overlap::Until(last_start + Duration::from_millis(random.random_range(OVERLAP_MS)))
            };
            let mut fault = Injection::new(
                testbed,
                &reserved,
                (index, *kind),
                overlap,
                StdRng::from_rng(random),
            );
            async move {
                sleep_until(start).await;
                let effect = inject_fault(&mut fault).await?;
                let has_started = fault.record_end(effect);
                anyhow::Ok(has_started.then(|| kind.name()))
            }
        });
    let names: Vec<String> = try_join_all(faults).await?.into_iter().flatten().collect();
    let names = names.join(" + ");
    let ended = recorder.now_us();
    cluster.wait_until_all_ready(&names).await?;
    let reason = format!("{names} was over and all nodes are ready");
    testbed.expect_write_since(ended, &reason).await;
    recorder.print_progress(&format!(
        "  {names} ended after {} s, recovered after {} s",
        format_seconds(ended - begun),
        format_seconds(recorder.now_us() - begun)
    ));
    sleep(Duration::from_millis(random.random_range(ROUND_GAP_MS))).await;
    Ok(())
}

/// Starts, maintains and removes one fault.
async fn inject_fault(fault: &mut Injection<'_>) -> Result<Effect> {
    match fault.kind {
        FaultKind::KillOne
        | FaultKind::KillLeader
        | FaultKind::KillQuorum
        | FaultKind::KillFollowers
        | FaultKind::KillAll => kills::kill_and_restart_nodes(fault).await,
        FaultKind::PauseOne | FaultKind::PauseLeader => pauses::pause_and_resume_node(fault).await,
        FaultKind::IsolateOne
        | FaultKind::IsolateLeader
        | FaultKind::Split
        | FaultKind::OneWayIn
        | FaultKind::OneWayOut
        | FaultKind::Bridge => partitions::inject_partition(fault).await,
        FaultKind::StrandLeader => partitions::strand_leader(fault).await,
        FaultKind::SlowNetwork | FaultKind::StalledNetwork | FaultKind::ClosedConnections => {
            network::inject_network_fault(fault).await
        }
        FaultKind::FullDisk => disks::inject_full_disk(fault).await,
        FaultKind::FailingFsync => disks::inject_failing_fsync(fault).await,
        FaultKind::SlowFsync => disks::inject_slow_fsync(fault).await,
        FaultKind::PowerLossOne | FaultKind::PowerLossAll => disks::inject_power_loss(fault).await,
        FaultKind::ClockForward | FaultKind::ClockBack | FaultKind::ClockSteps => {
            clocks::inject_clock_skew(fault).await
        }
        FaultKind::RollingRestart => restarts::inject_rolling_restart(fault).await,
        FaultKind::LongAbsence => absence::inject_outage_past_log_purge(fault).await,
    }
}
