//! The index by owner of claims, of released blocks in their grace period, and of child pools.

use alloc::boxed::Box;
use alloc::format;

use crate::ordered_index::{Key, OrderedIndex};
use crate::record::{Allocation, AllocationId, Pool, PoolId, TenantId};
use crate::state::store::tables::{Contradiction, Tables};
use crate::types::{Owner, OwnerMatch};

/// The objects that have an owner.
#[derive(Debug)]
pub(crate) struct OwnerIndex {
    /// Active claims.
    pub(crate) held: Owned,
    /// Blocks in a grace period.
    pub(crate) kept: Owned,
    /// Child pools.
    pub(crate) pools: Owned,
}

/// Ids by tenant of the owner, owner and id.
#[derive(Debug)]
pub(crate) struct Owned {
    pub(crate) ids: OrderedIndex,
    key_of: fn(&Tables, u32) -> Key<'_>,
}

impl Default for OwnerIndex {
    fn default() -> Self {
        let empty = |key_of| Owned {
            ids: OrderedIndex::default(),
            key_of,
        };
        Self {
            held: empty(allocation_key_of),
            kept: empty(allocation_key_of),
            pools: empty(pool_key_of),
        }
    }
}

fn key(tenant: TenantId, owner: &Owner, id: u32) -> Key<'_> {
    Key {
        // Above 0, so that the first comes after the key without an id.
        tail: u64::from(id).saturating_add(1),
        ..Key::text(u64::from(tenant), owner.as_str())
    }
}

fn allocation_key(id: AllocationId, allocation: &Allocation) -> Option<Key<'_>> {
    let claim = allocation.claim()?;
    claim.owner().map(|owner| key(claim.tenant, owner, id))
}

fn pool_key(id: PoolId, pool: &Pool) -> Option<Key<'_>> {
    let owner = pool.spec.owner.as_ref();
    owner.map(|owner| key(pool.tenant, owner, id))
}

fn allocation_key_of(tables: &Tables, id: u32) -> Key<'_> {
    allocation_key(id, tables.allocation(id)).expect("the index of owners leads to what has one")
}

fn pool_key_of(tables: &Tables, id: u32) -> Key<'_> {
    pool_key(id, tables.pool(id)).expect("the index of owners leads to what has one")
}

impl OwnerIndex {
    pub(crate) fn allocation_add(
        &mut self,
        tables: &Tables,
        id: AllocationId,
        allocation: &Allocation,
    ) -> Result<(), Contradiction> {
        self.part_of(allocation)
            .add(tables, id, allocation_key(id, allocation))
    }

    pub(crate) fn allocation_remove(&mut self, id: AllocationId, allocation: &Allocation) {
        self.part_of(allocation)
            .remove(id, allocation_key(id, allocation));
    }

    fn part_of(&mut self, allocation: &Allocation) -> &mut Owned {
        if allocation.kept().is_some() {
            &mut self.kept
        } else {
            &mut self.held
        }
    }

    pub(crate) fn pool_add(
        &mut self,
        tables: &Tables,
        id: PoolId,
        pool: &Pool,
    ) -> Result<(), Contradiction> {
        self.pools.add(tables, id, pool_key(id, pool))
    }

    pub(crate) fn pool_remove(&mut self, id: PoolId, pool: &Pool) {
        self.pools.remove(id, pool_key(id, pool));
    }
}

impl Owned {
    fn add(&mut self, tables: &Tables, id: u32, key: Option<Key<'_>>) -> Result<(), Contradiction> {
        let key_of = self.key_of;
        match key {
            Some(key) if !self.ids.insert(key, id, |id| key_of(tables, id)) => {
                Err("something is owned twice")
            }
            Some(_) | None => Ok(()),
        }
    }

    fn remove(&mut self, id: u32, key: Option<Key<'_>>) {
        if let Some(key) = key {
            let removed = self.ids.remove(key, id);
            assert!(removed, "what has an owner is indexed by it");
        }
    }

    /// The ids after a key, in order.
    pub(crate) fn after<'t>(
        &'t self,
        tables: &'t Tables,
        first: Key<'_>,
    ) -> impl Iterator<Item = u32> + use<'t> {
        let key_of = self.key_of;
        self.ids.after(first, move |id| key_of(tables, id))
    }

    /// The key of an indexed id.
    pub(crate) fn key<'t>(&self, tables: &'t Tables, id: u32) -> Key<'t> {
        (self.key_of)(tables, id)
    }

    /// The ids with exactly that owner.
    pub(crate) fn of_owner<'t>(
        &'t self,
        tables: &'t Tables,
        tenant: TenantId,
        owner: &Owner,
    ) -> impl Iterator<Item = u32> + use<'t> {
        let owner = owner.clone();
        let first = Key::text(u64::from(tenant), owner.as_str());
        self.after(tables, first).take_while(move |id| {
            let found = self.key(tables, *id);
            (found.head, found.text) == (u64::from(tenant), owner.as_str().as_bytes())
        })
    }

    /// The ids with that owner or an owner that begins with its segments, by owner.
    fn under<'t>(
        &'t self,
        tables: &'t Tables,
        tenant: TenantId,
        prefix: &Owner,
    ) -> impl Iterator<Item = u32> + use<'t> {
        // Other owners can sort between an owner and those under it, since '!' to '.' sort before '/'.
        let below = format!("{prefix}/");
        let first = Key::text(u64::from(tenant), &below);
        let ids = self.after(tables, first);
        let ids = ids.take_while(move |id| {
            let found = self.key(tables, *id);
            found.head == u64::from(tenant) && found.text.starts_with(below.as_bytes())
        });
        self.of_owner(tables, tenant, prefix).chain(ids)
    }

    /// The ids whose owners match.
    pub(crate) fn matching<'t>(
        &'t self,
        tables: &'t Tables,
        tenant: TenantId,
        owners: &OwnerMatch,
    ) -> Box<dyn Iterator<Item = u32> + 't> {
        match owners {
            OwnerMatch::Exact(owner) => Box::new(self.of_owner(tables, tenant, owner)),
            OwnerMatch::Prefix(prefix) => Box::new(self.under(tables, tenant, prefix)),
        }
    }
}
