//! Impolite users of the HTTP API, which work in tenants of their own beside a fault test's workload.
//!
//! They need only the nodes' addresses, so tests also run them against a cluster without faults.

mod greedy;
mod reader;
mod session;

pub use greedy::{GreedyTenant, SERIES_LENGTH_MAX, tenant_commands};
pub use reader::{ListReader, PagedList};
