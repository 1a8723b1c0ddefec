//! Tests of a membership change or leadership transfer whose caller is cancelled midway.

use std::time::Duration;

use futures::future::select_all;
use raft_store::BackgroundOptions;
use tokio::time::timeout;

use super::cluster::{TEST_REQUEST_TIMEOUT, TestCluster};
use crate::replica::{MemberChange, MemberRole};

/// When the caller is cancelled: at once, and at several points of a leadership transfer.
const CANCEL_DELAYS_MS: [u64; 7] = [0, 0, 0, 1, 3, 10, 30];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_leader_removal_leaves_the_cluster_writable() {
    for point in CANCEL_DELAYS_MS {
        let cluster = TestCluster::start_new(3).await;
        cluster.create_tenant_and_pool().await;
        // A removal that has reached the next leader completes without its caller, and the removed node cannot write.
        let removed = cluster.wait_until("a removal ends the rounds", |cluster| {
            (1..=3).find(|id| cluster.replica(*id).status().members.len() < 3)
        });
        tokio::select! {
            () = cancel_removals_and_write(&cluster, Duration::from_millis(point)) => {}
            _ = removed => {}
        }
        select_all((1..=3).map(|id| Box::pin(cluster.claim_block(id, "b")))).await;
    }
}

/// Once for each node, or one that is healthy could cover for the others.
async fn cancel_removals_and_write(cluster: &TestCluster, delay: Duration) {
    for _ in 1..=3 {
        let leader = cluster.leader().await;
        let removal = cluster
            .replica(leader)
            .member_change(MemberChange::remove(leader), TEST_REQUEST_TIMEOUT);
        if timeout(delay, removal).await.is_ok() {
            break;
        }
        timeout(TEST_REQUEST_TIMEOUT, cluster.claim_block(leader, "a"))
            .await
            .expect("a write succeeds");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_leadership_transfer_is_undone() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    for point in CANCEL_DELAYS_MS {
        let leader = cluster.leader().await;
        let inner = &cluster.replica(leader).inner;
        let turn = inner.members.acquire().await;
        let transfer = inner.transfer_leadership(Some(&turn));
        drop(timeout(Duration::from_millis(point), transfer).await);
        drop(turn);
        cluster.claim_block(leader, "a").await;
    }
    // Each of them can still lead: the other two are stopped and started again.
    for _ in 1..=3 {
        let leader = cluster.leader().await;
        cluster.stop(leader).await;
        let rest = cluster.leader().await;
        cluster.claim_block(rest, "a").await;
        cluster.start(leader).await;
        cluster.wait_until_all_ready().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_change_completes_after_its_caller_is_cancelled() {
    let mut cluster = TestCluster::start_stable(1, BackgroundOptions::default()).await;
    cluster.create_tenant_and_pool().await;
    cluster.add_node(2);
    cluster.start(2).await;
    cluster
        .wait_for_unready_reason(2, "ipamctl cluster add 2")
        .await;
    let role = |cluster: &TestCluster| {
        let members = cluster.replica(1).status().members;
        let found = members.into_iter().find(|member| member.id == 2);
        found.map(|member| member.role)
    };
    let replica = cluster.replica(1);
    let adding = replica.member_change(cluster.member_add_request(2, 2), TEST_REQUEST_TIMEOUT);
    drop(timeout(Duration::ZERO, adding).await);
    cluster
        .wait_until("the learner is there", |cluster| {
            (role(cluster) == Some(MemberRole::Learner)).then_some(())
        })
        .await;
    drop(
        timeout(
            Duration::ZERO,
            replica.member_change(MemberChange::Promote { id: 2 }, TEST_REQUEST_TIMEOUT),
        )
        .await,
    );
    cluster
        .wait_until("the voter is there", |cluster| {
            (role(cluster) == Some(MemberRole::Voter)).then_some(())
        })
        .await;
    let follower = cluster.follower().await;
    let leader = cluster.leader().await;
    let removing = cluster
        .replica(leader)
        .member_change(MemberChange::remove(follower), TEST_REQUEST_TIMEOUT);
    drop(timeout(Duration::ZERO, removing).await);
    cluster
        .wait_until("it has left", |cluster| {
            let members = cluster.replica(leader).status().members;
            (members.len() == 1).then_some(())
        })
        .await;
    cluster.claim_block(leader, "a").await;
}
