//! Parses and writes single values: addresses, names and the cells of CSV.

pub(crate) mod address;
pub(crate) mod bounds;
pub(crate) mod columns;
pub(crate) mod formula_escape;
pub(crate) mod sanitize_names;
pub(crate) mod status_words;
pub(crate) mod word_list;
pub(crate) mod words;
