//! Reads files. Exact formats yield facts, and all others grids.

mod csv_file;
pub(crate) mod files;
pub(crate) mod formats;
mod free_text;
mod input;
mod items;
pub(crate) mod native_format;
pub(crate) mod open;
pub(crate) mod options;
pub(crate) mod parsed_row;
mod servers;
mod systems;
pub(crate) mod tables;
mod terraform_state;
pub(crate) mod text_file;
