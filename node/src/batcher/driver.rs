//! The batcher's background task: proposes queued commands to Raft in batches, and delivers the results.

use std::fmt;
use std::iter;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allocator::rules;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use ipam_types::answer::{Answer, Swept};
use ipam_types::command::{Command, Envelope};
use ipam_types::settings::{EVENTS_AGE_SECONDS_DEFAULT, SettingChange, SettingsEdit};
use raft_store::AppliedState;
use raft_store::codec::EncodedCommand;
use raft_store::types::Payload;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::completion::ResultSender;
use super::expiries::{EXPIRIES_PER_COMMAND_MAX, log_expiries};
use super::forward::{ForwardWindow, ForwardedBatch};
use super::intake::{QueuedCommand, SubmissionQueue, refuse_commands};
use super::queue::{BatchQueue, BatchQueueItem, COMMANDS_PER_ENTRY_MAX};
use super::{CommandResponse, ProposalError};
use crate::clock::{CommitProgress, LogClock};
use crate::consensus::route::{LeaderRoute, LeaderRouter};
use crate::consensus::{Consensus, LeadershipStatus, ProposalFailure, ProposalOutcome, Timers};
use crate::metrics::{lifecycle, stages};
use crate::peers::wire::NotProposed;

/// The longest time for which a leader proposes no entry. It then proposes a `Tick`, so that the log clock advances.
const CLOCK_TICK_INTERVAL: Duration = Duration::from_secs(10);
/// How often the leader proposes an `Expire` command while a claim lease or grace period is pending.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often a leader that has lost contact with its quorum checks again.
const QUORUM_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The resolution of Tokio's timers, and so the shortest time for which the driver sleeps.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);
/// How long the first leader waits for all members to report their clocks and supported state versions. Without those reports, the
/// cluster starts with the previous release's state version.
const MEMBER_VERSIONS_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a command that the driver creates itself, such as `Tick` or `Expire`, may wait for its result.
const INTERNAL_COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// The driver's dependencies.
pub(crate) struct BatcherDriverDependencies {
    /// This node's ID.
    pub(crate) node_id: u64,
    /// The Raft instance to which the driver proposes log entries.
    pub(crate) consensus: Consensus,
    /// Finds the leader if it is another node.
    pub(crate) router: Arc<LeaderRouter>,
    /// Provides the timestamp of each log entry.
    pub(crate) clock: Arc<LogClock>,
    /// This node's state machine, to which committed entries are applied.
    pub(crate) applied: Arc<AppliedState>,
    /// Returns the ID of this node's cluster, or `None` while the ID is unknown.
    pub(crate) cluster: Box<dyn Fn() -> Option<u128> + Send + Sync>,
    /// The newest state version that every member supports; `None` until all have reported.
    pub(crate) supported_version: Box<dyn Fn() -> Option<u32> + Send + Sync>,
    /// Raft's heartbeat interval and leader lease.
    pub(crate) timers: Timers,
}

impl fmt::Debug for BatcherDriverDependencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BatcherDriverDependencies")
            .finish_non_exhaustive()
    }
}

/// The background task that takes commands from the queue, and proposes them to Raft or forwards them to the leader.
#[derive(Debug)]
pub(crate) struct BatcherDriver {
    dependencies: BatcherDriverDependencies,
    intake: Arc<SubmissionQueue>,
    /// Signals that the queue has work.
    wakeup: mpsc::Receiver<()>,
    paused: Arc<AtomicBool>,
    in_flight: FuturesUnordered<BoxFuture<'static, FinishedProposal>>,
    /// On a follower: the leader, and the number of forwarded messages in flight.
    forwards: ForwardWindow,
    leadership: watch::Receiver<LeadershipStatus>,
    /// The Raft term in which this node is leader; `None` if it is not the leader.
    leader_term: Option<u64>,
    /// When this node last gained or lost leadership.
    role_since: Instant,
    /// Counts how often this node gained or lost leadership, to recognize the results of entries from an earlier
    /// leadership.
    epoch: u64,
    is_cluster_formed: bool,
    last_proposal: Instant,
    /// When to check next for pending leases and grace periods.
    expiry_check_at: Instant,
    /// The earliest time at which an old state version is replaced, after an earlier attempt.
    activation_retry_at: Instant,
    /// When to show the log clock next whether this leader can commit.
    progress_check_at: Instant,
}

