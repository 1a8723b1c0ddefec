//! Tests that the plugin takes over the state directory of every release.

use std::fs;

use anyhow::Result;
use cluster_tests::released::ReleasedData;
use serde_json::json;

use crate::harness::{SimulatedHost, call_ipam_cni, cni_add, list_claim_containers};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_of_every_release_keep_and_release_their_addresses() -> Result<()> {
    // 0.1.0 had no plugin.
    for data in &ReleasedData::ALL[1..] {
        let (home, cluster) = data.start_with_clients().await?;
        let host = SimulatedHost::new(&cluster, "worker-1")?;
        fs::rename(home.path().join("state"), host.state_dir())?;
        let config = host.config("net", &json!({ "pools": ["pods"] }));
        assert_eq!(cni_add("b", &config)?, "10.9.0.3/24", "{data:?}");
        call_ipam_cni("DEL", "a", &config)?.success()?;
        let containers = list_claim_containers(&mut cluster.connection(1)).await?;
        assert_eq!(containers, ["b"], "{data:?}");
    }
    Ok(())
}
