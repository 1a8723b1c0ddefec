//! The first name or generation of a pool or claim, from which its Kubernetes UID is derived.

use serde::{Deserialize, Serialize};

use super::name::Name;

/// How a pool was created. It identifies the pool under later names, and as an alias.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolOrigin {
    /// Its first name.
    pub name: Name,
    /// When it was created.
    pub created_at_ms: u64,
}

/// The first allocation of a claim. It identifies the claim after a growth, a handover or a rename.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimOrigin {
    /// Its generation.
    pub generation: u64,
    /// When it was allocated.
    pub allocated_at_ms: u64,
}
