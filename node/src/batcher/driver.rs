//! The batcher's background task: proposes queued commands to Raft in batches, and delivers the results.

use std::fmt;
use std::iter;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allocator::answer::{Answer, Outcome, Swept};
use allocator::command::{Command, Envelope};
use allocator::rules;
use allocator::view::EventId;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use raft_store::AppliedState;
use raft_store::codec::EncodedCommand;
use raft_store::types::{Applied, Payload};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::completion::Done;
use super::forward::{Away, Group};
use super::intake::{Intake, refuse};
use super::queue::{COMMANDS_MAX, Item, Queue};
use super::{Answered, Unanswered, Waiting};
use crate::clock::LogClock;
use crate::consensus::route::{Route, Router};
use crate::consensus::{Consensus, Leadership};
use crate::logging::events;
use crate::metrics::{lifecycle, stages};
use crate::peers::wire::NotProposed;

/// The replicated clock advances at least this often.
const TICK_EVERY: Duration = Duration::from_secs(10);
/// The tick interval while a lease or grace period is pending. Each tick expires whatever is due.
const DUE_EVERY: Duration = Duration::from_secs(1);
/// Allocations that one expiry command ends: few, so that it does not delay other commands.
const DUE_HOLDS_MAX: u32 = 250;
/// How often a leader that has lost contact with its quorum checks again.
const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// The resolution of timers.
const TIMER: Duration = Duration::from_millis(1);
/// How long the first leader waits for all members to report their clocks and supported state versions. Without those reports, the
/// cluster starts with the first state version.
const VERSIONS_MAX: Duration = Duration::from_secs(2);
/// Deadline for internal commands.
const OWN_DEADLINE: Duration = Duration::from_secs(5);

/// The driver's dependencies.
pub(crate) struct DriverParts {
    /// This node.
    pub(crate) node_id: u64,
    /// Where entries go.
    pub(crate) consensus: Consensus,
    /// Where the leader is, when it is another node.
    pub(crate) router: Arc<Router>,
    /// Timestamps the entries.
    pub(crate) clock: Arc<LogClock>,
    /// The state to which they are applied.
    pub(crate) applied: Arc<AppliedState>,
    /// This node's cluster, once it is known.
    pub(crate) cluster: Box<dyn Fn() -> Option<u128> + Send + Sync>,
    /// The newest state version that every member knows; `None` while one of them has not said.
    pub(crate) version_known: Box<dyn Fn() -> Option<u32> + Send + Sync>,
    /// How long a quorum's acknowledgement lets this node keep proposing.
    pub(crate) lease: Duration,
}

impl fmt::Debug for DriverParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DriverParts").finish_non_exhaustive()
    }
}

/// The task that runs the queue.
#[derive(Debug)]
pub(crate) struct Driver {
    parts: DriverParts,
    intake: Arc<Intake>,
    /// Signals that the queue has work.
    woken: mpsc::Receiver<()>,
    held: Arc<AtomicBool>,
    flights: FuturesUnordered<BoxFuture<'static, Landing>>,
    /// On a follower: the leader, and the number of forwarded messages in flight.
    away: Away,
    leadership: watch::Receiver<Leadership>,
    /// The term in which this node is leader, if it is.
    office: Option<u64>,
    /// When it last gained or lost leadership.
    office_since: Instant,
    /// Incremented whenever leadership is gained or lost, to recognize late results.
    epoch: u64,
    formed: bool,
    last_proposal: Instant,
    /// When to check next for pending leases and grace periods.
    due_at: Instant,
}

/// The completion of a proposed entry or a forwarded message.
enum Landing {
    Entry(Landed),
    /// The reply to forwarded commands, which are already completed.
    Group {
        /// See [`Away`].
        turn: u64,
        count: usize,
    },
}

/// A proposed entry that has been applied or has failed.
struct Landed {
    epoch: u64,
    commands: Vec<Option<Done>>,
    proposed_at: Instant,
    applied: Option<Applied>,
}

