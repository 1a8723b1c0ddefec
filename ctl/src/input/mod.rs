//! Reads the input files of all commands: text, tables, workbooks, JSON and YAML.
//!
//! 1. [`text`] decodes a file in any supported encoding, and recognizes binary files.
//! 2. [`table`] splits text into rows, each with its line, and [`workbook`] reads the rows of a spreadsheet.
//! 3. [`documents`] reads JSON and YAML as trees, [`json`] streams JSON objects, and [`list`] reads plain lists.
//!
//! A file that cannot be read as a whole is refused with the reason. Nothing is skipped silently.

pub(crate) mod documents;
pub(crate) mod json;
pub(crate) mod list;
mod ods_merges;
pub(crate) mod table;
pub(crate) mod text;
mod tree;
pub(crate) mod workbook;

pub(crate) use tree::{Tree, from_yaml};
