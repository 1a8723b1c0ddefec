//! Crash test scripts for opening a directory with leftovers from earlier crashes, and for all operations running
//! together.

use std::path::Path;
use std::time::Duration;

use expect_test::expect;
use raft_store::env::Fs;

use super::{SETTLE_TIME, sample_entries, setup_several_segments, setup_three_entries};
use crate::crash_matrix::live::{ScriptResult, SimProcess, large_entry};
use crate::crash_matrix::run_crash_matrix;
use crate::world::{DATA_DIR, advance_time, log_id, sample_entry};

/// Creates crash leftovers: an unsynced group, torn sectors after it, a segment whose deletion is not durable, and
/// incomplete or obsolete files.
async fn setup_crash_leftovers(process: &mut SimProcess<'_>) -> ScriptResult {
    setup_several_segments(process).await?;
    process.start().await?;
    process.purge(log_id(1, 8)).await?;
    process.model.extend_history(sample_entries(13..=14));
    process.append_and_apply(&sample_entries(13..=14)).await?;
    advance_time(SETTLE_TIME).await;
    process.truncate(&sample_entry(1, 15)).await?;
    advance_time(Duration::from_millis(10)).await;
    let disk = &process.host.disk;
    let segments = process.host.segments();
    let [.., current, _ahead] = segments.as_slice() else {
        panic!("the log has a segment and the next one: {segments:?}");
    };
    let current = disk.open(current)?;
    current.write_at(current.size()? - 700, b"torn")?;
    let dir = Path::new(DATA_DIR);
    let files = [
        "making",
        "identity.tmp",
        "wal/0000000000000001.wal",
        "snapshots/0000000000000007.tmp",
        "snapshots/00000000000000000001-0000000000000001.built.snapshot",
        "snapshots/00000000000000000001-0000000000000002.built.snapshot.damaged",
        "snapshots/00000000000000000001-0000000000000003.built.snapshot.damaged",
        "snapshots/00000000000000000001-0000000000000004.built.snapshot.damaged",
    ];
    for name in files {
        disk.create(&dir.join(name))?.write_at(0, b"left over")?;
    }
    Ok(())
}

#[test]
fn recovery_from_crash_leftovers_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.label_step("open");
        process.start().await?;
        process.label_step("form a cluster");
        process.set_cluster_id(0xfeed)?;
        process.label_step("append");
        process.append(&sample_entries(15..=15)).await?;
        advance_time(SETTLE_TIME).await;
        Ok(())
    };
    run_crash_matrix(
        "opening with leftovers",
        &setup_crash_leftovers,
        &script,
        &expect![[r#"
            open: remove mark of making: does not open
            open: sync entries of directory: does not open
            open: sync entries of snapshots: does not open
            open: remove unnamed snapshot: does not open
            open: remove built snapshot: does not open
            open: remove damaged snapshot: does not open
            open: remove segment: does not open
            open: sync entries of log: does not open
            open: write segment: does not open
            open: sync segment: does not open
            open: write vote: does not open
            open: sync vote: does not open
            open: create segment by log-keeper: goes on; if full, is refused
            open: allocate segment by log-keeper: goes on; if full, is refused
            open: sync segment by log-keeper: goes on
            open: sync entries of log by log-keeper: goes on
            form a cluster: remove new identity: is refused
            form a cluster: create new identity: is refused
            form a cluster: extend new identity: is refused
            form a cluster: sync new identity: is refused
            form a cluster: rename new identity to identity: is refused
            form a cluster: sync entries of directory: is refused
            append: write segment by log-writer: the log stops
            append: sync segment by log-writer: the log stops
        "#]],
    );
}

#[test]
fn concurrent_operations_are_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.open_with_options(|options| {
            options.background.checkpoint_bytes = 4 << 10;
            options.background.checkpoint_interval = Duration::from_millis(20);
        })?;
        process.replay().await?;
        let all: Vec<_> = (4..=18)
            .map(|index| {
                if index % 3 == 0 {
                    large_entry(1, index)
                } else {
                    sample_entry(1, index)
                }
            })
            .collect();
        process.model.extend_history(all.clone());
        process.label_step("work");
        for entry in &all {
            process
                .append_and_apply(std::slice::from_ref(entry))
                .await?;
            if entry.log_id.index % 5 == 0 {
                process.spawn_snapshot_build().await;
            }
            if let Some(id) = process.store().control.purge_due() {
                process.purge(id).await?;
            }
        }
        process.label_step("come to rest");
        advance_time(Duration::from_secs(1)).await;
        Ok(())
    };
    run_crash_matrix(
        "all at once",
        &setup_three_entries,
        &script,
        &expect![[r#"
        work: write segment by log-writer: the log stops
        work: sync segment by log-writer: the log stops
        work: create unnamed snapshot by background: goes on; if full, checkpoints stop
        work: extend unnamed snapshot by background: goes on; if full, checkpoints stop
        work: sync unnamed snapshot by background: goes on
        work: rename unnamed snapshot to built snapshot by background: goes on
        work: sync entries of snapshots by background: goes on
        work: create segment by log-keeper: goes on; if full, checkpoints stop
        work: allocate segment by log-keeper: goes on; if full, checkpoints stop
        work: sync segment by log-keeper: goes on
        work: sync entries of log by log-keeper: goes on
        work: extend applied store by background: checkpoints stop
        work: sync applied store by background: checkpoints stop
        work: note in applied store by background: checkpoints stop
        work: remove built snapshot by background: goes on
        come to rest: write segment by log-writer: the log stops
        come to rest: sync segment by log-writer: the log stops
        come to rest: extend applied store by background: checkpoints stop
        come to rest: sync applied store by background: checkpoints stop
        come to rest: remove segment by log-keeper: goes on
        come to rest: sync entries of log by log-keeper: goes on
        come to rest: note in applied store by background: checkpoints stop
    "#]],
    );
}
