//! Tracks the progress of replacing a simulated member that lost its data directory.

use std::time::Duration;

use node::replica::MemberChange;

use super::common::peer_address;

/// A pending replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Order {
    pub(super) node: u64,
    /// What comes next.
    pub(super) stage: Stage,
    /// When an operator started it.
    pub(super) taken_at: Option<Duration>,
}

/// The steps of a replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Remove,
    Add,
    Promote,
}

impl Order {
    pub(super) fn new(node: u64) -> Self {
        Self {
            node,
            stage: Stage::Remove,
            taken_at: None,
        }
    }

    pub(super) fn next(self) -> Option<Self> {
        let stage = match self.stage {
            Stage::Remove => Stage::Add,
            Stage::Add => Stage::Promote,
            Stage::Promote => return None,
        };
        Some(Self {
            stage,
            taken_at: None,
            ..self
        })
    }

    pub(super) fn change(self) -> MemberChange {
        let id = self.node;
        match self.stage {
            Stage::Remove => MemberChange::remove(id),
            Stage::Add => MemberChange::Add {
                id,
                peer_address: peer_address(id),
                http_url: None,
            },
            Stage::Promote => MemberChange::Promote { id },
        }
    }
}
