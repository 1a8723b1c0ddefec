//! Cheap accessors to the stored fields of a claim or pool. A list's caller filters on them before the list builds a
//! view, which costs far more.

use crate::record::{Allocation, Claim, Pool, PoolId};
use crate::state::find::last_pool_change;
use crate::state::store::Store;
use crate::types::{Labels, Name, Owner};

/// Read access to a claim's stored fields, for filtering a list without building the claim's view.
#[derive(Debug, Clone, Copy)]
pub struct ClaimOutline<'s> {
    pub(crate) store: &'s Store,
    pub(crate) allocation: &'s Allocation,
    pub(crate) claim: &'s Claim,
}

/// Read access to a pool's stored fields, for filtering a list without building the pool's view.
#[derive(Debug, Clone, Copy)]
pub struct PoolOutline<'s> {
    pub(crate) store: &'s Store,
    pub(crate) id: PoolId,
    pub(crate) pool: &'s Pool,
}

impl<'s> ClaimOutline<'s> {
    /// The claim's name.
    pub fn name(self) -> &'s Name {
        &self.claim.name
    }

    /// The claim's owner, if it has one.
    pub fn owner(self) -> Option<&'s Owner> {
        self.claim.owner()
    }

    /// The name of the claim's pool.
    pub fn pool(self) -> &'s Name {
        &self.store.pool(self.allocation.pool).spec.name
    }

    /// The value of the claim's label `key`; `None` if it has no such label.
    pub fn label(self, key: &str) -> Option<&'s str> {
        self.claim.label(key)
    }

    /// The value of the claim's annotation `key`; `None` if it has no such annotation.
    pub fn annotation(self, key: &str) -> Option<&'s str> {
        self.claim.annotation(key)
    }
}

impl<'s> PoolOutline<'s> {
    /// The pool's labels.
    pub fn labels(self) -> &'s Labels {
        &self.pool.spec.labels
    }

    /// Whether the pool has former names.
    pub fn has_aliases(self) -> bool {
        !self.pool.spec.aliases.is_empty()
    }

    /// The revision at which the pool or its allocations last changed.
    pub fn last_change(self) -> u64 {
        last_pool_change(self.store, self.id)
    }

    /// The prefix length of the pool's blocks; `None` if it allows several lengths.
    pub fn fixed_prefix_length(self) -> Option<u8> {
        Some(self.pool.max_prefix_length).filter(|length| *length == self.pool.min_prefix_length)
    }
}
