//! Tests of members that are addressed by host names whose IP addresses change, as those of pods do.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::cluster::TestCluster;
use crate::peers::{BoxStream, Listener, Net, NetFuture, TokioNet};

/// A network that resolves names from a table, and treats anything else as an address.
#[derive(Debug, Default)]
struct FakeDns(Mutex<BTreeMap<String, String>>);

impl FakeDns {
    fn set(&self, id: u64, address: String) {
        self.0.lock().insert(node_dns_name(id), address);
    }
}

impl Net for FakeDns {
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        let found = self.0.lock().get(address).cloned();
        Box::pin(async move { TokioNet.connect(found.as_deref().unwrap_or(address)).await })
    }

    fn listen<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        TokioNet.listen(address)
    }
}

fn node_dns_name(id: u64) -> String {
    format!("ipamd-{}.peers:7401", id - 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_resolved_again_after_their_address_changes() {
    let names = Arc::new(FakeDns::default());
    let mut cluster = TestCluster::new(3);
    for node in cluster.nodes.values() {
        names.set(node.id, node.address.clone());
    }
    let by_id = (1..=3).map(|id| (id, node_dns_name(id))).collect();
    cluster.use_dns_names(by_id, Arc::clone(&names) as Arc<dyn Net>);
    for id in 1..=3 {
        cluster.start(id).await;
    }
    cluster.wait_until_all_ready().await;
    cluster.create_tenant_and_pool().await;
    let block = cluster.claim_block(1, "a").await;
    // All of them move in turn, including the current leader.
    for id in 1..=3 {
        cluster.stop(id).await;
        names.set(id, cluster.change_node_address(id));
        cluster.start(id).await;
        cluster.wait_until_all_ready().await;
        assert_eq!(cluster.claim_block(id, "a").await, block);
    }
    let known = cluster.replica(1).status().members;
    let addresses: Vec<_> = known
        .into_iter()
        .map(|member| member.peer_address)
        .collect();
    assert_eq!(
        addresses,
        [node_dns_name(1), node_dns_name(2), node_dns_name(3)]
    );
}
