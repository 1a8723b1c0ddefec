//! Disk faults: a full disk, failing or slow syncs, and power loss.

use std::time::Duration;

use anyhow::Result;
use rand::RngExt;
use tokio_util::sync::CancellationToken;

use super::absence::inflate_raft_log;
use super::injection::Injection;
use super::kinds::FaultKind;
use super::testbed::Effect;
use crate::real::preload::PreloadFault;

/// A checkpoint, which needs disk space, is written every 10 s.
const DISK_FULL_EXIT_TIMEOUT: Duration = Duration::from_secs(12);
/// The time for a node to exit if it found the disk full just before the space was freed.
const LATE_EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Something is synced much sooner, under load.
const FSYNC_FAILURE_EXIT_TIMEOUT: Duration = Duration::from_secs(8);

/// Fills the small file system. Its node runs until it needs space, usually for the log, and then stops. The space is
/// then freed and the node restarted, as a supervisor would.
pub(super) async fn inject_full_disk(fault: &mut Injection<'_>) -> Result<Effect> {
    let victim = fault.cluster.node_with_small_disk();
    if fault.reserve_processes([victim]).is_none() {
        return Ok(Effect::None);
    }
    let node = fault.cluster.node(victim);
    let log = fault.random.random_bool(0.75);
    fault.record_start(&[victim], if log { "while the log grows" } else { "" });
    node.volume.fill().await?;
    let enough = CancellationToken::new();
    let flooding = log.then(|| tokio::spawn(inflate_raft_log(fault.cluster.ids(), enough.clone())));
    let has_exited = fault
        .wait_for_failure_exit(victim, DISK_FULL_EXIT_TIMEOUT)
        .await;
    enough.cancel();
    if let Some(flooding) = flooding {
        flooding.await??;
    }
    fault.hold_for_overlap().await;
    node.volume.remove_filler_file()?;
    let has_exited = has_exited || fault.wait_for_failure_exit(victim, LATE_EXIT_TIMEOUT).await;
    if has_exited {
        node.start()?;
    }
    Ok(has_exited.into())
}

/// Makes every sync of a node fail. The node must stop if it syncs, and is restarted with working syncs.
pub(super) async fn inject_failing_fsync(fault: &mut Injection<'_>) -> Result<Effect> {
    let preferred = fault.random_node_leader_biased().await?;
    let victims = fault.reserve_processes([preferred]);
    let Some(victims) = victims.or_else(|| fault.reserve_processes(fault.cluster.ids())) else {
        return Ok(Effect::None);
    };
    let victim = victims[0];
    let node = fault.cluster.node(victim);
    node.control.set_sync_fails()?;
    fault.record_start(&victims, "");
    let exits = || fault.wait_for_failure_exit(victim, FSYNC_FAILURE_EXIT_TIMEOUT);
    let has_exited = exits().await;
    let has_failed = node.control.remove(PreloadFault::SyncFailure)?;
    // The first failure may have come just before the fault was removed.
    if has_exited || (has_failed && exits().await) {
        fault.hold_for_overlap().await;
        node.start()?;
    } else if has_failed {
        fault.recorder.report_violation(&format!(
            "node {victim} still runs {FSYNC_FAILURE_EXIT_TIMEOUT:?} after a sync failed"
        ));
    } else if fault.is_alone() {
        // Only another fault can keep the clients' writes from a node.
        fault.recorder.report_violation(&format!(
            "node {victim} did not sync for {FSYNC_FAILURE_EXIT_TIMEOUT:?} under load"
        ));
    }
    Ok(has_failed.into())
}

/// Delays every sync of a node.
pub(super) async fn inject_slow_fsync(fault: &mut Injection<'_>) -> Result<Effect> {
    let victim = fault.random_node_leader_biased().await?;
    let control = &fault.cluster.node(victim).control;
    let delay = Duration::from_millis(fault.random.random_range(50..=3_000));
    control.set_sync_delay(delay)?;
    fault.record_start(&[victim], &format!("by {delay:?}"));
    fault.hold(2_500..5_000).await;
    Ok(control.remove(PreloadFault::SyncDelay)?.into())
}

/// Cuts the power to one disk, or to all at once. In the latter case the node on tmpfs is killed too.
pub(super) async fn inject_power_loss(fault: &mut Injection<'_>) -> Result<Effect> {
    let candidates = match fault.kind {
        FaultKind::PowerLossAll => fault.cluster.ids(),
        _ => fault.cluster.nodes_supporting_power_loss(),
    };
    let Some(victims) = fault.reserve_processes(candidates) else {
        return Ok(Effect::None);
    };
    fault.record_start(&victims, "");
    fault.cluster.lose_power(&victims).await?;
    fault.hold(100..800).await;
    fault.cluster.start_nodes(&victims)?;
    Ok(Effect::Some)
}
