//! The tables of records. Together with the metadata record, they are the entire persistent state.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::cow_pages::{PagedQueue, Slab};
use crate::ordered_index::IndexKey;
use crate::record::{
    Allocation, AllocationId, Class, ClassId, InternedStringId, MemoryFootprint, Pool, PoolId,
    ReconcileScopeId, ReconcileScopeRecord, SuspectId, SuspectedOrphan, Tenant, TenantId, table,
};
use crate::snapshot::{Body, PageKey, TablePages};

use super::keys::{
    allocation_claim_key, grace_block_holder_key, grace_block_name_key, next_deadline_key,
    pool_expiry_key, pool_key, scope_key, suspect_key, tenant_key,
};

macro_rules! define_tables {
    ($($field:ident: $table:ident<$record:ty>, $body:ident, $id:ident = $number:literal, $size:ident = $count:literal, since $since:literal;)+) => {
        /// The tables of records.
        #[derive(Debug, Default)]
        pub(crate) struct Tables {
            $(pub(crate) $field: $table<$record, { table::$size }>,)+
        }

        impl Tables {
            pub(super) fn snapshot_pages(&self) -> TablePages {
                TablePages {
                    $($field: self.$field.snapshot_pages(),)+
                }
            }

            /// Inserts a page of a snapshot. Returns `None` if the page is there already, or does not match its key.
            pub(super) fn insert_loaded_page(&mut self, key: PageKey, body: Body) -> Option<()> {
                match (key.table, body) {
                    $((table::$id, Body::$body(mut leaf)) => {
                        // A page that was just decoded is not shared, so this does not copy it.
                        Arc::make_mut(&mut leaf).mark_loaded();
                        self.$field.insert_loaded_leaf(key.index, leaf)
                    })+
                    _ => None,
                }
            }

            /// Calls `visit` with the table's ID and the memory footprint of every record.
            pub(super) fn visit_footprints(&self, mut visit: impl FnMut(u8, u64)) {
                $(for (_, record) in self.$field.iter() {
                    visit(table::$id, record.footprint());
                })+
            }
        }
    };
}
table::with_tables!(define_tables);

/// The records that one swap stores, by id. `None` removes the record with that id. Each id appears once.
#[derive(Debug, Default)]
pub(crate) struct RecordSwap {
    /// The pools to store or remove. A replaced pool must keep its tenant, strategy and default prefix length. A
    /// removed pool must have no record in `pool_statuses`.
    pub(crate) pools: Vec<(PoolId, Option<Pool>)>,
    /// The allocations to store or remove. A claim's allocation may change only its pool. Only the allocations of child
    /// pools may be added or removed.
    pub(crate) allocations: Vec<(AllocationId, Option<Allocation>)>,
}

/// Defines the functions with which indexes read their records' keys.
macro_rules! keys {
    ($($keys:ident: $key:ident($record:ident)),* $(,)?) => {
        $(pub(crate) fn $keys<'t>(&'t self) -> impl Fn(u32) -> IndexKey<'t> {
            |id| $key(self.$record(id))
        })*
    };
}

impl Tables {
    pub(crate) fn tenant(&self, id: TenantId) -> &Tenant {
        self.tenants.get(id).expect("the tenant exists")
    }

    pub(crate) fn pool(&self, id: PoolId) -> &Pool {
        self.pools.get(id).expect("the pool exists")
    }

    pub(crate) fn allocation(&self, id: AllocationId) -> &Allocation {
        self.allocations.get(id).expect("the allocation exists")
    }

    pub(crate) fn class(&self, id: ClassId) -> &Class {
        self.classes.get(id).expect("the class exists")
    }

    pub(crate) fn scope(&self, id: ReconcileScopeId) -> &ReconcileScopeRecord {
        self.scopes.get(id).expect("the scope exists")
    }

    pub(crate) fn suspect(&self, id: SuspectId) -> &SuspectedOrphan {
        self.suspects.get(id).expect("the suspect exists")
    }

    /// Returns the interned text with the given id. The id `None` stands for the empty text.
    pub(crate) fn text(&self, id: InternedStringId) -> &str {
        match id {
            None => "",
            Some(number) => self
                .strings
                .get(number.get().saturating_sub(1))
                .expect("an interned text is kept while something refers to it"),
        }
    }

    keys! {
        tenant_keys: tenant_key(tenant), pool_keys: pool_key(pool), claim_keys: allocation_claim_key(allocation),
        kept_keys: grace_block_holder_key(allocation), kept_name_keys: grace_block_name_key(allocation),
        scope_keys: scope_key(scope), suspect_keys: suspect_key(suspect),
    }

    pub(crate) fn deadline_key_fn(&self) -> impl Fn(u32) -> IndexKey<'static> {
        |id| next_deadline_key(id, self.allocation(id))
    }

    pub(crate) fn pool_end_time_key_fn(&self) -> impl Fn(u32) -> IndexKey<'static> {
        |id| pool_expiry_key(id, self.allocation(id))
    }
}

/// Why records contradict each other.
pub(crate) type InconsistencyReason = &'static str;
