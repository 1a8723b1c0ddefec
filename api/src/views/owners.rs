//! The response type for releasing an owner's blocks in bulk.

use ipam_types::owners;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of releasing an owner's blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OwnerReleased {
    /// Number of allocations that this request released.
    pub released: u64,
    /// Number of matching allocations still to release. Repeat the request with the same `asOfRevision` until this is 0.
    pub remaining: u64,
    /// Number of allocations in `holdings` that had already ended.
    #[serde(default)]
    pub already_ended: u64,
    /// The revision after this request.
    pub revision: u64,
}

impl OwnerReleased {
    /// Builds the response for an outcome at a revision.
    pub fn of(released: &owners::OwnerReleased, revision: u64) -> Self {
        Self {
            released: released.released,
            remaining: released.remaining,
            already_ended: released.already_ended,
            revision,
        }
    }
}
