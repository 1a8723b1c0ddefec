//! Tests that no pod gets the address of a next hop or of its host.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use serde_json::{Value, json};

use crate::harness::{
    SimulatedHost, call_ipam_cni, cni_add, run_migrate_command, tenant_with_pools,
};

fn routes_via(next_hop: &str) -> Value {
    json!([{ "dst": "10.50.0.0/16", "gw": next_hop }])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_pod_can_be_the_next_hop_of_a_route_in_the_network_configuration() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let mut config = host.config(
        "net",
        &json!({ "subnet": "10.9.0.0/24", "routes": routes_via("10.9.0.9") }),
    );
    config["runtimeConfig"] = json!({ "ips": ["10.9.0.9"] });
    ensure!(cni_add("router", &config)? == "10.9.0.9/24");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_host_gets_the_block_around_a_next_hop_but_no_pod_gets_that_address() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let pool = json!({
        "name": "pods", "cidrs": ["10.9.0.0/29"], "subnet": "10.9.0.0/29", "gateway": "first", "routes": routes_via("10.9.0.5"),
    });
    tenant_with_pools(&mut admin, &[pool]).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let roles = json!([{ "role": "node", "tenant": "default", "node": "worker-1" }]);
    let file = host.folder.path().join("token");
    fs::write(&file, create_token(&mut admin, "worker-1", roles).await?)?;
    let config = host.config(
        "net",
        &json!({ "pools": ["pods"], "nodeBlock": { "prefixLength": 30 }, "tokenFile": file }),
    );
    let allocated = ["a", "b", "c", "d"]
        .iter()
        .map(|pod| cni_add(pod, &config))
        .collect::<Result<BTreeSet<_>>>()?;
    ensure!(
        allocated
            .iter()
            .eq(["10.9.0.2/29", "10.9.0.3/29", "10.9.0.4/29", "10.9.0.6/29"]),
        "{allocated:?}"
    );
    ensure!(call_ipam_cni("ADD", "full", &config)?.expect_error()?.0 == 11);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_migration_moves_the_router_and_keeps_pods_out_of_a_dhcp_range() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut connection = cluster.connection(1);
    let name = "cni-net.10.9.0.0-29";
    let pool = json!({
        "name": name, "space": "cni-net", "cidrs": ["10.9.0.0/29"], "usableOnly": true, "returnByName": true,
        "routes": routes_via("10.9.0.1"), "dhcpRanges": ["10.9.0.3-10.9.0.5"],
    });
    tenant_with_pools(&mut connection, &[pool]).await?;
    let router = json!({ "name": "edge", "pool": name, "cidr": "10.9.0.1", "router": true });
    connection
        .post("/v1/tenants/default/claims", &router)
        .await?
        .expect(201)?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = host.config(
        "net",
        &json!({ "range": "10.9.0.0/29", "network_name": "storage" }),
    );
    ensure!(cni_add("before", &config)? == "10.9.0.2/29");
    let (ok, printed) = run_migrate_command(&host, &config)?;
    ensure!(!ok && printed.contains("has DHCP ranges"), "{printed}");
    let (path, body) = (
        format!("/v1/tenants/default/pools/{name}"),
        r#"{"dhcpRanges": []}"#,
    );
    let old = connection
        .send(hyper::Method::PATCH, &path, Some(body.into()))
        .await?
        .expect(200)?;
    ensure!(old["status"]["claims"]["allocated"] == 2, "{old}");
    let (ok, printed) = run_migrate_command(&host, &config)?;
    ensure!(ok, "{printed}");
    ensure!(cni_add("after", &config)? == "10.9.0.6/29");
    let shared = "cni.storage.10.9.0.0-29";
    let router = connection
        .get("/v1/tenants/default/claims/edge")
        .await?
        .expect(200)?;
    ensure!(
        router["router"] == true && router["status"]["pool"] == shared,
        "{router}"
    );
    let pool = connection
        .get(&format!("/v1/tenants/default/pools/{shared}"))
        .await?
        .expect(200)?;
    ensure!(pool["returnByName"] == true, "{pool}");
    Ok(())
}

/// Every host has 127.0.0.1.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_pod_gets_an_address_of_its_host() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let pool = json!({ "name": "pods", "cidrs": ["127.0.0.0/28"], "subnet": "127.0.0.0/28", "gateway": "last" });
    tenant_with_pools(&mut cluster.connection(1), &[pool]).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = host.config(
        "net",
        &json!({ "pools": ["pods"], "nodeBlock": { "prefixLength": 30 } }),
    );
    // They fill the pool.
    for number in 2..14 {
        let address = cni_add(&format!("pod-{number}"), &config)?;
        ensure!(address != "127.0.0.1/28", "{address}");
    }
    Ok(())
}
