//! The benchmarks of `ipam-bench`, one per file.

pub(crate) mod backup;
pub(crate) mod claims;
pub(crate) mod compare;
pub(crate) mod compare_builds;
pub(crate) mod distance;
pub(crate) mod growth;
pub(crate) mod import;
pub(crate) mod import_growth;
pub(crate) mod leader_kill;
pub(crate) mod plans;
pub(crate) mod pods;
pub(crate) mod publish;
pub(crate) mod reads;
pub(crate) mod scale;
pub(crate) mod stalls;
