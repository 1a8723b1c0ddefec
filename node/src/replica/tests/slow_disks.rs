//! Tests with slow disks: the leader replicates entries while its own disk syncs them, and commits only after that sync.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::cluster::{TestCluster, create_claim_command, test_envelope};
use crate::replica::Consistency;

/// The duration of each step of a log: write, sync and notification.
const LOG_STEP_LATENCY: Duration = Duration::from_millis(50);

async fn measure_claim_latency(cluster: &TestCluster, id: u64, name: &str) -> Duration {
    let started = Instant::now();
    cluster.claim_block(id, name).await;
    started.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn claim_is_acknowledged_only_after_the_leader_syncs_it() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    for number in 0..3 {
        let leader = cluster.leader().await;
        cluster.set_log_latency(leader, LOG_STEP_LATENCY);
        let took = measure_claim_latency(&cluster, leader, &format!("c{number}")).await;
        // Both followers had it after a few milliseconds.
        assert!(
            took >= LOG_STEP_LATENCY * 2,
            "written and synced in {took:?}"
        );
        cluster.set_log_latency(leader, Duration::ZERO);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_and_followers_sync_a_claim_in_parallel() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    (1..=3).for_each(|id| cluster.set_log_latency(id, LOG_STEP_LATENCY));
    let mut quickest = Duration::MAX;
    for number in 0..200 {
        let leader = cluster.leader().await;
        let took = measure_claim_latency(&cluster, leader, &format!("c{number}")).await;
        // Three steps of a log, not six. Load only adds time, so one quick claim proves it.
        if took < LOG_STEP_LATENCY * 5 {
            return;
        }
        quickest = quickest.min(took);
    }
    panic!("the quickest claim took {quickest:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_a_stalled_disk_is_replaced() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let stalled = cluster.leader().await;
    cluster.set_log_latency(stalled, Duration::from_secs(2));
    // One write that waits for the disk is enough for the others to notice.
    let replica = cluster.replica(stalled).clone();
    let waiting = tokio::spawn(async move {
        let deadline = Duration::from_secs(1);
        replica
            .propose(test_envelope(create_claim_command("t", "p", "a")), deadline)
            .await
    });
    // Reads confirm leadership, but must not keep a stalled leader elected.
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
        .wait_until("another one leads", |cluster| {
            let leader = cluster.replica(other).status().leader;
            leader.filter(|leader| *leader != stalled)
        })
        .await;
    readers.iter().for_each(tokio::task::JoinHandle::abort);
    drop(waiting.await);
    cluster.set_log_latency(stalled, Duration::ZERO);
    cluster.claim_block(next, "b").await;
}
