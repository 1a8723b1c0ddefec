//! Fault: shifts the wall clocks that nodes see by years. The host's own clock is never changed.

use std::time::Duration;

use anyhow::Result;
use rand::RngExt;
use tokio::time::sleep;

use super::injection::Injection;
use super::kinds::FaultKind;
use super::testbed::Effect;
use crate::real::preload::PreloadFault;

const SECONDS_PER_YEAR: i64 = 365 * 86_400;
/// The largest offset. Subtracted from today, it gives a date before 1970.
const CLOCK_OFFSET_YEARS_MAX: i64 = 70;
/// The largest offset while another fault may restart the node. A node refuses to start before 1970, a date to which Linux
/// cannot set its clock.
const CLOCK_OFFSET_YEARS_MAX_IN_OVERLAP: i64 = 50;
/// The interval between clock jumps.
const CLOCK_JUMP_INTERVAL: Duration = Duration::from_secs(1);

/// Shifts the wall clock of one node, or of all nodes by a new random offset every second. Then resets them.
pub(super) async fn inject_clock_skew(fault: &mut Injection<'_>) -> Result<Effect> {
    let victims = if fault.kind == FaultKind::ClockSteps && fault.random.random_bool(0.5) {
        fault.cluster.ids()
    } else {
        vec![fault.random_node_leader_biased().await?]
    };
    fault.record_start(&victims, "");
    let steps = fault.random.random_range(3..=5);
    let years_max = if fault.is_alone() {
        CLOCK_OFFSET_YEARS_MAX
    } else {
        CLOCK_OFFSET_YEARS_MAX_IN_OVERLAP
    };
    let mut offset = 0;
    for step in 0..steps {
        for victim in &victims {
            if step == 0 || fault.kind == FaultKind::ClockSteps {
                offset = SECONDS_PER_YEAR * fault.random.random_range(1..=years_max);
            }
            let back = match fault.kind {
                FaultKind::ClockForward => false,
                FaultKind::ClockBack => true,
                _ => fault.random.random_bool(0.5),
            };
            // It steps by a second each time, too, on top of the years.
            let seconds = offset + i64::from(step);
            let signed = if back { -seconds } else { seconds };
            fault
                .cluster
                .node(*victim)
                .control
                .set_clock_offset(signed)?;
        }
        sleep(CLOCK_JUMP_INTERVAL).await;
    }
    let mut was_read = false;
    for victim in &victims {
        let control = &fault.cluster.node(*victim).control;
        was_read |= control.remove(PreloadFault::ClockOffset)?;
    }
    Ok(was_read.into())
}
