//! This node's part in the memory alarm: it writes its memory budget to the Raft log, and reports how full the cluster is.
//!
//! The budget is derived from the memory limit. If the process still nears its limit, through fragmentation or many connections,
//! the node lowers its budget to the current size of the state. The state then cannot grow, but may reuse memory that releases
//! free.

use std::sync::Once;
use std::time::Duration;

use allocator::memory::MemoryBudget;
use ipam_types::command::{Command, Envelope};
use raft_store::codec::EncodedCommand;
use tokio::sync::MutexGuard;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, timeout};

use super::memory_report::{
    MEMORY_WARN_PERCENT, MemoryReport, ProcessMemory, reaches_percent_of_limit,
};
use super::{Replica, ReplicaInner};
use crate::memory::{Limit, resident_bytes};

/// The interval between checks of the state's size.
const STATE_SIZE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The interval between measurements of the process's memory use.
const MEMORY_MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a budget may take to reach the log before it is sent again.
const MEMORY_BUDGET_PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// When the process comes this close to its memory limit, it makes the memory allocator stop keeping freed memory.
const LOW_MEMORY_HEADROOM_BYTES: u64 = 128 << 20;
/// The size from which a command's result counts as large. While memory is tight, commands with large results run one
/// at a time.
const LARGE_ANSWER_BYTES: u64 = 2 << 20;
/// The smallest encoded command that is checked for a large result. A shorter command names too few claims to reach
/// `LARGE_ANSWER_BYTES`.
const LARGE_ANSWER_COMMAND_BYTES_MIN: usize = 512;
/// How long a command with a large result waits for the previous such command, before it is refused as too busy.
const LARGE_ANSWER_WAIT_MAX: Duration = Duration::from_secs(1);

impl Replica {
    /// Watches this process's memory for as long as it is polled.
    pub async fn watch_memory(&self, flag_bytes: Option<u64>) {
        let inner = &self.inner;
        let mut process = ProcessMemory::new(Limit::find(flag_bytes));
        let mut measure_at = Instant::now();
        let mut warned = Vec::new();
        loop {
            if Instant::now() >= measure_at {
                measure_at = Instant::now() + MEMORY_MEASURE_INTERVAL;
                // Read the memory limit again each time, because a container can be resized while it runs.
                let limit = Limit::find(flag_bytes);
                let used = inner.applied.read(allocator::State::memory_use);
                process.record_measurement(limit, resident_bytes_after_trim(limit), used);
            }
            let (report, budgets) = inner.memory_report(process);
            report.publish(&inner.memory);
            report.log_warning_changes(&mut warned);
            if let Some(command) = inner.memory_budget_command(&report, &budgets) {
                // Ignore a failure, because the next check proposes the command again.
                drop(
                    self.propose(Envelope::of_node(command), MEMORY_BUDGET_PROPOSE_TIMEOUT)
                        .await,
                );
            }
            sleep(STATE_SIZE_CHECK_INTERVAL).await;
        }
    }
}

impl ReplicaInner {
    /// Whether memory is tight, and the command is a batch that releases or repeats many large claims.
    pub(super) fn needs_large_answer_lock(&self, command: &EncodedCommand) -> bool {
        if command.size() < LARGE_ANSWER_COMMAND_BYTES_MIN || !self.memory.is_over_half_of_budget()
        {
            return false;
        }
        let Ok(Command::Batch { operations, .. }) = command.decode().map(|it| it.command) else {
            return false;
        };
        self.applied
            .read(|state| state.batch_answer_bytes(&operations))
            >= LARGE_ANSWER_BYTES
    }

    /// If `is_large`, waits for the lock that lets only one command with a large result run at a time. The leader
    /// builds the results for all nodes' commands, so each node's own limit on requests does not bound their memory.
    pub(super) async fn lock_for_large_answer(
        &self,
        is_large: bool,
    ) -> Result<Option<MutexGuard<'_, ()>>, Elapsed> {
        if !is_large {
            return Ok(None);
        }
        let turn = timeout(LARGE_ANSWER_WAIT_MAX, self.memory.large_answer.lock());
        turn.await.map(Some)
    }

    pub(super) fn memory_warnings(&self) -> Vec<String> {
        let report = *self.memory.report.lock();
        let texts = report.map(|report| {
            report
                .warnings()
                .map(|it| report.warning_message(it))
                .collect()
        });
        texts.unwrap_or_default()
    }

    fn memory_report(&self, process: ProcessMemory) -> (MemoryReport, Vec<MemoryBudget>) {
        let own = MemoryBudget {
            node: self.local.node_id(),
            bytes: process.budget_bytes(),
        };
        self.applied.read(|state| {
            let report = MemoryReport {
                process,
                used: state.memory_use(),
                budget: state.memory_budget().unwrap_or(own),
                history_bytes_max: state.settings().events_max_bytes,
            };
            (report, state.memory_budgets().to_vec())
        })
    }

    /// Returns the command, if any, that this node should propose to maintain the memory budgets. A voter updates its
    /// own budget. The leader also removes the budgets of former voters, but not the budget of a voter that is only
    /// down.
    fn memory_budget_command(
        &self,
        report: &MemoryReport,
        budgets: &[MemoryBudget],
    ) -> Option<Command> {
        let (me, status) = (self.local.node_id(), self.consensus.status());
        let leader = status.leadership.leader?;
        if self.resign_requested.is_cancelled() || self.check.is_damaged() {
            return None;
        }
        let (node, bytes) = (me, report.process.budget_bytes());
        if status.members.is_voter(me) && !budgets.contains(&MemoryBudget { node, bytes }) {
            let bytes = Some(bytes);
            return Some(Command::MemoryBudget { node, bytes });
        }
        if leader != me {
            return None;
        }
        let mut nodes = budgets.iter().map(|budget| budget.node);
        if let Some(node) = nodes.find(|node| !status.members.is_voter(*node)) {
            return Some(Command::MemoryBudget { node, bytes: None });
        }
        // While the history exceeds its budget, propose a `Tick`. Each log entry trims only some events, and an idle
        // cluster would otherwise have too few entries.
        let history_max = report.budget.history_bytes_max(report.used);
        (report.used.history_bytes > history_max).then_some(Command::Tick)
    }
}

/// Measures the process's resident memory. Near the limit, it first returns freed memory to the kernel, so that memory
/// which the allocator merely keeps causes no warning.
fn resident_bytes_after_trim(limit: Limit) -> u64 {
    static LOW_MEMORY_MODE_ONCE: Once = Once::new();
    let bytes = resident_bytes().unwrap_or(0);
    if bytes + LOW_MEMORY_HEADROOM_BYTES > limit.heap_bytes() {
        LOW_MEMORY_MODE_ONCE.call_once(heap::economize);
    }
    if !reaches_percent_of_limit(bytes, limit.heap_bytes(), MEMORY_WARN_PERCENT) {
        return bytes;
    }
    heap::trim();
    resident_bytes().unwrap_or(bytes)
}
