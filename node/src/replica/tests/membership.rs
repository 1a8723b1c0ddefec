//! Tests of adding, promoting, replacing and removing cluster members.

use std::time::Duration;

use raft_store::BackgroundOptions;

use super::cluster::{TEST_REQUEST_TIMEOUT, TestCluster};
use crate::replica::{MemberChange, MemberError, MemberRole};

fn member_roles_seen_by(cluster: &TestCluster, seen_by: u64) -> Vec<(u64, MemberRole)> {
    cluster
        .replica(seen_by)
        .status()
        .members
        .iter()
        .map(|member| (member.id, member.role))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_member_is_refused_and_rejoins_with_the_documented_commands() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    let block = cluster.claim_block(1, "a").await;
    let wiped = cluster.follower().await;
    let old = cluster.replica(wiped).status().instance;
    cluster.stop(wiped).await;
    cluster.wipe(wiped);
    cluster.start(wiped).await;
    cluster
        .wait_for_unready_reason(wiped, &format!("ipamctl cluster replace {wiped}"))
        .await;
    assert_eq!(
        cluster.replica(wiped).status().members,
        [],
        "it takes no part"
    );
    let other = cluster.leader_ignoring_node(wiped).await;

    let replica = cluster.replica(other);
    let again = replica
        .member_change(
            cluster.member_add_request(wiped, wiped),
            TEST_REQUEST_TIMEOUT,
        )
        .await;
    assert_eq!(again, Err(MemberError::AlreadyMember { id: wiped }));
    replica
        .member_change(MemberChange::remove(wiped), TEST_REQUEST_TIMEOUT)
        .await
        .expect("it is removed");
    replica
        .member_change(
            cluster.member_add_request(wiped, wiped),
            TEST_REQUEST_TIMEOUT,
        )
        .await
        .expect("it is added");
    cluster.claim_block(other, "b").await;
    replica
        .member_change(MemberChange::Promote { id: wiped }, TEST_REQUEST_TIMEOUT)
        .await
        .expect("it is promoted");
    let of_old = MemberChange::Remove {
        id: wiped,
        instance: Some(old),
    };
    let spared = replica.member_change(of_old, TEST_REQUEST_TIMEOUT).await;
    assert_eq!(spared, Err(MemberError::AlreadyMember { id: wiped }));
    cluster.wait_until_all_ready().await;
    assert_ne!(cluster.replica(wiped).status().instance, old);
    assert_eq!(cluster.claim_block(wiped, "a").await, block);
    // It votes again: with another one down there is still a quorum.
    let third = (1..=3)
        .find(|id| *id != wiped && *id != other)
        .expect("there are three");
    cluster.stop(third).await;
    assert_eq!(cluster.claim_block(wiped, "a").await, block);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fourth_node_joins_as_a_learner_and_is_promoted_through_any_node() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    cluster.add_node(4);
    cluster.start(4).await;
    cluster
        .wait_for_unready_reason(4, "ipamctl cluster add 4")
        .await;
    let follower = cluster.follower().await;
    cluster
        .replica(follower)
        .member_change(cluster.member_add_request(4, 4), TEST_REQUEST_TIMEOUT)
        .await
        .expect("it is added");
    cluster.wait_until_ready(4).await;
    cluster
        .wait_until("the learner is seen", |cluster| {
            member_roles_seen_by(cluster, follower)
                .contains(&(4, MemberRole::Learner))
                .then_some(())
        })
        .await;
    let block = cluster.claim_block(4, "from-a-learner").await;
    cluster
        .replica(4)
        .member_change(MemberChange::Promote { id: 4 }, TEST_REQUEST_TIMEOUT)
        .await
        .expect("it is promoted");
    cluster
        .wait_until("the voter is seen", |cluster| {
            member_roles_seen_by(cluster, follower)
                .contains(&(4, MemberRole::Voter))
                .then_some(())
        })
        .await;
    assert_eq!(cluster.claim_block(1, "from-a-learner").await, block);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_leader_transfers_leadership_first() {
    let cluster = TestCluster::start_stable(3, BackgroundOptions::default()).await;
    cluster.create_tenant_and_pool().await;
    let leader = cluster.leader().await;
    let removed = cluster
        .replica(leader)
        .member_change(MemberChange::remove(leader), TEST_REQUEST_TIMEOUT)
        .await;
    // The next leader closes the connection at the removed node's next request, which can come before its reply.
    assert!(
        matches!(removed, Ok(()) | Err(MemberError::OutcomeUnknown)),
        "{removed:?}"
    );
    let rest = (1..=3).find(|id| *id != leader).expect("there are three");
    cluster
        .wait_until("the others no longer list it", |cluster| {
            let members = member_roles_seen_by(cluster, rest);
            members.iter().all(|(id, _)| *id != leader).then_some(())
        })
        .await;
    cluster.claim_block(rest, "a").await;
    cluster
        .wait_until("the removed node says so", |cluster| {
            (!cluster.replica(leader).health().is_ready()).then_some(())
        })
        .await;
}

/// Asks a follower for a change, and kills the leader while the change is in its log alone.
async fn kill_leader_during_change(
    cluster: &mut TestCluster,
    change: MemberChange,
    is_begun: impl Fn(&[(u64, MemberRole)]) -> bool,
) -> Result<(), MemberError> {
    let leader = cluster.leader().await;
    let follower = cluster.replica(cluster.follower().await).clone();
    (1..=3).for_each(|id| cluster.set_log_latency(id, Duration::from_millis(300)));
    let change =
        tokio::spawn(async move { follower.member_change(change, TEST_REQUEST_TIMEOUT).await });
    cluster
        .wait_until("the leader has begun with it", |cluster| {
            is_begun(&member_roles_seen_by(cluster, leader)).then_some(())
        })
        .await;
    cluster.kill(leader);
    (1..=3).for_each(|id| cluster.set_log_latency(id, Duration::ZERO));
    let changed = change.await.expect("it does not panic");
    cluster.start(leader).await;
    cluster.wait_until_ready(leader).await;
    changed
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_change_is_retried_on_the_next_leader() {
    let mut cluster = TestCluster::start_new(3).await;
    cluster.add_node(4);
    cluster.start(4).await;
    let is_member = |roles: &[(u64, MemberRole)]| roles.iter().any(|(id, _)| *id == 4);

    let add = cluster.member_add_request(4, 4);
    let added = kill_leader_during_change(&mut cluster, add, is_member).await;
    assert_eq!(added, Ok(()));
    let remove = MemberChange::remove(4);
    let removed = kill_leader_during_change(&mut cluster, remove, |roles| !is_member(roles)).await;
    assert_eq!(removed, Ok(()));
    // A removed node does not learn of later leaders.
    let left = member_roles_seen_by(&cluster, cluster.leader_ignoring_node(4).await);
    assert!(!is_member(&left), "{left:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retried_member_removal_includes_the_instance_id() {
    let cluster = TestCluster::start_new(1).await;
    let replica = cluster.replica(1);
    let named = MemberChange::Remove {
        id: 1,
        instance: Some(replica.status().instance),
    };
    let again = |change| replica.inner.pin_removal_to_instance(&change);
    assert_eq!(again(MemberChange::remove(1)), Some(named.clone()));
    assert_eq!(again(named.clone()), Some(named));
    assert_eq!(
        again(MemberChange::remove(9)),
        None,
        "its directory is not known"
    );
    let promote = MemberChange::Promote { id: 1 };
    assert_eq!(again(promote.clone()), Some(promote));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_membership_changes_are_rejected() {
    let mut cluster = TestCluster::start_new(3).await;
    let short = Duration::from_secs(1);
    let before = member_roles_seen_by(&cluster, 1);
    let unknown = MemberError::Unknown { id: 9 };
    assert_eq!(
        cluster
            .replica(1)
            .member_change(MemberChange::remove(9), TEST_REQUEST_TIMEOUT)
            .await,
        Err(unknown.clone())
    );
    assert_eq!(
        cluster
            .replica(2)
            .member_change(MemberChange::Promote { id: 9 }, TEST_REQUEST_TIMEOUT)
            .await,
        Err(unknown)
    );
    assert_eq!(
        cluster
            .replica(3)
            .member_change(MemberChange::Promote { id: 1 }, TEST_REQUEST_TIMEOUT)
            .await,
        Ok(()),
        "it is a voter already"
    );
    let nobody = MemberChange::Add {
        id: 9,
        peer_address: "127.0.0.1:1".to_owned(),
        http_url: None,
    };
    let refused = cluster
        .replica(1)
        .member_change(nobody, TEST_REQUEST_TIMEOUT)
        .await;
    assert!(
        matches!(refused, Err(MemberError::NotReachable { .. })),
        "{refused:?}"
    );
    let wrong_id = cluster
        .replica(1)
        .member_change(cluster.member_add_request(9, 2), TEST_REQUEST_TIMEOUT)
        .await;
    assert!(
        matches!(wrong_id, Err(MemberError::NotReachable { .. })),
        "{wrong_id:?}"
    );
    assert_eq!(member_roles_seen_by(&cluster, 1), before);

    let leader = cluster.leader().await;
    let down = cluster.follower().await;
    let up = (1..=3)
        .find(|id| *id != leader && *id != down)
        .expect("there are three");
    cluster.stop(down).await;
    cluster
        .wait_until("the silence is noticed", |cluster| {
            let members = cluster.replica(leader).status().members;
            let silent = members
                .iter()
                .find(|member| member.id == down)?
                .last_contact_ms;
            silent.is_none_or(|silent| silent > 3_000).then_some(())
        })
        .await;
    let refused = cluster
        .replica(leader)
        .member_change(MemberChange::remove(up), short)
        .await;
    assert!(
        matches!(refused, Err(MemberError::WouldLoseQuorum { .. })),
        "{refused:?}"
    );
    cluster
        .replica(leader)
        .member_change(MemberChange::remove(down), TEST_REQUEST_TIMEOUT)
        .await
        .expect("the silent one can go");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_voter_cannot_be_removed() {
    let cluster = TestCluster::start_new(1).await;
    let refused = cluster
        .replica(1)
        .member_change(MemberChange::remove(1), TEST_REQUEST_TIMEOUT)
        .await;
    assert!(
        matches!(refused, Err(MemberError::WouldLoseQuorum { .. })),
        "{refused:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_learner_is_not_promoted_and_writes_continue() {
    let mut cluster = TestCluster::start_new(1).await;
    cluster.create_tenant_and_pool().await;
    cluster.add_node(2);
    cluster.start(2).await;
    cluster
        .wait_for_unready_reason(2, "ipamctl cluster add 2")
        .await;
    cluster
        .replica(1)
        .member_change(cluster.member_add_request(2, 2), TEST_REQUEST_TIMEOUT)
        .await
        .expect("it is added");
    cluster
        .wait_until("the learner has acknowledged the whole log", |cluster| {
            // `Replica::status` also counts the learner's own report, which can arrive first.
            let status = cluster.replica(1).inner.consensus.status();
            (*status.matched.get(&2)? == status.last_log_index).then_some(())
        })
        .await;
    cluster.stop(2).await;
    let refused = cluster
        .replica(1)
        .member_change(MemberChange::Promote { id: 2 }, TEST_REQUEST_TIMEOUT)
        .await;
    assert!(
        matches!(&refused, Err(MemberError::WouldLoseQuorum { reason }) if reason.contains("node 2 does not answer")),
        "{refused:?}"
    );
    cluster.claim_block(1, "a").await;
    cluster.start(2).await;
    cluster.wait_until_ready(2).await;
    cluster
        .replica(1)
        .member_change(MemberChange::Promote { id: 2 }, TEST_REQUEST_TIMEOUT)
        .await
        .expect("it answers again");
}
