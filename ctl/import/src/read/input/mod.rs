//! Splits files into rows, each with its line: [`table`] reads CSV, [`workbook`] spreadsheets, and [`json`] a stream of objects.

pub(crate) mod comments;
pub(crate) mod json;
pub(crate) mod markdown;
mod ods_merges;
pub(crate) mod table;
pub(crate) mod workbook;
mod xls_size;

#[cfg(test)]
mod workbook_tests;
