//! Tests of `ipam-cni agent`, which must free orphaned addresses and no others, and of `ipam-cni install`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::process::Process;
use cluster_tests::requirements::{Requirement, require};
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};

use crate::harness::{
    ContainerInterface, SimulatedHost, call_cni_plugin, list_claim_containers,
    list_container_addresses,
};

/// A host whose simulated runtime keeps its network namespaces in a directory.
struct AgentHost {
    host: SimulatedHost,
    config: Value,
}

impl AgentHost {
    fn new(cluster: &TestCluster, node: &str) -> Result<Self> {
        let host = SimulatedHost::new(cluster, node)?;
        fs::create_dir(host.folder.path().join("netns"))?;
        fs::write(host.folder.path().join("renewed"), "ipam_1")?;
        let config = host.config("podnet", &json!({ "subnet": "10.1.0.0/24" }));
        Ok(Self { host, config })
    }

    fn container_interface(&self, id: &str) -> ContainerInterface {
        ContainerInterface {
            namespace: self.host.folder.path().join("netns").join(id),
            ..ContainerInterface::new(id)
        }
    }

    /// Adds a pod. A symlink to this process's network namespace stands in for the pod's.
    fn add_pod(&self, id: &str) -> Result<()> {
        let container = self.container_interface(id);
        if !container.namespace.exists() {
            symlink("/proc/self/ns/net", &container.namespace)?;
        }
        call_cni_plugin(&binary::ipam_cni_path()?, "ADD", &container, &self.config)?.success()?;
        Ok(())
    }

    /// Removes a pod without a DEL.
    fn orphan_pod(&self, id: &str) -> Result<()> {
        Ok(fs::remove_file(self.container_interface(id).namespace)?)
    }

    fn start_agent(&self, grace: &str) -> Result<Process> {
        let mut agent = Command::new(binary::ipam_cni_path()?);
        agent
            .args(["agent", "--every", "1s", "--grace", grace, "--state-dir"])
            .arg(self.host.state_dir())
            .arg("--results-dir")
            .arg(self.host.folder.path().join("results"))
            .arg("--token")
            .arg(self.token_path());
        Process::start(&mut agent, &self.log_path())
    }

    /// The token file that the kubelet would rotate.
    fn token_path(&self) -> std::path::PathBuf {
        self.host.folder.path().join("renewed")
    }

    fn log_path(&self) -> std::path::PathBuf {
        self.host.folder.path().join("agent.log")
    }

