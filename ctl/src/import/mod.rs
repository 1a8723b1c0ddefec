//! `ipamctl import` and `ipamctl export`: transfers pools and claims from and to files, with a million rows or more.
//!
//! An import is one pipeline: `read` turns files into rows and tables (with `formats`, `systems` and `native_format`), `sheet`
//! classifies the tables, `plan` yields the steps, and `apply` sends them.
//!
//! 1. ipamd's own format is streamed: only a page or a few batches are in memory. Other tables are read completely before anything
//!    is changed.
//! 2. Each row asks for exact blocks under names that follow from the files alone. So an import can be repeated.
//! 3. Every row is created, changed, unchanged, skipped with a reason, or refused with its line and a reason.

mod address;
mod apply;
mod class_requests;
mod columns;
mod export;
mod exported_pool;
mod files;
mod formats;
mod formula_escape;
mod grid;
mod headings;
mod native_format;
mod octets;
mod parsed_row;
mod plan;
mod pool_requests;
mod pools;
mod read;
mod report;
mod sanitize_names;
mod sheet;
mod spaces;
mod split;
mod step;
mod systems;

pub(crate) use apply::run as import;
pub(crate) use export::run as export;
pub(crate) use plan::Plan;
pub(crate) use step::{RowRef, Step, is_name_of_row};