impl Driver {
    pub(super) fn new(
        parts: DriverParts,
        intake: Arc<Intake>,
        woken: mpsc::Receiver<()>,
        held: Arc<AtomicBool>,
    ) -> Driver {
        let leadership = parts.consensus.leadership();
        Driver {
            parts,
            intake,
            woken,
            held,
            flights: FuturesUnordered::new(),
            away: Away::default(),
            leadership,
            office: None,
            office_since: Instant::now(),
            epoch: 0,
            formed: false,
            last_proposal: Instant::now(),
            due_at: Instant::now(),
        }
    }

    /// Runs until all senders are dropped and all proposals have completed.
    pub(crate) async fn run(mut self) {
        let mut open = true;
        while open || !self.flights.is_empty() {
            self.intake.driver_wakes();
            self.look_at_leadership();
            self.expire();
            self.propose_all().await;
            self.forward_all();
            let wake = self.intake.driver_sleeps(|queue| self.wake_at(queue));
            tokio::select! {
                biased;
                Some(landing) = self.flights.next() => self.land(landing),
                changed = self.leadership.changed() => {
                    if changed.is_err() {
                        return;
                    }
                }
                woken = self.woken.recv(), if open => open = woken.is_some(),
                () = sleep_until(wake.max(Instant::now() + TIMER)) => {}
            }
        }
    }

    /// Reacts to a change of leader.
    fn look_at_leadership(&mut self) {
        let leadership = self.leadership.borrow_and_update().clone();
        let office = (leadership.is_me && leadership.stopped.is_none()).then_some(leadership.term);
        if office != self.office {
            // Entries in flight are still awaited, but no longer block the queue.
            self.intake.queue().forget_entries();
            self.office = office;
            self.office_since = Instant::now();
            self.epoch += 1;
            if let Some(term) = office {
                self.parts.clock.take_office(term);
            }
        }
    }

    /// On a follower: forwards the queued commands to the leader. Those that cannot be forwarded are returned, so that their
    /// callers can look for the leader again.
    fn forward_all(&mut self) {
        if self.office.is_some() || self.intake.queue().waiting() == 0 {
            return;
        }
        let Route::Peer(leader, link) = self.parts.router.route() else {
            return self.refuse_all(NotProposed::NotLeader);
        };
        self.away.leads(leader);
        let now = Instant::now();
        if self.intake.queue().gathered_at(now) > now {
            return;
        }
        while self.away.has_room(now) {
            let Some(batch) = self.intake.queue().take() else {
                return;
            };
            let (away, here): (Vec<_>, Vec<_>) = batch
                .into_iter()
                .partition(|item| item.command.may_go_away());
            refuse(here, NotProposed::NotLeader);
            let count = away.len();
            if count > 0 {
                let group = Group::new(leader, link.clone(), away);
                let ended = group.go(Arc::clone(&self.parts.applied));
                let turn = self.away.goes(now);
                self.flights.push(Box::pin(async move {
                    ended.await;
                    Landing::Group { turn, count }
                }));
            }
        }
    }

    fn refuse_all(&mut self, why: NotProposed) {
        let waiting = self.intake.queue().drain();
        refuse(waiting, why);
    }

    fn expire(&mut self) {
        let expired = self.intake.queue().expire(Instant::now());
        refuse(expired, NotProposed::Late);
    }

    /// The next time at which the driver must wake without an event.
    fn wake_at(&self, queue: &Queue<Waiting>) -> Instant {
        let now = Instant::now();
        let tick = (self.last_proposal + TICK_EVERY).min(self.due_at);
        match (self.office, queue.next_deadline()) {
            (None, Some(deadline)) => {
                let room = self.away.room_at(now);
                let gathered = queue.gathered_at(now);
                room.map_or(deadline, |at| deadline.min(at.max(gathered)))
            }
            (None, None) => now + TICK_EVERY,
            // Commands are waiting although an entry could be proposed: there is no quorum, or the batcher is paused.
            (Some(_), Some(deadline)) if queue.is_ready(now) => deadline.min(now + LOOK_AGAIN),
            (Some(_), Some(deadline)) => {
                let ready = queue.ready_at(now).unwrap_or(tick);
                deadline.min(tick).min(ready)
            }
            (Some(_), None) if !self.formed => now + LOOK_AGAIN,
            (Some(_), None) => tick,
        }
    }

