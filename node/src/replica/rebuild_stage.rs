//! The progress of a rebuild of this node's state.

use parking_lot::Mutex;

/// The progress of this node's rebuild.
#[derive(Debug, Default)]
pub(super) struct StateRebuildProgress(pub(super) Mutex<StateRebuildStage>);

#[derive(Debug, Clone, Default)]
pub(super) enum StateRebuildStage {
    #[default]
    Idle,
    /// The present state is being written to a backup.
    BackingUp,
    /// The old state is saved, and the next incoming snapshot will replace it.
    AwaitingState,
    /// The new state has been accepted.
    StateAccepted,
    /// The rebuild has ended, and its result is not reported yet.
    Ended(Result<(), String>),
}

impl StateRebuildProgress {
    /// Whether an incoming snapshot is to replace the state.
    pub(super) fn accepts_snapshot(&self) -> bool {
        matches!(*self.0.lock(), StateRebuildStage::AwaitingState)
    }

    /// Records that the state was replaced, so no further snapshot is needed.
    pub(super) fn mark_state_replaced(&self) {
        let mut stage = self.0.lock();
        if matches!(*stage, StateRebuildStage::AwaitingState) {
            *stage = StateRebuildStage::StateAccepted;
        }
    }
}
