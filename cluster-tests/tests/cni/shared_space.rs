//! Tests that networks with the same `network_name` protect each other's gateways and warn of pending migrations.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::access::{FIRST_TOKEN, closed, token};
use serde_json::{Value, json};

use crate::harness::{Host, add, holders, ipam, migrate, one_node, tenant_with_pools};

/// A network in the space `cni.storage`. An empty gateway counts as none.
fn network(host: &Host, name: &str, gateway: &str) -> Value {
    let section = json!({ "range": "10.9.0.0/29", "network_name": "storage", "gateway": gateway });
    host.config(name, &section)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_pod_gets_the_gateway_of_another_network() -> Result<()> {
    for slice in ["", "/29"] {
        let (cluster, _folder) = closed(1, &[]).await?;
        let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
        tenant_with_pools(&mut admin, &[]).await?;
        let host = Host::new(&cluster, "worker-1")?;
        let role =
            json!({ "role": "node", "tenant": "default", "node": "worker-1", "makePools": true });
        let file = host.folder.path().join("token");
        fs::write(&file, token(&mut admin, "worker-1", json!([role])).await?)?;
        let gateways = [("a", "10.9.0.1"), ("b", "10.9.0.5"), ("c", "10.9.0.6")];
        let [a, b, c] = gateways.map(|(name, gateway)| {
            let mut config = network(&host, name, gateway);
            config["ipam"]["tokenFile"] = json!(file);
            config["ipam"]["node_slice_size"] = json!(slice);
            config
        });
        let given = BTreeSet::from([add("a1", &a)?, add("b1", &b)?, add("c1", &c)?]);
        ensure!(
            given
                .iter()
                .eq(["10.9.0.2/29", "10.9.0.3/29", "10.9.0.4/29"]),
            "{given:?}"
        );
        for config in [&a, &b, &c] {
            let (code, message) = ipam("ADD", "full", config)?.refused()?;
            ensure!(code == 11 && message.contains("no free"), "{message}");
        }
        let mut exact = a.clone();
        exact["runtimeConfig"] = json!({ "ips": ["10.9.0.5"] });
        let (code, message) = ipam("ADD", "exact", &exact)?.refused()?;
        ensure!(
            code == 7 && message.contains("gateway of network b"),
            "{message}"
        );
        ensure!(holders(&mut admin).await? == ["a1", "b1", "c1"]);
        ipam("DEL", "b1", &b)?.success()?;
        ensure!(add("a2", &a)? == "10.9.0.3/29");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_network_waits_while_a_pod_has_its_gateway() -> Result<()> {
    let cluster = one_node().await?;
    let host = Host::new(&cluster, "worker-1")?;
    let (a, b) = (network(&host, "a", ""), network(&host, "b", "10.9.0.1"));
    ensure!(add("early", &a)? == "10.9.0.1/29");
    let (code, message) = ipam("ADD", "b1", &b)?.refused()?;
    ensure!(
        code == 11 && message.contains("worker-1/a/early/eth0"),
        "{message}"
    );
    ipam("DEL", "early", &a)?.success()?;
    ensure!(add("b1", &b)? == "10.9.0.2/29");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_token_that_cannot_protect_a_gateway_needs_an_exclusion() -> Result<()> {
    let (cluster, _folder) = closed(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
    let name = "cni.storage.10.9.0.0-29";
    let pool = json!({ "name": name, "space": "cni.storage", "cidrs": ["10.9.0.0/29"] });
    tenant_with_pools(&mut admin, &[pool]).await?;
    let host = Host::new(&cluster, "worker-1")?;
    let role = json!({ "role": "node", "tenant": "default", "node": "worker-1", "pools": [name] });
    let file = host.folder.path().join("token");
    fs::write(&file, token(&mut admin, "worker-1", json!([role])).await?)?;
    let mut config = network(&host, "a", "10.9.0.1");
    config["ipam"]["tokenFile"] = json!(file);
    let (code, message) = ipam("ADD", "a1", &config)?.refused()?;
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
    ensure!(add("a1", &config)? == "10.9.0.2/29");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn both_networks_warn_until_the_older_one_is_migrated() -> Result<()> {
    let cluster = one_node().await?;
    let host = Host::new(&cluster, "worker-1")?;
    let own_space = host.config("old", &json!({ "range": "10.9.0.0/29" }));
    let (old, new) = (network(&host, "old", ""), network(&host, "new", "10.9.0.2"));
    ensure!(add("o1", &own_space)? == "10.9.0.1/29");
    ensure!(add("o2", &own_space)? == "10.9.0.2/29");
    ensure!(add("n1", &network(&host, "first", ""))? == "10.9.0.1/29");
    for (container, config) in [("o4", &old), ("n2", &new)] {
        let outcome = ipam("ADD", container, config)?;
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
    let (ok, printed) = migrate(&host, &old)?;
    ensure!(
        !ok && printed.contains("gateway of network new"),
        "{printed}"
    );
    for container in ["o1", "o2"] {
        ipam("DEL", container, &old)?.success()?;
    }
    let (ok, printed) = migrate(&host, &old)?;
    ensure!(ok, "{printed}");
    for (container, config) in [("o3", &old), ("n3", &new)] {
        let outcome = ipam("ADD", container, config)?;
        ensure!(outcome.ok && outcome.stderr.is_empty(), "{outcome:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_address_is_used_twice_while_a_migration_is_pending() -> Result<()> {
    let cluster = one_node().await?;
    // As 0.2.0 leaves it: nothing says that the network has a `network_name`.
    let pool = json!({ "name": "cni-old.10.9.0.0-26", "space": "cni-old", "cidrs": ["10.9.0.0/26"], "usableOnly": true });
    tenant_with_pools(&mut cluster.connection(1), &[pool]).await?;
    let host = Host::new(&cluster, "worker-1")?;
    let config = |network: &str, name: &str| {
        host.config(
            network,
            &json!({ "range": "10.9.0.0/26", "network_name": name }),
        )
    };
    let (old, new) = (config("old", "storage"), config("new", "storage"));
    let mut given = BTreeSet::new();
    // Scattered over more ranges than the `within` of a claim can have.
    for number in 1..=20 {
        let mut exact = config("old", "");
        exact["runtimeConfig"] = json!({ "ips": [format!("10.9.0.{}", 2 * number)] });
        given.insert(add(&format!("running{number}"), &exact)?);
    }
    for number in 0..42 {
        let address = add(
            &format!("c{number}"),
            if number % 6 == 5 { &old } else { &new },
        )?;
        ensure!(given.insert(address.clone()), "{address} is in use");
    }
    for config in [&old, &new] {
        ensure!(ipam("ADD", "full", config)?.refused()?.0 == 11);
    }
    let mut exact = new.clone();
    exact["runtimeConfig"] = json!({ "ips": ["10.9.0.2"] });
    let (code, message) = ipam("ADD", "exact", &exact)?.refused()?;
    ensure!(
        code == 11 && message.contains("in use in the pool cni-old"),
        "{message}"
    );
    let (ok, printed) = migrate(&host, &new)?;
    ensure!(
        ok && printed.contains("cni-old.10.9.0.0-26 overlaps"),
        "{printed}"
    );
    let (ok, printed) = migrate(&host, &old)?;
    ensure!(ok && !printed.contains("warning"), "{printed}");
    ensure!(holders(&mut cluster.connection(1)).await?.len() == 62);
    Ok(())
}
