//! Fault: kills one or more nodes with `SIGKILL`, then restarts them.

use anyhow::Result;

use super::{FaultKind, Testbed};

/// Kills some nodes, none of which sees another die first, and starts them again.
pub(super) async fn kill_and_restart_nodes(testbed: &mut Testbed, kind: FaultKind) -> Result<()> {
    let all = testbed.cluster.ids().len();
    let victims = match kind {
        FaultKind::KillLeader => vec![testbed.wait_for_leader().await?],
        FaultKind::KillQuorum => testbed.random_nodes(all / 2 + 1),
        FaultKind::KillAll => testbed.random_nodes(all),
        _ => testbed.random_nodes(1),
    };
    testbed.cluster.kill_nodes(&victims)?;
    testbed.record_fault_start(kind, &victims, "");
    if kind == FaultKind::KillLeader {
        testbed.wait_for_next_write().await;
    }
    testbed.sleep_random_ms(300..1_500).await;
    testbed.cluster.start_nodes(&victims)?;
    testbed.record_fault_end();
    Ok(())
}
