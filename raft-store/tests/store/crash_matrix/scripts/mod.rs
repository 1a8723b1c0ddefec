//! The crash test scripts, with the expected effect of a disk error at each of their I/O operations.
//!
//! Operations before a script's first named step are tested too, but are not listed.

mod log;
mod state;
mod whole;

use std::time::Duration;

use raft_store::types::LogEntry;

use super::live::{ScriptResult, SimProcess, large_entry};
use crate::world::sample_entry;

/// Long enough for background work: the sync marker, preallocation and deletions.
const SETTLE_TIME: Duration = Duration::from_millis(300);

fn sample_entries(indexes: impl IntoIterator<Item = u64>) -> Vec<LogEntry> {
    indexes
        .into_iter()
        .map(|index| sample_entry(1, index))
        .collect()
}

/// No setup.
async fn no_setup(_live: &mut SimProcess<'_>) -> ScriptResult {
    Ok(())
}

/// A store with three entries.
async fn setup_three_entries(process: &mut SimProcess<'_>) -> ScriptResult {
    process.open()?;
    process.model.extend_history(sample_entries(1..=3));
    process.append_and_apply(&sample_entries(1..=3)).await?;
    process.close().await;
    Ok(())
}

/// A store with twelve entries over several segments, all in a checkpoint and in a snapshot.
async fn setup_several_segments(process: &mut SimProcess<'_>) -> ScriptResult {
    process.open()?;
    let all: Vec<_> = (1..=12).map(|index| large_entry(1, index)).collect();
    process.model.extend_history(all.clone());
    for entry in &all {
        process
            .append_and_apply(std::slice::from_ref(entry))
            .await?;
    }
    process.checkpoint().await?;
    process.build_snapshot().await?;
    process.close().await;
    Ok(())
}
