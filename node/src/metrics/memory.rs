//! Metrics for memory: the process's usage and limit, the state's size against the cluster's limit, and the response budget.

use metrics::{counter, describe_counter, describe_gauge, gauge};

const MEMORY_LIMIT_METRIC: &str = "ipam_memory_limit_bytes";
const RESIDENT_MEMORY_METRIC: &str = "ipam_memory_resident_bytes";
const STATE_MEMORY_METRIC: &str = "ipam_memory_state_bytes";
const STATE_MEMORY_LIMIT_METRIC: &str = "ipam_memory_state_limit_bytes";
const MEMORY_UTILIZATION_METRIC: &str = "ipam_memory_utilization_ratio";
const HISTORY_MEMORY_METRIC: &str = "ipam_memory_history_bytes";
const MEMORY_ALARM_METRIC: &str = "ipam_memory_alarm";
const HISTORY_TRIMMED_METRIC: &str = "ipam_memory_history_trimmed";
const RESPONSE_MEMORY_METRIC: &str = "ipam_memory_responses_bytes";
const RESPONSE_MEMORY_LIMIT_METRIC: &str = "ipam_memory_responses_limit_bytes";
const RESPONSES_WAITING_METRIC: &str = "ipam_memory_responses_waiting";
const RESPONSES_REFUSED_METRIC: &str = "ipam_memory_responses_refused_total";

pub(super) fn describe_metrics() {
    describe_gauge!(
        MEMORY_LIMIT_METRIC,
        "This node's memory limit. It is the smallest of the cgroup's limit, the process's resource limits, the host's physical memory and --memory-limit."
    );
    describe_gauge!(
        RESIDENT_MEMORY_METRIC,
        "Resident anonymous memory of this process."
    );
    describe_gauge!(
        STATE_MEMORY_METRIC,
        "Memory used by claims, pools and the other objects of the state. The memory alarm is raised when this value reaches `ipam_memory_state_limit_bytes`."
    );
    describe_gauge!(
        STATE_MEMORY_LIMIT_METRIC,
        "Size of the state at which the cluster raises the memory alarm and refuses new objects. It depends on the voter with the least memory."
    );
    describe_gauge!(
        MEMORY_UTILIZATION_METRIC,
        "Memory used by the state, divided by its limit. At 1, the cluster raises the memory alarm and refuses new objects."
    );
    describe_gauge!(
        HISTORY_MEMORY_METRIC,
        "Memory used by the history: events, allocations that have ended, and the earlier values of edited objects."
    );
    describe_gauge!(
        MEMORY_ALARM_METRIC,
        "1 while the memory alarm is active and writes that grow the state are refused with memory_full."
    );
    describe_gauge!(
        HISTORY_TRIMMED_METRIC,
        "1 while the cluster keeps less history than configured, because it is short of memory."
    );
    describe_gauge!(
        RESPONSE_MEMORY_METRIC,
        "Memory held by responses that are being built or sent."
    );
    describe_gauge!(
        RESPONSE_MEMORY_LIMIT_METRIC,
        "Maximum memory that this node uses for responses that are being built or sent (the response budget). One tenant's reads may use at most 3/8 of it."
    );
    describe_gauge!(
        RESPONSES_WAITING_METRIC,
        "Requests and streams that are waiting because the memory that this node reserves for responses is in use."
    );
    describe_counter!(
        RESPONSES_REFUSED_METRIC,
        "Requests refused with 429 too_busy because the memory that this node reserves for responses was in use."
    );
}

/// Sets the gauges of the response budget.
#[expect(clippy::cast_precision_loss, reason = "sizes stay far below 2^52")]
pub(crate) fn set_response_budget_gauges(limit_bytes: usize, held_bytes: usize, waiting: usize) {
    gauge!(RESPONSE_MEMORY_LIMIT_METRIC).set(limit_bytes as f64);
    gauge!(RESPONSE_MEMORY_METRIC).set(held_bytes as f64);
    gauge!(RESPONSES_WAITING_METRIC).set(waiting as f64);
    // Create the series before the first refusal, so that Prometheus' `rate` shows that refusal.
    counter!(RESPONSES_REFUSED_METRIC).increment(0);
}

pub(crate) fn count_refused_response() {
    counter!(RESPONSES_REFUSED_METRIC).increment(1);
}

/// The values of the memory gauges at one moment.
pub(crate) struct MemoryGauges {
    pub(crate) limit_bytes: u64,
    pub(crate) resident_bytes: u64,
    pub(crate) state_bytes: u64,
    pub(crate) state_limit_bytes: u64,
    pub(crate) history_bytes: u64,
    pub(crate) is_full: bool,
    pub(crate) is_history_trimmed: bool,
}

impl MemoryGauges {
    #[expect(clippy::cast_precision_loss, reason = "sizes stay far below 2^52")]
    pub(crate) fn set(&self) {
        gauge!(MEMORY_LIMIT_METRIC).set(self.limit_bytes as f64);
        gauge!(RESIDENT_MEMORY_METRIC).set(self.resident_bytes as f64);
        gauge!(STATE_MEMORY_METRIC).set(self.state_bytes as f64);
        gauge!(STATE_MEMORY_LIMIT_METRIC).set(self.state_limit_bytes as f64);
        gauge!(MEMORY_UTILIZATION_METRIC)
            .set(self.state_bytes as f64 / self.state_limit_bytes.max(1) as f64);
        gauge!(HISTORY_MEMORY_METRIC).set(self.history_bytes as f64);
        gauge!(MEMORY_ALARM_METRIC).set(f64::from(self.is_full));
        gauge!(HISTORY_TRIMMED_METRIC).set(f64::from(self.is_history_trimmed));
    }
}
