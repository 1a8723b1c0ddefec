//! Lifecycle settings of pools and claims: lease length, grace period after release, and reclaim policy.
//!
//! Durations are whole seconds of the replicated log clock, below 2^32 (136 years).

use serde::{Deserialize, Serialize};

/// The lifecycle phase of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// The block is allocated, but its holder has not confirmed that it uses the block.
    Allocated,
    /// The block is allocated, and its holder has confirmed that it uses the block.
    InUse,
    /// The block was released, and is kept for its previous holder until the grace period ends.
    Released,
}

/// What happens to a released block.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReclaimPolicy {
    /// The block is freed when its grace period ends.
    #[default]
    Delete,
    /// The block is kept for its previous holder until an operator reclaims it.
    Retain,
}

/// A pool's settings for claim leases and grace periods.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolLifecycle {
    /// How long a released block is set aside for its previous holder. Default: 0.
    pub grace_seconds: Option<u32>,
    /// What happens to a released block. Default: `Delete`.
    pub reclaim_policy: Option<ReclaimPolicy>,
    /// The longest grace period that a claim may request. Default: the pool's own grace period.
    pub max_grace_seconds: Option<u32>,
    /// Whether a claim may request the reclaim policy `Retain`. By default it may only if the pool's own policy is
    /// `Retain`.
    pub allow_retain: Option<bool>,
    /// The longest lease that a claim may request, which is also the lease of a claim that requests none. If `None`,
    /// leases are optional.
    pub max_ttl_seconds: Option<u32>,
    /// Whether a block in its grace period returns only to a claim of the same name, instead of to any claim of its owner.
    #[serde(with = "crate::versioned::v6")]
    pub return_by_name: bool,
}

/// A claim's settings for its lease and grace period. Absent fields default to the pool's.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimLifecycle {
    /// The duration of the claim's lease.
    pub ttl_seconds: Option<u32>,
    /// The duration of the claim's grace period.
    pub grace_seconds: Option<u32>,
    /// What happens to the claim's block after the claim is released.
    pub reclaim_policy: Option<ReclaimPolicy>,
}

impl PoolLifecycle {
    /// The effective grace period.
    pub fn grace(&self) -> u32 {
        self.grace_seconds.unwrap_or(0)
    }

    /// The effective reclaim policy.
    pub fn policy(&self) -> ReclaimPolicy {
        self.reclaim_policy.unwrap_or_default()
    }

    /// The longest grace period that a claim may request.
    pub fn grace_max(&self) -> u32 {
        self.max_grace_seconds.unwrap_or_else(|| self.grace())
    }

    /// Whether a claim may request `Retain`.
    pub fn retain_allowed(&self) -> bool {
        self.allow_retain
            .unwrap_or(self.policy() == ReclaimPolicy::Retain)
    }
}
