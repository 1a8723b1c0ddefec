//! Fault: a rolling restart, which stops and restarts each node gracefully in turn.

use std::time::Duration;

use anyhow::Result;
use rustix::process::Signal;

use super::injection::Injection;
use super::testbed::Effect;
use crate::real::cluster::wait_until_ready;

/// The deadline for a graceful shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// The deadline for a restarted node to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// Restarts each node gracefully, waiting until it is ready before the next.
pub(super) async fn inject_rolling_restart(fault: &mut Injection<'_>) -> Result<Effect> {
    let Some(order) = fault.reserve_processes(fault.cluster.ids()) else {
        return Ok(Effect::None);
    };
    fault.record_start(&order, "in this order");
    for id in order {
        fault.cluster.signal_nodes(&[id], Signal::TERM)?;
        let node = fault.cluster.node(id);
        match node.wait_for_exit(STOP_TIMEOUT).await {
            Some(status) if status.success() => {}
            Some(status) => {
                let tail = node.log_tail();
                fault.recorder.report_violation(&format!(
                    "node {id}, asked to stop, ended with {status}\n{tail}"
                ));
            }
            None => {
                let tail = node.log_tail();
                node.kill()?;
                fault.recorder.report_violation(&format!(
                    "node {id} did not stop within {STOP_TIMEOUT:?}\n{tail}"
                ));
            }
        }
        fault.cluster.start_nodes(&[id])?;
        if wait_until_ready(id, READY_TIMEOUT).await.is_err() {
            // The later wait for all nodes reports a failure.
            break;
        }
    }
    fault.hold_for_overlap().await;
    Ok(Effect::Some)
}
