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
    /// The revision at which the claim was confirmed as in use. `None` if it has not been confirmed.
    pub(crate) in_use_revision: Option<u64>,
    /// The times of the earlier allocation, if the holder got its previous block back or had the block under another
    /// claim name.
    pub(crate) returned: Option<PreviousAllocationTimes>,
    /// The block's grace period. `None` until the claim is released.
    pub(crate) kept: Option<GracePeriod>,
    /// The revision at which the allocation began. `None` until the allocation's record first changes, because the
    /// record's own revision says the same until then.
    pub(crate) given_revision: Option<u64>,
    /// The prefix length that the claim had before it first grew. It is kept so that a repeat of the original request
    /// still matches.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) grown_from: Option<u8>,
    /// The claim's first allocation, if the claim has since grown, been handed over or been renamed. It is the
    /// allocation itself if the claim has moved to a block that returned to its owner.
    #[serde(with = "ipam_types::versioned::v5")]
    pub(crate) origin: Option<Box<ClaimOrigin>>,
}

/// A claim lease: the time limit after which the claim is released unless it is renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) ttl_seconds: u32,
    pub(crate) expires_ms: u64,
    /// The wall time at which the lease was announced as expiring soon. `None` if it has not been announced.
    pub(crate) told_at_ms: Option<u64>,
}

/// The times of the earlier allocation of a returned block or a renamed claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PreviousAllocationTimes {
    pub(crate) first_allocated_at_ms: u64,
    pub(crate) released_at_ms: u64,
}

/// The grace period of a released block, during which the block is kept for its last holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GracePeriod {
    pub(crate) released_at_ms: u64,
    /// Whether the lease expired, as opposed to an explicit release.
    pub(crate) expired: bool,
    /// When the grace period ends, by the log clock. `None` if the block is retained until an operator reclaims it.
    pub(crate) reclaim_ms: Option<u64>,
    /// A number that increases with each release, so that the latest of several released blocks can be identified.
    pub(crate) serial: u64,
    /// Whether the claim has moved from this block to another. The host may still use the old block, so no claim gets
    /// it back during the grace period.
    #[serde(with = "ipam_types::versioned::v6")]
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
    /// Whether the allocation began with a rename, move, handover or growth. `is_returned` is the allocation's flag.
    pub(crate) fn continues_claim(&self, is_returned: bool) -> bool {
        self.origin.is_some() || (self.returned.is_some() && !is_returned)
    }

    /// The generation of the claim's first allocation, if the claim has since grown, been handed over or been renamed.
    pub(crate) fn origin_generation(&self) -> Option<u64> {
        Some(self.origin.as_ref()?.generation)
    }

    /// Whether the claim was confirmed as in use at or before `revision`.
    pub(crate) fn was_confirmed_by_revision(&self, revision: u64) -> bool {
        self.in_use_revision.is_some_and(|since| since <= revision)
    }
}

/// Converts seconds to milliseconds.
pub(crate) fn seconds_to_ms(seconds: u32) -> u64 {
    u64::from(seconds).saturating_mul(1_000)
}
