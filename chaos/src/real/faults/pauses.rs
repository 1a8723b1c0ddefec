//! Fault: suspends a node's process with `SIGSTOP`, and resumes it later.

use anyhow::Result;
use rustix::process::Signal;

use super::injection::Injection;
use super::kinds::FaultKind;
use super::testbed::Effect;

/// Suspends a node, and resumes it later.
pub(super) async fn pause_and_resume_node(fault: &mut Injection<'_>) -> Result<Effect> {
    let candidates = match fault.kind {
        FaultKind::PauseLeader => Vec::from_iter(fault.wait_for_leader().await?),
        _ => fault.cluster.ids(),
    };
    let Some(victims) = fault.reserve_processes(candidates) else {
        return Ok(Effect::None);
    };
    fault.cluster.signal_nodes(&victims, Signal::STOP)?;
    fault.record_start(&victims, "");
    if fault.kind == FaultKind::PauseLeader {
        fault.expect_write_if_alone().await;
    }
    // Shorter than a sync may take: one that was under way when the node was stopped does not count as hanging.
    fault.hold(500..4_000).await;
    fault.cluster.signal_nodes(&victims, Signal::CONT)?;
    Ok(Effect::Some)
}