/// The completion of a proposed entry or a forwarded message.
enum FinishedProposal {
    Entry(FinishedEntry),
    /// A message of forwarded commands has finished. The commands' callers already have their results.
    Group {
        /// The value that `ForwardWindow::record_send` returned for the message. It shows whether the leader has
        /// changed since.
        leader_epoch: u64,
        count: usize,
    },
}

/// A proposed entry that has been applied or has failed.
struct FinishedEntry {
    epoch: u64,
    commands: Vec<Option<ResultSender>>,
    proposed_at: Instant,
    outcome: ProposalOutcome,
}

impl BatcherDriver {
    pub(super) fn new(
        dependencies: BatcherDriverDependencies,
        intake: Arc<SubmissionQueue>,
        wakeup: mpsc::Receiver<()>,
        paused: Arc<AtomicBool>,
    ) -> BatcherDriver {
        let leadership = dependencies.consensus.leadership_watch();
        BatcherDriver {
            dependencies,
            intake,
            wakeup,
            paused,
            in_flight: FuturesUnordered::new(),
            forwards: ForwardWindow::default(),
            leadership,
            leader_term: None,
            role_since: Instant::now(),
            epoch: 0,
            is_cluster_formed: false,
            last_proposal: Instant::now(),
            expiry_check_at: Instant::now(),
            activation_retry_at: Instant::now(),
            progress_check_at: Instant::now(),
        }
    }

    /// Runs until all senders are dropped and all proposals have completed.
    pub(crate) async fn run(mut self) {
        let mut open = true;
        while open || !self.in_flight.is_empty() {
            self.intake.mark_driver_awake();
            self.handle_leadership_change();
            self.refuse_overdue_commands();
            self.propose_ready_batches().await;
            self.forward_queued_commands();
            let wake = self
                .intake
                .mark_driver_asleep(|queue| self.next_wake_time(queue));
            tokio::select! {
                biased;
                Some(finished) = self.in_flight.next() => self.handle_finished_proposal(finished),
                changed = self.leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                () = self.dependencies.consensus.quorum_lost() => self.refuse_all(NotProposed::Late),
                woken = self.wakeup.recv(), if open => open = woken.is_some(),
                () = sleep_until(wake.max(Instant::now() + TIMER_RESOLUTION)) => {}
            }
        }
    }

    /// Reacts to a change of leader.
    fn handle_leadership_change(&mut self) {
        let leadership = self.leadership.borrow_and_update().clone();
        let leader_term =
            (leadership.is_me && leadership.stopped.is_none()).then_some(leadership.term);
        if leader_term != self.leader_term {
            // Entries in flight are still awaited, but no longer block the queue.
            self.intake.lock_queue().forget_entries_in_flight();
            self.leader_term = leader_term;
            self.role_since = Instant::now();
            self.epoch += 1;
        }
    }

    /// On a Raft follower, forwards the queued commands to the leader. A command that cannot be forwarded is refused
    /// with `NotLeader`, so that its caller can look for the leader again.
    fn forward_queued_commands(&mut self) {
        if self.leader_term.is_some() || self.intake.lock_queue().queued_count() == 0 {
            return;
        }
        let LeaderRoute::Peer(leader, link) = self.dependencies.router.route() else {
            return self.refuse_all(NotProposed::NotLeader);
        };
        self.forwards.set_leader(leader);
        let now = Instant::now();
        if self.intake.lock_queue().client_wait_ends_at(now) > now {
            return;
        }
        while self.forwards.can_send(now) {
            let Some(batch) = self.intake.lock_queue().take_batch() else {
                return;
            };
            let (forwards, here): (Vec<_>, Vec<_>) = batch
                .into_iter()
                .partition(|item| item.command.may_forward());
            refuse_commands(here, NotProposed::NotLeader);
            let count = forwards.len();
            if count > 0 {
                let group = ForwardedBatch::new(leader, link.clone(), forwards);
                let ended = group.send(Arc::clone(&self.dependencies.applied));
                let leader_epoch = self.forwards.record_send(now);
                self.in_flight.push(Box::pin(async move {
                    ended.await;
                    FinishedProposal::Group {
                        leader_epoch,
                        count,
                    }
                }));
            }
        }
    }

