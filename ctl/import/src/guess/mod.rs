//! Proposes a mapping: where the tables of a sheet are, and what their columns mean.
//!
//! These rules exist for the files that earlier releases read. Another layout gets a mapping, not a rule.

mod bounds;
mod classify;
pub(crate) mod fields;
pub(crate) mod flags;
pub(crate) mod headings;
mod name_column;
mod octets;
pub(crate) mod propose;
mod side_by_side;
pub(crate) mod tables;
