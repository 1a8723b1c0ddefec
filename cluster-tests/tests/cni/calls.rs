//! Tests of the CNI commands: idempotence, atomicity, ipamd outages, tokens and error messages.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{ADMIN_TOKEN, start_secured_cluster};
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::harness::{
    ContainerInterface, SimulatedHost, call_cni_plugin, call_ipam_cni, list_claim_containers,
    list_container_addresses, result_addresses, tenant_with_pools,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn add_is_atomic_and_idempotent() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut connection = cluster.connection(1);
    let pools = [
        json!({ "name": "pods-4", "cidrs": ["10.1.0.0/24"], "usableOnly": true, "gateway": "first",
            "routes": [{ "dst": "0.0.0.0/0" }], "dns": { "nameservers": ["10.1.0.1"] }, "labels": { "net": "pods" } }),
        json!({ "name": "pods-6", "cidrs": ["fd00:1::/126"], "usableOnly": true, "gateway": "first" }),
        json!({ "name": "blocks", "cidrs": ["10.2.0.0/16"], "defaultPrefixLength": 24 }),
    ];
    tenant_with_pools(&mut connection, &pools).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let both = host.config("podnet", &json!({ "pools": ["pods-4", "pods-6"] }));

    let first = call_ipam_cni("ADD", "a", &both)?.success()?;
    let expected = json!({
        "cniVersion": "1.1.0",
        "ips": [
            { "address": "10.1.0.2/24", "gateway": "10.1.0.1" },
            { "address": "fd00:1::2/126", "gateway": "fd00:1::1" },
        ],
        "routes": [{ "dst": "0.0.0.0/0" }],
        "dns": { "nameservers": ["10.1.0.1"] },
    });
    ensure!(first == expected, "{first:#}");
    ensure!(call_ipam_cni("ADD", "a", &both)?.success()? == first);
    // The host's records may be lost.
    fs::remove_dir_all(host.state_dir().join("networks"))?;
    ensure!(call_ipam_cni("ADD", "a", &both)?.success()? == first);
    let changed = host.config(
        "podnet",
        &json!({ "pools": ["pods-4", "pods-6"], "sticky": "pod" }),
    );
    let (code, message) = call_ipam_cni("ADD", "a", &changed)?.expect_error()?;
    ensure!(code == 4 && message.contains("K8S_POD_NAME"), "{message}");

    // One IPv6 address is left, so the second pod must not get an IPv4 address either.
    call_ipam_cni("ADD", "b", &both)?.success()?;
    let (code, message) = call_ipam_cni("ADD", "c", &both)?.expect_error()?;
    ensure!(
        code == 11
            && message.contains("pods-6")
            && message.contains("pods-6 has 4 addresses: 2 allocated"),
        "{message}"
    );
    ensure!(list_claim_containers(&mut connection).await? == ["a", "a", "b", "b"]);

    let blocks = host.config("podnet", &json!({ "pools": ["pods-4", "blocks"] }));
    let (code, message) = call_ipam_cni("ADD", "d", &blocks)?.expect_error()?;
    ensure!(
        code == 7 && message.contains("the pool blocks allocates blocks (10.2.0.0/24)"),
        "{message}"
    );
    ensure!(list_claim_containers(&mut connection).await? == ["a", "a", "b", "b"]);

    let selector = json!({ "poolSelector": { "matchLabels": { "net": "pods" } } });
    let selected = call_ipam_cni("ADD", "e", &host.config("other", &selector))?.success()?;
    ensure!(result_addresses(&selected) == ["10.1.0.4"], "{selected}");
    for container in ["a", "b", "never"] {
        call_ipam_cni("DEL", container, &both)?.success()?;
    }
    ensure!(list_claim_containers(&mut connection).await? == ["e"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_sticky_pod_keeps_its_address_on_any_host() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let pool = json!({ "name": "pods", "cidrs": ["10.1.0.0/24"], "graceSeconds": 600 });
    tenant_with_pools(&mut cluster.connection(1), &[pool]).await?;
    let hosts = [
        SimulatedHost::new(&cluster, "worker-1")?,
        SimulatedHost::new(&cluster, "worker-2")?,
    ];
    let mut allocated = Vec::new();
    for (number, (host, pod)) in [(0, "db-0"), (1, "db-1"), (1, "db-0"), (0, "db-1")]
        .into_iter()
        .enumerate()
    {
        let config = hosts[host].config("podnet", &json!({ "pools": "pods", "sticky": "pod" }));
        let mut container = ContainerInterface::new(&format!("c{number}"));
        container.args = format!(
            "K8S_POD_NAMESPACE=web;K8S_POD_NAME={pod};K8S_POD_INFRA_CONTAINER_ID=x;IgnoreUnknown=1"
        );
        let program = binary::ipam_cni_path()?;
        let answer = call_cni_plugin(&program, "ADD", &container, &config)?.success()?;
        allocated.extend(result_addresses(&answer));
        // DEL must work without a record.
        fs::remove_dir_all(hosts[host].state_dir().join("networks"))?;
        call_cni_plugin(&program, "DEL", &container, &config)?.success()?;
    }
    ensure!(
        allocated == ["10.1.0.0", "10.1.0.1", "10.1.0.0", "10.1.0.1"],
        "{allocated:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pods_get_addresses_from_the_blocks_of_their_host() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut connection = cluster.connection(1);
    let pools = [
        json!({ "name": "pods-4", "cidrs": ["10.1.0.0/24"] }),
        json!({ "name": "pods-6", "cidrs": ["fd00:1::/64"] }),
    ];
    tenant_with_pools(&mut connection, &pools).await?;
    let blocks = json!({
        "pools": ["pods-4", "pods-6"],
        "nodeBlock": [{ "prefixLength": 31, "blocksMax": 2 }, { "prefixLength": 126 }],
    });
    let mut allocated = Vec::new();
    for (node, pods) in [("worker-1", 3), ("worker-2", 1), ("worker-1", 1)] {
        let host = SimulatedHost::new(&cluster, node)?;
        let config = host.config("podnet", &blocks);
        for _ in 0..pods {
            let answer =
                call_ipam_cni("ADD", &format!("c{}", allocated.len()), &config)?.success()?;
            allocated.push(result_addresses(&answer).join(" "));
        }
    }
    let expected = [
        "10.1.0.0 fd00:1::",
        "10.1.0.1 fd00:1::1",
        "10.1.0.2 fd00:1::2",
        "10.1.0.4 fd00:1::4",
        "10.1.0.3 fd00:1::3",
    ];
    ensure!(allocated == expected, "{allocated:?}");
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let (code, message) =
        call_ipam_cni("ADD", "full", &host.config("podnet", &blocks))?.expect_error()?;
    ensure!(code == 11 && message.contains("pods-4"), "{message}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn specific_address_can_be_requested_by_runtime_config_or_args() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let pools = [
        json!({ "name": "pods-4", "cidrs": ["10.1.0.0/24"] }),
        json!({ "name": "pods-6", "cidrs": ["fd00:1::/64"] }),
    ];
    tenant_with_pools(&mut cluster.connection(1), &pools).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = host.config("podnet", &json!({ "pools": ["pods-4", "pods-6"] }));
    let with = |key: &str, value: Value| {
        let mut config = config.clone();
        config[key] = value;
        config
    };
    for (container, config, expected) in [
        (
            "a",
            with(
                "runtimeConfig",
                json!({ "ips": ["fd00:1::5/64", "10.1.0.5"] }),
            ),
            ["10.1.0.5", "fd00:1::5"],
        ),
        (
            "b",
            with(
                "args",
                json!({ "cni": { "ips": ["10.1.0.6", "fd00:1::6"] } }),
            ),
            ["10.1.0.6", "fd00:1::6"],
        ),
    ] {
        let answer = call_ipam_cni("ADD", container, &config)?.success()?;
        ensure!(result_addresses(&answer) == expected, "{answer}");
    }
    let taken = with("runtimeConfig", json!({ "ips": ["10.1.0.6"] }));
    let (code, message) = call_ipam_cni("ADD", "c", &taken)?.expect_error()?;
    ensure!(code == 11 && message.contains("10.1.0.6"), "{message}");
    let too_many = with("runtimeConfig", json!({ "ips": ["10.1.0.7", "10.1.0.8"] }));
    let (code, message) = call_ipam_cni("ADD", "c", &too_many)?.expect_error()?;
    ensure!(
        code == 7 && message.contains("failed to allocate all requested IPs: 10.1.0.8"),
        "{message}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_del_during_an_outage_is_completed_later() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = host.config("podnet", &json!({ "subnet": "10.1.0.0/24" }));
    for container in ["a", "b"] {
        call_ipam_cni("ADD", container, &config)?.success()?;
    }
    cluster.kill_all()?;
    call_ipam_cni("DEL", "a", &config)?.success()?;
    call_ipam_cni("DEL", "unknown", &config)?.success()?;
    let status = Instant::now();
    let (code, message) = call_ipam_cni("STATUS", "", &config)?.expect_error()?;
    // STATUS has the shortest timeout. The bound allows for process startup on a busy host.
    ensure!(
        code == 50 && status.elapsed() < Duration::from_secs(4),
        "{message} {:?}",
        status.elapsed()
    );
    let mut indifferent = config.clone();
    indifferent["ipam"]["statusFails"] = json!([]);
    call_ipam_cni("STATUS", "", &indifferent)?.success()?;

    cluster.start_all()?;
    cluster.wait_all_ready().await?;
    call_ipam_cni("STATUS", "", &config)?.success()?;
    let mut connection = cluster.connection(1);
    ensure!(list_claim_containers(&mut connection).await? == ["a", "b"]);
    // An ADD of the same container completes its queued DEL first, so that the DEL cannot free the new address.
    let again = call_ipam_cni("ADD", "a", &config)?.success()?;
    ensure!(result_addresses(&again) == ["10.1.0.4"], "{again}");
    call_ipam_cni("DEL", "b", &config)?.success()?;
    ensure!(
        list_container_addresses(&mut connection, "default").await?
            == [("a".to_owned(), "10.1.0.4/24".to_owned())]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn add_without_quorum_fails_in_time_with_a_hint() -> Result<()> {
    let mut cluster = TestCluster::three_nodes().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = host.config("podnet", &json!({ "subnet": "10.1.0.0/30" }));
    call_ipam_cni("ADD", "a", &config)?.success()?;
    let (code, message) = call_ipam_cni("STATUS", "", &config)?.expect_error()?;
    ensure!(
        code == 50 && message.contains("is full: 4 addresses"),
        "{message}"
    );
    cluster.kill(1)?;
    cluster.kill(2)?;
    let began = Instant::now();
    let (code, message) = call_ipam_cni("ADD", "b", &config)?.expect_error()?;
    ensure!(
        code == 11 && message.contains("ipamctl cluster status"),
        "{message}"
    );
    ensure!(
        began.elapsed() < Duration::from_secs(13),
        "{:?}",
        began.elapsed()
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_token_works_only_for_its_host() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    tenant_with_pools(&mut admin, &[]).await?;
    let role =
        json!({ "role": "node", "tenant": "default", "node": "worker-1", "makePools": true });
    let made = admin
        .post(
            "/v1/tokens",
            &json!({ "name": "worker-1", "roles": [role] }),
        )
        .await?;
    let made = made.expect(201)?;
    let token = made["token"].as_str().context("a token")?;
    let with_token = |node: &str| -> Result<(SimulatedHost, Value)> {
        let host = SimulatedHost::new(&cluster, node)?;
        let file = host.folder.path().join("token");
        fs::write(&file, token)?;
        let ipam = json!({ "subnet": "10.1.0.0/24", "tokenFile": file });
        let config = host.config("podnet", &ipam);
        Ok((host, config))
    };
    let (_host, own) = with_token("worker-1")?;
    let answer = call_ipam_cni("ADD", "a", &own)?.success()?;
    let mut check = own.clone();
    check["prevResult"] = answer;
    call_ipam_cni("CHECK", "a", &check)?.success()?;
    call_ipam_cni("STATUS", "", &own)?.success()?;
    let (_other_host, other) = with_token("worker-2")?;
    let (code, message) = call_ipam_cni("ADD", "b", &other)?.expect_error()?;
    ensure!(code == 100 && message.contains("role"), "{message}");
    let mut collect = own.clone();
    // Go serializes a nil slice as `null`.
    collect["cni.dev/valid-attachments"] = Value::Null;
    call_ipam_cni("GC", "", &collect)?.success()?;
    let path = "/v1/tenants/default/claims";
    let left = admin.get(path).await?.expect(200)?;
    ensure!(left["items"] == json!([]), "{left}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn check_fails_without_the_gateway_or_a_route_of_add() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    tenant_with_pools(&mut cluster.connection(1), &[]).await?;
    let host = SimulatedHost::new(&cluster, "node-1")?;
    let (default, far) = (
        json!({ "dst": "0.0.0.0/0" }),
        json!({ "dst": "10.9.0.0/16", "gw": "10.1.0.9" }),
    );
    let mut config = host.config(
        "net",
        &json!({ "subnet": "10.1.0.0/24", "routes": [default, far] }),
    );
    let added = call_ipam_cni("ADD", "a", &config)?.success()?;
    for (pointer, value, missing) in [
        ("/ips/0/gateway", json!("10.1.0.7"), "the gateway 10.1.0.1"),
        ("/ips/0/gateway", json!(null), "the gateway 10.1.0.1"),
        ("/routes", json!(null), "the route to 0.0.0.0/0"),
        (
            "/routes/0",
            json!({ "dst": "0.0.0.0/0", "gw": "10.1.0.7" }),
            "the route to 0.0.0.0/0",
        ),
        ("/routes/1/gw", json!("10.1.0.1"), "via 10.1.0.9"),
        ("/routes/1/dst", json!("10.9.0.0/17"), "10.9.0.0/16"),
        (
            "/routes/0",
            json!({ "dst": "0.0.0.0/0", "gw": "10.1.0.1" }),
            "",
        ),
        (
            "/routes",
            json!([far, { "dst": "10.8.0.0/16" }, default]),
            "",
        ),
    ] {
        config["prevResult"] = added.clone();
        *config["prevResult"].pointer_mut(pointer).context(pointer)? = value;
        let checked = call_ipam_cni("CHECK", "a", &config)?;
        if missing.is_empty() {
            checked.success()?;
        } else {
            let (code, message) = checked.expect_error()?;
            ensure!(code == 101 && message.contains(missing), "{message}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn add_warns_of_a_gateway_or_next_hop_outside_the_subnet() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    tenant_with_pools(&mut cluster.connection(1), &[]).await?;
    let host = SimulatedHost::new(&cluster, "node-1")?;
    for (network, subnet, gateway, hop, expected) in [
        ("a", "10.1.0.0/24", "10.2.0.1", "10.1.0.9", [true, false]),
        ("b", "10.1.0.0/24", "10.1.0.1", "10.2.0.9", [false, true]),
        ("c", "fd00::/64", "fe80::1", "fe80::2", [false, false]),
    ] {
        let section = json!({ "subnet": subnet, "gateway": gateway, "routes": [{ "dst": subnet, "gw": hop }] });
        let added = call_ipam_cni("ADD", "a", &host.config(network, &section))?;
        let warned =
            ["warning: the gateway", "warning: the next hop"].map(|it| added.stderr.contains(it));
        ensure!(added.ok && warned == expected, "{added:?}");
    }
    Ok(())
}