    fn refuse_all(&mut self, reason: NotProposed) {
        let waiting = self.intake.lock_queue().drain();
        refuse_commands(waiting, reason);
    }

    fn refuse_overdue_commands(&mut self) {
        let expired = self
            .intake
            .lock_queue()
            .take_overdue_commands(Instant::now());
        refuse_commands(expired, NotProposed::Late);
    }

    /// The next time at which the driver must wake without an event.
    fn next_wake_time(&self, queue: &BatchQueue<QueuedCommand>) -> Instant {
        let now = Instant::now();
        let tick = self.progress_check_at.min(self.expiry_check_at);
        match (self.leader_term, queue.next_deadline()) {
            (None, Some(deadline)) => {
                let send_at = self.forwards.next_send_at(now);
                let gathered = queue.client_wait_ends_at(now);
                send_at.map_or(deadline, |at| deadline.min(at.max(gathered)))
            }
            (None, None) => now + CLOCK_TICK_INTERVAL,
            // Commands are waiting although an entry could be proposed: there is no quorum, or the batcher is paused.
            (Some(_), Some(deadline)) if queue.can_propose_entry(now) => {
                deadline.min(now + QUORUM_POLL_INTERVAL)
            }
            (Some(_), Some(deadline)) => {
                let ready = queue.next_entry_ready_at(now).unwrap_or(tick);
                deadline.min(tick).min(ready)
            }
            (Some(_), None) if !self.is_cluster_formed => now + QUORUM_POLL_INTERVAL,
            (Some(_), None) => tick,
        }
    }

    async fn propose_ready_batches(&mut self) {
        let Some(term) = self.leader_term else { return };
        self.report_commit_progress_if_due(term);
        self.queue_expiry_command_if_due();
        self.queue_activations_if_due();
        if self.paused.load(Ordering::Acquire) {
            return;
        }
        if self.last_proposal.elapsed() >= CLOCK_TICK_INTERVAL
            && self.intake.lock_queue().queued_count() == 0
        {
            self.push_internal(Command::Tick);
        }
        loop {
            let status = self.dependencies.consensus.status();
            let leads = status.leadership.term == term
                && status.leads_quorum(self.dependencies.timers.lease());
            if !leads || !self.ensure_cluster_initialized(term).await {
                return;
            }
            let Some(batch) = self
                .intake
                .lock_queue()
                .take_batch_and_begin_entry(Instant::now())
            else {
                return;
            };
            self.propose(term, batch).await;
        }
    }

    /// Shows the log clock whether this leader can commit, because the clock counts only the time in which it can.
    fn report_commit_progress_if_due(&mut self, term: u64) {
        let now = Instant::now();
        if now < self.progress_check_at {
            return;
        }
        self.progress_check_at = now + self.dependencies.timers.heartbeat() / 2;
        let status = self.dependencies.consensus.status();
        let progress = CommitProgress {
            quorum_silence: status.quorum_contact_at.map(|at| at.elapsed()),
            last_index: status.last_log_index,
            applied_index: self.dependencies.applied.at().index,
        };
        self.dependencies.clock.observe(term, progress);
    }

    /// While leases or grace periods are pending, advances the clock and expires those that are due.
    fn queue_expiry_command_if_due(&mut self) {
        let now = Instant::now();
        if now < self.expiry_check_at {
            return;
        }
        self.expiry_check_at = now + EXPIRY_CHECK_INTERVAL;
        let waiting = |state: &allocator::State| state.next_due_ms().is_some();
        if self.dependencies.applied.read(waiting) {
            self.push_internal(Command::Expire {
                holds_max: EXPIRIES_PER_COMMAND_MAX,
            });
        }
    }

    /// Replaces a state version that is older than the previous release's, as soon as every member supports that
    /// release's version. A rollback to the previous release stays possible.
    fn queue_activations_if_due(&mut self) {
        let (dependencies, now) = (&self.dependencies, Instant::now());
        let active = dependencies.applied.version();
        if active < rules::OLDEST_SERVED
            && self.is_cluster_formed
            && now >= self.activation_retry_at
            && dependencies.clock.knows_wall_time()
            && (dependencies.supported_version)() >= Some(rules::OLDEST_SERVED)
        {
            self.activation_retry_at = now + INTERNAL_COMMAND_TIMEOUT;
            for version in active + 1..=rules::OLDEST_SERVED {
                self.push_internal(Command::ActivateVersion { version });
            }
        }
    }

