//! Tests of what the plugin tells an operator: settings that have no effect, and a host that gets no block.

use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::binary::{ipam_cni_path, ipamctl_path};
use cluster_tests::{TestCluster, wait};
use serde_json::{Value, json};

use crate::harness::{SimulatedHost, call_ipam_cni, cni_add, tenant_with_pools};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_mtu_that_the_configuration_lacks_causes_a_warning() -> Result<()> {
    const OF_POOL: &str = "ipam-cni: warning: pool lan's MTU 1400 has no effect on pods; set \"mtu\": 1400 beside \"type\"\n";
    const OF_ROUTE: &str = "ipam-cni: warning: the MTU 1300 of the route to 10.9.0.0/16 has no effect with ptp, bridge or macvlan; set \"mtu\": 1300 beside \"type\" to limit the whole interface\n";
    let cluster = TestCluster::single_node().await?;
    let routes = json!([{ "dst": "10.9.0.0/16", "mtu": 1300 }]);
    let pools = [
        json!({ "name": "lan", "cidrs": ["10.1.0.0/24"], "mtu": 1400 }),
        json!({ "name": "routed", "cidrs": ["10.2.0.0/24"], "routes": routes }),
        json!({ "name": "plain", "cidrs": ["10.3.0.0/24"] }),
    ];
    tenant_with_pools(&mut cluster.connection(1), &pools).await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    for (pool, mtu, expected) in [
        ("lan", Value::Null, OF_POOL),
        ("lan", json!(1500), OF_POOL),
        ("lan", json!("auto"), OF_POOL),
        ("lan", json!(1400), ""),
        ("routed", Value::Null, OF_ROUTE),
        ("routed", json!(1300), ""),
        ("plain", json!(9000), ""),
    ] {
        let mut config = host.config(pool, &json!({ "pools": pool }));
        config["mtu"] = mtu;
        let output = call_ipam_cni("ADD", "c1", &config)?;
        ensure!(
            output.ok && output.stderr == expected,
            "{config} {output:?}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_kubevirt_guest_on_a_secondary_network_starts_with_a_warning() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let host = SimulatedHost::new(&cluster, "worker-1")?;
    let config = host.config("lan", &json!({ "subnet": "10.1.0.0/24" }));
    for (pod, interface, is_warned) in [
        ("virt-launcher-vm-x7k2p", "pod16477688c0e", true),
        ("virt-launcher-vm-x7k2p", "eth0", false),
        ("web", "net1", false),
    ] {
        let mut plugin = Command::new(ipam_cni_path()?)
            .envs([("CNI_COMMAND", "ADD"), ("CNI_PATH", "/opt/cni/bin")])
            .envs([("CNI_CONTAINERID", pod), ("CNI_IFNAME", interface)])
            .env("CNI_NETNS", "/run/netns/c1")
            .env("CNI_ARGS", format!("K8S_POD_NAME={pod}"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let stdin = plugin.stdin.take();
        write!(stdin.context("its input")?, "{config}")?;
        let output = plugin.wait_with_output()?;
        let has_warning = String::from_utf8_lossy(&output.stderr).contains("Do not live-migrate");
        ensure!(
            output.status.success() && has_warning == is_warned,
            "{output:?}"
        );
    }
    Ok(())
}

/// The pool is that of `docs/guides/host-blocks.md`, with a /24.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn four_hosts_get_the_blocks_of_a_24_and_the_fifth_gets_an_empty_one() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    create_pods_pool(&cluster, "--default-length 26")?;
    let hosts = hosts_with_blocks(&cluster)?;
    let mut addresses = Vec::new();
    for (_, config) in &hosts[..4] {
        addresses.push(cni_add("c1", config)?);
    }
    let expected = ["2", "64", "128", "192"].map(|last| format!("10.244.0.{last}/24"));
    ensure!(addresses == expected, "{addresses:?}");

    let (code, message) = call_ipam_cni("ADD", "c1", &hosts[4].1)?.expect_error()?;
    let advice = "| Pool pods has no free /26 for this host. Grow it with `ipamctl pool resize pods --length LENGTH`, or \
                  with the Helm value podNetwork.cidr. An empty block returns after the keepEmptySeconds that it was created \
                  with (now 0).";
    ensure!(code == 11 && message.ends_with(advice), "{message}");

    call_ipam_cni("DEL", "c1", &hosts[1].1)?.success()?;
    let returned = wait::until("the block returns", Duration::from_secs(30), || async {
        cni_add("c1", &hosts[4].1).ok()
    });
    ensure!(returned.await? == "10.244.0.64/24");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_pool_that_loses_its_end_blocks_is_named_with_its_repair() -> Result<()> {
    const REPAIR: &str = "pool edit pods --usable-only false";
    let cluster = TestCluster::single_node().await?;
    create_pods_pool(&cluster, "")?;
    let hosts = hosts_with_blocks(&cluster)?;
    for (_, config) in &hosts[..2] {
        cni_add("c1", config)?;
    }
    let (_, message) = call_ipam_cni("ADD", "c1", &hosts[2].1)?.expect_error()?;
    ensure!(message.contains(REPAIR), "{message}");
    ipamctl(&cluster, REPAIR)?;
    ensure!(cni_add("c1", &hosts[2].1)? == "10.244.0.192/24");
    ensure!(cni_add("c1", &hosts[3].1)? == "10.244.0.2/24");

    ipamctl(&cluster, "pool rename pods renamed")?;
    let (_, message) = call_ipam_cni("ADD", "c1", &hosts[4].1)?.expect_error()?;
    ensure!(
        message.contains("Pool renamed has no free /26") && !message.contains("usable-only"),
        "{message}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_former_broadcast_address_that_costs_a_block_is_named() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    create_pods_pool(&cluster, "--default-length 25")?;
    let mut hosts = hosts_with_blocks(&cluster)?;
    for (_, config) in &mut hosts {
        config["ipam"]["nodeBlock"]["prefixLength"] = json!(25);
    }
    cni_add("c1", &hosts[0].1)?;
    ipamctl(&cluster, "pool resize pods --length /23")?;
    for (_, config) in &hosts[1..3] {
        cni_add("c1", config)?;
    }
    let (_, message) = call_ipam_cni("ADD", "c1", &hosts[3].1)?.expect_error()?;
    ensure!(
        message.contains("such as 10.244.0.255") && message.contains("ipamctl pool show pods"),
        "{message}"
    );
    ipamctl(&cluster, "pool edit pods --reclaim 10.244.0.255")?;
    ensure!(cni_add("c1", &hosts[3].1)? == "10.244.0.128/23");
    Ok(())
}

fn create_pods_pool(cluster: &TestCluster, more_flags: &str) -> Result<()> {
    let flags = "--cidr 10.244.0.0/24 --subnet 10.244.0.0/24 --gateway first";
    ipamctl(cluster, "tenant create default")?;
    ipamctl(cluster, &format!("pool create pods {flags} {more_flags}"))
}

/// Five hosts, each with its configuration.
fn hosts_with_blocks(cluster: &TestCluster) -> Result<Vec<(SimulatedHost, Value)>> {
    let block = json!({ "prefixLength": 26, "keepEmptySeconds": 0 });
    let hosts = (1..=5).map(|number| {
        let host = SimulatedHost::new(cluster, &format!("worker-{number}"))?;
        let config = host.config("podnet", &json!({ "pools": "pods", "nodeBlock": block }));
        Ok((host, config))
    });
    hosts.collect()
}

fn ipamctl(cluster: &TestCluster, line: &str) -> Result<()> {
    let output = Command::new(ipamctl_path()?)
        .arg(format!("--endpoint=http://{}", cluster.address(1)))
        .arg("--tenant=default")
        .args(line.split_whitespace())
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}