    async fn propose_all(&mut self) {
        let Some(term) = self.office else { return };
        self.look_at_due();
        if self.held.load(Ordering::Acquire) {
            return;
        }
        if self.last_proposal.elapsed() >= TICK_EVERY && self.intake.queue().waiting() == 0 {
            self.push_own(Command::Tick);
        }
        loop {
            let standing = self.parts.consensus.standing();
            let leads = standing.leadership.term == term && standing.leads_quorum(self.parts.lease);
            if !leads || !self.is_formed(term).await {
                return;
            }
            let Some(batch) = self.intake.queue().take_entry(Instant::now()) else {
                return;
            };
            self.propose(term, batch).await;
        }
    }

    /// While leases or grace periods are pending, advances the clock and expires those that are due.
    fn look_at_due(&mut self) {
        let now = Instant::now();
        if now < self.due_at {
            return;
        }
        self.due_at = now + DUE_EVERY;
        let waiting = |state: &allocator::State| state.next_due_ms().is_some();
        if self.parts.applied.read(waiting) {
            self.push_own(Command::Expire {
                holds_max: DUE_HOLDS_MAX,
            });
        }
    }

    fn push_own(&mut self, command: Command) {
        if let Some(item) = own_command(command) {
            self.intake.queue().push(Instant::now(), item);
        }
    }

    /// Logs what has expired, and continues at once if more is due.
    fn note_due(&mut self, answer: &Answer) {
        if answer.swept == Swept::default() {
            return;
        }
        lifecycle::swept(&answer.swept);
        if answer.swept.more {
            self.due_at = Instant::now();
        }
        self.tell_timed(answer);
    }

    /// Logs the leases and grace periods that a command ended: an internal one, or a claim that swept a full pool.
    fn tell_timed(&self, answer: &Answer) {
        if answer.swept == Swept::default() {
            return;
        }
        let revisions = revisions_of(answer);
        let after = EventId::end_of(revisions.start().saturating_sub(1));
        let told = self.parts.applied.read(|state| {
            let limit = usize::try_from(DUE_HOLDS_MAX).unwrap_or(usize::MAX);
            state.events(Some(after), limit)
        });
        // Events that were already dropped from the history cannot be logged.
        for event in told.iter().flat_map(|page| &page.items) {
            if revisions.contains(&event.id.revision) {
                events::timed(event);
            }
        }
    }

    /// Whether the cluster has its first command. If not, and nothing is in flight, proposes it. A new cluster starts with the
    /// newest state version.
    async fn is_formed(&mut self, term: u64) -> bool {
        if self.formed {
            return true;
        }
        self.formed = self
            .parts
            .applied
            .read(|state| state.cluster_id().is_some());
        if self.formed || !self.flights.is_empty() {
            return self.formed;
        }
        let standing = self.parts.consensus.standing();
        let all_applied = self.parts.applied.at().index == standing.last_log_index();
        let version = (self.parts.version_known)();
        let has_waited = self.office_since.elapsed() >= VERSIONS_MAX;
        let version = version.or_else(|| has_waited.then_some(rules::FIRST));
        // An object created before the majority's wall time is known would be dated 1970 forever.
        let is_timed = has_waited || self.parts.clock.knows_wall_time();
        if let (true, Some(cluster_id), Some(version)) =
            (all_applied && is_timed, (self.parts.cluster)(), version)
        {
            let activated = rules::FIRST + 1..=version;
            let activated = activated.map(|version| Command::ActivateVersion { version });
            let forming = iter::once(Command::Form { cluster_id }).chain(activated);
            let forming = forming.filter_map(own_command).collect();
            self.intake.queue().begin(Instant::now());
            self.propose(term, forming).await;
        }
        false
    }

