//! Tests that networks with the same `network_name` protect each other's gateways and warn of pending migrations.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use serde_json::{Value, json};

use crate::harness::{
    SimulatedHost, call_ipam_cni, cni_add, list_claim_containers, run_migrate_command,
    tenant_with_pools,
};

/// A network in the space `cni.storage`. An empty gateway counts as none.
fn shared_network_config(host: &SimulatedHost, name: &str, gateway: &str) -> Value {
    let section = json!({ "range": "10.9.0.0/29", "network_name": "storage", "gateway": gateway });
    host.config(name, &section)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_pod_gets_the_gateway_of_another_network() -> Result<()> {
    for slice in ["", "/29"] {
        let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
        let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
        tenant_with_pools(&mut admin, &[]).await?;
        let host = SimulatedHost::new(&cluster, "worker-1")?;
        let role =
            json!({ "role": "node", "tenant": "default", "node": "worker-1", "makePools": true });
        let file = host.folder.path().join("token");
        fs::write(
            &file,
            create_token(&mut admin, "worker-1", json!([role])).await?,
        )?;
        let gateways = [("a", "10.9.0.1"), ("b", "10.9.0.5"), ("c", "10.9.0.6")];
        let [a, b, c] = gateways.map(|(name, gateway)| {
            let mut config = shared_network_config(&host, name, gateway);
            config["ipam"]["tokenFile"] = json!(file);
            config["ipam"]["node_slice_size"] = json!(slice);
            config
        });
        let allocated =
            BTreeSet::from([cni_add("a1", &a)?, cni_add("b1", &b)?, cni_add("c1", &c)?]);
        ensure!(
            allocated
                .iter()
                .eq(["10.9.0.2/29", "10.9.0.3/29", "10.9.0.4/29"]),
            "{allocated:?}"
        );
        for config in [&a, &b, &c] {
            let (code, message) = call_ipam_cni("ADD", "full", config)?.expect_error()?;
            ensure!(code == 11 && message.contains("no free"), "{message}");
        }
        let mut exact = a.clone();
        exact["runtimeConfig"] = json!({ "ips": ["10.9.0.5"] });
        let (code, message) = call_ipam_cni("ADD", "exact", &exact)?.expect_error()?;
        ensure!(
            code == 7 && message.contains("gateway of network b"),
            "{message}"
        );
        ensure!(list_claim_containers(&mut admin).await? == ["a1", "b1", "c1"]);
        call_ipam_cni("DEL", "b1", &b)?.success()?;
        ensure!(cni_add("a2", &a)? == "10.9.0.3/29");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn add_fails_while_pod_of_another_network_has_the_gateway_address() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let (a, b) = (
        shared_network_config(&host, "a", ""),
        shared_network_config(&host, "b", "10.9.0.1"),
    );
    ensure!(cni_add("early", &a)? == "10.9.0.1/29");
    let (code, message) = call_ipam_cni("ADD", "b1", &b)?.expect_error()?;
    ensure!(
        code == 11 && message.contains("worker-1/a/early/eth0"),
        "{message}"
    );
    call_ipam_cni("DEL", "early", &a)?.success()?;
    ensure!(cni_add("b1", &b)? == "10.9.0.2/29");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn gateway_must_be_excluded_if_token_cannot_reserve_it() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let name = "cni.storage.10.9.0.0-29";
    let pool = json!({ "name": name, "space": "cni.storage", "cidrs": ["10.9.0.0/29"] });
    tenant_with_pools(&mut admin, &[pool]).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let role = json!({ "role": "node", "tenant": "default", "node": "worker-1", "pools": [name] });
    let file = host.folder.path().join("token");
    fs::write(
        &file,
        create_token(&mut admin, "worker-1", json!([role])).await?,
    )?;
    let mut config = shared_network_config(&host, "a", "10.9.0.1");
    config["ipam"]["tokenFile"] = json!(file);
    let (code, message) = call_ipam_cni("ADD", "a1", &config)?.expect_error()?;
    ensure!(
        code == 7 && message.contains("Exclude the address"),
        "{message}"
    );
    let path = format!("/v1/tenants/default/pools/{name}");
    let body = Some(r#"{"exclude": ["10.9.0.1"]}"#.into());
    admin
        .send(hyper::Method::PATCH, &path, body)
        .await?
        .expect(200)?;
    ensure!(cni_add("a1", &config)? == "10.9.0.2/29");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cni_add_warns_in_shared_space_until_old_network_is_migrated() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let own_space = host.config("old", &json!({ "range": "10.9.0.0/29" }));
    let (old, new) = (
        shared_network_config(&host, "old", ""),
        shared_network_config(&host, "new", "10.9.0.2"),
    );
    ensure!(cni_add("o1", &own_space)? == "10.9.0.1/29");
    ensure!(cni_add("o2", &own_space)? == "10.9.0.2/29");
    ensure!(cni_add("n1", &shared_network_config(&host, "first", ""))? == "10.9.0.1/29");
    for (container, config) in [("o4", &old), ("n2", &new)] {
        let outcome = call_ipam_cni("ADD", container, config)?;
        ensure!(
            outcome.ok && outcome.stderr.contains("network old "),
            "{outcome:?}"
        );
    }
    // Two markers and two notices are full, and the exhaustion alert ignores only single blocks.
    let pools = cluster
        .connection(1)
        .get("/v1/tenants/default/pools")
        .await?
        .expect(200)?;
    let statuses = pools["items"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|pool| &pool["status"]);
    let full = statuses.filter(|status| status["phase"] == "Exhausted");
    let blocks: Vec<&Value> = full.map(|status| &status["blocks"]["total"]).collect();
    ensure!(blocks == ["1"; 4], "{pools}");
    let (ok, printed) = run_migrate_command(&host, &old)?;
    ensure!(
        !ok && printed.contains("gateway of network new"),
        "{printed}"
    );
    for container in ["o1", "o2"] {
        call_ipam_cni("DEL", container, &old)?.success()?;
    }
    let (ok, printed) = run_migrate_command(&host, &old)?;
    ensure!(ok, "{printed}");
    for (container, config) in [("o3", &old), ("n3", &new)] {
        let outcome = call_ipam_cni("ADD", container, config)?;
        ensure!(outcome.ok && outcome.stderr.is_empty(), "{outcome:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn unmigrated_network_and_shared_space_never_give_the_same_address() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    // As 0.2.0 leaves it: nothing says that the network has a `network_name`.
    let pool = json!({ "name": "cni-old.10.9.0.0-26", "space": "cni-old", "cidrs": ["10.9.0.0/26"], "usableOnly": true });
    tenant_with_pools(&mut cluster.connection(1), &[pool]).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = |network: &str, name: &str| {
        host.config(
            network,
            &json!({ "range": "10.9.0.0/26", "network_name": name }),
        )
    };
    let (old, new) = (config("old", "storage"), config("new", "storage"));
    let mut allocated = BTreeSet::new();
    // Scattered over more ranges than the `within` of a claim can have.
    for number in 1..=20 {
        let mut exact = config("old", "");
        exact["runtimeConfig"] = json!({ "ips": [format!("10.9.0.{}", 2 * number)] });
        allocated.insert(cni_add(&format!("running{number}"), &exact)?);
    }
    for number in 0..42 {
        let address = cni_add(
            &format!("c{number}"),
            if number % 6 == 5 { &old } else { &new },
        )?;
        ensure!(allocated.insert(address.clone()), "{address} is in use");
    }
    for config in [&old, &new] {
        ensure!(call_ipam_cni("ADD", "full", config)?.expect_error()?.0 == 11);
    }
    let mut exact = new.clone();
    exact["runtimeConfig"] = json!({ "ips": ["10.9.0.2"] });
    let (code, message) = call_ipam_cni("ADD", "exact", &exact)?.expect_error()?;
    ensure!(
        code == 11 && message.contains("in use in the pool cni-old"),
        "{message}"
    );
    let (ok, printed) = run_migrate_command(&host, &new)?;
    ensure!(
        ok && printed.contains("cni-old.10.9.0.0-26 overlaps"),
        "{printed}"
    );
    let (ok, printed) = run_migrate_command(&host, &old)?;
    ensure!(ok && !printed.contains("warning"), "{printed}");
    ensure!(
        list_claim_containers(&mut cluster.connection(1))
            .await?
            .len()
            == 62
    );
    Ok(())
}
