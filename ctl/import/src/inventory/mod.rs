//! The pools, claims and allocations of the cluster, as plain values. Only `loader` and `support` send requests.

pub mod agents;
pub(crate) mod allocations;
pub(crate) mod claims;
pub(crate) mod dhcp_ranges;
pub(crate) mod loader;
pub(crate) mod pool_block;
pub(crate) mod pools;
pub(crate) mod support;
