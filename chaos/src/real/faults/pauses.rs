//! Fault: suspends a node's process with `SIGSTOP`, and resumes it later.

use anyhow::Result;
use rustix::process::Signal;

use super::{FaultKind, Testbed};

/// Suspends a node, and resumes it later.
pub(super) async fn pause_and_resume_node(testbed: &mut Testbed, kind: FaultKind) -> Result<()> {
    let victim = match kind {
        FaultKind::PauseLeader => testbed.wait_for_leader().await?,
        _ => testbed.random_node(),
    };
    testbed.cluster.signal_nodes(&[victim], Signal::STOP)?;
    testbed.record_fault_start(kind, &[victim], "");
    if kind == FaultKind::PauseLeader {
        testbed.wait_for_next_write().await;
    }
    // Shorter than a sync may take: one that was under way when the node was stopped does not count as hanging.
    testbed.sleep_random_ms(500..4_000).await;
    testbed.cluster.signal_nodes(&[victim], Signal::CONT)?;
    testbed.record_fault_end();
    Ok(())
}
