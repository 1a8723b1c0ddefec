//! Guesses the mapping of a grid: where its tables are, and what their columns mean.

pub(crate) mod bounds;
pub(crate) mod classify;
pub(crate) mod headings;
mod name_column;
pub(crate) mod octets;
pub(crate) mod side_by_side;
pub(crate) mod tables;
