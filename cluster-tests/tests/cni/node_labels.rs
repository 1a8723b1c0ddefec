//! Tests of `nodeLabels`: hosts in two racks share one configuration, and each gets addresses from its rack's pools.

use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::binary::ipam_cni_path;
use serde_json::json;

use crate::harness::{
    ContainerInterface, SimulatedHost, by_rack, call_cni_plugin, call_ipam_cni, cni_add,
    list_claim_containers, put_in_rack, rack_pool, result_addresses, tenant_with_pools,
    write_node_file,
};
use crate::recovery_fixture::RecoveryFixture;

async fn cluster_with_two_racks() -> Result<TestCluster> {
    let cluster = TestCluster::single_node().await?;
    let pools = [
        rack_pool("a", "a", "10.1.0.0/24"),
        rack_pool("b", "b", "10.2.0.0/24"),
        json!({ "name": "any", "cidrs": ["10.9.0.0/24"], "labels": { "net": "sriov" } }),
    ];
    tenant_with_pools(&mut cluster.connection(1), &pools).await?;
    Ok(cluster)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_host_without_a_known_rack_waits_and_gets_no_address() -> Result<()> {
    let cluster = cluster_with_two_racks().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = host.config("sriov", &by_rack());
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    for (file, expected_code, cause) in [
        (None, 11, "node.json does not exist"),
        (
            Some(json!({ "bootId": "earlier", "labels": { "rack": "a" } })),
            11,
            "node.json is from an earlier boot",
        ),
        (
            Some(json!({ "bootId": boot.trim(), "labels": { "row": "a" } })),
            11,
            "this host has no label rack",
        ),
        (
            Some(json!({ "labels": { "rack": "c" } })),
            11,
            r#"matches the selector {"matchLabels":{"net":"sriov","rack":"c"}}"#,
        ),
        (Some(json!({ "rack": "a" })), 7, "unknown field `rack`"),
    ] {
        if let Some(content) = file {
            write_node_file(&host, &content)?;
        }
        let (code, message) = call_ipam_cni("ADD", "c1", &config)?.expect_error()?;
        ensure!(
            code == expected_code && message.contains(cause),
            "{code} {message}"
        );
    }
    let claims = list_claim_containers(&mut cluster.connection(1)).await?;
    ensure!(claims.is_empty(), "{claims:?}");

    let current = json!({ "bootId": boot.trim(), "labels": { "rack": "b" } });
    write_node_file(&host, &current)?;
    ensure!(cni_add("c1", &config)? == "10.2.0.0/24");

    let two_racks = r#"{"labels": {"rack": "a", "rack": "b"}}"#;
    fs::write(host.state_dir().join("node.json"), two_racks)?;
    let (code, message) = call_ipam_cni("ADD", "c3", &config)?.expect_error()?;
    ensure!(code == 7 && message.contains("stated twice"), "{message}");

    let from_windows = "\u{feff}{\"labels\": {\"rack\": \"a\"}}\r\n";
    fs::write(host.state_dir().join("node.json"), from_windows)?;
    ensure!(cni_add("c3", &config)? == "10.1.0.0/24");

    let plain = json!({ "poolSelector": { "matchLabels": { "rack": "c" } } });
    let (code, _) = call_ipam_cni("ADD", "c2", &host.config("plain", &plain))?.expect_error()?;
    ensure!(code == 7, "{code}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn only_new_pods_follow_a_changed_label() -> Result<()> {
    let cluster = cluster_with_two_racks().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let mut config = host.config("sriov", &by_rack());
    put_in_rack(&host, "a")?;
    let first = call_ipam_cni("ADD", "old", &config)?.success()?;
    ensure!(result_addresses(&first) == ["10.1.0.0"], "{first}");
    let record_file = host.state_dir().join("networks/sriov/held/old:eth0");
    let record = fs::read_to_string(&record_file)?;
    ensure!(record.contains(r#""origin":{"pool":"a"}"#), "{record}");

    put_in_rack(&host, "b")?;
    ensure!(cni_add("new", &config)? == "10.2.0.0/24");
    for file in [
        json!({ "labels": { "rack": "b" } }),
        json!({ "labels": {} }),
    ] {
        write_node_file(&host, &file)?;
        ensure!(call_ipam_cni("ADD", "old", &config)?.success()? == first);
        ensure!(fs::read_to_string(&record_file)? == record, "{file}");
    }

    write_node_file(&host, &json!("corrupt"))?;
    config["prevResult"] = first;
    config["cni.dev/valid-attachments"] = json!([{ "containerID": "old", "ifname": "eth0" }]);
    for command in ["STATUS", "CHECK", "GC", "DEL"] {
        call_ipam_cni(command, "old", &config)?.success()?;
    }
    let claims = list_claim_containers(&mut cluster.connection(1)).await?;
    ensure!(claims.is_empty(), "{claims:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn each_family_overflows_only_within_its_rack() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let pools = [
        rack_pool("a-1", "a", "10.1.0.1/32"),
        rack_pool("a-2", "a", "10.1.0.2/32"),
        rack_pool("a-6", "a", "fd00:1::/64"),
        rack_pool("b", "b", "10.2.0.0/24"),
    ];
    tenant_with_pools(&mut cluster.connection(1), &pools).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let selectors = json!([{ "family": "IPv4" }, { "family": "IPv6" }]);
    let ipam = json!({ "poolSelector": selectors, "nodeLabels": ["rack"] });
    let config = host.config("sriov", &ipam);
    put_in_rack(&host, "a")?;
    for (container, expected) in [("c1", "10.1.0.1"), ("c2", "10.1.0.2")] {
        let addresses = result_addresses(&call_ipam_cni("ADD", container, &config)?.success()?);
        ensure!(addresses[0] == expected && addresses[1].starts_with("fd00:1::"));
    }
    let (code, message) = call_ipam_cni("ADD", "c3", &config)?.expect_error()?;
    ensure!(code == 11 && message.contains("no free /32"), "{message}");

    put_in_rack(&host, "b")?;
    let (code, message) = call_ipam_cni("ADD", "c3", &config)?.expect_error()?;
    ensure!(code == 11 && message.contains("IPv6"), "{message}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn neither_a_sticky_pod_nor_a_request_takes_an_address_to_another_rack() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut pools = [
        rack_pool("a", "a", "10.1.0.0/24"),
        rack_pool("b", "b", "10.2.0.0/24"),
    ];
    for pool in &mut pools {
        pool["graceSeconds"] = json!(600);
    }
    tenant_with_pools(&mut cluster.connection(1), &pools).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let mut config = host.config("sriov", &by_rack());
    config["ipam"]["sticky"] = json!("pod");
    let call = |command: &str, container: &str, more_args: &str| {
        let mut container = ContainerInterface::new(container);
        container.args = format!("K8S_POD_NAMESPACE=ns;K8S_POD_NAME=db;{more_args}");
        call_cni_plugin(&ipam_cni_path()?, command, &container, &config)
    };
    for (container, rack, expected) in [
        ("c1", "a", "10.1.0.0"),
        ("c2", "b", "10.2.0.0"),
        ("c3", "a", "10.1.0.0"),
    ] {
        put_in_rack(&host, rack)?;
        let result = call("ADD", container, "")?.success()?;
        ensure!(result_addresses(&result) == [expected], "{result}");
        call("DEL", container, "")?.success()?;
    }
    let (code, message) = call("ADD", "c4", "IP=10.2.0.9")?.expect_error()?;
    ensure!(code == 7, "{message}");
    ensure!(result_addresses(&call("ADD", "c4", "IP=10.1.0.9")?.success()?) == ["10.1.0.9"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_token_that_is_limited_to_pools_is_refused_with_the_reason() -> Result<()> {
    let (cluster, _folder) = start_secured_cluster(1, &[]).await?;
    let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
    let pools = [
        rack_pool("a", "a", "10.1.0.0/24"),
        rack_pool("b", "b", "10.2.0.0/24"),
    ];
    tenant_with_pools(&mut admin, &pools).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let roles =
        json!([{ "role": "node", "tenant": "default", "node": "worker-1", "pools": ["a"] }]);
    let token_file = host.folder.path().join("token");
    fs::write(&token_file, create_token(&mut admin, "a", roles).await?)?;
    let mut config = host.config("sriov", &by_rack());
    config["ipam"]["tokenFile"] = json!(token_file);
    put_in_rack(&host, "a")?;
    let (code, message) = call_ipam_cni("ADD", "c1", &config)?.expect_error()?;
    let reason = "ipam.poolSelector needs a token that lists no pools";
    ensure!(code == 100 && message.contains(reason), "{message}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_restore_recovers_each_address_in_its_pool_whatever_the_labels_are() -> Result<()> {
    let mut fixture = RecoveryFixture::new(1, "node").await?;
    fixture.backup().await?;
    fixture.ipamctl(0, "pool edit named --label net=sriov --label rack=a")?;
    fixture.ipamctl(0, "pool edit blocks --label net=sriov --label rack=b")?;
    put_in_rack(&fixture.hosts[0], "a")?;
    fixture.add_pod(0, "racks-old")?;
    put_in_rack(&fixture.hosts[0], "b")?;
    fixture.add_pod(0, "racks-new")?;
    let config = fixture.config(0, "racks-old");
    fixture.call("ADD", 0, "racks-old", &config)?.success()?;

    fixture.cluster.kill_all()?;
    fixture.restore().await?;
    let _agent = fixture.start_agent(0, "120s")?;
    fixture.wait_for_host_reports("default", &[(2, 0)]).await?;
    fixture.wait_until_ledger_matches().await?;
    ensure!(!fixture.logs().contains("assuming"), "{}", fixture.logs());
    fixture.end_recovery().await?;

    // The backup lacks the labels of the pools.
    let waiting = fixture.call("ADD", 0, "racks-late", &config)?;
    let (code, message) = waiting.expect_error()?;
    ensure!(code == 11 && message.contains("no pool"), "{message}");
    fixture.ipamctl(0, "pool edit blocks --label net=sriov --label rack=b")?;
    let late = result_addresses(&fixture.add_pod(0, "racks-late")?);
    ensure!(late[0].starts_with("10.2.0."), "{late:?}");
    Ok(())
}
