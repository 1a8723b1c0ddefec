//! Tests that the agent recovers the addresses of running pods after a restore. The tests keep their own ledger of
//! addresses in use.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::http::Connection;
use cluster_tests::process::Process;
use cluster_tests::released::ReleasedBinaries;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};

use crate::harness::{
    ContainerInterface, PluginOutput, SimulatedHost, call_cni_plugin, list_container_addresses,
};

const WAIT_MAX: Duration = Duration::from_secs(90);

/// One node with access control, some hosts, and the ledger. The name of a pod is `NETWORK-SUFFIX`.
struct RecoveryFixture {
    cluster: TestCluster,
    folder: tempfile::TempDir,
    hosts: Vec<SimulatedHost>,
    /// The plugin that the runtime calls.
    plugin: PathBuf,
    /// The address of each running pod.
    ledger: BTreeMap<String, String>,
}

impl RecoveryFixture {
    async fn new(hosts: usize, role: &str) -> Result<Self> {
        let (cluster, folder) = start_secured_cluster(1, &[]).await?;
        let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
        admin
            .post("/v1/tenants", &json!({ "name": "default" }))
            .await?
            .expect(201)?;
        for (name, cidr) in [
            ("named", "10.1.0.0/24"),
            ("blocks", "10.2.0.0/24"),
            ("sticky", "10.3.0.0/24"),
        ] {
            let grace = if name == "sticky" { 600 } else { 0 };
            let pool = json!({ "name": name, "cidrs": [cidr], "graceSeconds": grace });
            admin
                .post("/v1/tenants/default/pools", &pool)
                .await?
                .expect(201)?;
        }
        let mut fixture = Self {
            cluster,
            folder,
            hosts: Vec::new(),
            plugin: binary::ipam_cni_path()?,
            ledger: BTreeMap::new(),
        };
        for number in 0..hosts {
            let node = format!("worker-{number}");
            let host = SimulatedHost::new(&fixture.cluster, &node)?;
            let roles = match role {
                "node" => {
                    json!([{ "role": "node", "tenant": "default", "node": node, "makePools": true }])
                }
                role => json!([{ "role": role }]),
            };
            fs::write(
                host.folder.path().join("token"),
                create_token(&mut admin, &node, roles).await?,
            )?;
            fs::create_dir(host.folder.path().join("netns"))?;
            fs::create_dir(host.folder.path().join("results"))?;
            fixture.hosts.push(host);
        }
        Ok(fixture)
    }

    fn admin_connection(&self) -> Connection {
        self.cluster.connection(1).with_token(ADMIN_TOKEN)
    }

    fn path(&self, host: usize, name: &str) -> PathBuf {
        self.hosts[host].folder.path().join(name)
    }

    fn config(&self, host: usize, pod: &str) -> Value {
        let network = pod.split('-').next().unwrap_or_default();
        let mut section = match network {
            "blocks" => {
                json!({ "pools": "blocks", "nodeBlock": { "prefixLength": 30, "keepEmptySeconds": 600 } })
            }
            "sticky" => json!({ "pools": "sticky", "sticky": "pod" }),
            "range" => json!({ "subnet": "10.4.0.0/24" }),
            "shared" => {
                json!({ "range": "10.5.0.0/24", "network_name": "storage", "node_slice_size": "/28" })
            }
            "tenant" => json!({ "subnet": "10.6.0.0/24", "tenant": "late" }),
            pool => json!({ "pools": pool }),
        };
        section["tokenFile"] = json!(self.path(host, "token"));
        self.hosts[host].config(network, &section)
    }

    fn call(&self, command: &str, host: usize, pod: &str, config: &Value) -> Result<PluginOutput> {
        let container = ContainerInterface {
            id: pod.to_owned(),
            namespace: self.path(host, "netns").join(pod),
            // `sticky-db-1` and `sticky-db-2` are containers of one pod.
            args: format!(
                "K8S_POD_NAMESPACE=ns;K8S_POD_NAME={}",
                pod.split('-').nth(1).unwrap_or(pod)
            ),
        };
        call_cni_plugin(&self.plugin, command, &container, config)
    }

