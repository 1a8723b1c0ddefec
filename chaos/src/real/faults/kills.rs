//! Fault: kills one or more nodes with `SIGKILL`, then restarts them.

use anyhow::Result;

use super::injection::Injection;
use super::kinds::FaultKind;
use super::testbed::Effect;

/// Kills some nodes, none of which sees another die first, and starts them again.
pub(super) async fn kill_and_restart_nodes(fault: &mut Injection<'_>) -> Result<Effect> {
    let candidates = match fault.kind {
        FaultKind::KillLeader => Vec::from_iter(fault.wait_for_leader().await?),
        FaultKind::KillFollowers => {
            let leader = fault.wait_for_leader().await?;
            leader.map_or_default(|leader| fault.nodes_other_than(leader))
        }
        _ => fault.cluster.ids(),
    };
    let Some(victims) = fault.reserve_processes(candidates) else {
        return Ok(Effect::None);
    };
    fault.cluster.kill_nodes(&victims)?;
    fault.record_start(&victims, "");
    if fault.kind == FaultKind::KillLeader {
        fault.expect_write_if_alone().await;
    }
    let down_ms = match fault.kind {
        FaultKind::KillFollowers => 4_500..6_500,
        _ => 300..1_500,
    };
    fault.hold(down_ms).await;
    fault.cluster.start_nodes(&victims)?;
    Ok(Effect::Some)
}
