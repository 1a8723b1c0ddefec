//! Tests that a dry run of a membership change returns the real change's result and changes nothing.

use super::cluster::{TEST_REQUEST_TIMEOUT, TestCluster};
use crate::replica::{ClusterStatus, MemberChange, MemberRole};

fn member_roles(status: &ClusterStatus) -> Vec<(u64, MemberRole)> {
    status
        .members
        .iter()
        .map(|member| (member.id, member.role))
        .collect()
}

async fn dry_run_member_change(
    cluster: &TestCluster,
    asked: u64,
    change: MemberChange,
) -> ClusterStatus {
    let replica = cluster.replica(asked);
    let would = replica.member_dry_run(change, TEST_REQUEST_TIMEOUT).await;
    would.expect("nothing speaks against it")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_dry_run_returns_the_new_members_without_changing_them() {
    let voters = |ids: &[u64]| -> Vec<(u64, MemberRole)> {
        ids.iter().map(|id| (*id, MemberRole::Voter)).collect()
    };
    let mut cluster = TestCluster::start_new(3).await;
    cluster.create_tenant_and_pool().await;
    cluster.add_node(4);
    cluster.start(4).await;
    cluster
        .wait_for_unready_reason(4, "ipamctl cluster add 4")
        .await;
    let leader = cluster.leader().await;
    for asked in 1..=3 {
        let would = dry_run_member_change(&cluster, asked, cluster.member_add_request(4, 4)).await;
        let mut expected = voters(&[1, 2, 3]);
        expected.push((4, MemberRole::Learner));
        assert_eq!(member_roles(&would), expected);
        let joins = would.members.last().expect("it is there");
        assert_eq!(joins.http_url, "http://node-4", "as the node itself says");
        assert_eq!(joins.instance, cluster.replica(4).status().instance);
        let would = dry_run_member_change(&cluster, asked, MemberChange::Promote { id: 1 }).await;
        assert_eq!(
            member_roles(&would),
            voters(&[1, 2, 3]),
            "it is a voter already"
        );
        for id in [leader, asked] {
            let would = dry_run_member_change(&cluster, asked, MemberChange::remove(id)).await;
            let rest: Vec<u64> = (1..=3).filter(|other| *other != id).collect();
            assert_eq!(member_roles(&would), voters(&rest));
        }
        let status = cluster.replica(asked).status();
        assert_eq!(member_roles(&status), voters(&[1, 2, 3]));
    }

    let follower = cluster.follower().await;
    let would = dry_run_member_change(&cluster, follower, cluster.member_add_request(4, 4)).await;
    cluster
        .replica(follower)
        .member_change(cluster.member_add_request(4, 4), TEST_REQUEST_TIMEOUT)
        .await
        .expect("it is added");
    cluster.wait_until_ready(4).await;
    let seen = |expected: Vec<(u64, MemberRole)>| {
        move |cluster: &TestCluster| {
            (member_roles(&cluster.replica(follower).status()) == expected).then_some(())
        }
    };
    cluster
        .wait_until("the members match the dry run", seen(member_roles(&would)))
        .await;
    let promote = MemberChange::Promote { id: 4 };
    let would = dry_run_member_change(&cluster, 4, promote.clone()).await;
    assert_eq!(member_roles(&would), voters(&[1, 2, 3, 4]));
    let learns = cluster.replica(follower).status();
    assert_eq!(learns.members[3].role, MemberRole::Learner);
    let done = cluster
        .replica(4)
        .member_change(promote, TEST_REQUEST_TIMEOUT)
        .await;
    assert_eq!(done, Ok(()));
    cluster
        .wait_until("it votes", seen(member_roles(&would)))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_dry_run_fails_with_the_same_error_as_the_change() {
    let cluster = TestCluster::start_new(1).await;
    let nobody = MemberChange::Add {
        id: 9,
        peer_address: "127.0.0.1:1".to_owned(),
        http_url: None,
    };
    for change in [
        MemberChange::remove(9),
        MemberChange::Promote { id: 9 },
        MemberChange::remove(1),
        cluster.member_add_request(9, 1),
        nobody,
    ] {
        let replica = cluster.replica(1);
        let tried = replica
            .member_dry_run(change.clone(), TEST_REQUEST_TIMEOUT)
            .await;
        let made = replica
            .member_change(change.clone(), TEST_REQUEST_TIMEOUT)
            .await;
        assert_eq!(
            tried.map(|status| member_roles(&status)),
            made.map(|()| Vec::new()),
            "{change:?}"
        );
    }
}