    fn push_internal(&mut self, command: Command) {
        if let Some(item) = internal_queue_item(command) {
            self.intake.lock_queue().push(Instant::now(), item);
        }
    }

    /// Counts and logs the claim leases and grace periods that an internal command ended. If more are due, schedules
    /// the next `Expire` command at once.
    fn handle_expiry_result(&mut self, answer: &Answer) {
        if answer.swept == Swept::default() {
            return;
        }
        lifecycle::count_sweep_results(&answer.swept);
        if answer.swept.more {
            self.expiry_check_at = Instant::now();
        }
        log_expiries(&self.dependencies.applied, answer);
    }

    /// Returns whether the cluster's first command, `Form`, has been applied. If it has not, and no entry is in flight,
    /// proposes `Form`, and activates the newest state version that all members support.
    async fn ensure_cluster_initialized(&mut self, term: u64) -> bool {
        if self.is_cluster_formed {
            return true;
        }
        self.is_cluster_formed = self
            .dependencies
            .applied
            .read(|state| state.cluster_id().is_some());
        if self.is_cluster_formed || !self.in_flight.is_empty() {
            return self.is_cluster_formed;
        }
        let status = self.dependencies.consensus.status();
        let all_applied = self.dependencies.applied.at().index == status.last_log_index;
        let version = (self.dependencies.supported_version)();
        let has_waited = self.role_since.elapsed() >= MEMBER_VERSIONS_WAIT_MAX;
        let version = version.or_else(|| has_waited.then_some(rules::OLDEST_SERVED));
        // Wait for the majority's wall time, because an object that is created without it would be dated 1970 forever.
        let is_timed = has_waited || self.dependencies.clock.knows_wall_time();
        if let (true, Some(cluster_id), Some(version)) = (
            all_applied && is_timed,
            (self.dependencies.cluster)(),
            version,
        ) {
            let activated = rules::FIRST + 1..=version;
            let activated = activated.map(|version| Command::ActivateVersion { version });
            // Only a new cluster gets the default settings. A restored cluster keeps the settings of its backup.
            let is_new = self
                .dependencies
                .applied
                .read(|state| state.revision() == 0);
            let settings = is_new.then(|| {
                Command::SettingsEdit(SettingsEdit {
                    events_max_age_seconds: SettingChange::To(EVENTS_AGE_SECONDS_DEFAULT),
                    ..SettingsEdit::default()
                })
            });
            let forming = iter::once(Command::Form { cluster_id })
                .chain(settings)
                .chain(activated);
            let forming: Vec<_> = forming.filter_map(internal_queue_item).collect();
            self.intake
                .lock_queue()
                .record_entry_in_flight(Instant::now(), &forming);
            self.propose(term, forming).await;
        }
        false
    }

    /// Proposes `batch` as one log entry. After this call, a command of the batch may be proposed again only if Raft
    /// refuses to append the entry.
    async fn propose(&mut self, term: u64, batch: Vec<BatchQueueItem<QueuedCommand>>) {
        let now = Instant::now();
        let last_deadline = batch.iter().map(|item| item.deadline).max().unwrap_or(now);
        let mut encoded = Vec::with_capacity(batch.len());
        let mut commands = Vec::with_capacity(batch.len());
        let waits = stages::leader_queue_wait_histogram();
        for item in batch {
            waits.record(now - item.command.queued_at);
            encoded.push(item.command.command);
            commands.push(item.command.result_sender);
        }
        metrics::histogram!("ipam_raft_batch_commands")
            .record(count_to_histogram_value(encoded.len()));
        let payload = match Payload::join(&self.dependencies.clock.stamp(term), &encoded) {
            Ok(payload) => payload,
            Err(error) => {
                // Sizes were checked on submission. If encoding still fails, nothing was proposed.
                tracing::error!(%error, "an entry could not be encoded");
                self.intake.lock_queue().finish_entry();
                let too_large = NotProposed::TooLarge {
                    size: encoded.len() as u64,
                    limit: COMMANDS_PER_ENTRY_MAX as u64,
                };
                fail_all_commands(commands, ProposalError::NotProposed(too_large));
                return;
            }
        };
        self.last_proposal = now;
        let epoch = self.epoch;
        match self.dependencies.consensus.propose(payload).await {
            Ok(outcome) => self.in_flight.push(Box::pin(async move {
                let outcome = timeout_at(last_deadline, outcome).await;
                FinishedProposal::Entry(FinishedEntry {
                    epoch,
                    commands,
                    proposed_at: now,
                    outcome: outcome.unwrap_or(Err(ProposalFailure::OutcomeUnknown)),
                })
            })),
            Err(error) => {
                tracing::warn!(%error, "Raft did not accept a proposed entry");
                self.intake.lock_queue().finish_entry();
                fail_all_commands(commands, ProposalError::NotProposed(NotProposed::NotLeader));
            }
        }
    }

