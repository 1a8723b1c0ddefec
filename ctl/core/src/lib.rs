//! The parts of `ipamctl` that its commands, the import and the archive share: flags, settings, errors, input and output.

pub mod args;
pub mod clock;
pub mod context;
pub mod failure;
pub mod input;
pub mod manifest;
pub mod marks;
pub mod out_of_policy;
pub mod output;
pub mod pool_notes;
pub mod progress;
pub mod sanitize;
pub mod settings;
pub mod values;
pub mod vlans;
mod yaml;
