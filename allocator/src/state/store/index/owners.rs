//! The index by owner of claims, of released blocks in their grace period, and of child pools.

use alloc::boxed::Box;
use alloc::format;

use crate::ordered_index::{IndexKey, OrderedIndex};
use crate::record::{Allocation, AllocationId, Pool, PoolId, TenantId};
use crate::state::store::tables::{InconsistencyReason, Tables};
use crate::types::{Owner, OwnerMatch};

/// The claims, released blocks and child pools that have an owner, indexed by that owner.
#[derive(Debug)]
pub(crate) struct OwnerIndex {
    /// The active claims that have an owner.
    pub(crate) claims: IdsByOwner,
    /// The blocks in a grace period whose claim had an owner.
    pub(crate) grace_blocks: IdsByOwner,
    /// The child pools that have an owner.
    pub(crate) pools: IdsByOwner,
}

/// A set of record ids, ordered by tenant, owner and id.
#[derive(Debug)]
pub(crate) struct IdsByOwner {
    pub(crate) ids: OrderedIndex,
    key_of: fn(&Tables, u32) -> IndexKey<'_>,
}

impl Default for OwnerIndex {
    fn default() -> Self {
        let empty = |key_of| IdsByOwner {
            ids: OrderedIndex::default(),
            key_of,
        };
        Self {
            claims: empty(allocation_owner_key_by_id),
            grace_blocks: empty(allocation_owner_key_by_id),
            pools: empty(pool_owner_key_by_id),
        }
    }
}

fn owner_index_key(tenant: TenantId, owner: &Owner, id: u32) -> IndexKey<'_> {
    IndexKey {
        // Add 1, so that even id 0 sorts after the search key for this owner, whose tail is 0.
        tail: u64::from(id).saturating_add(1),
        ..IndexKey::from_text(u64::from(tenant), owner.as_str())
    }
}

fn allocation_owner_key(id: AllocationId, allocation: &Allocation) -> Option<IndexKey<'_>> {
    let claim = allocation.claim()?;
    claim
        .owner()
        .map(|owner| owner_index_key(claim.tenant, owner, id))
}

fn pool_owner_key(id: PoolId, pool: &Pool) -> Option<IndexKey<'_>> {
    let owner = pool.spec.owner.as_ref();
    owner.map(|owner| owner_index_key(pool.tenant, owner, id))
}

fn allocation_owner_key_by_id(tables: &Tables, id: u32) -> IndexKey<'_> {
    allocation_owner_key(id, tables.allocation(id))
        .expect("the owner index refers to owned objects")
}

fn pool_owner_key_by_id(tables: &Tables, id: u32) -> IndexKey<'_> {
    pool_owner_key(id, tables.pool(id)).expect("the owner index refers to owned objects")
}

impl OwnerIndex {
    pub(crate) fn allocation_add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), InconsistencyReason> {
        self.subindex_for_allocation(allocation).add(
            tables,
            id,
            allocation_owner_key(id, allocation),
        )
    }

    pub(crate) fn allocation_remove(&mut self, id: AllocationId, allocation: &Allocation) {
        self.subindex_for_allocation(allocation)
            .remove(id, allocation_owner_key(id, allocation));
    }

    fn subindex_for_allocation(&mut self, allocation: &Allocation) -> &mut IdsByOwner {
        if allocation.grace_period().is_some() {
            &mut self.grace_blocks
        } else {
            &mut self.claims
        }
    }

    pub(crate) fn pool_add(
        &mut self,
        tables: &Tables,
        id: PoolId,
        pool: &Pool,
    ) -> Result<(), InconsistencyReason> {
        self.pools.add(tables, id, pool_owner_key(id, pool))
    }

    pub(crate) fn pool_remove(&mut self, id: PoolId, pool: &Pool) {
        self.pools.remove(id, pool_owner_key(id, pool));
    }
}

impl IdsByOwner {
    fn add(
        &mut self,
        tables: &Tables,
        id: u32,
        key: Option<IndexKey<'_>>,
    ) -> Result<(), InconsistencyReason> {
        let key_of = self.key_of;
        match key {
            Some(key) if !self.ids.insert(key, id, |id| key_of(tables, id)) => {
                Err("something is owned twice")
            }
            Some(_) | None => Ok(()),
        }
    }

    fn remove(&mut self, id: u32, key: Option<IndexKey<'_>>) {
        if let Some(key) = key {
            let removed = self.ids.remove(key, id);
            assert!(removed, "an owned object is indexed by its owner");
        }
    }

    /// The ids after a key, in order.
    pub(crate) fn ids_after_key<'t>(
        &'t self,
        tables: &'t Tables,
        first: IndexKey<'_>,
    ) -> impl Iterator<Item = u32> + use<'t> {
        let key_of = self.key_of;
        self.ids.iter_after(first, move |id| key_of(tables, id))
    }

    /// The key of an indexed id.
    pub(crate) fn key<'t>(&self, tables: &'t Tables, id: u32) -> IndexKey<'t> {
        (self.key_of)(tables, id)
    }

    /// The ids of the records whose owner is exactly `owner`.
    pub(crate) fn ids_of_owner<'t>(
        &'t self,
        tables: &'t Tables,
        tenant: TenantId,
        owner: &Owner,
    ) -> impl Iterator<Item = u32> + use<'t> {
        let owner = owner.clone();
        let first = IndexKey::from_text(u64::from(tenant), owner.as_str());
        self.ids_after_key(tables, first).take_while(move |id| {
            let found = self.key(tables, *id);
            (found.head, found.text) == (u64::from(tenant), owner.as_str().as_bytes())
        })
    }

    /// The ids of the records whose owner is `prefix` or begins with `prefix` and a slash, in order of owner.
    fn ids_with_owner_prefix<'t>(
        &'t self,
        tables: &'t Tables,
        tenant: TenantId,
        prefix: &Owner,
    ) -> impl Iterator<Item = u32> + use<'t> {
        // Search for `prefix` and for `prefix/` separately. Other owners can sort between the two, because '!' to '.'
        // sort before '/'.
        let below = format!("{prefix}/");
        let first = IndexKey::from_text(u64::from(tenant), &below);
        let ids = self.ids_after_key(tables, first);
        let ids = ids.take_while(move |id| {
            let found = self.key(tables, *id);
            found.head == u64::from(tenant) && found.text.starts_with(below.as_bytes())
        });
        self.ids_of_owner(tables, tenant, prefix).chain(ids)
    }

    /// The ids of the records whose owner matches `owners`, exactly or by prefix.
    pub(crate) fn ids_matching_owners<'t>(
        &'t self,
        tables: &'t Tables,
        tenant: TenantId,
        owners: &OwnerMatch,
    ) -> Box<dyn Iterator<Item = u32> + 't> {
        match owners {
            OwnerMatch::Exact(owner) => Box::new(self.ids_of_owner(tables, tenant, owner)),
            OwnerMatch::Prefix(prefix) => {
                Box::new(self.ids_with_owner_prefix(tables, tenant, prefix))
            }
        }
    }
}
