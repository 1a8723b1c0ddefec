//! Crash test scripts for creating a data directory, and for log appends, votes, new segments, truncation and purging.

use std::time::Duration;

use expect_test::expect;

use super::{SETTLE_TIME, no_setup, sample_entries, setup_several_segments, setup_three_entries};
use crate::crash_matrix::live::{SimProcess, entry_larger_than_segment, large_entry};
use crate::crash_matrix::run_crash_matrix;
use crate::world::{advance_time, log_id, sample_entry};

#[test]
fn directory_creation_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.label_step("make");
        process.open()?;
        process.label_step("form a cluster");
        process.set_cluster_id(0xfeed)?;
        process.label_step("first entry");
        process.model.extend_history(sample_entries(1..=1));
        process.append_and_apply(&sample_entries(1..=1)).await?;
        advance_time(SETTLE_TIME).await;
        Ok(())
    };
    run_crash_matrix(
        "making a directory",
        &no_setup,
        &script,
        &expect![[r#"
            make: make directory: does not open
            make: create lock: does not open
            make: sync entries of parent: does not open
            make: sync entries of root: does not open
            make: create mark of making: does not open
            make: sync entries of directory: does not open
            make: make log: does not open
            make: create segment: does not open
            make: allocate segment: does not open
            make: write segment: does not open
            make: sync segment: does not open
            make: create vote: does not open
            make: allocate vote: does not open
            make: write vote: does not open
            make: sync vote: does not open
            make: sync entries of log: does not open
            make: create new identity: does not open
            make: extend new identity: does not open
            make: sync new identity: does not open
            make: rename new identity to identity: does not open
            make: remove mark of making: does not open
            make: make snapshots: does not open
            make: sync entries of snapshots: does not open
            form a cluster: create new identity: is refused
            form a cluster: extend new identity: is refused
            form a cluster: sync new identity: is refused
            form a cluster: rename new identity to identity: is refused
            form a cluster: sync entries of directory: is refused
            first entry: write segment by log-writer: the log stops
            first entry: create segment by log-keeper: goes on
            first entry: allocate segment by log-keeper: goes on
            first entry: sync segment by log-keeper: goes on
            first entry: sync entries of log by log-keeper: goes on
            first entry: sync segment by log-writer: the log stops
        "#]],
    );
}

#[test]
fn append_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        advance_time(Duration::from_millis(20)).await;
        process.label_step("append one");
        process.append(&sample_entries(4..=4)).await?;
        process.label_step("append several");
        process.append(&sample_entries(5..=7)).await?;
        process.label_step("come to rest");
        advance_time(SETTLE_TIME).await;
        process.label_step("append after the rest");
        process.append(&sample_entries(8..=8)).await?;
        process.label_step("close");
        process.close().await;
        Ok(())
    };
    run_crash_matrix(
        "appending",
        &setup_three_entries,
        &script,
        &expect![[r#"
        append one: write segment by log-writer: the log stops
        append one: sync segment by log-writer: the log stops
        append several: write segment by log-writer: the log stops
        append several: sync segment by log-writer: the log stops
        come to rest: write segment by log-writer: the log stops
        come to rest: sync segment by log-writer: the log stops
        append after the rest: write segment by log-writer: the log stops
        append after the rest: sync segment by log-writer: the log stops
        close: write segment by log-writer: goes on
        close: sync segment by log-writer: goes on
    "#]],
    );
}

#[test]
fn saving_a_vote_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        advance_time(Duration::from_millis(20)).await;
        process.label_step("vote");
        process.vote(2).await?;
        process.vote(3).await?;
        process.label_step("append after the vote");
        let next = [sample_entry(3, 4)];
        process.append(&next).await?;
        process.label_step("vote and append at once");
        process.spawn_vote(5).await;
        process.append(&[sample_entry(5, 5)]).await
    };
    run_crash_matrix(
        "saving a vote",
        &setup_three_entries,
        &script,
        &expect![[r#"
            vote: write segment by log-writer: the log stops
            vote: sync segment by log-writer: the log stops
            vote: write vote by log-writer: the log stops
            vote: sync vote by log-writer: the log stops
            append after the vote: write segment by log-writer: the log stops
            append after the vote: sync segment by log-writer: the log stops
            vote and append at once: write segment by log-writer: the log stops
            vote and append at once: sync segment by log-writer: the log stops
            vote and append at once: write vote by log-writer: the log stops
            vote and append at once: sync vote by log-writer: the log stops
        "#]],
    );
}

#[test]
fn segment_rotation_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        advance_time(Duration::from_millis(20)).await;
        process.label_step("fill");
        for index in 4..=6 {
            process.append(&[large_entry(1, index)]).await?;
        }
        process.label_step("rotate");
        process.append(&[large_entry(1, 7)]).await?;
        advance_time(Duration::from_millis(20)).await;
        process.label_step("rotate to a group larger than a segment");
        process.append(&[entry_larger_than_segment(1, 8)]).await?;
        process.label_step("rotate before the next one is made");
        process
            .append(&[
                entry_larger_than_segment(1, 9),
                entry_larger_than_segment(1, 10),
            ])
            .await?;
        process.append(&[entry_larger_than_segment(1, 11)]).await?;
        process.label_step("rest");
        advance_time(SETTLE_TIME).await;
        Ok(())
    };
    run_crash_matrix(
        "beginning segments",
        &setup_three_entries,
        &script,
        &expect![[r#"
        fill: write segment by log-writer: the log stops
        fill: sync segment by log-writer: the log stops
        fill: create segment by log-keeper: goes on; if full, the log stops
        fill: allocate segment by log-keeper: goes on; if full, the log stops
        fill: sync segment by log-keeper: goes on
        fill: sync entries of log by log-keeper: goes on
        rotate: write segment by log-writer: the log stops
        rotate: sync segment by log-writer: the log stops
        rotate: create segment by log-keeper: goes on; if full, the log stops
        rotate: allocate segment by log-keeper: goes on; if full, the log stops
        rotate: sync segment by log-keeper: goes on
        rotate: sync entries of log by log-keeper: goes on
        rotate to a group larger than a segment: allocate segment by log-writer: the log stops
        rotate to a group larger than a segment: sync segment by log-writer: the log stops
        rotate to a group larger than a segment: write segment by log-writer: the log stops
        rotate to a group larger than a segment: create segment by log-keeper: goes on; if full, the log stops
        rotate to a group larger than a segment: allocate segment by log-keeper: goes on; if full, the log stops
        rotate to a group larger than a segment: sync segment by log-keeper: goes on
        rotate to a group larger than a segment: sync entries of log by log-keeper: goes on
        rotate before the next one is made: allocate segment by log-writer: the log stops
        rotate before the next one is made: sync segment by log-writer: the log stops
        rotate before the next one is made: write segment by log-writer: the log stops
        rotate before the next one is made: create segment by log-keeper: goes on; if full, the log stops
        rotate before the next one is made: allocate segment by log-keeper: goes on; if full, the log stops
        rotate before the next one is made: sync segment by log-keeper: goes on
        rotate before the next one is made: sync entries of log by log-keeper: goes on
        rest: write segment by log-writer: the log stops
        rest: sync segment by log-writer: the log stops
        rest: create segment by log-keeper: goes on
        rest: allocate segment by log-keeper: goes on
        rest: sync segment by log-keeper: goes on
        rest: sync entries of log by log-keeper: goes on
    "#]],
    );
}

#[test]
fn truncation_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        process.append(&sample_entries(4..=8)).await?;
        process.label_step("truncate and append");
        process.truncate(&sample_entry(1, 6)).await?;
        // Written without a sync, so a power loss may drop it and keep later writes.
        advance_time(Duration::from_millis(10)).await;
        process.append(&[sample_entry(2, 6)]).await?;
        process.label_step("truncate and rest");
        process.truncate(&sample_entry(2, 6)).await?;
        advance_time(SETTLE_TIME).await;
        process.label_step("fill");
        process.append(&[large_entry(2, 6)]).await?;
        process.append(&[large_entry(2, 7)]).await?;
        process.label_step("truncate and rotate");
        process.truncate(&large_entry(2, 7)).await?;
        // Make the next segment begin after unsynced data.
        advance_time(Duration::from_millis(10)).await;
        process.append(&[entry_larger_than_segment(3, 7)]).await?;
        process.label_step("truncate into the segment before");
        process.truncate(&large_entry(2, 6)).await?;
        process
            .append(&[sample_entry(4, 6), sample_entry(4, 7)])
            .await?;
        process.label_step("rest");
        advance_time(SETTLE_TIME).await;
        Ok(())
    };
    run_crash_matrix(
        "truncating",
        &setup_three_entries,
        &script,
        &expect![[r#"
            truncate and append: write segment by log-writer: the log stops
            truncate and append: sync segment by log-writer: the log stops
            truncate and rest: write segment by log-writer: the log stops
            truncate and rest: sync segment by log-writer: the log stops
            fill: write segment by log-writer: the log stops
            fill: sync segment by log-writer: the log stops
            fill: create segment by log-keeper: goes on; if full, the log stops
            fill: allocate segment by log-keeper: goes on; if full, the log stops
            fill: sync segment by log-keeper: goes on
            fill: sync entries of log by log-keeper: goes on
            truncate and rotate: write segment by log-writer: the log stops
            truncate and rotate: sync segment by log-writer: the log stops
            truncate and rotate: allocate segment by log-writer: the log stops
            truncate and rotate: create segment by log-keeper: goes on; if full, the log stops
            truncate and rotate: allocate segment by log-keeper: goes on; if full, the log stops
            truncate and rotate: sync segment by log-keeper: goes on
            truncate and rotate: sync entries of log by log-keeper: goes on
            truncate into the segment before: write segment by log-writer: the log stops
            truncate into the segment before: sync segment by log-writer: the log stops
            rest: create segment by log-keeper: goes on
            rest: allocate segment by log-keeper: goes on
            rest: sync segment by log-keeper: goes on
            rest: sync entries of log by log-keeper: goes on
            rest: write segment by log-writer: the log stops
            rest: sync segment by log-writer: the log stops
        "#]],
    );
}

#[test]
fn purge_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        advance_time(Duration::from_millis(20)).await;
        process.label_step("purge within a segment");
        process.purge(log_id(1, 1)).await?;
        advance_time(Duration::from_millis(20)).await;
        process.label_step("purge segments");
        process.purge(log_id(1, 8)).await?;
        advance_time(Duration::from_millis(50)).await;
        process.label_step("append");
        process.append(&[large_entry(1, 13)]).await?;
        process.label_step("purge and rotate");
        process.purge(log_id(1, 12)).await?;
        process.append(&[entry_larger_than_segment(1, 14)]).await?;
        process.label_step("rotate without a sync");
        process
            .model
            .extend_history([large_entry(1, 13), entry_larger_than_segment(1, 14)]);
        process
            .apply(&[large_entry(1, 13), entry_larger_than_segment(1, 14)])
            .await?;
        process.checkpoint().await?;
        process.purge(log_id(1, 14)).await?;
        for _ in 0..4 {
            // Some of these groups arrive during the purge's sync. Each starts a segment although no caller waits for it, and
            // the previous one must not be deleted yet.
            advance_time(Duration::from_millis(4)).await;
            for _ in 0..600 {
                process.save_committed(log_id(1, 14)).await?;
            }
        }
        advance_time(Duration::from_millis(60)).await;
        process.label_step("rest");
        advance_time(Duration::from_secs(3)).await;
        Ok(())
    };
    run_crash_matrix(
        "purging",
        &setup_several_segments,
        &script,
        &expect![[r#"
            purge within a segment: write segment by log-writer: the log stops
            purge within a segment: sync segment by log-writer: the log stops
            purge segments: write segment by log-writer: the log stops
            purge segments: sync segment by log-writer: the log stops
            purge segments: remove segment by log-keeper: goes on
            purge segments: sync entries of log by log-keeper: goes on
            append: write segment by log-writer: the log stops
            append: sync segment by log-writer: the log stops
            purge and rotate: allocate segment by log-writer: the log stops
            purge and rotate: sync segment by log-writer: the log stops
            purge and rotate: write segment by log-writer: the log stops
            purge and rotate: create segment by log-keeper: goes on; if full, the log stops
            purge and rotate: allocate segment by log-keeper: goes on; if full, the log stops
            purge and rotate: sync segment by log-keeper: goes on
            purge and rotate: sync entries of log by log-keeper: goes on
            purge and rotate: remove segment by log-keeper: goes on
            rotate without a sync: write segment by log-writer: the log stops
            rotate without a sync: extend applied store by background: checkpoints stop
            rotate without a sync: sync applied store by background: checkpoints stop
            rotate without a sync: note in applied store by background: checkpoints stop
            rotate without a sync: sync segment by log-writer: the log stops
            rotate without a sync: create segment by log-writer: the log stops
            rotate without a sync: allocate segment by log-writer: the log stops
            rotate without a sync: sync entries of log by log-writer: the log stops
            rotate without a sync: remove segment by log-keeper: goes on
            rotate without a sync: sync entries of log by log-keeper: goes on
            rest: sync segment by log-writer: the log stops
            rest: create segment by log-keeper: goes on; if full, goes on or the log stops
            rest: allocate segment by log-keeper: goes on; if full, goes on or the log stops
            rest: sync segment by log-keeper: goes on
            rest: sync entries of log by log-keeper: goes on
            rest: remove segment by log-keeper: goes on
            rest: write segment by log-writer: the log stops
        "#]],
    );
}