    /// Proposes one entry. From here on, its commands are never proposed again.
    async fn propose(&mut self, term: u64, batch: Vec<Item<Waiting>>) {
        let now = Instant::now();
        let last_deadline = batch.iter().map(|item| item.deadline).max().unwrap_or(now);
        let mut encoded = Vec::with_capacity(batch.len());
        let mut commands = Vec::with_capacity(batch.len());
        let waits = stages::waits_for_the_log();
        for item in batch {
            waits.record(now - item.command.since);
            encoded.push(item.command.command);
            commands.push(item.command.done);
        }
        metrics::histogram!("ipam_raft_batch_commands").record(count_for_metric(encoded.len()));
        let payload = match Payload::join(&self.parts.clock.stamp(term), &encoded) {
            Ok(payload) => payload,
            Err(error) => {
                // Sizes were checked on submission. If encoding still fails, nothing was proposed.
                tracing::error!(%error, "an entry could not be encoded");
                self.intake.queue().finish();
                let too_large = NotProposed::TooLarge {
                    size: encoded.len() as u64,
                    limit: COMMANDS_MAX as u64,
                };
                end_all(commands, Unanswered::NotProposed(too_large));
                return;
            }
        };
        self.last_proposal = now;
        let epoch = self.epoch;
        match self.parts.consensus.propose(payload).await {
            Ok(outcome) => self.flights.push(Box::pin(async move {
                let applied = timeout_at(last_deadline, outcome).await.ok().flatten();
                Landing::Entry(Landed {
                    epoch,
                    commands,
                    proposed_at: now,
                    applied,
                })
            })),
            Err(error) => {
                tracing::warn!(%error, "Raft did not accept a proposed entry");
                self.intake.queue().finish();
                end_all(commands, Unanswered::NotProposed(NotProposed::NotLeader));
            }
        }
    }

    fn land(&mut self, landing: Landing) {
        match landing {
            Landing::Entry(landed) => self.land_entry(landed),
            Landing::Group { turn, count } => {
                self.away.landed(turn);
                self.intake.queue().answered(Instant::now(), count);
            }
        }
    }

    fn land_entry(&mut self, landed: Landed) {
        if self.epoch == landed.epoch {
            self.intake.queue().finish();
        }
        let Some(applied) = landed.applied else {
            end_all(landed.commands, Unanswered::OutcomeUnknown);
            return;
        };
        metrics::histogram!("ipam_raft_commit_latency_seconds")
            .record(landed.proposed_at.elapsed().as_secs_f64());
        assert!(
            applied.answers.len() == landed.commands.len(),
            "an entry has one answer for each of its commands"
        );
        self.intake
            .queue()
            .answered(Instant::now(), landed.commands.len());
        for (done, answer) in landed.commands.into_iter().zip(applied.answers) {
            match done {
                Some(done) => {
                    self.tell_timed(&answer);
                    done.end(Ok(Answered {
                        answer,
                        index: applied.index,
                        leader: self.parts.node_id,
                    }));
                }
                None => self.note_due(&answer),
            }
        }
    }
}

/// The revisions of what a command changed: more than one only for the parts of a batch that is not
/// atomic.
fn revisions_of(answer: &Answer) -> RangeInclusive<u64> {
    let of_part = |part: &Outcome| match part {
        Outcome::ClaimCreated(claim) | Outcome::ClaimReleased(claim) => Some(claim.revision),
        _ => None,
    };
    let first = match &answer.result {
        Ok(Outcome::Batch(parts)) => parts.iter().flatten().filter_map(of_part).min(),
        Ok(_) | Err(_) => None,
    };
    first.unwrap_or(answer.revision)..=answer.revision
}

fn end_all(commands: Vec<Option<Done>>, why: Unanswered) {
    for done in commands.into_iter().flatten() {
        done.end(Err(why));
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.intake.close();
    }
}

impl Waiting {
    /// Whether the command may be forwarded: only if a client sent it to this node.
    fn may_go_away(&self) -> bool {
        self.done.is_some() && !self.is_forwarded
    }
}

/// Wraps an internal command; `None` if it cannot be encoded, which should never happen.
fn own_command(command: Command) -> Option<Item<Waiting>> {
    let envelope = Envelope::of_node(command);
    let command = EncodedCommand::encode(&envelope)
        .inspect_err(|error| tracing::error!(%error, "an internal command could not be encoded"))
        .ok()?;
    Some(Item {
        bytes: command.size(),
        deadline: Instant::now() + OWN_DEADLINE,
        command: Waiting {
            command,
            since: Instant::now(),
            done: None,
            _place: None,
            is_forwarded: false,
        },
    })
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a metric; counts stay far below 2^52"
)]
fn count_for_metric(count: usize) -> f64 {
    count as f64
}
