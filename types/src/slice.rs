//! The write of a `SliceConfig`: a pool, the claims of its clusters and their order, as one revision.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::claim::{ClaimRelease, ClaimSpec};
use super::name::Name;
use super::pool_spec::{PoolChange, PoolSpec};

/// Maximum number of clusters in a slice, as in `KubeSlice`.
pub const SLICE_CLUSTERS_MAX: usize = 4_096;
/// Maximum length of [`SliceRecord::client_metadata`].
pub const SLICE_METADATA_BYTES_MAX: usize = 256 << 10;
/// How long `KubeSlice` keeps the subnet of a cluster that has left.
pub const SLICE_GRACE_SECONDS: u32 = 24 * 3_600;

/// A write of a slice. It applies as a whole, or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SliceWrite {
    /// Creates the pool, which must not exist, with its clusters.
    Create(Box<PoolSpec>, ClusterChanges),
    /// Edits the pool, and changes its clusters.
    Update(SliceVersion, Vec<PoolChange>, ClusterChanges),
    /// Deletes the pool, and frees all its blocks.
    Delete(SliceVersion),
}

/// A pool as the sender has read it. The write is rejected if the pool or its allocations have changed since.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceVersion {
    /// The pool's tenant.
    pub tenant: Name,
    /// The pool.
    pub pool: Name,
    /// The later of its revision and its content's.
    pub revision: u64,
}

/// The clusters that leave and join: together, at most as many as a batch has operations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterChanges {
    /// Active claims of the pool.
    pub leaving: Vec<ClaimRelease>,
    /// New claims of the pool.
    pub joining: Vec<ClaimSpec>,
    /// Replaces the pool's record.
    pub record: SliceRecord,
}

/// The parts of a `SliceConfig` that its pool and claims do not show. They decide nothing in the state machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceRecord {
    /// The order of the clusters. Other clients may have claimed or released since, so it does not say which exist.
    pub order: Vec<Name>,
    /// kubectl's last applied configuration and managed fields. They change with the clusters, so they cannot be
    /// annotations of the pool, which the role `user` may not edit.
    pub client_metadata: Box<str>,
}

impl SliceWrite {
    /// The tenant and the name of its pool.
    pub fn pool(&self) -> (&Name, &Name) {
        match self {
            Self::Create(spec, _) => (&spec.tenant, &spec.name),
            Self::Update(version, ..) | Self::Delete(version) => (&version.tenant, &version.pool),
        }
    }

    /// Its changes of the clusters; `None` for a deletion.
    pub fn clusters(&self) -> Option<&ClusterChanges> {
        match self {
            Self::Create(_, clusters) | Self::Update(_, _, clusters) => Some(clusters),
            Self::Delete(_) => None,
        }
    }
}
