//! End-to-end tests of the real `bridge` and `ptp` plugins with `ipam-cni`, in private network namespaces.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::requirements::{Requirement, require};
use serde_json::{Value, json};

use crate::harness::{
    CNI_PLUGIN_DIR, ContainerInterface, PluginOutput, SimulatedHost, call_cni_plugin,
    call_ipam_cni, list_claim_containers, result_addresses,
};
use crate::netns::NetworkNamespace;

/// Runs a test, its ipamd nodes and its plugins in a new network namespace.
pub(crate) fn in_new_network_namespace(
    test: impl AsyncFnOnce(TestCluster) -> Result<()>,
) -> Result<()> {
    let machine = NetworkNamespace::new()?;
    // Only this test uses the thread, and its child processes inherit the namespace.
    machine.enter()?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(async { test(TestCluster::three_nodes().await?).await })
}

/// A container with a namespace of its own.
struct Pod {
    container: ContainerInterface,
    namespace: NetworkNamespace,
}

impl Pod {
    fn new(id: &str) -> Result<Self> {
        let namespace = NetworkNamespace::new()?;
        let container = ContainerInterface {
            namespace: namespace.path(),
            ..ContainerInterface::new(id)
        };
        Ok(Self {
            container,
            namespace,
        })
    }

    fn call(&self, command: &str, config: &Value) -> Result<PluginOutput> {
        let plugin = config["type"].as_str().context("a plugin")?;
        call_cni_plugin(
            &Path::new(CNI_PLUGIN_DIR).join(plugin),
            command,
            &self.container,
            config,
        )
    }

    /// Checks that another pod can connect to this one at an address.
    fn check_reachable_from(&self, other: &Self, address: &str) -> Result<()> {
        let listener = self
            .namespace
            .run_inside(|| Ok(TcpListener::bind((address, 0))?))?;
        let port = listener.local_addr()?.port();
        let mut sent = other.namespace.run_inside(|| {
            let target = format!("{address}:{port}").parse()?;
            Ok(TcpStream::connect_timeout(&target, Duration::from_secs(5))?)
        })?;
        sent.write_all(b"x")?;
        let mut got = [0];
        listener.accept()?.0.read_exact(&mut got)?;
        ensure!(got == *b"x", "what was sent arrives");
        Ok(())
    }
}

const BRIDGE_TEST_REQUIREMENTS: &[Requirement] = &[
    Requirement::Root,
    Requirement::Namespaces,
    Requirement::CniPlugins,
];

#[test]
#[ignore = "needs root and Debian's containernetworking-plugins"]
fn containers_of_a_bridge_get_addresses_while_the_leader_dies() -> Result<()> {
    require(BRIDGE_TEST_REQUIREMENTS)?;
    in_new_network_namespace(async |mut cluster| {
        let host = SimulatedHost::new(&cluster, "worker-1")?;
        let ranges = json!({ "ranges": [[{ "subnet": "10.22.0.0/24" }]], "routes": [{ "dst": "0.0.0.0/0" }] });
        let mut config = host.config("podnet", &ranges);
        config["cniVersion"] = json!("1.0.0");
        config["type"] = json!("bridge");
        config["isGateway"] = json!(true);

        let (a, b) = (Pod::new("a")?, Pod::new("b")?);
        let of_a = a.call("ADD", &config)?.success()?;
        let of_b = b.call("ADD", &config)?.success()?;
        ensure!(
            result_addresses(&of_a) == ["10.22.0.2"] && result_addresses(&of_b) == ["10.22.0.3"]
        );
        a.check_reachable_from(&b, "10.22.0.2")?;
        b.check_reachable_from(&a, "10.22.0.3")?;
        let routes = a.namespace.run("ip", &["route"])?;
        ensure!(routes.contains("default via 10.22.0.1"), "{routes}");

        let mut check = config.clone();
        check["prevResult"] = of_a.clone();
        a.call("CHECK", &check)?.success()?;

        let (leader, _) = cluster.leader().await?;
        cluster.kill(leader)?;
        let c = Pod::new("c")?;
        let of_c = c.call("ADD", &config)?.success()?;
        ensure!(result_addresses(&of_c) == ["10.22.0.4"]);
        c.check_reachable_from(&a, "10.22.0.4")?;

        let follower = cluster.ids().into_iter().find(|id| *id != leader);
        let mut connection = cluster.connection(follower.context("a node")?);
        b.call("DEL", &config)?.success()?;
        b.call("DEL", &config)?.success()?;
        ensure!(list_claim_containers(&mut connection).await? == ["a", "c"]);

        // This version of `bridge` does not support GC, so the test calls `ipam-cni` directly.
        let mut collect = host.config("podnet", &ranges);
        collect["cni.dev/valid-attachments"] = json!([{ "containerID": "a", "ifname": "eth0" }]);
        call_ipam_cni("GC", "", &collect)?.success()?;
        ensure!(list_claim_containers(&mut connection).await? == ["a"]);
        let (code, message) = call_ipam_cni("CHECK", "c", &{
            let mut check = host.config("podnet", &ranges);
            check["prevResult"] = of_c;
            check
        })?
        .expect_error()?;
        ensure!(code == 101, "{message}");
        a.call("DEL", &config)?.success()?;
        ensure!(list_claim_containers(&mut connection).await?.is_empty());
        Ok(())
    })
}

#[test]
#[ignore = "needs root and Debian's containernetworking-plugins"]
fn a_ptp_container_gets_an_address_of_each_family() -> Result<()> {
    require(BRIDGE_TEST_REQUIREMENTS)?;
    in_new_network_namespace(async |cluster| {
        let mut connection = cluster.connection(1);
        let post =
            async |connection: &mut cluster_tests::http::Connection, path: &str, body: Value| {
                connection.post(path, &body).await?.expect(201)
            };
        post(&mut connection, "/v1/tenants", json!({ "name": "default" })).await?;
        for (name, cidr) in [("pods-4", "10.23.0.0/24"), ("pods-6", "fd00:23::/64")] {
            let pool =
                json!({ "name": name, "cidrs": [cidr], "usableOnly": true, "gateway": "first" });
            post(&mut connection, "/v1/tenants/default/pools", pool).await?;
        }
        let host = SimulatedHost::new(&cluster, "worker-1")?;
        let mut config = host.config("dual", &json!({ "pools": ["pods-4", "pods-6"] }));
        config["cniVersion"] = json!("0.4.0");
        config["type"] = json!("ptp");
        let pod = Pod::new("a")?;
        let answer = pod.call("ADD", &config)?.success()?;
        ensure!(
            result_addresses(&answer) == ["10.23.0.2", "fd00:23::2"],
            "{answer}"
        );
        config["prevResult"] = answer;
        pod.call("CHECK", &config)?.success()?;
        let shown = pod.namespace.run("ip", &["address", "show", "eth0"])?;
        ensure!(
            shown.contains("10.23.0.2/24") && shown.contains("fd00:23::2/64"),
            "{shown}"
        );
        pod.call("DEL", &config)?.success()?;
        ensure!(list_claim_containers(&mut connection).await?.is_empty());
        Ok(())
    })
}
