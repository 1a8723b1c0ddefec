//! The progress of a rebuild of this node's state.

use parking_lot::Mutex;

/// The progress of this node's rebuild.
#[derive(Debug, Default)]
pub(super) struct StateRebuildProgress(pub(super) Mutex<StateRebuildStage>);

#[derive(Debug, Clone, Default)]
pub(super) enum StateRebuildStage {
    #[default]
    Idle,
    /// The rebuild has begun, and has not asked the leader for its state yet.
    Starting,
    /// The next incoming snapshot is to replace the state. The leader's state is later than this node's was at
    /// `generation`.
    AwaitingState { generation: u64 },
    /// This node has refused the leader's state, for this reason.
    StateRefused(String),
    /// The new state has been accepted.
    StateAccepted,
    /// The rebuild has ended, and its result is not reported yet.
    Ended(Result<(), String>),
}

impl StateRebuildProgress {
    /// If an incoming snapshot is to replace the state, returns the state's generation when the snapshot was requested.
    pub(super) fn awaited_since_generation(&self) -> Option<u64> {
        match *self.0.lock() {
            StateRebuildStage::AwaitingState { generation } => Some(generation),
            _ => None,
        }
    }

    /// Records that a snapshot was accepted or refused, so that no further snapshot replaces the state.
    pub(super) fn stop_awaiting_state(&self, next: StateRebuildStage) {
        let mut stage = self.0.lock();
        if matches!(*stage, StateRebuildStage::AwaitingState { .. }) {
            *stage = next;
        }
    }
}
