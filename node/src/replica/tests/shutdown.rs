//! Tests of graceful shutdown: a stopping leader transfers leadership without failing any command.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use super::cluster::{TEST_REQUEST_TIMEOUT, TestCluster, create_claim_command, test_envelope};
use crate::peers::PeerTarget;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{Reply, Request};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_claim_returns_same_block_after_the_leader_stops() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let block = cluster.claim_block(1, "a").await;
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    let next = cluster.leader().await;
    assert_ne!(next, leader);
    for id in (1..=3).filter(|id| *id != leader) {
        assert_eq!(cluster.claim_block(id, "a").await, block);
    }
    cluster.start(leader).await;
    cluster.wait_until_ready(leader).await;
    assert_eq!(cluster.claim_block(leader, "a").await, block);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graceful_leader_shutdown_fails_no_command() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let leader = cluster.leader().await;
    let done = Arc::new(AtomicBool::new(false));
    let answered = Arc::new(AtomicU64::new(0));
    let clients: Vec<_> = (0..6)
        .map(|client: u64| {
            let replica = cluster.replica(client % 3 + 1).clone();
            let (done, answered) = (Arc::clone(&done), Arc::clone(&answered));
            tokio::spawn(async move {
                let mut number = 0;
                while !done.load(Ordering::Acquire) {
                    // Reuse a few names: repeats get a result like any other command.
                    let command =
                        create_claim_command("t", "p", &format!("c{client}-{}", number % 8));
                    let proposed = replica
                        .propose(test_envelope(command), TEST_REQUEST_TIMEOUT)
                        .await;
                    proposed
                        .expect("no command fails")
                        .answer
                        .result
                        .expect("none is refused");
                    answered.fetch_add(1, Ordering::AcqRel);
                    number += 1;
                }
            })
        })
        .collect();
    let at_least = |count: u64| {
        let answered = Arc::clone(&answered);
        move |_: &TestCluster| (answered.load(Ordering::Acquire) >= count).then_some(())
    };
    cluster
        .wait_until("commands are answered", at_least(50))
        .await;
    cluster.replica(leader).retire().await;
    let next = cluster.leader().await;
    assert_ne!(next, leader);
    let so_far = answered.load(Ordering::Acquire);
    cluster
        .wait_until(
            "commands are answered by the next leader",
            at_least(so_far + 50),
        )
        .await;
    done.store(true, Ordering::Release);
    for client in clients {
        client.await.expect("no client fails");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfer_skips_a_stopping_voter() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let leader = cluster.leader().await;
    let mut followers = (1..=3).filter(|id| *id != leader);
    let next = followers.next().expect("there are two followers");
    let stopping = followers.next().expect("there are two followers");
    cluster.replica(stopping).retire().await;
    let target = PeerTarget {
        node: stopping,
        instance: Some(cluster.replica(stopping).status().instance),
        address: cluster.nodes[&stopping].address.clone(),
    };
    let peers = &cluster.replica(leader).inner.peers;
    let link = peers.get_or_create_link(&target, LinkKind::Calls);
    let asked = link.call(&Request::TakeOver, Instant::now() + TEST_REQUEST_TIMEOUT);
    let answer = asked.await.expect("it still answers");
    assert!(matches!(answer, Reply::Unable { .. }), "{answer:?}");
    cluster.replica(leader).retire().await;
    assert_eq!(cluster.leader().await, next);
    cluster.claim_block(next, "a").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_leader_without_a_successor_does_not_wait() {
    let mut cluster = TestCluster::start_new(3).await;
    let leader = cluster.leader().await;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.replica(id).retire().await;
    }
    let began = Instant::now();
    cluster.replica(leader).retire().await;
    let took = began.elapsed();
    assert!(took < Duration::from_secs(2), "it took {took:?}");
    // A completed transfer is not repeated.
    let began = Instant::now();
    cluster.stop(leader).await;
    let took = began.elapsed();
    assert!(took < Duration::from_secs(2), "it took {took:?}");
}
