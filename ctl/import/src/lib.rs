//! `ipamctl import` and `ipamctl export`: transfers pools and claims from and to files, with a million rows or more.
//!
//! An import is one pipeline: `read` turns files into rows and tables (with `formats`, `systems` and `native_format`), `sheet`
//! classifies the tables, `pipeline` yields the steps, and `apply` sends them. `servers` reads zones and DHCP configurations.
//!
//! 1. ipamd's own format is streamed: only a page or a few batches are in memory. Other tables are read completely before anything
//!    is changed.
//! 2. Each row asks for exact blocks under names that follow from the files alone. So an import can be repeated.
//! 3. Every row is created, changed, unchanged, skipped with a reason, or refused with its line and a reason.
//! 4. `scanner` searches the raw input of tables independently. An address that nothing accounts for stops the import.
//! 5. `sheet::plan_check` compares the finished plan with the rows. A mask, name or MAC address that differs stops the import.

mod address;
mod apply;
mod args;
mod claim_requests;
mod class_requests;
mod columns;
mod dhcp_ranges;
mod evidence;
mod export;
mod export_claims;
mod exported_pool;
mod files;
mod findings;
mod formats;
mod formula_escape;
mod free_text;
mod grid;
mod headings;
mod input;
mod native_format;
mod observe;
mod observed;
mod octets;
mod offline;
mod open;
mod parsed_row;
mod pipeline;
mod pool_requests;
mod pools;
mod read;
mod report;
mod sanitize_names;
mod scanner;
mod servers;
mod sheet;
mod side_by_side;
mod skip_reason;
mod spaces;
mod split;
mod step;
mod systems;
mod terraform_state;

pub use apply::run as import;
pub use args::{Compare, Export, ExportFormat, Exported, Import, Source, ZoneOrigin};
pub use dhcp_ranges::leased_ranges;
pub use evidence::{Evidence, RowKind, TerraformResource};
pub use export::run as export;
pub use files::ImportInputs;
pub use observed::{Observed, Sighting, rows_for_import};
pub use offline::OfflinePlan;
pub use pipeline::ImportPipeline;
pub use skip_reason::SkipReason;
pub use step::{ImportStep, RowRef, is_name_of_row};
