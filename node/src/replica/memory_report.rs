//! This node's memory measurements, and the budget, warnings and metrics that follow from them.

use allocator::memory::{MemoryBudget, MemoryUse};
use bytesize::ByteSize;
use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;

use crate::memory::{Limit, Shares};
use crate::metrics;

/// The percentage of a memory limit from which the node warns.
pub(super) const MEMORY_WARN_PERCENT: u64 = 80;
/// The node lowers its budget when the process has used this share of its limit.
const LOWER_BUDGET_AT_PERCENT: u64 = 90;
/// How many measurements in a row must reach `LOWER_BUDGET_AT_PERCENT` before the node lowers its budget.
const LOWER_BUDGET_AFTER_READINGS: u32 = 2;

/// The result of this node's last memory check. It stays empty unless `Replica::watch_memory` runs.
#[derive(Debug, Default)]
pub(super) struct LastMemoryCheck {
    pub(super) report: Mutex<Option<MemoryReport>>,
    /// The lock that a command with a large result holds from its proposal until it completes.
    pub(super) large_answer: AsyncMutex<()>,
}

impl LastMemoryCheck {
    /// Whether the state took more than half of the budget at the last check.
    pub(super) fn is_over_half_of_budget(&self) -> bool {
        let report = *self.report.lock();
        report.is_some_and(|report| report.used.total_bytes() > report.budget.bytes / 2)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct MemoryReport {
    pub(super) process: ProcessMemory,
    pub(super) used: MemoryUse,
    /// The cluster's memory budget, or this node's own budget until the cluster has one.
    pub(super) budget: MemoryBudget,
    /// The configured maximum size of the event history.
    pub(super) history_bytes_max: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ProcessMemory {
    pub(super) limit: Limit,
    pub(super) resident_bytes: u64,
    /// How many measurements in a row have reached [`LOWER_BUDGET_AT_PERCENT`].
    high_readings: u32,
    /// The lowered budget for the state, set when the process nears its memory limit; `None` if the normal budget
    /// applies.
    frozen_bytes: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemoryWarning {
    Full,
    NearlyFull,
    HistoryTrimmed,
    ProcessNearLimit,
}

pub(super) fn reaches_percent_of_limit(bytes: u64, limit_bytes: u64, percent: u64) -> bool {
    u128::from(bytes) * 100 >= u128::from(limit_bytes) * u128::from(percent)
}

impl ProcessMemory {
    pub(super) fn new(limit: Limit) -> Self {
        Self {
            limit,
            resident_bytes: 0,
            high_readings: 0,
            frozen_bytes: None,
        }
    }

    pub(super) fn record_measurement(
        &mut self,
        limit: Limit,
        resident_bytes: u64,
        used: MemoryUse,
    ) {
        (self.limit, self.resident_bytes) = (limit, resident_bytes);
        let is_high = self.resident_reaches_percent(LOWER_BUDGET_AT_PERCENT);
        self.high_readings = u32::from(is_high) * self.high_readings.saturating_add(1);
        if !self.resident_reaches_percent(MEMORY_WARN_PERCENT) {
            self.frozen_bytes = None;
        } else if self.high_readings >= LOWER_BUDGET_AFTER_READINGS && self.frozen_bytes.is_none() {
            let least = Shares::state_bytes_min(limit.bytes);
            self.frozen_bytes = Some(used.total_bytes().max(least));
        }
    }

    fn resident_reaches_percent(&self, percent: u64) -> bool {
        reaches_percent_of_limit(self.resident_bytes, self.limit.heap_bytes(), percent)
    }

    pub(super) fn budget_bytes(&self) -> u64 {
        let share = Shares::of(self.limit.bytes).state_bytes;
        self.frozen_bytes.map_or(share, |frozen| frozen.min(share))
    }
}

impl MemoryReport {
    /// The bytes that count towards the alarm, and their limit.
    pub(super) fn used_and_limit_bytes(&self) -> (u64, u64) {
        (self.used.objects_bytes, self.budget.objects_bytes_max())
    }

    fn is_full(&self) -> bool {
        let (used_bytes, limit_bytes) = self.used_and_limit_bytes();
        used_bytes >= limit_bytes
    }

    /// Whether the memory budget limits the history to less than its configured size, and the history has nearly
    /// reached that lower limit.
    fn is_history_trimmed(&self) -> bool {
        let bytes_max = self.budget.history_bytes_max(self.used);
        bytes_max < self.history_bytes_max
            && reaches_percent_of_limit(self.used.history_bytes, bytes_max, 95)
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = MemoryWarning> {
        let (used_bytes, limit_bytes) = self.used_and_limit_bytes();
        let is_near = reaches_percent_of_limit(used_bytes, limit_bytes, MEMORY_WARN_PERCENT);
        [
            self.is_full().then_some(MemoryWarning::Full),
            (is_near && !self.is_full()).then_some(MemoryWarning::NearlyFull),
            self.is_history_trimmed()
                .then_some(MemoryWarning::HistoryTrimmed),
            (self.process.resident_reaches_percent(MEMORY_WARN_PERCENT))
                .then_some(MemoryWarning::ProcessNearLimit),
        ]
        .into_iter()
        .flatten()
    }

    pub(super) fn warning_message(&self, warning: MemoryWarning) -> String {
        let (used, limit) = self.used_and_limit_bytes();
        let (used, limit) = (ByteSize(used), ByteSize(limit));
        let history = ByteSize(self.budget.history_bytes_max(self.used));
        let node = self.budget.node;
        let fill = format!("the state uses {used} of the {limit} available on node {node}");
        let remedy = "release claims or give that node more memory";
        match warning {
            MemoryWarning::Full => {
                format!(
                    "memory alarm: {fill}, so growth is refused and history is trimmed to {history}; {remedy}"
                )
            }
            MemoryWarning::NearlyFull => format!("memory is nearly full: {fill}; {remedy}"),
            MemoryWarning::HistoryTrimmed => format!(
                "history is trimmed to {history}, below its configured {}, because node {node} is short of memory",
                ByteSize(self.history_bytes_max)
            ),
            MemoryWarning::ProcessNearLimit => format!(
                "this process uses {} of memory, and its limit is {} ({})",
                ByteSize(self.process.resident_bytes),
                ByteSize(self.process.limit.bytes),
                self.process.limit.source
            ),
        }
    }

    pub(super) fn publish(&self, watch: &LastMemoryCheck) {
        *watch.report.lock() = Some(*self);
        let (state_bytes, state_limit_bytes) = self.used_and_limit_bytes();
        metrics::memory::MemoryGauges {
            limit_bytes: self.process.limit.bytes,
            resident_bytes: self.process.resident_bytes,
            state_bytes,
            state_limit_bytes,
            history_bytes: self.used.history_bytes,
            is_full: self.is_full(),
            is_history_trimmed: self.is_history_trimmed(),
        }
        .set();
    }

    pub(super) fn log_warning_changes(&self, warned: &mut Vec<MemoryWarning>) {
        let warnings: Vec<_> = self.warnings().collect();
        for warning in warnings.iter().filter(|it| !warned.contains(it)) {
            tracing::warn!("{}", self.warning_message(*warning));
        }
        if warned.contains(&MemoryWarning::Full) && !self.is_full() {
            tracing::info!("the memory alarm has ended");
        }
        *warned = warnings;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::LimitSource;

    const MIB: u64 = 1 << 20;

    #[test]
    fn state_budget_is_lowered_while_the_process_is_near_its_memory_limit() {
        let limit = Limit {
            bytes: 1_024 * MIB,
            source: LimitSource::Cgroup,
        };
        let mut process = ProcessMemory::new(limit);
        for (resident, state, budget) in [
            (500, 200, 400),
            (950, 200, 400),
            (500, 200, 400),
            (950, 200, 400),
            (950, 210, 210),
            (950, 100, 210),
            (850, 100, 210),
            (700, 100, 400),
        ] {
            let used = MemoryUse {
                objects_bytes: state * MIB,
                history_bytes: 0,
            };
            process.record_measurement(limit, resident * MIB, used);
            assert_eq!(process.budget_bytes(), budget * MIB, "{resident}, {state}");
        }
    }
}
