//! Fault: a rolling restart, which stops and restarts each node gracefully in turn.

use std::time::Duration;

use anyhow::Result;
use rustix::process::Signal;

use super::{FaultKind, Testbed};
use crate::real::cluster::wait_until_ready;

/// The deadline for a graceful shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// The deadline for a restarted node to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// Restarts each node gracefully, waiting until it is ready before the next.
pub(super) async fn inject_rolling_restart(testbed: &mut Testbed) -> Result<()> {
    let order = testbed.random_nodes(testbed.cluster.ids().len());
    testbed.record_fault_start(FaultKind::RollingRestart, &order, "in this order");
    for id in order {
        testbed.cluster.signal_nodes(&[id], Signal::TERM)?;
        let node = testbed.cluster.node_mut(id);
        match node.wait_for_exit(STOP_TIMEOUT).await {
            Some(status) if status.success() => {}
            Some(status) => {
                let tail = node.log_tail();
                testbed.recorder.report_violation(&format!(
                    "node {id}, asked to stop, ended with {status}\n{tail}"
                ));
            }
            None => {
                let tail = node.log_tail();
                node.kill()?;
                testbed.recorder.report_violation(&format!(
                    "node {id} did not stop within {STOP_TIMEOUT:?}\n{tail}"
                ));
            }
        }
        testbed.cluster.start_nodes(&[id])?;
        if wait_until_ready(id, READY_TIMEOUT).await.is_err() {
            // The later wait for all nodes reports a failure.
            break;
        }
    }
    testbed.record_fault_end();
    Ok(())
}
