//! The commands, which connect the stages.

pub(crate) mod compare;
pub(crate) mod export;
mod export_claims;
mod export_lists;
pub(crate) mod import;
mod input;
pub(crate) mod offline;
pub(crate) mod recover;
mod slices;
mod tables;
