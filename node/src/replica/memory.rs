//! This node's part in the memory alarm: it writes its memory budget to the Raft log, and reports how full the cluster is.
//!
//! The budget is derived from the memory limit. If the process still nears its limit, through fragmentation or many connections,
//! the node lowers its budget to the current size of the state. The state then cannot grow, but may reuse memory that releases
//! free.
//!
//! Before state version 4 the log has no budgets. A node that is full then refuses growth locally, before proposing, and history
//! cannot be trimmed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allocator::answer::{Answer, Swept};
use allocator::command::{Command, Envelope};
use allocator::memory::{MemoryBudget, MemoryUse};
use parking_lot::Mutex;
use raft_store::codec::EncodedCommand;
use tokio::sync::{Mutex as AsyncMutex, MutexGuard};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, timeout};

use super::{Inner, Proposed, Replica};
use crate::memory::{ByteSize, Limit, Shares, resident_bytes};
use crate::metrics;

/// The interval between checks of the state's size.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The interval between measurements of the process.
const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// How long a budget may take to reach the log before it is sent again.
const PROPOSE_MAX: Duration = Duration::from_secs(2);
/// From this share of a limit on, the node warns.
const WARN_PERCENT: u64 = 80;
/// The node lowers its budget when the process has used this share of its limit.
const FREEZE_PERCENT: u64 = 90;
/// That must hold for this many measurements in a row.
const FREEZE_MEASUREMENTS: u32 = 2;
/// While memory is tight, answers of this size are made one at a time.
const LARGE_ANSWER_BYTES: u64 = 2 << 20;
/// A shorter command names too few claims to have such an answer.
const LARGE_ANSWER_COMMAND_BYTES_MIN: usize = 512;
/// How long such a command waits for its turn.
const LARGE_ANSWER_WAIT_MAX: Duration = Duration::from_secs(1);
/// The first state version with budgets.
const BUDGETS_SINCE: u32 = 4;

/// The result of the last look. It stays empty for a replica whose memory is not watched.
#[derive(Debug, Default)]
pub(super) struct MemoryWatch {
    report: Mutex<Option<Report>>,
    /// The cluster has no alarm yet, and this node is full.
    refuses_alone: AtomicBool,
    /// Held while a command with a large answer is in the log.
    large_answer: AsyncMutex<()>,
}

impl MemoryWatch {
    /// Whether the state took more than half of the budget at the last look.
    fn is_tight(&self) -> bool {
        let report = *self.report.lock();
        report.is_some_and(|report| report.used.total_bytes() > report.budget.bytes / 2)
    }
}

#[derive(Debug, Clone, Copy)]
struct Report {
    process: Process,
    used: MemoryUse,
    /// The cluster's, or this node's before [`BUDGETS_SINCE`].
    budget: MemoryBudget,
    is_replicated: bool,
    /// The configured bound on history.
    history_bytes_max: u64,
}

