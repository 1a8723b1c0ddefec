//! The list of the state's tables, from which their IDs, their pages and the store's fields are generated.

/// Calls the macro `$define` with a row for each table: its field and type, its variant of a page's body, its ID, its
/// number of records per page, and the first state version that has it.
///
/// The IDs, the page sizes and the order of the rows are stored. A page of typical records is below 16 KiB.
macro_rules! with_tables {
    ($define:ident) => {
        $define! {
            tenants: Slab<crate::record::Tenant>, Tenants, TENANTS_TABLE_ID = 1, TENANTS_PER_PAGE = 8, since 1;
            pools: Slab<crate::record::Pool>, Pools, POOLS_TABLE_ID = 2, POOLS_PER_PAGE = 4, since 1;
            // The status of each pool, under the pool's ID.
            pool_statuses: Slab<crate::record::Content>, Contents,
                POOL_STATUS_TABLE_ID = 3, POOL_STATUSES_PER_PAGE = 64, since 1;
            allocations: Slab<crate::record::Allocation>, Allocations,
                ALLOCATIONS_TABLE_ID = 4, ALLOCATIONS_PER_PAGE = 16, since 1;
            strings: Slab<alloc::sync::Arc<str>>, Texts, STRINGS_TABLE_ID = 5, STRINGS_PER_PAGE = 32, since 1;
            events: PagedQueue<crate::record::Event>, Events, EVENTS_TABLE_ID = 6, EVENTS_PER_PAGE = 64, since 1;
            ended: PagedQueue<crate::record::EndedAllocation>, Ended,
                ENDED_ALLOCATIONS_TABLE_ID = 7, ENDED_ALLOCATIONS_PER_PAGE = 16, since 1;
            scopes: Slab<crate::record::ReconcileScopeRecord>, Scopes, SCOPES_TABLE_ID = 8, SCOPES_PER_PAGE = 32, since 1;
            suspects: Slab<crate::record::SuspectedOrphan>, Suspects, SUSPECTS_TABLE_ID = 9, SUSPECTS_PER_PAGE = 32, since 1;
            // Tokens and bindings.
            credentials: Slab<crate::record::Credential>, Credentials,
                CREDENTIALS_TABLE_ID = 10, CREDENTIALS_PER_PAGE = 16, since 3;
            classes: Slab<crate::record::Class>, Classes, CLASSES_TABLE_ID = 11, CLASSES_PER_PAGE = 8, since 4;
            // The old records that changes have replaced.
            replaced: PagedQueue<crate::record::Replaced>, Replaced, REPLACED_TABLE_ID = 12, REPLACED_PER_PAGE = 8, since 6;
        }
    };
}
pub(crate) use with_tables;

macro_rules! define_constants {
    ($($field:ident: $table:ident<$record:ty>, $body:ident, $id:ident = $number:literal, $size:ident = $count:literal, since $since:literal;)+) => {$(
        pub(crate) const $id: u8 = $number;
        pub(crate) const $size: usize = $count;
    )+};
}
with_tables!(define_constants);

/// The ID under which the metadata record appears in page keys and in the digest.
pub(crate) const META_TABLE_ID: u8 = 0;
