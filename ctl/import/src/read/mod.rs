//! Reads the files of an import. Exports, Terraform states and servers' files yield facts, and all other files yield
//! grids of cells.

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
