//! Read-only queries of the current state: lists, address lookup, pool map, pool tree, free blocks and search.

pub(super) mod candidates;
pub(super) mod cells;
mod claim_order;
pub(super) mod free_space;
pub(super) mod list;
pub(super) mod list_allocations;
pub(super) mod list_by_claim;
pub(super) mod list_everywhere;
pub(super) mod listing;
pub(super) mod lookup;
pub(super) mod map;
pub(super) mod outline;
pub(super) mod page;
pub(super) mod pool_loads;
pub(super) mod pool_order;
pub mod search;
pub(super) mod search_scope;
pub(super) mod tree;
