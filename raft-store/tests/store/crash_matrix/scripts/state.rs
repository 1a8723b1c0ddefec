//! Crash test scripts for writing checkpoints, and for building, receiving and installing snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use expect_test::expect;
use openraft::EntryPayload;
use raft_store::types::{LogEntry, Member, Membership};

use super::{SETTLE_TIME, sample_entries, setup_three_entries};
use crate::crash_matrix::live::{PeerSnapshot, ScriptResult, SimProcess, large_entry};
use crate::crash_matrix::run_crash_matrix;
use crate::world::{SimHost, advance_time, build_snapshot_up_to, log_id, sample_entry};

/// A membership, which is stored with the allocator's state.
fn membership_entry(index: u64) -> LogEntry {
    let members = BTreeMap::from([(1, Member::default()), (2, Member::default())]);
    LogEntry {
        log_id: log_id(1, index),
        payload: EntryPayload::Membership(
            Membership::new(vec![BTreeSet::from([1, 2])], members).expect("the voters are members"),
        ),
    }
}

fn build_peer_snapshot(last: u64) -> PeerSnapshot {
    let (snapshot, bytes, _) = build_snapshot_up_to(&SimHost::new(1), last);
    PeerSnapshot { snapshot, bytes }
}

#[test]
fn checkpoint_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        let next = [
            membership_entry(4),
            sample_entry(1, 5),
            large_entry(1, 6),
            sample_entry(1, 7),
            sample_entry(1, 8),
        ];
        process.model.extend_history(next.clone());
        process.label_step("first entries");
        process.append_and_apply(&next[..3]).await?;
        process.label_step("first checkpoint");
        process.checkpoint().await?;
        advance_time(Duration::from_millis(50)).await;
        process.label_step("further entry");
        process.append_and_apply(&next[3..4]).await?;
        process.label_step("second checkpoint");
        process.checkpoint().await?;
        advance_time(Duration::from_millis(50)).await;
        process.label_step("another entry");
        process.append_and_apply(&next[4..]).await?;
        process.label_step("third checkpoint");
        process.checkpoint().await?;
        advance_time(Duration::from_millis(50)).await;
        Ok(())
    };
    run_crash_matrix(
        "taking checkpoints",
        &setup_three_entries,
        &script,
        &expect![[r#"
        first entries: write segment by log-writer: the log stops
        first entries: sync segment by log-writer: the log stops
        first checkpoint: extend applied store by background: checkpoints stop
        first checkpoint: sync applied store by background: checkpoints stop
        first checkpoint: note in applied store by background: checkpoints stop
        further entry: write segment by log-writer: the log stops
        further entry: sync segment by log-writer: the log stops
        second checkpoint: extend applied store by background: checkpoints stop
        second checkpoint: sync applied store by background: checkpoints stop
        second checkpoint: note in applied store by background: checkpoints stop
        another entry: write segment by log-writer: the log stops
        another entry: sync segment by log-writer: the log stops
        third checkpoint: extend applied store by background: checkpoints stop
        third checkpoint: sync applied store by background: checkpoints stop
        third checkpoint: note in applied store by background: checkpoints stop
    "#]],
    );
}

#[test]
fn snapshot_build_is_crash_safe() {
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        let next = [membership_entry(4), sample_entry(1, 5), large_entry(1, 6)];
        process.model.extend_history(next.clone());
        process.label_step("first entries");
        process.append_and_apply(&next[..2]).await?;
        process.label_step("first snapshot");
        process.build_snapshot().await?;
        process.label_step("further entry");
        process.append_and_apply(&next[2..]).await?;
        process.label_step("second snapshot");
        process.build_snapshot().await
    };
    run_crash_matrix(
        "building snapshots",
        &setup_three_entries,
        &script,
        &expect![[r#"
        first entries: write segment by log-writer: the log stops
        first entries: sync segment by log-writer: the log stops
        first snapshot: create unnamed snapshot by background: goes on
        first snapshot: extend unnamed snapshot by background: goes on
        first snapshot: sync unnamed snapshot by background: goes on
        first snapshot: rename unnamed snapshot to built snapshot by background: goes on
        first snapshot: sync entries of snapshots by background: goes on
        further entry: write segment by log-writer: the log stops
        further entry: sync segment by log-writer: the log stops
        second snapshot: create unnamed snapshot by background: goes on
        second snapshot: extend unnamed snapshot by background: goes on
        second snapshot: sync unnamed snapshot by background: goes on
        second snapshot: rename unnamed snapshot to built snapshot by background: goes on
        second snapshot: sync entries of snapshots by background: goes on
        second snapshot: remove built snapshot by background: goes on
    "#]],
    );
}

/// A store whose three entries are in a checkpoint.
async fn setup_checkpointed_entries(process: &mut SimProcess<'_>) -> ScriptResult {
    process.open()?;
    process.model.extend_history(sample_entries(1..=3));
    process.append_and_apply(&sample_entries(1..=3)).await?;
    process.checkpoint().await?;
    process.close().await;
    Ok(())
}

#[test]
fn snapshot_receive_is_crash_safe() {
    let (first, second) = (build_peer_snapshot(10), build_peer_snapshot(20));
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        process.model.extend_history(sample_entries(4..=21));
        advance_time(Duration::from_millis(20)).await;
        process.label_step("receive");
        let file = process.receive_snapshot(&first).await?;
        process.label_step("install and purge");
        process.install_snapshot(&first, file).await?;
        process.label_step("build of what was installed");
        process.build_snapshot().await?;
        process.label_step("checkpoint of what was installed");
        process.checkpoint().await?;
        advance_time(Duration::from_millis(50)).await;
        process.label_step("receive another");
        let file = process.receive_snapshot(&second).await?;
        process.label_step("install and purge again");
        process.install_snapshot(&second, file).await?;
        process.label_step("append");
        process.append_and_apply(&sample_entries(21..=21)).await?;
        advance_time(SETTLE_TIME).await;
        Ok(())
    };
    run_crash_matrix(
        "receiving snapshots",
        &setup_checkpointed_entries,
        &script,
        &expect![[r#"
            receive: create unnamed snapshot: goes on
            receive: extend unnamed snapshot: goes on
            receive: sync unnamed snapshot by background: goes on
            receive: rename unnamed snapshot to received snapshot by background: goes on
            receive: sync entries of snapshots by background: goes on
            install and purge: write segment by log-writer: the log stops
            install and purge: sync segment by log-writer: the log stops
            build of what was installed: create unnamed snapshot by background: goes on
            build of what was installed: extend unnamed snapshot by background: goes on
            build of what was installed: sync unnamed snapshot by background: goes on
            build of what was installed: remove unnamed snapshot by background: goes on
            checkpoint of what was installed: extend applied store by background: checkpoints stop
            checkpoint of what was installed: sync applied store by background: checkpoints stop
            checkpoint of what was installed: note in applied store by background: checkpoints stop
            receive another: create unnamed snapshot: goes on
            receive another: extend unnamed snapshot: goes on
            receive another: sync unnamed snapshot by background: goes on
            receive another: rename unnamed snapshot to received snapshot by background: goes on
            receive another: sync entries of snapshots by background: goes on
            receive another: remove received snapshot by background: goes on
            install and purge again: write segment by log-writer: the log stops
            install and purge again: sync segment by log-writer: the log stops
            append: write segment by log-writer: the log stops
            append: sync segment by log-writer: the log stops
        "#]],
    );
}

#[test]
fn snapshot_install_without_prior_receive_is_crash_safe() {
    let foreign = build_peer_snapshot(10);
    let script = async |process: &mut SimProcess<'_>| {
        process.start().await?;
        process.model.extend_history(sample_entries(4..=11));
        advance_time(Duration::from_millis(20)).await;
        process.label_step("deliver");
        let file = process.deliver_snapshot_bytes(&foreign)?;
        process.label_step("install and purge");
        process.install_snapshot(&foreign, file).await?;
        process.label_step("append");
        process.append_and_apply(&sample_entries(11..=11)).await?;
        advance_time(SETTLE_TIME).await;
        Ok(())
    };
    run_crash_matrix(
        "installing a snapshot",
        &setup_three_entries,
        &script,
        &expect![[r#"
            deliver: create unnamed snapshot: is refused
            deliver: extend unnamed snapshot: is refused
            install and purge: sync unnamed snapshot by background: snapshots stop
            install and purge: rename unnamed snapshot to received snapshot by background: snapshots stop
            install and purge: sync entries of snapshots by background: snapshots stop
            append: write segment by log-writer: the log stops
            append: sync segment by log-writer: the log stops
        "#]],
    );
}

/// Flips a bit in the newest snapshot, which makes it useless.
fn damage_snapshot(process: &mut SimProcess<'_>) -> ScriptResult {
    let files = process.host.disk.files();
    let newest = files
        .iter()
        .find(|(path, _)| path.to_string_lossy().ends_with(".snapshot"));
    let (path, size) = newest.expect("a snapshot was built");
    let middle = usize::try_from(size / 2).expect("it is small");
    process.host.disk.damage(path, middle, 0x20)?;
    process.model.record_snapshot_lost();
    Ok(())
}

#[test]
fn replacing_a_corrupt_snapshot_is_crash_safe() {
    let base = async |process: &mut SimProcess<'_>| {
        process.open()?;
        process.model.extend_history(sample_entries(1..=3));
        process.append_and_apply(&sample_entries(1..=3)).await?;
        process.build_snapshot().await?;
        damage_snapshot(process)?;
        process.close().await;
        Ok(())
    };
    let script = async |process: &mut SimProcess<'_>| {
        process.label_step("open");
        process.start().await?;
        advance_time(Duration::from_millis(20)).await;
        process.label_step("build");
        process.build_snapshot().await?;
        damage_snapshot(process)?;
        process.label_step("build anew");
        process.store().control.snapshot_recheck().await;
        Ok(())
    };
    run_crash_matrix(
        "replacing a damaged snapshot",
        &base,
        &script,
        &expect![[r#"
            open: sync entries of directory: does not open
            open: sync entries of snapshots: does not open
            open: rename built snapshot to damaged snapshot: does not open
            open: remove segment: does not open
            open: sync entries of log: does not open
            open: write segment: does not open
            open: sync segment: does not open
            open: write vote: does not open
            open: sync vote: does not open
            open: create segment by log-keeper: goes on
            open: allocate segment by log-keeper: goes on
            open: sync segment by log-keeper: goes on
            open: sync entries of log by log-keeper: goes on
            build: create unnamed snapshot by background: goes on
            build: extend unnamed snapshot by background: goes on
            build: sync unnamed snapshot by background: goes on
            build: rename unnamed snapshot to built snapshot by background: goes on
            build: sync entries of snapshots by background: goes on
            build anew: create unnamed snapshot by background: goes on
            build anew: extend unnamed snapshot by background: goes on
            build anew: sync unnamed snapshot by background: goes on
            build anew: rename unnamed snapshot to built snapshot by background: goes on
            build anew: sync entries of snapshots by background: goes on
            build anew: rename built snapshot to damaged snapshot by background: goes on
        "#]],
    );
}
