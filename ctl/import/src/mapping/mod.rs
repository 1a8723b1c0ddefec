//! What the columns of a table mean.

pub(crate) mod column_statistics;
pub(crate) mod field;
pub(crate) mod native_headings;
pub(crate) mod vocabulary;
