//! Finds the slots of one tenant's records, so that a search in a small tenant need not read the records of all others.
//!
//! The slots come from the indexes by name, in short steps while the state goes on changing. That is enough, because the
//! search still checks each record's tenant, and need not find an object that was created or renamed after it began.

use alloc::vec;
use alloc::vec::Vec;

use crate::record::TenantId;
use crate::state::store::Store;
use crate::types::Name;

use super::claim_order::active_claims_after;
use super::list_by_claim::released_blocks_after;
use super::pool_order::pools_after;

/// A tenant counts as large if it has at least 1/`LARGE_TENANT_SHARE` of all records. A search in a large tenant scans
/// all records, because skipping another tenant's record is several times cheaper than finding a record through an
/// index.
const LARGE_TENANT_SHARE: u64 = 4;

/// The slots of the tables of pools and allocations that a search reads.
#[derive(Debug, Clone, Default)]
pub(crate) struct SearchScope {
    /// The slots of the searched tenant's own records. `None` if the search reads all slots.
    own: Option<TenantSlots>,
}

/// The slots of one tenant's records.
#[derive(Debug, Clone)]
struct TenantSlots {
    tenant: TenantId,
    pools: SlotSet,
    /// The slots of active and released claims.
    allocations: SlotSet,
    /// Where the walk through the indexes continues; `None` once all slots are known.
    position: Option<IndexPosition>,
}

/// An index, and the key in it after which the walk continues.
#[derive(Debug, Clone)]
enum IndexPosition {
    Pools(Option<Name>),
    ActiveClaims(Option<Name>),
    /// The index of released claims. The key is a claim name, and the rank among the released blocks of that name.
    ReleasedClaims(Option<(Name, u64)>),
}

/// A set of slots, with one bit for each slot of a table.
#[derive(Debug, Clone)]
struct SlotSet(Vec<u64>);

/// The number of pools and claims of a tenant or, for all tenants, the number of slots.
pub(crate) fn search_size(store: &Store, tenant: Option<TenantId>) -> u64 {
    match tenant.and_then(|id| store.index().tenant_usage(id)) {
        Some(usage) => usage.pools.saturating_add(usage.claims),
        None => slot_count(store),
    }
}

fn slot_count(store: &Store) -> u64 {
    let tables = store.tables();
    (tables.pools.slot_count()).saturating_add(tables.allocations.slot_count())
}

/// Adds up to `count` slots to a scope, and returns whether it is complete.
pub(crate) fn narrow_search(store: &Store, scope: &mut SearchScope, count: usize) -> bool {
    let Some(own) = &mut scope.own else {
        return true;
    };
    own.position = match own.position.take() {
        None => None,
        Some(IndexPosition::Pools(after)) => {
            let pools = pools_after(store, own.tenant, after.as_ref());
            let named = pools.map(|id| (&store.pool(id).spec.name, id));
            Some(match own.pools.insert_all(named.take(count)) {
                Some(last) => IndexPosition::Pools(Some(last.clone())),
                None => IndexPosition::ActiveClaims(None),
            })
        }
        Some(IndexPosition::ActiveClaims(after)) => {
            let claims = active_claims_after(store, own.tenant, after.as_ref());
            Some(match own.allocations.insert_all(claims.take(count)) {
                Some(last) => IndexPosition::ActiveClaims(Some(last.clone())),
                None => IndexPosition::ReleasedClaims(None),
            })
        }
        Some(IndexPosition::ReleasedClaims(after)) => {
            let (name, rank) =
                (after.as_ref()).map_or(("", 0), |(name, rank)| (name.as_str(), *rank));
            let released = released_blocks_after(store, own.tenant, name, rank);
            let keyed = released.map(|(name, rank, id)| ((name, rank), id));
            let last = own.allocations.insert_all(keyed.take(count));
            last.map(|(name, rank)| IndexPosition::ReleasedClaims(Some((name.clone(), rank))))
        }
    };
    own.position.is_none()
}

impl SearchScope {
    /// The scope of a search in a tenant, or in all tenants. It has all slots until [`narrow_search`] has completed it.
    pub(super) fn new(store: &Store, tenant: Option<TenantId>) -> Self {
        let is_small = |id: &TenantId| {
            let size = search_size(store, Some(*id));
            size.saturating_mul(LARGE_TENANT_SHARE) < slot_count(store)
        };
        let own = tenant.filter(is_small).map(|tenant| TenantSlots {
            tenant,
            pools: SlotSet::with_capacity(store.tables().pools.slot_count()),
            allocations: SlotSet::with_capacity(store.tables().allocations.slot_count()),
            position: Some(IndexPosition::Pools(None)),
        });
        Self { own }
    }

    /// The first slot of the table of pools that the search reads, from `slot` on; `None` if there is none.
    pub(super) fn next_pool_slot(&self, slot: u32) -> Option<u32> {
        (self.complete()).map_or(Some(slot), |own| own.pools.first_from(slot))
    }

    /// Returns the first slot of the table of allocations that the search reads, from `slot` on. `None` if there is
    /// none.
    pub(crate) fn next_allocation_slot(&self, slot: u32) -> Option<u32> {
        (self.complete()).map_or(Some(slot), |own| own.allocations.first_from(slot))
    }

    fn complete(&self) -> Option<&TenantSlots> {
        self.own.as_ref().filter(|own| own.position.is_none())
    }
}

impl SlotSet {
    fn with_capacity(slots: u64) -> Self {
        let words = usize::try_from(slots.div_ceil(u64::BITS.into()));
        Self(vec![0; words.expect("a table fits into memory")])
    }

    /// Inserts the table slot of each entry, and returns the key of the last entry. The set is sized for the table at
    /// the search's snapshot, so a slot beyond its capacity holds a newer record, and is skipped.
    fn insert_all<K>(&mut self, entries: impl Iterator<Item = (K, u32)>) -> Option<K> {
        let mut last = None;
        for (key, slot) in entries {
            if let Some(word) = self.0.get_mut(word_index(slot)) {
                *word |= 1_u64.wrapping_shl(slot);
            }
            last = Some(key);
        }
        last
    }

    fn first_from(&self, mut slot: u32) -> Option<u32> {
        loop {
            let rest = self.0.get(word_index(slot))?.wrapping_shr(slot);
            if rest != 0 {
                return slot.checked_add(rest.trailing_zeros());
            }
            slot = slot.checked_add(1)?.checked_next_multiple_of(u64::BITS)?;
        }
    }
}

fn word_index(slot: u32) -> usize {
    usize::try_from(slot >> u64::BITS.ilog2()).unwrap_or(usize::MAX)
}
