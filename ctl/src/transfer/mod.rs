//! Exports lists to files, and imports pools and claims from files, with a million rows or more.
//!
//! 1. Only a page or a few batches are in memory, however long the file is.
//! 2. Each row asks for an exact block under a name that follows from the row alone. So an import can be repeated: existing
//!    claims
//!    stay unchanged.
//! 3. Every row is created, changed, unchanged, skipped with a reason, or refused with its line and a reason.
//!
//! `own` reads tables with ipamd's own headings, as an export writes them; `sheet` reads all others: `cells` a row, `address` a
//! cell. `spaces` finds the pool of each row.

mod address;
mod cells;
mod columns;
mod export;
mod from;
mod guard;
mod headings;
mod hosts;
mod import;
mod make_pools;
mod named;
mod own;
mod pools;
mod report;
mod rows;
mod said;
mod sheet;
mod spaces;

pub(crate) use export::run as export;
pub(crate) use import::run as import;
