//! The batcher: groups write commands into Raft log entries on the leader, and forwards them in groups from a follower.
//!
//! Invariants:
//! 1. A command is proposed at most once. If it was not proposed, its caller learns that and may resubmit it; otherwise the caller
//!    gets a result or "unknown". A forwarded command counts as proposed unless the leader says otherwise.
//! 2. A command past its deadline is never proposed.
//! 3. Each command has its own result, independent of the others in its batch.
//! 4. The first command of a cluster is the one that forms it; nothing is proposed before.
//! 5. A command forwarded by another node is proposed here or not at all: there is only one hop.

mod capacity;
mod completion;
mod driver;
mod forward;
mod intake;
mod queue;
mod returning_clients;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use allocator::answer::Answer;
use raft_store::codec::EncodedCommand;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use self::capacity::{Capacity, Permit};
use self::completion::{Done, Ended};
use self::intake::Intake;
use self::queue::Item;
use crate::metrics::stages;
use crate::peers::wire::NotProposed;

pub(crate) use driver::{Driver, DriverParts};
pub(crate) use forward::{applied_until, ended, not_a_word_of_it, remaining_ms, unsent};

/// Maximum bytes of an encoded command: 1.25 MiB.
pub(crate) const COMMAND_BYTES_MAX: usize = 1_280 << 10;

/// Maximum total size of queued commands: 64 MiB, which small commands never reach.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// Extra wait per hop after the deadline. The leader knows at the deadline whether it proposed the command, and that result has to
/// travel back.
pub(crate) const LAST_WORD: Duration = Duration::from_millis(100);

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Answered {
    /// What the state machine answered.
    pub(crate) answer: Answer,
    /// Index of the entry.
    pub(crate) index: u64,
    /// The node that proposed it.
    pub(crate) leader: u64,
}

/// Why a command has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// It was not proposed, and will not be.
    NotProposed(NotProposed),
    /// It was proposed, but the result is unknown.
    OutcomeUnknown,
}

/// A queued command.
#[derive(Debug)]
struct Waiting {
    command: EncodedCommand,
    /// When it was queued.
    since: Instant,
    /// `None` for an internal command.
    done: Option<Done>,
    /// Its slot in the queue, released when it leaves. Internal commands take none.
    _place: Option<Permit>,
    /// Whether another node forwarded it.
    is_forwarded: bool,
}

/// The handle through which commands are submitted.
#[derive(Debug, Clone)]
pub(crate) struct Batcher {
    intake: Arc<Intake>,
    driver: mpsc::Sender<()>,
    room: Capacity,
    held: Arc<AtomicBool>,
}

impl Batcher {
    /// A batcher in whose queue `waiting_max` commands have room, and its task.
    pub(crate) fn new(waiting_max: usize, parts: DriverParts) -> (Batcher, Driver) {
        let intake = Arc::new(Intake::new());
        let (driver, woken) = mpsc::channel(1);
        let held = Arc::new(AtomicBool::new(false));
        let batcher = Batcher {
            intake: Arc::clone(&intake),
            driver,
            room: Capacity::new(waiting_max, WAITING_BYTES_MAX),
            held: Arc::clone(&held),
        };
        (batcher, Driver::new(parts, intake, woken, held))
    }

    /// Pauses proposing while this node is still leader. Its commands wait for the next leader.
    pub(crate) fn hold(&self, held: bool) {
        self.held.store(held, Ordering::Release);
    }

    /// Proposes a command, here or through the leader, and waits for the result. Dropping the future does not withdraw the command.
    pub(crate) async fn propose(
        &self,
        command: EncodedCommand,
        deadline: Instant,
    ) -> Result<Answered, Unanswered> {
        let place = self.place(&command)?;
        let (done, ended) = Done::one();
        let item = item(command, deadline, done, place, false);
        self.intake.push([item], &self.driver);
        // A hop to the leader and back at most.
        match timeout_at(deadline + LAST_WORD * 2, ended).await {
            Ok(Ok(ended)) => ended,
            Ok(Err(_)) | Err(_) => Err(Unanswered::OutcomeUnknown),
        }
    }

    /// Proposes commands that another node forwarded, each with its deadline. Returns the results in order.
    pub(crate) async fn propose_forwarded(
        &self,
        proposals: impl ExactSizeIterator<Item = (EncodedCommand, Instant)>,
    ) -> Vec<Result<Answered, Unanswered>> {
        let begun = Instant::now();
        let mut last_deadline = begun;
        let (parts, gathered) = Done::many(proposals.len());
        let mut items = Vec::with_capacity(parts.len());
        for ((command, deadline), done) in proposals.zip(parts) {
            last_deadline = last_deadline.max(deadline);
            match self.place(&command) {
                Ok(place) => items.push(item(command, deadline, done, place, true)),
                Err(why) => done.end(Err(why)),
            }
        }
        if !items.is_empty() {
            self.intake.push(items, &self.driver);
        }
        let ended = gathered.by(last_deadline + LAST_WORD).await;
        stages::forwarded_ended(begun);
        ended
    }

    /// Reserves a slot in the queue, if the command is valid for a log entry.
    fn place(&self, command: &EncodedCommand) -> Result<Permit, Unanswered> {
        let not_proposed = |why| Err(Unanswered::NotProposed(why));
        if command.size() > COMMAND_BYTES_MAX {
            return not_proposed(NotProposed::TooLarge {
                size: command.size() as u64,
                limit: COMMAND_BYTES_MAX as u64,
            });
        }
        if !command.is_known() {
            // The command is from another release; a leader of that release will accept it.
            return not_proposed(NotProposed::NotLeader);
        }
        let place = self.room.place(command.size());
        place.map_or_else(|| not_proposed(NotProposed::TooBusy), Ok)
    }
}

fn item(
    command: EncodedCommand,
    deadline: Instant,
    done: Done,
    place: Permit,
    is_forwarded: bool,
) -> Item<Waiting> {
    Item {
        bytes: command.size(),
        deadline,
        command: Waiting {
            command,
            since: Instant::now(),
            done: Some(done),
            _place: Some(place),
            is_forwarded,
        },
    }
}

impl Waiting {
    fn end(self, ended: Ended) {
        if let Some(done) = self.done {
            done.end(ended);
        }
    }
}
