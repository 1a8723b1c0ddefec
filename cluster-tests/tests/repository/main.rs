//! Checks the structure of the workspace: its modules and source files.

mod imports;
mod layering;
mod sources;
