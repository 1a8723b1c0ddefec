//! The tables of records. Together with the metadata record, they are the entire persistent state.

use alloc::sync::Arc;

use crate::cow_pages::{Ring, Slab};
use crate::ordered_index::Key;
use crate::record::{
    Allocation, AllocationId, Class, ClassId, Content, Credential, Ended, Event, Pool, PoolId,
    ScopeId, ScopeRecord, Suspect, SuspectId, Tenant, TenantId, TextId,
};
use crate::snapshot::size;

use super::keys::{
    claim_key_of, due_key, end_key, kept_key, kept_name_key, pool_key, scope_key, suspect_key,
    tenant_key,
};

/// The tables of records.
#[derive(Debug, Default)]
pub(crate) struct Tables {
    pub(crate) tenants: Slab<Tenant, { size::TENANTS }>,
    pub(crate) pools: Slab<Pool, { size::POOLS }>,
    /// By id of the pool.
    pub(crate) contents: Slab<Content, { size::CONTENTS }>,
    pub(crate) allocations: Slab<Allocation, { size::HOLDS }>,
    pub(crate) texts: Slab<Arc<str>, { size::TEXTS }>,
    pub(crate) events: Ring<Event, { size::EVENTS }>,
    pub(crate) ended: Ring<Ended, { size::ENDED }>,
    pub(crate) scopes: Slab<ScopeRecord, { size::SCOPES }>,
    pub(crate) suspects: Slab<Suspect, { size::SUSPECTS }>,
    pub(crate) credentials: Slab<Credential, { size::PASSES }>,
    pub(crate) classes: Slab<Class, { size::CLASSES }>,
}

/// Defines the functions with which indexes read their records' keys.
macro_rules! keys {
    ($($keys:ident: $key:ident($record:ident)),* $(,)?) => {
        $(pub(crate) fn $keys<'t>(&'t self) -> impl Fn(u32) -> Key<'t> {
            |id| $key(self.$record(id))
        })*
    };
}

impl Tables {
    pub(crate) fn tenant(&self, id: TenantId) -> &Tenant {
        self.tenants.get(id).expect("an id of a tenant leads to it")
    }

    pub(crate) fn pool(&self, id: PoolId) -> &Pool {
        self.pools.get(id).expect("an id of a pool leads to it")
    }

    pub(crate) fn allocation(&self, id: AllocationId) -> &Allocation {
        self.allocations
            .get(id)
            .expect("an id of a hold leads to it")
    }

    pub(crate) fn class(&self, id: ClassId) -> &Class {
        self.classes.get(id).expect("an id of a class leads to it")
    }

    pub(crate) fn scope(&self, id: ScopeId) -> &ScopeRecord {
        self.scopes.get(id).expect("an id of a scope leads to it")
    }

    pub(crate) fn suspect(&self, id: SuspectId) -> &Suspect {
        self.suspects
            .get(id)
            .expect("an id of a suspect leads to it")
    }

    /// An interned text.
    pub(crate) fn text(&self, id: TextId) -> &str {
        match id {
            None => "",
            Some(number) => self
                .texts
                .get(number.get().saturating_sub(1))
                .expect("an interned text is kept while something refers to it"),
        }
    }

    keys! {
        tenant_keys: tenant_key(tenant), pool_keys: pool_key(pool), claim_keys: claim_key_of(allocation),
        kept_keys: kept_key(allocation), kept_name_keys: kept_name_key(allocation),
        scope_keys: scope_key(scope), suspect_keys: suspect_key(suspect),
    }

    pub(crate) fn due_keys(&self) -> impl Fn(u32) -> Key<'static> {
        |id| due_key(id, self.allocation(id))
    }

    pub(crate) fn end_keys(&self) -> impl Fn(u32) -> Key<'static> {
        |id| end_key(id, self.allocation(id))
    }
}

/// Why records contradict each other.
pub(crate) type Contradiction = &'static str;
