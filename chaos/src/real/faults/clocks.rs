//! Fault: shifts the wall clocks that nodes see by years. The host's own clock is never changed.

use std::time::Duration;

use anyhow::Result;
use rand::Rng;
use tokio::time::sleep;

use super::{FaultKind, Testbed};

const SECONDS_PER_YEAR: i64 = 365 * 86_400;
/// The largest offset. Subtracted from today, it gives a date before 1970.
const CLOCK_OFFSET_YEARS_MAX: i64 = 70;
/// The interval between clock jumps.
const CLOCK_JUMP_INTERVAL: Duration = Duration::from_secs(1);

/// Shifts the wall clock of one node, or of all nodes by a new random offset every second. Then resets them.
pub(super) async fn inject_clock_skew(testbed: &mut Testbed, kind: FaultKind) -> Result<()> {
    let victims = if kind == FaultKind::ClockSteps && testbed.random.random_bool(0.5) {
        testbed.cluster.ids()
    } else {
        vec![testbed.random_node_leader_biased().await?]
    };
    testbed.record_fault_start(kind, &victims, "");
    let steps = testbed.random.random_range(3..=5);
    let mut offset = 0;
    for step in 0..steps {
        for victim in &victims {
            if step == 0 || kind == FaultKind::ClockSteps {
                offset = SECONDS_PER_YEAR * testbed.random.random_range(1..=CLOCK_OFFSET_YEARS_MAX);
            }
            let back = match kind {
                FaultKind::ClockForward => false,
                FaultKind::ClockBack => true,
                _ => testbed.random.random_bool(0.5),
            };
            // It steps by a second each time, too, on top of the years.
            let seconds = offset + i64::from(step);
            let signed = if back { -seconds } else { seconds };
            testbed
                .cluster
                .node(*victim)
                .control
                .set_clock_offset(signed)?;
        }
        sleep(CLOCK_JUMP_INTERVAL).await;
    }
    for victim in &victims {
        testbed.cluster.node(*victim).control.heal()?;
    }
    testbed.record_fault_end();
    Ok(())
}
