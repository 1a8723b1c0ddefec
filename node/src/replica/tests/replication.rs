//! Tests that acknowledged writes survive crashes, and that a lagging follower catches up from a snapshot.

use std::time::Duration;

use futures::future::join_all;
use ipam_types::view::EventId;
use ipam_types::watch::{EventFilter, WatchedEvent};
use raft_store::{AppliedState, BackgroundOptions, StoreStats};
use tokio::time::Instant;

use super::cluster::{TestCluster, create_claim_command, create_pool_command};

fn store_stats(cluster: &TestCluster, id: u64) -> StoreStats {
    let hold = cluster.replica(id).inner.store.lock();
    hold.as_ref().expect("the store is open").control.stats()
}

/// All events that a node retains.
fn all_events(applied: &AppliedState) -> Vec<WatchedEvent> {
    let (mut all_events, mut after) = (Vec::new(), EventId::end_of(0));
    loop {
        let everything = EventFilter::default();
        let page = applied
            .read(|state| state.watch(after, &everything, 100))
            .expect("nothing is dropped");
        all_events.extend(page.items);
        after = page.reached;
        if page.is_end {
            return all_events;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_leader_is_replaced_without_losing_acknowledged_writes() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    for round in 0..3 {
        let leader = cluster.leader().await;
        let names: Vec<String> = (0..10).map(|number| format!("c{round}-{number}")).collect();
        let before = join_all(names.iter().map(|name| cluster.claim_block(leader, name))).await;
        let term = cluster.replica(leader).status().term;
        cluster.kill(leader);
        let killed = Instant::now();
        let next = cluster.leader().await;
        let took = killed.elapsed();
        assert!(
            cluster.replica(next).status().term > term,
            "a new leader has a new term"
        );
        assert!(
            took < Duration::from_secs(10),
            "the leader is replaced: {took:?}"
        );
        let after = join_all(names.iter().map(|name| cluster.claim_block(next, name))).await;
        assert_eq!(before, after);
        cluster.start(leader).await;
        cluster.wait_until_all_ready().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_data_is_lost_when_all_nodes_are_killed_at_once() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let leader = cluster.leader().await;
    let names: Vec<String> = (0..20).map(|number| format!("c{number}")).collect();
    let before = join_all(names.iter().map(|name| cluster.claim_block(leader, name))).await;
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in 1..=3 {
        cluster.start(id).await;
    }
    cluster.wait_until_all_ready().await;
    let after = join_all(names.iter().map(|name| cluster.claim_block(2, name))).await;
    assert_eq!(before, after);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_is_too_far_behind_gets_a_snapshot() {
    let small = BackgroundOptions {
        checkpoint_bytes: 64 << 10,
        checkpoint_interval: Duration::from_millis(100),
        log_kept: 64 << 10,
        ..BackgroundOptions::default()
    };
    let mut cluster = TestCluster::start_stable(3, small).await;
    cluster.create_tenant_and_pool().await;
    let behind = cluster.follower().await;
    let leader = cluster.leader().await;
    let seen = store_stats(&cluster, behind).log_last.map(|id| id.index);
    cluster.stop(behind).await;
    let block = cluster.claim_block(leader, "while-away").await;
    // Enough entries that both other nodes purge their logs beyond this one's end, whichever becomes leader.
    let others: Vec<u64> = (1..=3).filter(|id| *id != behind).collect();
    let kept = |cluster: &TestCluster| {
        let purged = |id: &u64| store_stats(cluster, *id).log_purged.map(|id| id.index);
        others.iter().any(|id| purged(id) <= seen)
    };
    let mut number = 0;
    while kept(&cluster) {
        assert!(
            number < 100_000,
            "the log is purged: {:?}",
            store_stats(&cluster, leader)
        );
        let pools = (0..64).map(|offset| {
            let number: u32 = number + offset;
            let [_, high, middle, low] = number.to_be_bytes();
            let command = create_pool_command(
                "t",
                &format!("p{number}"),
                &format!("{}.{middle}.{low}.0/24", 20 + high),
            );
            cluster.propose_ok(leader, command)
        });
        join_all(pools).await;
        number += 64;
    }
    cluster.start(behind).await;
    cluster.wait_until_ready(behind).await;
    let last = cluster.replica(leader).applied().at();
    cluster
        .wait_until("the follower has caught up", |cluster| {
            (cluster.replica(behind).applied().at().index >= last.index).then_some(())
        })
        .await;
    assert!(
        store_stats(&cluster, behind)
            .snapshot_last
            .is_some_and(|id| Some(id.index) > seen),
        "by a snapshot"
    );
    assert_eq!(cluster.claim_block(behind, "while-away").await, block);
    let digests = || (1..=3).map(|id| cluster.replica(id).applied().digest_at(None));
    cluster
        .wait_until("all have the same state", |_| {
            let all: Vec<_> = digests().collect();
            all.iter().all(|digest| *digest == all[0]).then_some(())
        })
        .await;
    // It has the same events as the others, including those that it missed.
    let (of_leader, of_behind) = (
        all_events(cluster.replica(leader).applied()),
        all_events(cluster.replica(behind).applied()),
    );
    assert!(of_leader.len() > 64 && of_leader == of_behind);
    cluster
        .propose_ok(behind, create_claim_command("t", "p", "afterwards"))
        .await;
}
