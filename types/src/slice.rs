//! The write of a `KubeSlice` `SliceConfig`. It changes the slice's pool, the claims of the slice's clusters and the
//! order of those clusters, all in one revision.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::claim::{ClaimRelease, ClaimSpec};
use super::name::Name;
use super::pool_change::PoolChange;
use super::pool_spec::PoolSpec;

/// Maximum number of clusters in a slice, as in `KubeSlice`.
pub const SLICE_CLUSTERS_MAX: usize = 4_096;
/// Maximum length of [`SliceRecord::client_metadata`].
pub const SLICE_METADATA_BYTES_MAX: usize = 256 << 10;
/// How long `KubeSlice` keeps the subnet of a cluster that has left.
pub const SLICE_GRACE_SECONDS: u32 = 24 * 3_600;

/// A write of a `KubeSlice` slice, which is stored as a pool with one claim per cluster. The write applies as a whole,
/// or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SliceWrite {
    /// Creates the slice's pool, which must not exist, and the claims of the slice's clusters.
    Create(Box<PoolSpec>, ClusterChanges),
    /// Edits the slice's pool, and adds or removes clusters.
    Update(SliceVersion, Vec<PoolChange>, ClusterChanges),
    /// Deletes the slice's pool, and frees all its blocks.
    Delete(SliceVersion),
}

/// The version of a slice's pool that the sender of a write has read. The write is rejected if the pool or its
/// allocations have changed since.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceVersion {
    /// The pool's tenant.
    pub tenant: Name,
    /// The name of the slice's pool.
    pub pool: Name,
    /// The revision of the last change to the pool or to its allocations, whichever is later.
    pub revision: u64,
}

/// The Kubernetes clusters that leave and join a slice. Their total number has the same limit as the operations of a
/// batch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterChanges {
    /// The releases of the leaving clusters' claims, which must be active claims of the slice's pool.
    pub leaving: Vec<ClaimRelease>,
    /// The joining clusters' new claims in the slice's pool.
    pub joining: Vec<ClaimSpec>,
    /// The new slice record, which replaces the record that is stored with the pool.
    pub record: SliceRecord,
}

/// The parts of a `SliceConfig` that its pool and claims do not show. The state machine stores these parts, but bases
/// no decision on them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SliceRecord {
    /// The order of the slice's clusters. The list does not say which clusters exist, because other clients may have
    /// claimed or released since it was written.
    pub order: Vec<Name>,
    /// kubectl's last applied configuration and managed fields. They cannot be annotations of the pool, because they
    /// change with the clusters, and the role `user` may change the clusters but may not edit the pool.
    pub client_metadata: Box<str>,
}

impl SliceWrite {
    /// The tenant and the name of the slice's pool.
    pub fn pool(&self) -> (&Name, &Name) {
        match self {
            Self::Create(spec, _) => (&spec.tenant, &spec.name),
            Self::Update(version, ..) | Self::Delete(version) => (&version.tenant, &version.pool),
        }
    }

    /// The clusters that this write adds and removes; `None` for a deletion.
    pub fn clusters(&self) -> Option<&ClusterChanges> {
        match self {
            Self::Create(_, clusters) | Self::Update(_, _, clusters) => Some(clusters),
            Self::Delete(_) => None,
        }
    }
}
