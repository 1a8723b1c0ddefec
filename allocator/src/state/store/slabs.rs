//! The writes that all tables with IDs have in common. Each write keeps the digest and the memory counters up to date,
//! and leaves the indexes and the undo journal to its caller.

use alloc::sync::Arc;

use serde::Serialize;

use crate::cow_pages::Slab;
use crate::record::{
    Allocation, Class, Content, Credential, MemoryFootprint, Pool, ReconcileScopeRecord,
    SuspectedOrphan, Tenant, table,
};

use super::Store;
use super::tables::Tables;

/// A record whose table is a slab with `N` records on a page.
pub(super) trait SlabRecord<const N: usize>: Clone + Serialize + MemoryFootprint {
    const TABLE_ID: u8;

    fn table(tables: &mut Tables) -> &mut Slab<Self, N>;
}

macro_rules! slab_records {
    ($($record:ty: $table:ident, $id:ident, $per_page:ident;)+) => {$(
        impl SlabRecord<{ table::$per_page }> for $record {
            const TABLE_ID: u8 = table::$id;

            fn table(tables: &mut Tables) -> &mut Slab<Self, { table::$per_page }> {
                &mut tables.$table
            }
        }
    )+};
}

slab_records! {
    Tenant: tenants, TENANTS_TABLE_ID, TENANTS_PER_PAGE;
    Pool: pools, POOLS_TABLE_ID, POOLS_PER_PAGE;
    Content: pool_statuses, POOL_STATUS_TABLE_ID, POOL_STATUSES_PER_PAGE;
    Allocation: allocations, ALLOCATIONS_TABLE_ID, ALLOCATIONS_PER_PAGE;
    Arc<str>: strings, STRINGS_TABLE_ID, STRINGS_PER_PAGE;
    ReconcileScopeRecord: scopes, SCOPES_TABLE_ID, SCOPES_PER_PAGE;
    SuspectedOrphan: suspects, SUSPECTS_TABLE_ID, SUSPECTS_PER_PAGE;
    Credential: credentials, CREDENTIALS_TABLE_ID, CREDENTIALS_PER_PAGE;
    Class: classes, CLASSES_TABLE_ID, CLASSES_PER_PAGE;
}

impl Store {
    /// Inserts a record at the vacant `id`.
    pub(super) fn insert_record<T: SlabRecord<N>, const N: usize>(&mut self, id: u32, record: T) {
        self.add_to_digest_and_memory(T::TABLE_ID, id.into(), &record);
        T::table(&mut self.tables).insert_at(id, record, self.epoch);
    }

    pub(super) fn remove_record<T: SlabRecord<N>, const N: usize>(&mut self, id: u32) -> T {
        let before = T::table(&mut self.tables).remove(id, self.epoch);
        self.subtract_from_digest_and_memory(T::TABLE_ID, id.into(), &before);
        before
    }

    /// Replaces a record, and returns the earlier one.
    pub(super) fn replace_record<T: SlabRecord<N>, const N: usize>(
        &mut self,
        id: u32,
        record: T,
    ) -> T {
        self.add_to_digest_and_memory(T::TABLE_ID, id.into(), &record);
        let before = T::table(&mut self.tables).replace(id, record, self.epoch);
        self.subtract_from_digest_and_memory(T::TABLE_ID, id.into(), &before);
        before
    }

    /// Inserts, replaces or removes a record, and returns the earlier one. `None` stands for a vacant ID.
    pub(super) fn exchange_record<T: SlabRecord<N>, const N: usize>(
        &mut self,
        id: u32,
        record: Option<T>,
    ) -> Option<T> {
        if let Some(record) = &record {
            self.add_to_digest_and_memory(T::TABLE_ID, id.into(), record);
        }
        let before = T::table(&mut self.tables).set_or_vacate(id, record, self.epoch);
        if let Some(before) = &before {
            self.subtract_from_digest_and_memory(T::TABLE_ID, id.into(), before);
        }
        before
    }
}
