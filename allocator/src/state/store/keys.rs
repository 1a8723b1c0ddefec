//! Builds the sort keys of records for the ordered indexes.

use crate::ordered_index::Key;
use crate::record::{
    Allocation, AllocationId, Claim, Pool, PoolId, ScopeId, ScopeRecord, Suspect, Tenant, TenantId,
};
use crate::types::SuspectHolder;

/// The bits for a release's serial number in a key, below the prefix length.
pub(super) const SERIAL_BITS: u32 = 56;
const SERIAL_MASK: u64 = (1 << SERIAL_BITS) - 1;

/// The holder that a grace period is for: the owner or, if there is none, the claim's name. An owner and a claim with
/// the same name are different holders.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Holding<'a> {
    pub(crate) tenant: TenantId,
    pub(crate) pool: PoolId,
    pub(crate) owned: bool,
    pub(crate) text: &'a str,
}

impl<'a> Holding<'a> {
    fn of(pool: PoolId, claim: &'a Claim) -> Self {
        let owner = claim.owner();
        Self {
            tenant: claim.tenant,
            pool,
            owned: owner.is_some(),
            text: owner.map_or_else(|| claim.name.as_str(), |owner| owner.as_str()),
        }
    }

    /// Ids are below 2^31: one bit is left for the kind.
    pub(crate) fn key(&self, tail: u64) -> Key<'a> {
        let low = u64::from(self.pool) << 1_u32 | u64::from(self.owned);
        Key {
            head: u64::from(self.tenant) << 32_u32 | low,
            text: self.text.as_bytes(),
            tail,
        }
    }
}

pub(crate) fn tenant_key(tenant: &Tenant) -> Key<'_> {
    Key::text(0, tenant.spec.name.as_str())
}

pub(crate) fn pool_key(pool: &Pool) -> Key<'_> {
    Key::text(u64::from(pool.tenant), pool.spec.name.as_str())
}

pub(crate) fn claim_key(claim: &Claim) -> Key<'_> {
    Key::text(u64::from(claim.tenant), claim.name.as_str())
}

pub(super) fn claim_key_of(allocation: &Allocation) -> Key<'_> {
    claim_key(
        allocation
            .claim()
            .expect("the index of claims leads to claims"),
    )
}

/// Inverts a serial number, so that later releases sort first.
fn lateness(serial: u64) -> u64 {
    SERIAL_MASK.saturating_sub(serial)
}

/// The key of a block in a grace period, by its holder.
pub(crate) fn kept_key(allocation: &Allocation) -> Key<'_> {
    let claim = allocation.claim().expect("only a claim's block is kept");
    let serial = allocation.kept().map_or(0, |kept| kept.serial);
    let length = u64::from(allocation.block.length()) << SERIAL_BITS;
    Holding::of(allocation.pool, claim).key(length | lateness(serial))
}

/// The key of a block in a grace period, by its claim's name.
pub(crate) fn kept_name_key(allocation: &Allocation) -> Key<'_> {
    let claim = allocation.claim().expect("only a claim's block is kept");
    Key {
        tail: lateness(allocation.kept().map_or(0, |kept| kept.serial)),
        ..Key::text(u64::from(claim.tenant), claim.name.as_str())
    }
}

/// The key of an allocation by its next deadline.
pub(crate) fn due_key(id: AllocationId, allocation: &Allocation) -> Key<'static> {
    Key {
        // Above 0, so that what is due at the very beginning comes after the lowest key as well.
        tail: u64::from(id).saturating_add(1),
        ..Key::number(allocation.due_ms().unwrap_or(u64::MAX))
    }
}

/// The key of an allocation by pool and end time.
pub(crate) fn end_key(id: AllocationId, allocation: &Allocation) -> Key<'static> {
    let end_ms = allocation.end_ms().unwrap_or(u64::MAX);
    Key {
        tail: end_ms << 32_u32 | u64::from(id),
        ..Key::number(u64::from(allocation.pool) << 32_u32 | end_ms >> 32_u32)
    }
}

pub(crate) fn scope_key(scope: &ScopeRecord) -> Key<'_> {
    Key::text(u64::from(scope.tenant), &scope.key)
}

pub(crate) fn suspect_key(suspect: &Suspect) -> Key<'_> {
    holder_key(suspect.scope, &suspect.holder)
}

/// Ids are below 2^31: one bit is left for the kind.
pub(super) fn holder_key(scope: ScopeId, holder: &SuspectHolder) -> Key<'_> {
    let head = u64::from(scope) << 1_u32 | u64::from(holder.is_owner());
    Key::text(head, holder.as_str())
}