    /// Starts a pod. Fails if a running pod has the address that it gets.
    fn add_pod(&mut self, host: usize, pod: &str) -> Result<Value> {
        symlink("/proc/self/ns/net", self.path(host, "netns").join(pod))?;
        let answer = self
            .call("ADD", host, pod, &self.config(host, pod))?
            .success()?;
        let address = answer["ips"][0]["address"].as_str().context("an address")?;
        let other = self.ledger.iter().find(|(_, used)| *used == address);
        ensure!(other.is_none(), "{pod} got the address of {other:?}");
        self.ledger.insert(pod.to_owned(), address.to_owned());
        Ok(answer)
    }

    fn delete_pod(&mut self, host: usize, pod: &str) -> Result<()> {
        self.call("DEL", host, pod, &self.config(host, pod))?
            .success()?;
        self.orphan_pod(host, pod)
    }

    /// The pod ends without a DEL.
    fn orphan_pod(&mut self, host: usize, pod: &str) -> Result<()> {
        self.ledger.remove(pod);
        Ok(fs::remove_file(self.path(host, "netns").join(pod))?)
    }

    /// Writes the entry that libcni keeps for a pod.
    fn write_cni_cache_entry(
        &self,
        host: usize,
        pod: &str,
        config: &Value,
        result: &Value,
    ) -> Result<()> {
        let entry = json!({
            "kind": "cniCacheV1", "containerId": pod, "ifName": "eth0", "networkName": config["name"],
            "config": base64::engine::general_purpose::STANDARD.encode(config.to_string()),
            "netns": self.path(host, "netns").join(pod), "result": result,
        });
        Ok(fs::write(
            self.path(host, "results").join(pod),
            entry.to_string(),
        )?)
    }

    fn start_agent(&self, host: usize, grace: &str) -> Result<Process> {
        let mut agent = Command::new(binary::ipam_cni_path()?);
        agent.args(["agent", "--every", "1s", "--grace", grace, "--state-dir"]);
        agent
            .arg(self.hosts[host].state_dir())
            .arg("--results-dir")
            .arg(self.path(host, "results"));
        Process::start(&mut agent, &self.path(host, "agent.log"))
    }

    async fn backup(&self) -> Result<()> {
        let backup = self
            .admin_connection()
            .get("/v1/cluster/backup?consistency=linearizable")
            .await?;
        ensure!(backup.status == 200, "{backup:?}");
        Ok(fs::write(self.folder.path().join("backup"), &backup.body)?)
    }

    /// Restores the backup; the node must be down.
    async fn restore(&mut self) -> Result<()> {
        self.cluster.wipe(1)?;
        let mut restore = Command::new(binary::ipamd_path()?);
        restore
            .args(["restore", "--keep-tokens", "--from"])
            .arg(self.folder.path().join("backup"));
        let output = restore
            .arg("--data-dir")
            .arg(self.cluster.data_dir(1))
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        self.cluster.start(1)?;
        self.cluster.wait_ready(1).await
    }

    async fn end_recovery(&self) -> Result<()> {
        let path = "/v1/cluster/recovery/end";
        self.admin_connection()
            .send(hyper::Method::POST, path, None)
            .await?
            .expect(200)?;
        Ok(())
    }

    /// Waits until the hosts have reported these numbers of recovered addresses and conflicts.
    async fn wait_for_host_reports(&self, tenant: &str, expected: &[(u64, u64)]) -> Result<Value> {
        let path = format!("/v1/tenants/{tenant}/recovery");
        let reports = wait::until("the hosts have reported", WAIT_MAX, || async {
            let status = self.admin_connection().get(&path).await.ok()?.json();
            let counts = |host: &Value| {
                host["recovered"]
                    .as_u64()
                    .zip(host["conflictCount"].as_u64())
            };
            let got: Vec<(u64, u64)> = status["hosts"]
                .as_array()?
                .iter()
                .filter_map(counts)
                .collect();
            (got == expected).then_some(status)
        });
        reports.await.with_context(|| self.logs())
    }

