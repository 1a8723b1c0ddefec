//! Tests with slow disks: the leader replicates entries while its own disk syncs them, and commits only after that sync.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::cluster::{Cluster, claim, envelope};
use crate::replica::Consistency;

/// Of a log: it writes, syncs and tells of it, a step each.
const STEP: Duration = Duration::from_millis(50);

async fn claimed_within(cluster: &Cluster, id: u64, name: &str) -> Duration {
    let begun = Instant::now();
    cluster.claimed(id, name).await;
    begun.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_is_answered_only_when_the_leaders_own_disk_has_it() {
    let cluster = Cluster::formed(3).await;
    cluster.with_pool().await;
    for number in 0..3 {
        let leader = cluster.leader().await;
        cluster.slow_log(leader, STEP);
        let took = claimed_within(&cluster, leader, &format!("c{number}")).await;
        // Both followers had it after a few milliseconds.
        assert!(took >= STEP * 2, "written and synced in {took:?}");
        cluster.slow_log(leader, Duration::ZERO);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_claim_waits_for_one_sync_and_not_for_two() {
    let cluster = Cluster::formed(3).await;
    cluster.with_pool().await;
    (1..=3).for_each(|id| cluster.slow_log(id, STEP));
    let mut quickest = Duration::MAX;
    for number in 0..5 {
        let leader = cluster.leader().await;
        let took = claimed_within(&cluster, leader, &format!("c{number}")).await;
        quickest = quickest.min(took);
    }
    // Three steps of a log, not six.
    assert!(quickest < STEP * 5, "{quickest:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_stalls_is_replaced() {
    let cluster = Cluster::formed(3).await;
    cluster.with_pool().await;
    let stalled = cluster.leader().await;
    cluster.slow_log(stalled, Duration::from_secs(2));
    // What waits for the disk: nothing more is needed for the others to notice.
    let replica = cluster.replica(stalled).clone();
    let waiting = tokio::spawn(async move {
        let deadline = Duration::from_secs(1);
        replica
            .propose(envelope(claim("t", "p", "a")), deadline)
            .await
    });
    // Reads ask the leader whether it still leads; they must not keep it in office.
    let other = stalled % 3 + 1;
    let readers = [stalled, other].map(|id| {
        let replica = cluster.replica(id).clone();
        tokio::spawn(async move {
            loop {
                let deadline = Duration::from_millis(50);
                drop(
                    replica
                        .read_ready(Consistency::Linearizable, deadline)
                        .await,
                );
                sleep(Duration::from_millis(10)).await;
            }
        })
    });
    let next = cluster
        .until("another one leads", |cluster| {
            let leader = cluster.replica(other).status().leader;
            leader.filter(|leader| *leader != stalled)
        })
        .await;
    readers.iter().for_each(tokio::task::JoinHandle::abort);
    drop(waiting.await);
    cluster.slow_log(stalled, Duration::ZERO);
    cluster.claimed(next, "b").await;
}
