//! The first name or generation of a pool or claim, from which its Kubernetes UID is derived.

use serde::{Deserialize, Serialize};

use super::name::Name;

/// A pool's original name and creation time, which identify the pool after it has been renamed or has become an alias.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolOrigin {
    /// The name with which the pool was created.
    pub name: Name,
    /// When the pool was created.
    pub created_at_ms: u64,
}

/// The first allocation of a claim, which identifies the claim after a growth, a handover or a rename.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimOrigin {
    /// The generation of the claim's first allocation.
    pub generation: u64,
    /// When the claim's first allocation was made.
    pub allocated_at_ms: u64,
}
