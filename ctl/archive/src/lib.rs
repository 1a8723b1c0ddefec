//! The event archive: all events of a cluster in one JSON Lines file per day, and history queries on those files.
//!
//! Invariants:
//! 1. Records are numbered by `seq` without holes, across files. A missing number is a deleted or damaged record.
//! 2. A record is synced before anything depends on it. The checkpoint is saved later, and is rolled forward from the
//!    files.
//! 3. Events that the archive could not get leave a `gap` record in their place.
//! 4. A *segment* is a range of records with no gap and no missing number. It has a *baseline* if it contains the
//!    cluster's first event or a whole snapshot of the allocations. A segment with a baseline names every holder of its
//!    period, because each holder either has an event in the segment or is in the snapshot.
//! 5. An answer that the records do not prove is "unknown".

mod block_key;
mod checkpoint;
mod evidence;
mod files;
mod follow;
mod history;
mod line;
mod lookup;
mod pools;
mod record;
#[cfg(test)]
mod tests;
mod timeline;
mod writer;

pub use follow::run;
pub use history::{ArchivedAllocation, HistoryFilter, HistoryResult, history};
pub use lookup::{LookupRequest, LookupResult, lookup};