    /// Simulates a reboot by changing the boot ID in all records.
    fn simulate_reboot(&self) -> Result<()> {
        let held = self.host.state_dir().join("networks/podnet/held");
        for entry in fs::read_dir(held)? {
            let path = entry?.path();
            let mut record: Value = serde_json::from_slice(&fs::read(&path)?)?;
            record["boot"] = json!("an earlier start");
            fs::write(&path, record.to_string())?;
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn agent_releases_only_orphaned_addresses() -> Result<()> {
    let cluster = TestCluster::single_node().await?;
    let mut connection = cluster.connection(1);
    // Two Kubernetes clusters share a tenant, and each has a host with this name.
    let (one, other) = (
        AgentHost::new(&cluster, "worker-1")?,
        AgentHost::new(&cluster, "worker-1")?,
    );
    for container in ["lives", "lost"] {
        one.add_pod(container)?;
    }
    other.add_pod("elsewhere")?;
    other.orphan_pod("elsewhere")?;
    one.orphan_pod("lost")?;
    let mut agent = one.start_agent("1s")?;
    wait::until(
        "the lost pod's address is free",
        Duration::from_secs(15),
        || {
            let mut connection = cluster.connection(1);
            async move {
                let holders = list_claim_containers(&mut connection).await.ok()?;
                (holders == ["elsewhere", "lives"]).then_some(())
            }
        },
    )
    .await
    .with_context(|| agent.output())?;

    fs::write(one.token_path(), "ipam_2")?;
    let copy = one.host.state_dir().join("token");
    wait::until(
        "the plugin has the new token",
        Duration::from_secs(5),
        || async {
            fs::read(&copy)
                .is_ok_and(|copy| copy == b"ipam_2")
                .then_some(())
        },
    )
    .await?;

    // This agent sees no namespace at all, so it must free nothing.
    let mut blind = other.start_agent("0s")?;
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    ensure!(blind.is_running(), "{}", blind.output());
    ensure!(list_claim_containers(&mut connection).await? == ["elsewhere", "lives"]);
    ensure!(blind.stop(Duration::from_secs(5)).await?.success());
    ensure!(agent.stop(Duration::from_secs(5)).await?.success());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn agent_releases_old_pod_addresses_immediately_after_reboot() -> Result<()> {
    let mut cluster = TestCluster::single_node().await?;
    let machine = AgentHost::new(&cluster, "worker-1")?;
    for container in ["a", "b", "c"] {
        machine.add_pod(container)?;
    }
    // One pod is deleted while ipamd is down. Then a power loss removes all namespaces.
    cluster.kill_all()?;
    call_cni_plugin(
        &binary::ipam_cni_path()?,
        "DEL",
        &machine.container_interface("a"),
        &machine.config,
    )?
    .success()?;
    cluster.start_all()?;
    cluster.wait_all_ready().await?;
    machine.simulate_reboot()?;
    for container in ["a", "b", "c"] {
        machine.orphan_pod(container)?;
    }
    // A runtime may restart a container under the same ID. It gets a new claim.
    machine.add_pod("c")?;
    let agent = machine.start_agent("120s")?;
    wait::until(
        "only the new pod has an address",
        Duration::from_secs(10),
        || {
            let mut connection = cluster.connection(1);
            async move {
                let held = list_container_addresses(&mut connection, "default")
                    .await
                    .ok()?;
                (held == [("c".to_owned(), "10.1.0.5/24".to_owned())]).then_some(())
            }
        },
    )
    .await
    .with_context(|| agent.output())
}

#[test]
#[ignore = "needs root"]
fn install_adds_plugin_to_existing_conflist() -> Result<()> {
    require(&[Requirement::Root])?;
    let folder = tempfile::tempdir()?;
    let at = |name: &str| folder.path().join(name);
    let before = json!({ "cniVersion": "1.0.0", "name": "podnet", "plugins": [
        { "type": "bridge", "ipam": { "type": "host-local", "ranges": [[{ "subnet": "10.1.0.0/24" }]] } },
        { "type": "portmap", "capabilities": { "portMappings": true } },
    ] });
    fs::create_dir(at("net.d"))?;
    fs::write(at("net.d/10-podnet.conflist"), before.to_string())?;
    fs::write(at("new-token"), "ipam_1\n")?;
    let install = |into: &str| -> Result<std::process::Output> {
        let mut install = Command::new(binary::ipam_cni_path()?);
        install
            .args([
                "install",
                "--into",
                into,
                "--endpoint",
                "http://10.0.0.1:7400",
            ])
            .args(["--tenant", "acme", "--node-name", "worker-1"])
            .args([
                Path::new("--bin-dir"),
                &at("bin"),
                Path::new("--conf-dir"),
                &at("net.d"),
            ])
            .args([
                Path::new("--state-dir"),
                &at("state"),
                Path::new("--token"),
                &at("new-token"),
            ]);
        Ok(install.output()?)
    };
    for _ in 0..2 {
        let done = install("10-podnet.conflist")?;
        ensure!(done.status.success(), "{done:?}");
        let text = fs::read(at("net.d/10-podnet.conflist"))?;
        let after: Value = serde_json::from_slice(&text)?;
        let expected = json!({
            "type": "ipam-cni",
            "ranges": [[{ "subnet": "10.1.0.0/24" }]],
            "endpoints": ["http://10.0.0.1:7400"],
            "tenant": "acme",
            "tokenFile": at("state/token"),
            "stateDir": at("state"),
        });
        ensure!(after["plugins"][0]["ipam"] == expected, "{after:#}");
        ensure!(after["plugins"][1] == before["plugins"][1]);
    }
    let original = fs::read(at("net.d/10-podnet.conflist.before-ipam-cni"))?;
    ensure!(original == before.to_string().as_bytes());
    ensure!(fs::read_to_string(at("state/node"))? == "worker-1");
    let installed = Command::new(at("bin/ipam-cni")).arg("--version").output()?;
    ensure!(installed.status.success());
    fs::write(at("net.d/12-other.conflist"), before.to_string())?;
    let mut without = Command::new(binary::ipam_cni_path()?);
    without.args(["install", "--into", "12-other.conflist"]);
    without.args([Path::new("--bin-dir"), &at("bin")]);
    without.args([Path::new("--conf-dir"), &at("net.d")]);
    let refused = without.output()?;
    let message = String::from_utf8(refused.stderr)?;
    ensure!(message.contains("add --endpoint URL"), "{message}");
    ensure!(fs::read_to_string(at("net.d/12-other.conflist"))? == before.to_string());
    let refused = install("11-none.conflist")?;
    let message = String::from_utf8(refused.stderr)?;
    ensure!(
        !refused.status.success() && message.contains("11-none.conflist: No such file"),
        "{message}"
    );
    Ok(())
}
