//! Builds the sort keys of records for the ordered indexes.

use crate::ordered_index::IndexKey;
use crate::record::{
    Allocation, AllocationId, Claim, Pool, PoolId, ReconcileScopeId, ReconcileScopeRecord,
    SuspectedOrphan, Tenant, TenantId,
};
use crate::types::{Name, SuspectHolder};

/// The number of low bits in a key's tail that hold a release's serial number. The prefix length is above them.
pub(super) const RELEASE_SERIAL_BITS: u32 = 56;
const RELEASE_SERIAL_MASK: u64 = (1 << RELEASE_SERIAL_BITS) - 1;

/// The holder that a grace period is for: the owner or, if there is none, the claim's name. An owner and a claim with
/// the same name are different holders.
#[derive(Debug, Clone, Copy)]
pub(crate) struct GracePeriodHolder<'a> {
    pub(crate) tenant: TenantId,
    pub(crate) pool: PoolId,
    pub(crate) is_owner: bool,
    pub(crate) text: &'a str,
}

impl<'a> GracePeriodHolder<'a> {
    fn grace_holder_of_claim(pool: PoolId, claim: &'a Claim) -> Self {
        let owner = claim.owner();
        Self {
            tenant: claim.tenant,
            pool,
            is_owner: owner.is_some(),
            text: owner.map_or_else(|| claim.name.as_str(), |owner| owner.as_str()),
        }
    }

    /// The index key for this holder, with `tail` as its last part. Ids are below 2^31, which leaves one bit to tell an
    /// owner from a claim's name.
    pub(crate) fn key(&self, tail: u64) -> IndexKey<'a> {
        let low = u64::from(self.pool) << 1_u32 | u64::from(self.is_owner);
        IndexKey {
            head: u64::from(self.tenant) << 32_u32 | low,
            text: self.text.as_bytes(),
            tail,
        }
    }
}

/// Where to start in an index by name and sequence number, to find the names after `after`, or all names.
pub(super) fn key_after_name(after: Option<&Name>) -> (Name, u64) {
    match after {
        Some(name) => (name.clone(), u64::MAX),
        // No valid name sorts before "0".
        None => (Name::new("0").expect("a digit is a name"), 0),
    }
}

pub(super) fn tenant_key(tenant: &Tenant) -> IndexKey<'_> {
    IndexKey::from_text(0, tenant.spec.name.as_str())
}

pub(super) fn pool_key(pool: &Pool) -> IndexKey<'_> {
    IndexKey::from_text(u64::from(pool.tenant), pool.spec.name.as_str())
}

pub(super) fn claim_key(claim: &Claim) -> IndexKey<'_> {
    IndexKey::from_text(u64::from(claim.tenant), claim.name.as_str())
}

pub(super) fn allocation_claim_key(allocation: &Allocation) -> IndexKey<'_> {
    claim_key(
        allocation
            .claim()
            .expect("the claim index refers to claims"),
    )
}

/// Inverts a serial number, so that later releases sort first.
fn invert_serial_for_sorting(serial: u64) -> u64 {
    RELEASE_SERIAL_MASK.saturating_sub(serial)
}

/// The key of a block in a grace period, by its holder.
pub(super) fn grace_block_holder_key(allocation: &Allocation) -> IndexKey<'_> {
    let claim = allocation
        .claim()
        .expect("only a claim's block has a grace period");
    let serial = allocation.grace_period().map_or(0, |kept| kept.serial);
    let length = u64::from(allocation.block.length()) << RELEASE_SERIAL_BITS;
    GracePeriodHolder::grace_holder_of_claim(allocation.pool, claim)
        .key(length | invert_serial_for_sorting(serial))
}

/// The key of a block in a grace period, by its claim's name.
pub(crate) fn grace_block_name_key(allocation: &Allocation) -> IndexKey<'_> {
    let claim = allocation
        .claim()
        .expect("only a claim's block has a grace period");
    IndexKey {
        tail: invert_serial_for_sorting(allocation.grace_period().map_or(0, |kept| kept.serial)),
        ..IndexKey::from_text(u64::from(claim.tenant), claim.name.as_str())
    }
}

/// The key of an allocation by its next deadline.
pub(super) fn next_deadline_key(id: AllocationId, allocation: &Allocation) -> IndexKey<'static> {
    IndexKey {
        // Add 1, so that even id 0 with a deadline at time 0 sorts after the all-zero key from which searches start.
        tail: u64::from(id).saturating_add(1),
        ..IndexKey::from_number(allocation.next_deadline_ms().unwrap_or(u64::MAX))
    }
}

/// The key of an allocation by its pool, and by the end of its lease or grace period.
pub(super) fn pool_expiry_key(id: AllocationId, allocation: &Allocation) -> IndexKey<'static> {
    let end_ms = allocation.lease_or_grace_end_ms().unwrap_or(u64::MAX);
    IndexKey {
        tail: end_ms << 32_u32 | u64::from(id),
        ..IndexKey::from_number(u64::from(allocation.pool) << 32_u32 | end_ms >> 32_u32)
    }
}

pub(super) fn scope_key(scope: &ReconcileScopeRecord) -> IndexKey<'_> {
    IndexKey::from_text(u64::from(scope.tenant), &scope.key)
}

pub(super) fn suspect_key(suspect: &SuspectedOrphan) -> IndexKey<'_> {
    suspect_holder_key(suspect.scope, &suspect.holder)
}

/// The key of a suspect, by scope and holder. Ids are below 2^31, which leaves one bit to tell an owner from a claim's
/// name.
pub(super) fn suspect_holder_key(scope: ReconcileScopeId, holder: &SuspectHolder) -> IndexKey<'_> {
    let head = u64::from(scope) << 1_u32 | u64::from(holder.is_owner());
    IndexKey::from_text(head, holder.as_str())
}
