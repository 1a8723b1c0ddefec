//! The stored record of an allocation: an address block that belongs to a claim, a child pool or a reservation.

use alloc::boxed::Box;
use alloc::sync::Arc;

use ipam_types::manager_keys;
use serde::{Deserialize, Serialize};

use crate::types::{
    ClaimLifecycle, ClassChoice, Manager, Name, Owner, Phase, Placement, PoolSelector, Prefix,
    Purpose, Range,
};

use super::{GracePeriod, Lease, Lifecycle, PackedLabels, PoolId, TenantId};

/// An allocated block. There can be millions, so rarely used fields are behind pointers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Allocation {
    pub(crate) block: Prefix,
    pub(crate) phase: Phase,
    /// Whether the holder got its previous block back during the grace period.
    pub(crate) returned: bool,
    pub(crate) pool: PoolId,
    pub(crate) generation: u64,
    /// The revision at which the allocation last changed.
    pub(crate) revision: u64,
    /// Wall time at which this generation was allocated.
    pub(crate) allocated_at_ms: u64,
    pub(crate) holder: Holder,
}

/// The holder of an allocation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Holder {
    Claim(Claim),
    Child { pool: PoolId },
    Reservation { reason: Arc<str> },
}

/// The claim that holds a block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// The tenant that owns the claim.
    pub(crate) tenant: TenantId,
    pub(crate) asked: RequestedClaimFields,
    pub(crate) name: Name,
    pub(crate) extras: Option<Arc<Extras>>,
    /// The optional lifecycle fields; `None` if the claim uses none of them.
    pub(crate) lifecycle: Option<Arc<Lifecycle>>,
}

/// The parts of a claim's request that cannot be derived from its block. A repeated request is compared with these
/// fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestedClaimFields {
    pub(crate) prefix_length: Option<u8>,
    /// Whether the request named the exact block.
    pub(crate) cidr: bool,
    /// Whether the request specified the address family.
    pub(crate) family: bool,
    /// Whether the claim has the purpose `Reservation`.
    pub(crate) reservation: bool,
    #[serde(with = "ipam_types::versioned::v6")]
    pub(crate) marks: ClaimMarks,
}

/// Flags that few claims have set. They take no extra memory, because they fit into the padding of a claim's record and
/// of its history record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClaimMarks {
    pub(crate) manager: Option<Manager>,
    pub(crate) placement: Placement,
    /// Whether the pool took the claim over from another pool, as happens when a pool is inserted. The claim's request
    /// then names a pool in this pool's `taken_from`.
    pub(crate) taken_in: bool,
}

/// Optional fields of a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extras {
    pub(crate) owner: Option<Owner>,
    /// The ranges within which the request wanted its block. Empty if it set no such limit.
    pub(crate) within: Box<[Range]>,
    /// The selector that chose the claim's pool, if the request had one.
    pub(crate) selector: Option<Box<PoolSelector>>,
    pub(crate) labels: PackedLabels,
    pub(crate) annotations: PackedLabels,
    pub(crate) description: Box<str>,
    /// The class and scope that chose the claim's pool, if the request was by class.
    #[serde(with = "ipam_types::versioned::v4")]
    pub(crate) class: Option<Box<ClassChoice>>,
}

/// The bytes that `size_bytes` counts for one address range: the size of two IPv6 addresses.
const ADDRESS_RANGE_BYTES: usize = 32;

impl Allocation {
    /// Whether the pool itself reserved the block, not a claim.
    pub(crate) fn is_pool_reservation(&self) -> bool {
        matches!(self.holder, Holder::Reservation { .. })
    }

    /// Whether this is the record of a range claim, which holds a whole carved pool. Such a record has the pool's
    /// block, but takes no space in the pool.
    pub(crate) fn is_range_claim(&self) -> bool {
        self.claim().is_some_and(Claim::holds_carved_pool)
    }

    /// Whether the pool's policy applies to this allocation. Reservations are exempt.
    pub(crate) fn is_subject_to_policy(&self) -> bool {
        self.purpose() != Purpose::Reservation
    }

    /// Returns the `ClaimMarks` of the allocation's claim, or the default marks if the holder is not a claim.
    pub(crate) fn marks(&self) -> ClaimMarks {
        self.claim().map_or_default(|claim| claim.asked.marks)
    }

    /// Whether the allocation's holder is a child pool, or a claim that is neither a reservation nor a router.
    pub(crate) fn is_ordinary_holder(&self) -> bool {
        self.is_subject_to_policy() && self.marks().placement != Placement::Router
    }

    pub(crate) fn purpose(&self) -> Purpose {
        match &self.holder {
            Holder::Claim(claim) if !claim.asked.reservation => Purpose::Claim,
            Holder::Claim(_) | Holder::Reservation { .. } => Purpose::Reservation,
            Holder::Child { .. } => Purpose::Child,
        }
    }

    /// The claim that holds the block, or that held it before the grace period.
    pub(crate) fn claim(&self) -> Option<&Claim> {
        match &self.holder {
            Holder::Claim(claim) => Some(claim),
            Holder::Child { .. } | Holder::Reservation { .. } => None,
        }
    }
}

impl Allocation {
    /// The grace period, if the block was released; `None` while it is held.
    pub(crate) fn grace_period(&self) -> Option<&GracePeriod> {
        self.lifecycle()?.kept.as_ref()
    }

    /// Records that the claim has moved from this block to another. Does nothing unless the block is in its grace
    /// period.
    pub(crate) fn mark_as_moved(&mut self) {
        if let Holder::Claim(Claim {
            lifecycle: Some(lifecycle),
            ..
        }) = &mut self.holder
            && let Some(kept) = &mut Arc::make_mut(lifecycle).kept
        {
            kept.moved = true;
        }
    }

