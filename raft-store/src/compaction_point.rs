//! Tracks the last log entry that a checkpoint or snapshot has made durable, which limits how far the log may be
//! purged.

use tokio::sync::watch;

use crate::failure::Failures;
use crate::types::LogId;

/// Publishes how far checkpoints and snapshots have made the log durable.
#[derive(Debug)]
pub(crate) struct Durable(watch::Sender<Known>);

#[derive(Debug, Clone, Copy, Default)]
struct Known {
    checkpoint: Option<LogId>,
    snapshot: Option<LogId>,
    /// Whether checkpoints lack disk space.
    lacks_room: bool,
    /// Whether snapshots lack disk space.
    snapshot_lacks_room: bool,
}

impl Durable {
    pub(crate) fn new(checkpoint: Option<LogId>, snapshot: Option<LogId>) -> Self {
        Self(watch::Sender::new(Known {
            checkpoint,
            snapshot,
            lacks_room: false,
            snapshot_lacks_room: false,
        }))
    }

    /// The last entry in the current checkpoint.
    pub(crate) fn checkpoint(&self) -> Option<LogId> {
        self.0.borrow().checkpoint
    }

    pub(crate) fn note_checkpoint(&self, last: Option<LogId>) {
        self.0.send_modify(|known| {
            known.checkpoint = last;
            known.lacks_room = false;
        });
    }

    /// Whether the last checkpoint was abandoned for lack of disk space.
    pub(crate) fn lacks_room(&self) -> bool {
        self.0.borrow().lacks_room
    }

    pub(crate) fn note_no_room(&self) {
        self.0.send_modify(|known| known.lacks_room = true);
    }

    pub(crate) fn note_snapshot(&self, last: Option<LogId>) {
        self.0.send_modify(|known| {
            known.snapshot = last;
            known.snapshot_lacks_room = false;
        });
    }

    /// Whether the last snapshot failed for lack of disk space.
    pub(crate) fn snapshot_lacks_room(&self) -> bool {
        self.0.borrow().snapshot_lacks_room
    }

    pub(crate) fn note_snapshot_failed(&self, lacks_room: bool) {
        self.0
            .send_modify(|known| known.snapshot_lacks_room = lacks_room);
    }

    /// Waits until a checkpoint or snapshot includes the index. Returns false if the store fails first.
    pub(crate) async fn reaches(&self, index: u64, failures: &Failures) -> bool {
        let mut known = self.0.subscribe();
        let mut failed = failures.watch();
        let reached = |known: &Known| {
            let furthest = known.checkpoint.max(known.snapshot);
            furthest.is_some_and(|last| last.index >= index)
        };
        tokio::select! {
            biased;
            reached = known.wait_for(reached) => reached.is_ok(),
            _ = failed.wait_for(Option::is_some) => false,
        }
    }
}
