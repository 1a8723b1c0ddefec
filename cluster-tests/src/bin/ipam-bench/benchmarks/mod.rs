//! The benchmarks of `ipam-bench`, one per file.

pub(crate) mod access;
pub(crate) mod batches;
pub(crate) mod claims;
pub(crate) mod compare_builds;
pub(crate) mod endurance;
pub(crate) mod expiry;
pub(crate) mod full;
pub(crate) mod high_latency;
pub(crate) mod kubernetes;
pub(crate) mod leader_kill;
pub(crate) mod overload;
pub(crate) mod plans;
pub(crate) mod pods;
pub(crate) mod reads;
pub(crate) mod search;
pub(crate) mod users;
pub(crate) mod watchers;
