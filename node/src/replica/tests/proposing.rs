//! Tests of proposing commands on the leader and on followers: results, retries, size limits and dry runs.

use std::assert_matches;
use std::time::Duration;

use futures::future::join_all;
use ipam_types::answer::Outcome;
use raft_store::BackgroundOptions;
use tokio::time::Instant;

use super::cluster::{
    TEST_REQUEST_TIMEOUT, TestCluster, create_claim_command, create_tenant_command,
    is_tenant_not_found, parse_name, test_envelope,
};
use crate::batcher::COMMAND_BYTES_MAX;
use crate::consensus::Timers;
use crate::replica::{Consistency, ProposeError, ReadError};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_claim_returns_same_block_on_every_node() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let block = cluster.claim_block(1, "a").await;
    for id in [2, 3, 1] {
        assert_eq!(cluster.claim_block(id, "a").await, block);
    }
    let leader = cluster.leader().await;
    let (_, proposed) = cluster
        .propose_ok(
            cluster.follower().await,
            create_claim_command("t", "p", "b"),
        )
        .await;
    assert_eq!(proposed.leader, leader, "a follower says who proposed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn response_is_sent_after_the_local_node_applies_the_command() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let follower = cluster.follower().await;
    for number in 0..20 {
        let started = Instant::now();
        let (_, proposed) = cluster
            .propose_ok(
                follower,
                create_claim_command("t", "p", &format!("c{number}")),
            )
            .await;
        let here = cluster.replica(follower).applied().at().index;
        // `Replica::propose` waits 50 ms at most for a follower that lags.
        assert!(
            here >= Some(proposed.index) || started.elapsed() >= Duration::from_millis(50),
            "{here:?} is not behind {}",
            proposed.index
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_command_of_a_batch_has_its_own_result() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let commands = (0..64).map(|number| {
        let cluster = &cluster;
        async move {
            let id = number % 3 + 1;
            if number % 4 == 0 {
                let refused = cluster
                    .propose(id, create_claim_command("nobody", "p", "x"))
                    .await
                    .expect("an answer");
                let rejection = refused
                    .answer
                    .result
                    .expect_err("the tenant does not exist");
                assert!(is_tenant_not_found(&rejection), "{rejection:?}");
                None
            } else {
                Some(cluster.claim_block(id, &format!("c{number}")).await)
            }
        }
    });
    let mut blocks: Vec<String> = join_all(commands).await.into_iter().flatten().collect();
    assert_eq!(blocks.len(), 48);
    blocks.sort_unstable();
    blocks.dedup();
    assert_eq!(blocks.len(), 48, "no block is given twice");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_command_is_not_proposed() {
    let cluster = TestCluster::start_new(1).await;
    let mut large = test_envelope(create_tenant_command("t"));
    large.source = "x".repeat(COMMAND_BYTES_MAX).into();
    let refused = cluster
        .replica(1)
        .propose(large, TEST_REQUEST_TIMEOUT)
        .await;
    assert!(
        matches!(refused, Err(ProposeError::TooLarge { limit, .. }) if limit == COMMAND_BYTES_MAX as u64)
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dry_run_returns_the_real_result_and_changes_nothing() {
    let cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let revision = cluster.replica(1).applied().at().revision;
    for id in 1..=3 {
        let tried = cluster
            .replica(id)
            .dry_run(
                test_envelope(create_claim_command("t", "p", "a")),
                TEST_REQUEST_TIMEOUT,
            )
            .await;
        let answer = tried.expect("an answer").answer;
        assert!(
            matches!(answer.result, Ok(Outcome::ClaimCreated(_))),
            "{answer:?}"
        );
    }
    let unchanged = cluster
        .replica(1)
        .applied()
        .read(|state| state.claim(&parse_name("t"), &parse_name("a")).is_err());
    assert!(unchanged, "nothing was claimed");
    assert!(cluster.replica(1).applied().at().revision >= revision);
    let (outcome, _) = cluster
        .propose_ok(2, create_claim_command("t", "p", "a"))
        .await;
    assert_matches!(outcome, Outcome::ClaimCreated(_));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_a_quorum_proposes_nothing() {
    let mut cluster = TestCluster::start_stable(3, BackgroundOptions::default()).await;
    cluster.create_tenant_and_pool().await;
    let leader = cluster.leader().await;
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.stop(id).await;
    }
    let replica = cluster.replica(leader);
    // Commands submitted before the leader noticed have an unknown outcome; after its lease, none is proposed.
    let before_lease = replica
        .propose(
            test_envelope(create_claim_command("t", "p", "a")),
            Timers::SlowDisk.lease() + Duration::from_millis(300),
        )
        .await;
    assert!(
        matches!(
            before_lease,
            Err(ProposeError::OutcomeUnknown | ProposeError::NoLeader)
        ),
        "{before_lease:?}"
    );
    let last = replica.status().last_log_index;
    let after = replica
        .propose(
            test_envelope(create_claim_command("t", "p", "b")),
            Duration::from_millis(300),
        )
        .await;
    assert_eq!(after, Err(ProposeError::NoLeader));
    assert_eq!(
        replica.status().last_log_index,
        last,
        "nothing was written to the log"
    );
    cluster
        .wait_for_unready_reason(leader, "no leader with a quorum")
        .await;
    // With a quorum, writes resume, and a repeated claim is allocated once.
    for id in (1..=3).filter(|id| *id != leader) {
        cluster.start(id).await;
    }
    cluster.wait_until_all_ready().await;
    let block = cluster.claim_block(leader, "a").await;
    assert_eq!(cluster.claim_block(leader, "a").await, block);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_a_quorum_fails_requests_before_their_deadline() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let leader = cluster.leader().await;
    check_lone_node_fails_early_and_serves_again(&mut cluster, leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_without_a_leader_fails_requests_before_their_deadline() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let follower = cluster.follower().await;
    check_lone_node_fails_early_and_serves_again(&mut cluster, follower).await;
}

async fn check_lone_node_fails_early_and_serves_again(cluster: &mut TestCluster, id: u64) {
    (1..=3)
        .filter(|other| *other != id)
        .for_each(|other| cluster.kill(other));
    let (replica, deadline) = (cluster.replica(id), Duration::from_hours(1));
    let claim = |name| test_envelope(create_claim_command("t", "p", name));
    let requests = async {
        // It may have entered the log, or even reached a follower.
        drop(replica.propose(claim("a"), deadline).await);
        let read = replica
            .read_ready(Consistency::Linearizable, deadline)
            .await;
        assert!(matches!(read, Err(ReadError::NoLeader)), "{read:?}");
        let write = replica.propose(claim("b"), deadline).await;
        assert!(matches!(write, Err(ProposeError::NoLeader)), "{write:?}");
        let dry_run = replica.dry_run(claim("b"), deadline).await;
        assert!(
            matches!(dry_run, Err(ProposeError::NoLeader)),
            "{dry_run:?}"
        );
    };
    tokio::time::timeout(Duration::from_mins(1), requests)
        .await
        .expect("no request waits for its deadline");

    let other = id % 3 + 1;
    cluster.start(other).await;
    cluster.wait_until_ready(other).await;
    cluster.claim_block(id, "b").await;
}
