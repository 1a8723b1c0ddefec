//! Tests of the CNI commands: idempotence, atomicity, ipamd outages, tokens and error messages.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::access::{FIRST_TOKEN, closed};
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::harness::{Container, Host, addresses, call, held, holders, ipam, tenant_with_pools};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn add_is_atomic_and_idempotent() -> Result<()> {
    let cluster = TestCluster::three().await?;
    let mut connection = cluster.connection(1);
    let pools = [
        json!({ "name": "pods-4", "cidrs": ["10.1.0.0/24"], "usableOnly": true, "gateway": "first",
            "routes": [{ "dst": "0.0.0.0/0" }], "dns": { "nameservers": ["10.1.0.1"] }, "labels": { "net": "pods" } }),
        json!({ "name": "pods-6", "cidrs": ["fd00:1::/126"], "usableOnly": true, "gateway": "first" }),
        json!({ "name": "blocks", "cidrs": ["10.2.0.0/16"], "defaultPrefixLength": 24 }),
    ];
    tenant_with_pools(&mut connection, &pools).await?;
    let host = Host::new(&cluster, "worker-1")?;
    let both = host.config("podnet", &json!({ "pools": ["pods-4", "pods-6"] }));

    let first = ipam("ADD", "a", &both)?.success()?;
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
    ensure!(ipam("ADD", "a", &both)?.success()? == first);
    // The host's records may be lost.
    fs::remove_dir_all(host.state_dir().join("networks"))?;
    ensure!(ipam("ADD", "a", &both)?.success()? == first);
    let changed = host.config(
        "podnet",
        &json!({ "pools": ["pods-4", "pods-6"], "sticky": "pod" }),
    );
    let (code, message) = ipam("ADD", "a", &changed)?.refused()?;
    ensure!(code == 4 && message.contains("K8S_POD_NAME"), "{message}");

    // One IPv6 address is left, so the second pod must not get an IPv4 address either.
    ipam("ADD", "b", &both)?.success()?;
    let (code, message) = ipam("ADD", "c", &both)?.refused()?;
    ensure!(
        code == 11
            && message.contains("pods-6")
            && message.contains("pods-6 has 4 addresses: 2 allocated"),
        "{message}"
    );
    ensure!(holders(&mut connection).await? == ["a", "a", "b", "b"]);

    let blocks = host.config("podnet", &json!({ "pools": ["pods-4", "blocks"] }));
    let (code, message) = ipam("ADD", "d", &blocks)?.refused()?;
    ensure!(
        code == 7 && message.contains("the pool blocks allocates blocks (10.2.0.0/24)"),
        "{message}"
    );
    ensure!(holders(&mut connection).await? == ["a", "a", "b", "b"]);

    let selector = json!({ "poolSelector": { "matchLabels": { "net": "pods" } } });
    let selected = ipam("ADD", "e", &host.config("other", &selector))?.success()?;
    ensure!(addresses(&selected) == ["10.1.0.4"], "{selected}");
    for container in ["a", "b", "never"] {
        ipam("DEL", container, &both)?.success()?;
    }
    ensure!(holders(&mut connection).await? == ["e"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_sticky_pod_keeps_its_address_on_any_host() -> Result<()> {
    let cluster = TestCluster::three().await?;
    let pool = json!({ "name": "pods", "cidrs": ["10.1.0.0/24"], "graceSeconds": 600 });
    tenant_with_pools(&mut cluster.connection(1), &[pool]).await?;
    let hosts = [
        Host::new(&cluster, "worker-1")?,
        Host::new(&cluster, "worker-2")?,
    ];
    let mut given = Vec::new();
    for (number, (host, pod)) in [(0, "db-0"), (1, "db-1"), (1, "db-0"), (0, "db-1")]
        .into_iter()
        .enumerate()
    {
        let config = hosts[host].config("podnet", &json!({ "pools": "pods", "sticky": "pod" }));
        let mut container = Container::new(&format!("c{number}"));
        container.args = format!(
            "K8S_POD_NAMESPACE=web;K8S_POD_NAME={pod};K8S_POD_INFRA_CONTAINER_ID=x;IgnoreUnknown=1"
        );
        let program = binary::ipam_cni()?;
        let answer = call(&program, "ADD", &container, &config)?.success()?;
        given.extend(addresses(&answer));
        // DEL must work without a record.
        fs::remove_dir_all(hosts[host].state_dir().join("networks"))?;
        call(&program, "DEL", &container, &config)?.success()?;
    }
    ensure!(
        given == ["10.1.0.0", "10.1.0.1", "10.1.0.0", "10.1.0.1"],
        "{given:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn pods_get_addresses_from_the_blocks_of_their_host() -> Result<()> {
    let cluster = TestCluster::three().await?;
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
    let mut given = Vec::new();
    for (node, pods) in [("worker-1", 3), ("worker-2", 1), ("worker-1", 1)] {
        let host = Host::new(&cluster, node)?;
        let config = host.config("podnet", &blocks);
        for _ in 0..pods {
            let answer = ipam("ADD", &format!("c{}", given.len()), &config)?.success()?;
            given.push(addresses(&answer).join(" "));
        }
    }
    let expected = [
        "10.1.0.0 fd00:1::",
        "10.1.0.1 fd00:1::1",
        "10.1.0.2 fd00:1::2",
        "10.1.0.4 fd00:1::4",
        "10.1.0.3 fd00:1::3",
    ];
    ensure!(given == expected, "{given:?}");
    let host = Host::new(&cluster, "worker-1")?;
    let (code, message) = ipam("ADD", "full", &host.config("podnet", &blocks))?.refused()?;
    ensure!(code == 11 && message.contains("pods-4"), "{message}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_address_can_be_asked_for_in_three_ways() -> Result<()> {
    let cluster = TestCluster::three().await?;
    let pools = [
        json!({ "name": "pods-4", "cidrs": ["10.1.0.0/24"] }),
        json!({ "name": "pods-6", "cidrs": ["fd00:1::/64"] }),
    ];
    tenant_with_pools(&mut cluster.connection(1), &pools).await?;
    let host = Host::new(&cluster, "worker-1")?;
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
        let answer = ipam("ADD", container, &config)?.success()?;
        ensure!(addresses(&answer) == expected, "{answer}");
    }
    let taken = with("runtimeConfig", json!({ "ips": ["10.1.0.6"] }));
    let (code, message) = ipam("ADD", "c", &taken)?.refused()?;
    ensure!(code == 11 && message.contains("10.1.0.6"), "{message}");
    let too_many = with("runtimeConfig", json!({ "ips": ["10.1.0.7", "10.1.0.8"] }));
    let (code, message) = ipam("ADD", "c", &too_many)?.refused()?;
    ensure!(
        code == 7 && message.contains("failed to allocate all requested IPs: 10.1.0.8"),
        "{message}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_del_during_an_outage_is_completed_later() -> Result<()> {
    let mut cluster = TestCluster::three().await?;
    let host = Host::new(&cluster, "worker-1")?;
    let config = host.config("podnet", &json!({ "subnet": "10.1.0.0/24" }));
    for container in ["a", "b"] {
        ipam("ADD", container, &config)?.success()?;
    }
    cluster.kill_all()?;
    ipam("DEL", "a", &config)?.success()?;
    ipam("DEL", "unknown", &config)?.success()?;
    let status = Instant::now();
    let (code, message) = ipam("STATUS", "", &config)?.refused()?;
    // STATUS has the shortest timeout. The bound allows for process startup on a busy host.
    ensure!(
        code == 50 && status.elapsed() < Duration::from_secs(1),
        "{message} {:?}",
        status.elapsed()
    );
    let mut indifferent = config.clone();
    indifferent["ipam"]["statusFails"] = json!([]);
    ipam("STATUS", "", &indifferent)?.success()?;

    cluster.start_all()?;
    cluster.ready_all().await?;
    ipam("STATUS", "", &config)?.success()?;
    let mut connection = cluster.connection(1);
    ensure!(holders(&mut connection).await? == ["a", "b"]);
    // An ADD of the same container completes its queued DEL first, so that the DEL cannot free the new address.
    let again = ipam("ADD", "a", &config)?.success()?;
    ensure!(addresses(&again) == ["10.1.0.4"], "{again}");
    ipam("DEL", "b", &config)?.success()?;
    ensure!(
        held(&mut connection, "default").await? == [("a".to_owned(), "10.1.0.4/24".to_owned())]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn without_a_quorum_an_add_says_what_to_do_in_time() -> Result<()> {
    let mut cluster = TestCluster::three().await?;
    let host = Host::new(&cluster, "worker-1")?;
    let config = host.config("podnet", &json!({ "subnet": "10.1.0.0/30" }));
    ipam("ADD", "a", &config)?.success()?;
    let (code, message) = ipam("STATUS", "", &config)?.refused()?;
    ensure!(
        code == 50 && message.contains("is full: 4 addresses"),
        "{message}"
    );
    cluster.kill(1)?;
    cluster.kill(2)?;
    let began = Instant::now();
    let (code, message) = ipam("ADD", "b", &config)?.refused()?;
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
    let (cluster, _folder) = closed(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(FIRST_TOKEN);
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
    let with_token = |node: &str| -> Result<(Host, Value)> {
        let host = Host::new(&cluster, node)?;
        let file = host.folder.path().join("token");
        fs::write(&file, token)?;
        let ipam = json!({ "subnet": "10.1.0.0/24", "tokenFile": file });
        let config = host.config("podnet", &ipam);
        Ok((host, config))
    };
    let (_host, own) = with_token("worker-1")?;
    let answer = ipam("ADD", "a", &own)?.success()?;
    let mut check = own.clone();
    check["prevResult"] = answer;
    ipam("CHECK", "a", &check)?.success()?;
    ipam("STATUS", "", &own)?.success()?;
    let (_other_host, other) = with_token("worker-2")?;
    let (code, message) = ipam("ADD", "b", &other)?.refused()?;
    ensure!(code == 100 && message.contains("role"), "{message}");
    let mut collect = own.clone();
    // Go serializes a nil slice as `null`.
    collect["cni.dev/valid-attachments"] = Value::Null;
    ipam("GC", "", &collect)?.success()?;
    let path = "/v1/tenants/default/claims";
    let left = admin.get(path).await?.expect(200)?;
    ensure!(left["items"] == json!([]), "{left}");
    Ok(())
}