#[derive(Debug, Clone, Copy)]
struct Process {
    limit: Limit,
    resident_bytes: u64,
    /// Measurements in a row above [`FREEZE_PERCENT`].
    times_high: u32,
    /// The lowered budget.
    frozen_bytes: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Warning {
    Full,
    NearlyFull,
    HistoryTrimmed,
    ProcessNearLimit,
}

impl Replica {
    /// Watches this process's memory for as long as it is polled.
    pub async fn watch_memory(&self, flag_bytes: Option<u64>) {
        let inner = &self.inner;
        let mut process = Process::new(Limit::find(flag_bytes));
        let mut measure_at = Instant::now();
        let mut warned = Vec::new();
        loop {
            if Instant::now() >= measure_at {
                measure_at = Instant::now() + MEASURE_EVERY;
                // A container can be resized while it runs.
                let limit = Limit::find(flag_bytes);
                let used = inner.applied.read(allocator::State::memory_use);
                process.measured(limit, resident_after_trim(limit), used);
            }
            let (report, budgets) = inner.memory_report(process);
            report.publish(&inner.memory);
            report.log_changes(&mut warned);
            if let Some(command) = inner.memory_command(&report, &budgets) {
                // The next look tries again.
                drop(self.propose(Envelope::of_node(command), PROPOSE_MAX).await);
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

impl Inner {
    /// The refusal of a command that would grow the state, from a node that is full before the cluster has an alarm.
    pub(super) fn memory_refusal(&self, envelope: &Envelope) -> Option<Proposed> {
        let is_full = self.memory.refuses_alone.load(Ordering::Relaxed);
        if !is_full || self.applied.version() >= BUDGETS_SINCE {
            return None;
        }
        let (used_bytes, limit_bytes) = (*self.memory.report.lock())?.fill();
        let refusal = self
            .applied
            .try_out(|state| state.memory_refusal(envelope, used_bytes, limit_bytes))?;
        let at = self.applied.at();
        let leader = self.consensus.standing().leadership.leader;
        Some(Proposed {
            answer: Answer {
                revision: at.revision,
                swept: Swept::default(),
                result: Err(refusal),
            },
            index: at.index.unwrap_or(0),
            leader: leader.unwrap_or(self.local.node_id()),
        })
    }

    /// Whether memory is tight, and the command is a batch that releases or repeats many large claims.
    pub(super) fn has_large_answer(&self, command: &EncodedCommand) -> bool {
        if command.size() < LARGE_ANSWER_COMMAND_BYTES_MIN || !self.memory.is_tight() {
            return false;
        }
        let Ok(Command::Batch { operations, .. }) = command.decode().map(|it| it.command) else {
            return false;
        };
        self.applied
            .read(|state| state.batch_answer_bytes(&operations))
            >= LARGE_ANSWER_BYTES
    }

    /// The turn of a command with a large answer. The leader makes the answers for all nodes, so each node's own bound on
    /// requests is not enough.
    pub(super) async fn large_answer_turn(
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
        let texts = report.map(|report| report.warnings().map(|it| report.text(it)).collect());
        texts.unwrap_or_default()
    }

    fn memory_report(&self, process: Process) -> (Report, Vec<MemoryBudget>) {
        let own = MemoryBudget {
            node: self.local.node_id(),
            bytes: process.budget_bytes(),
        };
        self.applied.read(|state| {
            let report = Report {
                process,
                used: state.memory_use(),
                budget: state.memory_budget().unwrap_or(own),
                is_replicated: state.version() >= BUDGETS_SINCE,
                history_bytes_max: state.settings().events_max_bytes,
            };
            (report, state.memory_budgets().to_vec())
        })
    }

    /// A voter keeps its own budget up to date. The leader removes those of former voters; that of a voter that is down stays.
    fn memory_command(&self, report: &Report, budgets: &[MemoryBudget]) -> Option<Command> {
        let (me, standing) = (self.local.node_id(), self.consensus.standing());
        let leader = standing.leadership.leader?;
        if !report.is_replicated || self.leaving.is_cancelled() || self.check.is_damaged() {
            return None;
        }
        let (node, bytes) = (me, report.process.budget_bytes());
        if standing.members.is_voter(me) && !budgets.contains(&MemoryBudget { node, bytes }) {
            let bytes = Some(bytes);
            return Some(Command::MemoryBudget { node, bytes });
        }
        if leader != me {
            return None;
        }
        let mut nodes = budgets.iter().map(|budget| budget.node);
        if let Some(node) = nodes.find(|node| !standing.members.is_voter(*node)) {
            return Some(Command::MemoryBudget { node, bytes: None });
        }
        // Each entry drops some events, and an idle cluster has few entries.
        let history_max = report.budget.history_bytes_max(report.used);
        (report.used.history_bytes > history_max).then_some(Command::Tick)
    }
}

/// Freed memory that the allocator keeps is no reason to warn.
fn resident_after_trim(limit: Limit) -> u64 {
    let bytes = resident_bytes().unwrap_or(0);
    if !reaches(bytes, limit.heap_bytes(), WARN_PERCENT) {
        return bytes;
    }
    heap::trim();
    resident_bytes().unwrap_or(bytes)
}

fn reaches(bytes: u64, limit_bytes: u64, percent: u64) -> bool {
    u128::from(bytes) * 100 >= u128::from(limit_bytes) * u128::from(percent)
}

impl Process {
    fn new(limit: Limit) -> Self {
        Self {
            limit,
            resident_bytes: 0,
            times_high: 0,
            frozen_bytes: None,
        }
    }

    fn measured(&mut self, limit: Limit, resident_bytes: u64, used: MemoryUse) {
        (self.limit, self.resident_bytes) = (limit, resident_bytes);
        let is_high = self.reaches(FREEZE_PERCENT);
        self.times_high = u32::from(is_high) * self.times_high.saturating_add(1);
        if !self.reaches(WARN_PERCENT) {
            self.frozen_bytes = None;
        } else if self.times_high >= FREEZE_MEASUREMENTS && self.frozen_bytes.is_none() {
            let least = Shares::state_bytes_min(limit.bytes);
            self.frozen_bytes = Some(used.total_bytes().max(least));
        }
    }

    fn reaches(&self, percent: u64) -> bool {
        reaches(self.resident_bytes, self.limit.heap_bytes(), percent)
    }

    fn budget_bytes(&self) -> u64 {
        let share = Shares::of(self.limit.bytes).state_bytes;
        self.frozen_bytes.map_or(share, |frozen| frozen.min(share))
    }
}

impl Report {
    /// The bytes that count towards the alarm, and their limit.
    fn fill(&self) -> (u64, u64) {
        let objects = (self.used.objects_bytes, self.budget.objects_bytes_max());
        // History that cannot be trimmed may take half of the room for a snapshot: a cluster that is being upgraded must not
        // start to refuse what it had room for.
        let total = (self.used.total_bytes(), self.budget.bytes / 2 * 3);
        let is_fuller = u128::from(total.0) * u128::from(objects.1)
            > u128::from(objects.0) * u128::from(total.1);
        if !self.is_replicated && is_fuller {
            total
        } else {
            objects
        }
    }

    fn is_full(&self) -> bool {
        let (used_bytes, limit_bytes) = self.fill();
        used_bytes >= limit_bytes
    }

    /// The budget, and not the setting, bounds history, and history is at that bound.
    fn is_history_trimmed(&self) -> bool {
        let bytes_max = self.budget.history_bytes_max(self.used);
        self.is_replicated
            && bytes_max < self.history_bytes_max
            && reaches(self.used.history_bytes, bytes_max, 95)
    }

    fn warnings(&self) -> impl Iterator<Item = Warning> {
        let (used_bytes, limit_bytes) = self.fill();
        let is_near = reaches(used_bytes, limit_bytes, WARN_PERCENT);
        [
            self.is_full().then_some(Warning::Full),
            (is_near && !self.is_full()).then_some(Warning::NearlyFull),
            self.is_history_trimmed().then_some(Warning::HistoryTrimmed),
            (self.process.reaches(WARN_PERCENT)).then_some(Warning::ProcessNearLimit),
        ]
        .into_iter()
        .flatten()
    }

    fn text(&self, warning: Warning) -> String {
        let (used, limit) = self.fill();
        let (used, limit) = (ByteSize(used), ByteSize(limit));
        let history = ByteSize(self.budget.history_bytes_max(self.used));
        let node = self.budget.node;
        let fill = format!("the state uses {used} of the {limit} available on node {node}");
        let (meanwhile, remedy) = if self.is_replicated {
            let trimmed = format!(" and history is trimmed to {history}");
            (trimmed, "release claims or give that node more memory")
        } else {
            let remedy = "run `ipamctl cluster upgrade` so that history can be trimmed, release claims, or give the node more memory";
            (" by this node".to_owned(), remedy)
        };
        match warning {
            Warning::Full => {
                format!("memory alarm: {fill}, so growth is refused{meanwhile}; {remedy}")
            }
            Warning::NearlyFull => format!("memory is nearly full: {fill}; {remedy}"),
            Warning::HistoryTrimmed => format!(
                "history is trimmed to {history}, below its configured {}, because node {node} is short of memory",
                ByteSize(self.history_bytes_max)
            ),
            Warning::ProcessNearLimit => format!(
                "this process uses {} of memory, and its limit is {} ({})",
                ByteSize(self.process.resident_bytes),
                ByteSize(self.process.limit.bytes),
                self.process.limit.source
            ),
        }
    }

    fn publish(&self, watch: &MemoryWatch) {
        *watch.report.lock() = Some(*self);
        let refuses_alone = self.is_full() && !self.is_replicated;
        watch.refuses_alone.store(refuses_alone, Ordering::Relaxed);
        let (state_bytes, state_limit_bytes) = self.fill();
        metrics::memory::Gauges {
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

    fn log_changes(&self, warned: &mut Vec<Warning>) {
        let warnings: Vec<_> = self.warnings().collect();
        for warning in warnings.iter().filter(|it| !warned.contains(it)) {
            tracing::warn!("{}", self.text(*warning));
        }
        if warned.contains(&Warning::Full) && !self.is_full() {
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
    fn a_process_near_its_limit_keeps_the_state_at_its_size_until_there_is_room() {
        let limit = Limit {
            bytes: 1_024 * MIB,
            source: LimitSource::Cgroup,
        };
        let mut process = Process::new(limit);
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
            process.measured(limit, resident * MIB, used);
            assert_eq!(process.budget_bytes(), budget * MIB, "{resident}, {state}");
        }
    }
}
