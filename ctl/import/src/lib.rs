//! `ipamctl import`, `export`, `compare` and `cluster recover`: the commands that work with files of addresses.
//!
//! ```text
//!                  exports, Terraform states, servers' files
//!            +---------------------------------------------------+
//!            |                                                   v
//! files -> read -> grid + mapping -> resolve ----------------> facts -> plan -> apply
//!           | ^                         ^                                ^
//!           v |                         |                                |
//!          guess                        +---------- inventory -----------+
//! ```
//!
//! - `read` knows the formats. Exports, Terraform states and servers' files yield facts, and all other files a `grid` of cells.
//! - A `mapping` says where a grid's tables are, and what their columns mean. `read` takes the user's mapping, or calls `guess`
//!   to propose one.
//! - `inventory` has the cluster's pools and claims as plain values.
//! - `resolve` turns the cells into facts. It reads the inventory, because the meaning of a cell can depend on the pool that has
//!   its address. It stops the import if the independent `scanner` has found an address that no row has.
//! - `facts` are networks, hosts, ranges and reservations, each with its line and its authority.
//! - `plan` decides from the facts and the inventory. It knows no format, and does no I/O.
//! - `apply` sends a plan, and reports the result of each row.
//!
//! `commands` connects the stages. `cluster-tests/tests/repository/layering.rs` enforces the direction of their imports.
//!
//! 1. An import streams ipamd's own format. It reads and checks all other files before it changes anything.
//! 2. Each fact asks for exact blocks, under names that follow from the files alone. So a command can be repeated.
//! 3. Every row is created, changed, unchanged, skipped with a reason, or refused with its line and a reason.

mod apply;
mod args;
mod commands;
mod facts;
mod grid;
mod guess;
mod inventory;
mod mapping;
mod plan;
mod read;
mod resolve;
mod scanner;
mod text;

pub use args::{Compare, Export, ExportFormat, Exported, Import, RecoverFlags, Source, ZoneOrigin};
pub use commands::compare::run as compare;
pub use commands::export::run as export;
pub use commands::import::run as import;
pub use commands::offline::OfflinePlan;
pub use commands::recover::run as recover;
pub use inventory::agents;
pub use inventory::claims::{Inventory, is_node_block_pool};
