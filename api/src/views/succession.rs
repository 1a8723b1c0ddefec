//! The response type for a change that replaces an allocation with another.

use ipam_types::view::Succession;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A change that replaces an allocation with a new one, while the holder continues to exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum HoldingChange {
    /// The claim grew into a wider block.
    Growth,
    /// The claim was handed to another owner.
    Handover,
    /// The child pool was resized, split, merged or moved.
    PlanChange,
    /// The claim got another name.
    Rename,
    /// The claim got another block.
    Move,
    /// A change that this client does not know.
    #[serde(other)]
    Other,
}

impl From<Succession> for HoldingChange {
    fn from(succession: Succession) -> Self {
        match succession {
            Succession::Growth => Self::Growth,
            Succession::Handover => Self::Handover,
            Succession::Rename => Self::Rename,
            Succession::Move => Self::Move,
        }
    }
}

impl std::fmt::Display for HoldingChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Growth => "growth",
            Self::Handover => "handover",
            Self::PlanChange => "planChange",
            Self::Rename => "rename",
            Self::Move => "move",
            Self::Other => "other",
        })
    }
}
