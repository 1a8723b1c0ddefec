//! Checks the structure of the workspace: its crates, modules and source files.

mod dependencies;
mod features;
mod imports;
mod layering;
mod sources;