    /// Waits until ipamd has exactly the ledger's pods and addresses.
    async fn wait_until_ledger_matches(&self) -> Result<()> {
        let ledger = self.ledger.clone().into_iter();
        let ledger: Vec<_> = ledger
            .filter(|(pod, _)| !pod.starts_with("tenant"))
            .collect();
        let matches_ledger = wait::until("ipamd agrees with the ledger", WAIT_MAX, || async {
            (list_container_addresses(&mut self.admin_connection(), "default")
                .await
                .ok()?
                == ledger)
                .then_some(())
        });
        let matches_ledger = matches_ledger.await;
        let claims = list_container_addresses(&mut self.admin_connection(), "default").await?;
        matches_ledger.with_context(|| format!("{claims:?}\n{ledger:?}\n{}", self.logs()))
    }

    fn logs(&self) -> String {
        let log = |host| fs::read_to_string(self.path(host, "agent.log")).unwrap_or_default();
        (0..self.hosts.len())
            .map(log)
            .collect::<Vec<_>>()
            .join("\n")
    }
}

/// Addresses and blocks change hands after a backup, which is then restored twice.
async fn check_hosts_recover(fixture: &mut RecoveryFixture, networks: &[&str]) -> Result<()> {
    for pod in ["named-stays", "named-ends", "blocks-stays", "blocks-ends"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.add_pod(2, "named-only")?;
    fixture.backup().await?;
    fixture.delete_pod(0, "named-ends")?;
    fixture.delete_pod(0, "blocks-ends")?;
    fixture.delete_pod(2, "named-only")?;
    for network in networks {
        for number in 0..3 {
            fixture.add_pod(1, &format!("{network}-b{number}"))?;
            fixture.add_pod(0, &format!("{network}-a{number}"))?;
        }
    }
    fixture.add_pod(1, "named-lost")?;
    fixture.orphan_pod(1, "named-lost")?;
    fixture.add_pod(1, "named-pending")?;
    fixture.cluster.kill_all()?;
    fixture
        .call(
            "DEL",
            1,
            "named-pending",
            &fixture.config(1, "named-pending"),
        )?
        .success()?;
    // Its namespace outlives the DEL.
    fixture.ledger.remove("named-pending");
    fixture.plugin = binary::ipam_cni_path()?;

    let each = 3 * networks.len() as u64;
    for _ in 0..2 {
        fixture.restore().await?;
        for pod in ["named-early", "blocks-early"] {
            let (code, message) = fixture
                .call("ADD", 1, pod, &fixture.config(1, pod))?
                .expect_error()?;
            ensure!(
                code == 11 && message.contains("closed after a restore"),
                "{message}"
            );
        }
        let _agents = [
            fixture.start_agent(0, "0s")?,
            fixture.start_agent(1, "120s")?,
            fixture.start_agent(2, "0s")?,
        ];
        fixture
            .wait_for_host_reports("default", &[(each + 2, 0), (each, 0), (0, 0)])
            .await?;
        fixture.wait_until_ledger_matches().await?;
        fixture.cluster.kill_all()?;
    }
    fixture.cluster.start(1)?;
    fixture.cluster.wait_ready(1).await?;
    fixture.end_recovery().await?;
    for network in networks {
        for number in 0..3 {
            fixture.add_pod(2, &format!("{network}-c{number}"))?;
        }
        fixture.add_pod(1, &format!("{network}-new"))?;
        fixture.delete_pod(1, &format!("{network}-b0"))?;
    }
    fixture.wait_until_ledger_matches().await?;
    // The records have the generations of the restored cluster.
    let record = fs::read(
        fixture.hosts[1]
            .state_dir()
            .join("networks/blocks/held/blocks-b1:eth0"),
    )?;
    let record: Value = serde_json::from_slice(&record)?;
    let name = record["claims"][0]["name"].as_str().context("a name")?;
    let claim = fixture
        .admin_connection()
        .get(&format!("/v1/tenants/default/claims/{name}"))
        .await?
        .expect(200)?;
    ensure!(claim["status"]["generation"] == record["claims"][0]["generation"]);
    ensure!(
        claim["status"]["pool"]
            .as_str()
            .is_some_and(|pool| pool.contains("worker-1")),
        "{claim}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn agents_with_node_role_recover_addresses_and_blocks_after_restore() -> Result<()> {
    let mut fixture = RecoveryFixture::new(3, "node").await?;
    check_hosts_recover(&mut fixture, &["named", "blocks", "range", "shared"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs the binaries of 0.2.0 (.ci/released 0.2.0)"]
async fn with_0_2_0_agents_recover_addresses_from_plugin_records() -> Result<()> {
    let released = ReleasedBinaries::find("0.2.0")?;
    let mut fixture = RecoveryFixture::new(3, "node").await?;
    fixture.plugin = released.ipam_cni();
    check_hosts_recover(&mut fixture, &["named", "blocks", "range"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn sticky_and_imported_pods_and_new_pools_and_tenants_are_recovered() -> Result<()> {
    let mut fixture = RecoveryFixture::new(2, "admin").await?;
    fixture.add_pod(0, "sticky-db-1")?;
    fixture.backup().await?;
    fixture.delete_pod(0, "sticky-db-1")?;
    let answer = fixture.add_pod(1, "sticky-db-2")?;
    fixture.add_pod(1, "tenant-a")?;
    let pool = json!({ "name": "fresh", "cidrs": ["10.7.0.0/24"] });
    fixture
        .admin_connection()
        .post("/v1/tenants/default/pools", &pool)
        .await?
        .expect(201)?;
    fixture.add_pod(1, "fresh-a")?;
    // Only the runtime's cache knows this one.
    let cached = fixture.add_pod(1, "fresh-cached")?;
    fixture.write_cni_cache_entry(1, "fresh-cached", &fixture.config(1, "fresh"), &cached)?;
    fs::remove_file(
        fixture.hosts[1]
            .state_dir()
            .join("networks/fresh/held/fresh-cached:eth0"),
    )?;
    // host-local gave this one its address.
    fixture.add_pod(1, "named-a")?;
    symlink("/proc/self/ns/net", fixture.path(1, "netns/named-imported"))?;
    let host_local = json!({ "name": "named", "ipam": { "type": "host-local" } });
    fixture.write_cni_cache_entry(
        1,
        "named-imported",
        &host_local,
        &json!({ "ips": [{ "address": "10.1.0.77/24" }] }),
    )?;
    fixture
        .ledger
        .insert("named-imported".to_owned(), "10.1.0.77/24".to_owned());
    // The last pod of its host: no other namespace proves that it is gone.
    fixture.add_pod(0, "named-lost")?;
    fixture.orphan_pod(0, "named-lost")?;
    fixture.add_pod(1, "named-collected")?;
    fixture.cluster.kill_all()?;
    fixture.restore().await?;

    let mut gc = fixture.config(1, "named");
    gc["cni.dev/valid-attachments"] = json!([{ "containerID": "named-a", "ifname": "eth0" }, { "containerID": "named-imported", "ifname": "eth0" }]);
    fixture.call("GC", 1, "named", &gc)?.success()?;
    fixture.ledger.remove("named-collected");
    let mut check = fixture.config(1, "sticky");
    check["prevResult"] = answer;
    ensure!(
        fixture
            .call("CHECK", 1, "sticky-db-2", &check)?
            .expect_error()?
            .0
            == 11
    );

    let _agents = [
        fixture.start_agent(0, "120s")?,
        fixture.start_agent(1, "120s")?,
    ];
    let status = fixture
        .wait_for_host_reports("default", &[(0, 0), (3, 2)])
        .await?;
    ensure!(
        status["hosts"][1]["conflicts"][0]
            .to_string()
            .contains("fresh"),
        "{status}"
    );
    fixture.wait_for_host_reports("late", &[(1, 0)]).await?;
    fixture
        .admin_connection()
        .post("/v1/tenants/default/pools?recovery=true", &pool)
        .await?
        .expect(201)?;
    fixture
        .wait_for_host_reports("default", &[(0, 0), (5, 0)])
        .await?;
    fixture.wait_until_ledger_matches().await?;
    fixture.call("CHECK", 1, "sticky-db-2", &check)?.success()?;
    fixture.end_recovery().await?;
    for pod in ["tenant-b", "fresh-b", "sticky-web-1"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.delete_pod(1, "named-imported")?;
    fixture.wait_until_ledger_matches().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn late_agent_recovers_free_addresses_and_reports_conflicts() -> Result<()> {
    let mut fixture = RecoveryFixture::new(2, "node").await?;
    fixture.add_pod(1, "named-first")?;
    fixture.add_pod(0, "named-old")?;
    fixture.delete_pod(1, "named-first")?;
    fixture.backup().await?;
    fixture.delete_pod(0, "named-old")?;
    // `heir` gets the address that the backup has for `old`.
    for pod in ["named-taken", "named-heir", "named-free"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.cluster.kill_all()?;
    fixture.restore().await?;
    fixture.end_recovery().await?;
    let taken = fixture.ledger.remove("named-taken").context("an address")?;
    fixture.add_pod(1, "named-new")?;
    ensure!(fixture.ledger["named-new"] == taken);

    let _agent = fixture.start_agent(0, "120s")?;
    let status = fixture.wait_for_host_reports("default", &[(2, 1)]).await?;
    let conflict = status["hosts"][0]["conflicts"][0].to_string();
    ensure!(
        conflict.contains(&taken) && conflict.contains("pod ns/taken"),
        "{conflict}"
    );
    fixture.wait_until_ledger_matches().await?;
    // Its DEL has a generation of the lost cluster, and must not release the other pod's address.
    fixture.delete_pod(0, "named-taken")?;
    fixture.wait_for_host_reports("default", &[(2, 0)]).await?;
    fixture.wait_until_ledger_matches().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn agent_recovers_unknown_addresses_and_reports_conflicts_without_a_restore() -> Result<()> {
    let mut fixture = RecoveryFixture::new(2, "node").await?;
    for pod in ["named-twin", "named-free", "blocks-free", "blocks-ends"] {
        fixture.add_pod(0, pod)?;
    }
    fixture.orphan_pod(0, "blocks-ends")?;
    fs::write(fixture.path(0, "admin"), ADMIN_TOKEN)?;
    let release = Command::new(binary::ipamctl_path()?)
        .env("IPAMCTL_TOKEN_FILE", fixture.path(0, "admin"))
        .arg(format!("--endpoint=http://{}", fixture.cluster.address(1)))
        .args("--tenant default owner release worker-0 --prefix --yes".split(' '))
        .output()?;
    ensure!(release.status.success(), "{release:?}");
    let address = fixture.ledger.remove("named-twin");
    fixture.add_pod(1, "named-new")?;
    ensure!(fixture.ledger.get("named-new") == address.as_ref());

    let _agent = fixture.start_agent(0, "120s")?;
    let status = fixture.wait_for_host_reports("default", &[(0, 1)]).await?;
    ensure!(status.to_string().contains("pod ns/twin"), "{status}");
    fixture.wait_until_ledger_matches().await?;
    let metrics = fixture.admin_connection().get("/metrics").await?;
    let metrics = String::from_utf8_lossy(&metrics.body);
    ensure!(metrics.contains("\nipam_pod_address_conflicts 1\n"));

    fixture.delete_pod(0, "named-twin")?;
    fixture.wait_for_host_reports("default", &[]).await?;
    fixture.wait_until_ledger_matches().await
}
