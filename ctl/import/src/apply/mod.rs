//! Sends plans to the cluster.

pub(crate) mod import;
pub(crate) mod recovery;
