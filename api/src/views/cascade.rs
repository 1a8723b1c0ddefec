//! Response types for deleting a pool, with or without `cascade`.

use ipam_types::cascade;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Pool;

/// The result of a pool deletion: the pool's last state or, with `cascade`, a progress report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum PoolDeletion {
    /// The progress report of a deletion with `cascade`.
    Cascade(PoolCascaded),
    /// The deleted pool's last state, for a deletion without `cascade`.
    Pool(Box<Pool>),
}

/// The result of a cascading pool deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolCascaded {
    /// Number of blocks released in the pool and below it: claims, blocks in their grace period, and child pools.
    pub released: u64,
    /// Number of blocks still to release. Repeat the request with the same `asOfRevision` until this is 0.
    pub remaining: u64,
    /// Number of blocks that prevent the deletion and are kept, because they, or allocations inside them, are newer
    /// than `asOfRevision`. The pool itself is counted too if it was created after that revision.
    pub newer: u64,
    /// Whether the pool was deleted.
    pub deleted: bool,
    /// The revision after this request.
    pub revision: u64,
}

impl PoolCascaded {
    /// Builds the response for an outcome at a revision.
    pub fn of(cascaded: &cascade::PoolCascaded, revision: u64) -> Self {
        Self {
            released: cascaded.released,
            remaining: cascaded.remaining,
            newer: cascaded.newer,
            deleted: cascaded.deleted,
            revision,
        }
    }
}
