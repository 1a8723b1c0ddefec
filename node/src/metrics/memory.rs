//! Metrics for memory: the process's usage and limit, and the state's size against the cluster's limit.

use metrics::{describe_gauge, gauge};

const LIMIT: &str = "ipam_memory_limit_bytes";
const RESIDENT: &str = "ipam_memory_resident_bytes";
const STATE: &str = "ipam_memory_state_bytes";
const STATE_LIMIT: &str = "ipam_memory_state_limit_bytes";
const UTILIZATION: &str = "ipam_memory_utilization_ratio";
const HISTORY: &str = "ipam_memory_history_bytes";
const ALARM: &str = "ipam_memory_alarm";
const HISTORY_TRIMMED: &str = "ipam_memory_history_trimmed";

pub(super) fn describe() {
    describe_gauge!(
        LIMIT,
        "This node's memory limit: the smallest of its cgroup's, its resource limits, physical memory and --memory-limit."
    );
    describe_gauge!(RESIDENT, "Resident anonymous memory of this process.");
    describe_gauge!(
        STATE,
        "Memory used by the state, as counted for the memory alarm."
    );
    describe_gauge!(
        STATE_LIMIT,
        "State size at which the memory alarm is raised; set by the voter with the least memory."
    );
    describe_gauge!(
        UTILIZATION,
        "State size divided by its limit. The memory alarm is raised at 1."
    );
    describe_gauge!(HISTORY, "Memory used by events and ended allocations.");
    describe_gauge!(
        ALARM,
        "1 while the memory alarm is active and writes that grow the state are refused with memory_full."
    );
    describe_gauge!(
        HISTORY_TRIMMED,
        "1 while history is trimmed below its configured size for lack of memory."
    );
}

/// The values of one moment.
pub(crate) struct Gauges {
    pub(crate) limit_bytes: u64,
    pub(crate) resident_bytes: u64,
    pub(crate) state_bytes: u64,
    pub(crate) state_limit_bytes: u64,
    pub(crate) history_bytes: u64,
    pub(crate) is_full: bool,
    pub(crate) is_history_trimmed: bool,
}

impl Gauges {
    #[expect(clippy::cast_precision_loss, reason = "sizes stay far below 2^52")]
    pub(crate) fn set(&self) {
        gauge!(LIMIT).set(self.limit_bytes as f64);
        gauge!(RESIDENT).set(self.resident_bytes as f64);
        gauge!(STATE).set(self.state_bytes as f64);
        gauge!(STATE_LIMIT).set(self.state_limit_bytes as f64);
        gauge!(UTILIZATION).set(self.state_bytes as f64 / self.state_limit_bytes.max(1) as f64);
        gauge!(HISTORY).set(self.history_bytes as f64);
        gauge!(ALARM).set(f64::from(self.is_full));
        gauge!(HISTORY_TRIMMED).set(f64::from(self.is_history_trimmed));
    }
}