    fn handle_finished_proposal(&mut self, finished: FinishedProposal) {
        match finished {
            FinishedProposal::Entry(landed) => self.finish_entry(landed),
            FinishedProposal::Group {
                leader_epoch,
                count,
            } => {
                self.forwards.record_reply(leader_epoch);
                self.intake
                    .lock_queue()
                    .record_responses(Instant::now(), count);
            }
        }
    }

    fn finish_entry(&mut self, landed: FinishedEntry) {
        if self.epoch == landed.epoch {
            self.intake.lock_queue().finish_entry();
        }
        let applied = match landed.outcome {
            Ok(applied) => applied,
            Err(failure) => {
                let error = match failure {
                    ProposalFailure::NotAppended => {
                        ProposalError::NotProposed(NotProposed::NotLeader)
                    }
                    ProposalFailure::OutcomeUnknown => ProposalError::OutcomeUnknown,
                };
                return fail_all_commands(landed.commands, error);
            }
        };
        let now = Instant::now();
        let latency = now - landed.proposed_at;
        metrics::histogram!("ipam_raft_commit_latency_seconds").record(latency.as_secs_f64());
        assert!(
            applied.answers.len() == landed.commands.len(),
            "an entry has one answer for each of its commands"
        );
        let mut queue = self.intake.lock_queue();
        queue.record_commit_latency(now, latency);
        queue.record_responses(now, landed.commands.len());
        drop(queue);
        for (done, answer) in landed.commands.into_iter().zip(applied.answers) {
            match done {
                Some(done) => {
                    log_expiries(&self.dependencies.applied, &answer);
                    done.complete(Ok(CommandResponse {
                        answer,
                        index: applied.index,
                        leader: self.dependencies.node_id,
                    }));
                }
                None => self.handle_expiry_result(&answer),
            }
        }
    }
}

fn fail_all_commands(commands: Vec<Option<ResultSender>>, reason: ProposalError) {
    for done in commands.into_iter().flatten() {
        done.complete(Err(reason));
    }
}

impl Drop for BatcherDriver {
    fn drop(&mut self) {
        self.intake.close();
    }
}

impl QueuedCommand {
    /// Whether the command may be forwarded: only if a client sent it to this node.
    fn may_forward(&self) -> bool {
        self.result_sender.is_some() && !self.is_forwarded
    }
}

/// Wraps an internal command; `None` if it cannot be encoded, which should never happen.
fn internal_queue_item(command: Command) -> Option<BatchQueueItem<QueuedCommand>> {
    let envelope = Envelope::of_node(command);
    let command = EncodedCommand::encode(&envelope)
        .inspect_err(|error| tracing::error!(%error, "an internal command could not be encoded"))
        .ok()?;
    Some(BatchQueueItem {
        bytes: command.size(),
        deadline: Instant::now() + INTERNAL_COMMAND_TIMEOUT,
        command: QueuedCommand {
            command,
            queued_at: Instant::now(),
            result_sender: None,
            _permit: None,
            is_forwarded: false,
        },
    })
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a metric; counts stay far below 2^52"
)]
fn count_to_histogram_value(count: usize) -> f64 {
    count as f64
}
