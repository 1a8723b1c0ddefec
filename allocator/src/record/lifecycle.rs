//! Optional lifecycle fields of an allocation: lease, confirmation, earlier release and grace period.
//!
//! Fields that end in `_at_ms` are wall time, for display. Other times use the log clock (the replicated monotonic
//! clock).

use alloc::boxed::Box;

use serde::{Deserialize, Serialize};

use crate::types::{ClaimLifecycle, ClaimOrigin};

/// The minimum and maximum time before expiry at which a lease is announced as expiring.
const EXPIRY_WARNING_BOUNDS_MS: (u64, u64) = (1_000, 3_600_000);

/// The optional lifecycle fields of a claim's allocation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lifecycle {
    /// The settings that the claim requested, as updated by the last renewal.
    pub(crate) asked: ClaimLifecycle,
    pub(crate) lease: Option<Lease>,
    pub(crate) in_use_at_ms: Option<u64>,
    /// The revision of the confirmation.
    pub(crate) in_use_revision: Option<u64>,
    /// Set if the holder got its previous block back, or had it under another name.
    pub(crate) returned: Option<PreviousAllocationTimes>,
    /// Set if the claim was released and the block is in its grace period.
    pub(crate) kept: Option<GracePeriod>,
    /// The revision at which the allocation began, once its record has changed. Until then it is the record's revision.
    pub(crate) given_revision: Option<u64>,
    /// The prefix length that the claim had before it first grew. Its original request still matches.
    #[serde(with = "crate::versioned::v4")]
    pub(crate) grown_from: Option<u8>,
    /// The claim's first allocation, if it has grown or was handed over since.
    #[serde(with = "crate::versioned::v5")]
    pub(crate) origin: Option<Box<ClaimOrigin>>,
}

/// A lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) ttl_seconds: u32,
    pub(crate) expires_ms: u64,
    /// When it was announced as expiring soon.
    pub(crate) told_at_ms: Option<u64>,
}

/// The times of the earlier allocation of a returned block or a renamed claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PreviousAllocationTimes {
    pub(crate) first_allocated_at_ms: u64,
    pub(crate) released_at_ms: u64,
}

/// A grace period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GracePeriod {
    pub(crate) released_at_ms: u64,
    /// Whether the lease expired, as opposed to an explicit release.
    pub(crate) expired: bool,
    /// When the period ends; `None` if an operator must reclaim the block.
    pub(crate) reclaim_ms: Option<u64>,
    /// Increases with each release, to identify the latest one.
    pub(crate) serial: u64,
    /// Whether its claim has moved to another block. The host may still use this one, so it returns to nobody.
    #[serde(with = "crate::versioned::v6")]
    pub(crate) moved: bool,
}

impl Lease {
    /// A lease that begins now.
    pub(crate) fn new(ttl_seconds: u32, now_ms: u64) -> Self {
        Self {
            ttl_seconds,
            expires_ms: now_ms.saturating_add(seconds_to_ms(ttl_seconds)),
            told_at_ms: None,
        }
    }

    /// When to announce the expiry: a tenth of the lease in advance, clamped to between 1 s and 1 h.
    pub(crate) fn expiry_warning_at_ms(&self) -> u64 {
        let (least, most) = EXPIRY_WARNING_BOUNDS_MS;
        let before = seconds_to_ms(self.ttl_seconds)
            .checked_div(10)
            .unwrap_or(0)
            .clamp(least, most);
        self.expires_ms.saturating_sub(before)
    }
}

impl Lifecycle {
    /// Whether its use was confirmed at or before a revision.
    pub(crate) fn was_confirmed_by_revision(&self, revision: u64) -> bool {
        self.in_use_revision.is_some_and(|since| since <= revision)
    }
}

/// Converts seconds to milliseconds.
pub(crate) fn seconds_to_ms(seconds: u32) -> u64 {
    u64::from(seconds).saturating_mul(1_000)
}