    /// The claim's optional lifecycle fields.
    pub(crate) fn lifecycle(&self) -> Option<&Lifecycle> {
        self.claim()?.lifecycle.as_deref()
    }

    /// Whether the allocation continues an earlier one of its claim, after a rename, move, handover or growth.
    pub(crate) fn is_successor(&self) -> bool {
        self.lifecycle()
            .is_some_and(|lifecycle| lifecycle.continues_claim(self.returned))
    }

    /// The revision at which this generation was allocated.
    pub(crate) fn allocated_revision(&self) -> u64 {
        self.lifecycle()
            .and_then(|lifecycle| lifecycle.given_revision)
            .unwrap_or(self.revision)
    }

    /// Returns a copy of the lifecycle fields for the caller to modify. The copy stores the revision at which the
    /// allocation began, which the update would otherwise overwrite.
    pub(crate) fn lifecycle_copy_for_update(&self) -> Lifecycle {
        let lifecycle = self.lifecycle();
        Lifecycle {
            given_revision: Some(self.allocated_revision()),
            ..lifecycle.cloned().unwrap_or_default()
        }
    }

    /// The prefix length that the claim had before it first grew. `None` if it has never grown.
    pub(crate) fn length_before_growth(&self) -> Option<u8> {
        self.lifecycle()?.grown_from
    }

    /// Whether `length` is the block's prefix length, or lies between that and the length before the claim grew.
    pub(crate) fn has_had_length(&self, length: u8) -> bool {
        let now = self.block.length();
        (now..=self.length_before_growth().unwrap_or(now)).contains(&length)
    }

    /// Whether `block` is the allocation's block, or a part of it that the claim may have had before it grew.
    pub(crate) fn has_had_block(&self, block: Prefix) -> bool {
        self.block.contains(block) && self.has_had_length(block.length())
    }

    /// The claim lease of this allocation. `None` if the claim has no lease, or the holder is not a claim.
    pub(crate) fn lease(&self) -> Option<&Lease> {
        self.claim()?.lifecycle.as_ref()?.lease.as_ref()
    }

    /// When the lease or grace period ends, by the log clock; `None` if it has no deadline.
    pub(crate) fn lease_or_grace_end_ms(&self) -> Option<u64> {
        match self.grace_period() {
            Some(kept) => kept.reclaim_ms,
            None => self.lease().map(|lease| lease.expires_ms),
        }
    }

    /// The next deadline by the log clock: the expiry warning, or the end of the lease or grace period.
    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        match (self.grace_period(), self.lease()) {
            (None, Some(lease)) if lease.told_at_ms.is_none() => Some(lease.expiry_warning_at_ms()),
            _ => self.lease_or_grace_end_ms(),
        }
    }
}

impl Claim {
    /// The selector that chose the claim's pool. `None` if the request had no selector.
    pub(crate) fn pool_selector(&self) -> Option<&PoolSelector> {
        self.extras.as_ref()?.selector.as_deref()
    }

    /// The class and scope that chose the claim's pool. `None` if the request was not by class.
    pub(crate) fn class_choice(&self) -> Option<&ClassChoice> {
        self.extras.as_ref()?.class.as_deref()
    }

    /// Whether this is a range claim, which holds a whole carved pool instead of a block.
    pub(crate) fn holds_carved_pool(&self) -> bool {
        self.extras.as_deref().is_some_and(Extras::is_range_claim)
    }

    pub(crate) fn allowed_ranges(&self) -> &[Range] {
        self.extras.as_ref().map_or(&[], |extras| &extras.within)
    }

    pub(crate) fn owner(&self) -> Option<&Owner> {
        self.extras.as_ref()?.owner.as_ref()
    }

    /// The lifecycle settings that the claim requested.
    pub(crate) fn requested_lifecycle(&self) -> ClaimLifecycle {
        self.lifecycle
            .as_ref()
            .map_or_else(ClaimLifecycle::default, |lifecycle| lifecycle.asked)
    }

    /// The manager that the claim's name, labels or annotations declare, if any.
    pub(crate) fn declared_manager(&self) -> Option<Manager> {
        manager_keys::declared_claim_manager(
            self.name.as_str(),
            |key| self.label(key).is_some(),
            |key| self.annotation(key).is_some(),
        )
    }

    pub(crate) fn label(&self, key: &str) -> Option<&str> {
        self.extras.as_ref()?.labels.get(key)
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.extras.as_ref()?.annotations.get(key)
    }
}

impl Extras {
    /// Whether these fields belong to a range claim, which holds a whole carved pool instead of a block.
    pub(crate) fn is_range_claim(&self) -> bool {
        self.class.as_ref().is_some_and(|class| class.range)
    }

    /// The total size of the claim's optional strings, ranges and selector, in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        let owner = self.owner.as_ref().map_or(0, |owner| owner.as_str().len());
        [
            owner,
            self.within.len().saturating_mul(ADDRESS_RANGE_BYTES),
            self.selector
                .as_ref()
                .map_or(0, |selector| selector.size_bytes()),
            self.labels.size_bytes(),
            self.annotations.size_bytes(),
            self.description.len(),
        ]
        .into_iter()
        .fold(0, usize::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A larger one would add eight bytes to every claim and history record.
    #[test]
    fn requested_fields_fit_into_one_word() {
        assert!(size_of::<RequestedClaimFields>() <= 8);
    }
}
