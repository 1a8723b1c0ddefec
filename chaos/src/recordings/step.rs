//! One step of a recorded history.

use allocator::State;
use allocator::state::RestoreOptions;
use anyhow::Result;
use ipam_types::answer::Answer;
use ipam_types::command::Position;
use raft_store::codec;
use serde::{Deserialize, Serialize};

/// `raft-store/examples/apply_history.rs` has the same type, and applies it in the same way.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Step {
    /// An encoded log entry with one command.
    Entry(Vec<u8>),
    /// A restore from a backup of the current state.
    Restore { wall_ms: u64 },
}

impl Step {
    /// Applies the step with this number, counted from 1, as a release whose newest state version is `newest`.
    pub(super) fn apply(
        &self,
        state: &mut State,
        index: u64,
        newest: u32,
    ) -> Result<Option<Answer>> {
        match self {
            Self::Entry(bytes) => {
                let at = Position {
                    term: 1,
                    node: 1,
                    index,
                };
                Ok(state.apply(at, &codec::decode(bytes)?).pop())
            }
            Self::Restore { wall_ms } => {
                let options = RestoreOptions {
                    keep_tokens: true,
                    random: 0,
                    wall_ms: *wall_ms,
                };
                state.restore_to_version(options, newest);
                Ok(None)
            }
        }
    }

    /// For a failure's report.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Entry(bytes) => {
                format!("{:?}", codec::decode::<ipam_types::command::Entry>(bytes))
            }
            Self::Restore { .. } => format!("{self:?}"),
        }
    }
}
