//! Disk faults: a full disk, failing or slow syncs, and power loss.

use std::time::Duration;

use anyhow::Result;
use rand::Rng;
use tokio_util::sync::CancellationToken;

use super::absence::inflate_raft_log;
use super::{FaultKind, Testbed};

/// A checkpoint, which needs disk space, is written every 10 s.
const DISK_FULL_EXIT_TIMEOUT: Duration = Duration::from_secs(12);
/// Something is synced much sooner, under load.
const FSYNC_FAILURE_EXIT_TIMEOUT: Duration = Duration::from_secs(8);

/// Fills the small file system. Its node runs until it needs space, usually for the log, and then stops. The space is
/// then freed and the node restarted, as a supervisor would.
pub(super) async fn inject_full_disk(testbed: &mut Testbed) -> Result<()> {
    let victim = testbed.cluster.node_with_small_disk();
    let filled = testbed.cluster.node(victim).volume.fill()?;
    let log = testbed.random.random_bool(0.75);
    let how = format!(
        "by {} MiB{}",
        filled >> 20,
        if log { ", and the log grows" } else { "" }
    );
    testbed.record_fault_start(FaultKind::FullDisk, &[victim], &how);
    let enough = CancellationToken::new();
    let flooding =
        log.then(|| tokio::spawn(inflate_raft_log(testbed.cluster.ids(), enough.clone())));
    let ended = testbed
        .wait_for_failure_exit(victim, DISK_FULL_EXIT_TIMEOUT)
        .await;
    enough.cancel();
    if let Some(flooding) = flooding {
        flooding.await??;
    }
    testbed.cluster.node(victim).volume.remove_filler_file()?;
    if ended? {
        testbed.cluster.start_nodes(&[victim])?;
    } else {
        testbed.recorder.print_progress("  it needed none");
    }
    testbed.record_fault_end();
    Ok(())
}

/// Makes every sync of a node fail. The node must stop, and is restarted with working syncs.
pub(super) async fn inject_failing_fsync(testbed: &mut Testbed) -> Result<()> {
    let victim = testbed.random_node_leader_biased().await?;
    testbed.cluster.node(victim).control.set_sync_fails()?;
    testbed.record_fault_start(FaultKind::FailingFsync, &[victim], "");
    let ended = testbed
        .wait_for_failure_exit(victim, FSYNC_FAILURE_EXIT_TIMEOUT)
        .await?;
    testbed.cluster.node(victim).control.heal()?;
    if ended {
        testbed.cluster.start_nodes(&[victim])?;
    } else {
        testbed.recorder.report_violation(&format!(
            "node {victim} still runs though every sync has failed for {FSYNC_FAILURE_EXIT_TIMEOUT:?}"
        ));
    }
    testbed.record_fault_end();
    Ok(())
}

/// Delays every sync of a node.
pub(super) async fn inject_slow_fsync(testbed: &mut Testbed) -> Result<()> {
    let victim = testbed.random_node_leader_biased().await?;
    let delay = Duration::from_millis(testbed.random.random_range(50..=3_000));
    testbed.cluster.node(victim).control.set_sync_delay(delay)?;
    testbed.record_fault_start(FaultKind::SlowFsync, &[victim], &format!("by {delay:?}"));
    testbed.sleep_random_ms(2_500..5_000).await;
    testbed.cluster.node(victim).control.heal()?;
    testbed.record_fault_end();
    Ok(())
}

/// Cuts the power to one disk, or to all at once. In the latter case the node on tmpfs is killed too.
pub(super) async fn inject_power_loss(testbed: &mut Testbed, kind: FaultKind) -> Result<()> {
    let victims = if kind == FaultKind::PowerLossAll {
        testbed.cluster.ids()
    } else {
        let disks = testbed.cluster.nodes_supporting_power_loss();
        vec![disks[testbed.random.random_range(0..disks.len())]]
    };
    testbed.record_fault_start(kind, &victims, "");
    testbed.cluster.lose_power(&victims).await?;
    testbed.sleep_random_ms(100..800).await;
    testbed.cluster.start_nodes(&victims)?;
    testbed.record_fault_end();
    Ok(())
}
