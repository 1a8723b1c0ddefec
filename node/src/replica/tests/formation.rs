//! Tests of cluster bootstrap: when empty nodes form a new cluster, and when they must not.

use super::cluster::{TestCluster, create_tenant_command};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_empty_nodes_form_one_cluster() {
    let cluster = TestCluster::start_new(3).await;
    cluster.leader().await;
    let ids: Vec<_> = (1..=3)
        .map(|id| cluster.replica(id).status().cluster_id)
        .collect();
    assert!(ids[0].is_some());
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    let in_state = cluster.propose_ok(2, create_tenant_command("t")).await.1;
    assert!(in_state.index > 0);
    let known = cluster
        .replica(in_state.leader)
        .applied()
        .read(allocator::State::cluster_id);
    assert_eq!(
        known, ids[0],
        "the first command has put the id into the state"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_forms_a_cluster_and_keeps_it_after_restart() {
    let mut cluster = TestCluster::start_new(1).await;
    cluster.create_tenant_and_pool().await;
    let block = cluster.claim_block(1, "a").await;
    let before = cluster.replica(1).status();
    cluster.stop(1).await;
    cluster.start(1).await;
    cluster.wait_until_ready(1).await;
    let after = cluster.replica(1).status();
    assert_eq!(after.cluster_id, before.cluster_id);
    assert!(
        after.term > before.term,
        "a leadership does not outlive its process"
    );
    assert_eq!(cluster.claim_block(1, "a").await, block);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_does_not_form_while_an_initial_member_is_missing() {
    let mut cluster = TestCluster::new(3);
    cluster.start(1).await;
    cluster.start(3).await;
    cluster
        .wait_for_unready_reason(1, "waiting for all initial members to start: node 2")
        .await;
    cluster
        .wait_for_unready_reason(3, "waiting for all initial members to start: node 2")
        .await;
    assert_eq!(cluster.replica(1).status().cluster_id, None);
    cluster.start(2).await;
    cluster.wait_until_all_ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_wiped_nodes_of_three_do_not_form_a_new_cluster() {
    let mut cluster = TestCluster::start_new(3).await;
    for id in [1, 2] {
        cluster.stop(id).await;
        cluster.wipe(id);
        cluster.start(id).await;
    }
    for id in [1, 2] {
        cluster
            .wait_for_unready_reason(
                id,
                &format!("has node {id} as a member with another data directory"),
            )
            .await;
        cluster
            .wait_for_unready_reason(id, "A majority has lost its disks")
            .await;
        assert_eq!(cluster.replica(id).status().cluster_id, None);
    }
    cluster.stop(3).await;
    for id in [1, 2] {
        cluster
            .wait_for_unready_reason(id, "waiting for all initial members to start: node 3")
            .await;
        assert_eq!(cluster.replica(id).status().cluster_id, None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn formation_resumes_once_the_data_directory_is_writable() {
    let mut cluster = TestCluster::new(2);
    cluster.start(1).await;
    cluster.wait_for_unready_reason(1, "node 2").await;
    // Writing the identity begins with a file of this name.
    let in_the_way = cluster.data_dir(1).join("identity.tmp");
    std::fs::create_dir(&in_the_way).expect("the directory is there");
    cluster.start(2).await;
    cluster
        .wait_for_unready_reason(1, "the cluster's id could not be written")
        .await;
    assert_eq!(cluster.replica(1).status().cluster_id, None);
    std::fs::remove_dir(&in_the_way).expect("it is there");
    cluster.wait_until_all_ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_a_cluster_id_but_no_log_does_not_form_a_cluster() {
    let mut cluster = TestCluster::new(1);
    cluster.write_cluster_id(1, 7);
    cluster.start(1).await;
    cluster
        .wait_for_unready_reason(1, "added to a cluster")
        .await;
    let status = cluster.replica(1).status();
    assert_eq!(status.cluster_id, Some(7));
    assert_eq!(status.members, []);
}
